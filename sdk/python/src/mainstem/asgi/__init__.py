"""A middleware that makes the streaming responses of an ASGI application resumable."""

from ._middleware import Resumable

__all__ = ["Resumable"]
