"""Two hooks that enclose the history processors of an agent of Pydantic AI, and note what these change.

A later attempt lacks such a change if it makes the history longer, or if the version of Pydantic AI lacks the hook
`process_history`. In the first step of each attempt, a processor does not see the agent's system prompts, because
`VercelAIAdapter` adds them afterwards.
"""

from typing import Any

from pydantic_ai import ModelMessage, RunContext, SystemPromptPart

from ..._chats.format.fields import Json
from .edits import copy_of, edit_of


class Processors:
    def __init__(self, known: dict[int, Any]) -> None:
        """`known` has the parts that need no keeping, by their identity."""
        self._known = known
        self._notes = {id for id, part in known.items() if isinstance(part, SystemPromptPart)}
        # The system prompts of the agent, which each run adds.
        self._prompts: list[Any] = []
        self._before: list[ModelMessage] = []
        self._after: list[ModelMessage] = []
        # The chat lacks what a processor has added, so no later edit would fit to it.
        self._has_grown = False

    def before(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        parts = messages[0].parts
        self._prompts = [one for one in parts if isinstance(one, SystemPromptPart) and id(one) not in self._notes]
        self._before = copy_of(messages, self._prompts.__contains__)
        return messages

    async def after(self, _: RunContext[Any], messages: list[ModelMessage]) -> list[ModelMessage]:
        self._known.clear()
        self._known.update((id(part), part) for message in messages for part in message.parts)
        self._after = copy_of(messages, self._prompts.__contains__)
        return messages

    def take_edit(self) -> list[Json]:
        """The edit is stored with its response. After a crash before that, the processors get the same input again."""
        before, after, self._before, self._after = self._before, self._after, [], []
        edit = None if self._has_grown else edit_of(before, after)
        self._has_grown = edit is None
        return edit or []
