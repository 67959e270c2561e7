"""Stores the sessions of agent SDKs, so that another process can continue them. See docs/guides/sessions.md."""

from ._claude import ClaudeSessionStore
from ._openai import OpenAISession

__all__ = ["ClaudeSessionStore", "OpenAISession"]
