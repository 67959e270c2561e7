"""Runs the agents of common frameworks as the model of a chat. Each module imports only its own framework.

    from mainstem.frameworks import pydantic_ai

    await chats.answer(name, body, lambda run: pydantic_ai.stream(agent, run), format="ai-sdk")

Each module has `messages_of`, which converts a history, and `stream`, which runs an agent and converts its events.
The modules `openai` and `anthropic` only convert a history, for a plain client of a provider.
"""
