"""Reduces the events of a run to those that its message needs."""

import itertools
from typing import Any

from .log import Json

# For each type of delta: the field with the ID of its part, and the one with its text.
_DELTAS = {
    "text-delta": ("id", "delta"),
    "reasoning-delta": ("id", "delta"),
    "tool-input-delta": ("toolCallId", "inputTextDelta"),
    "TEXT_MESSAGE_CONTENT": ("messageId", "delta"),
    "REASONING_MESSAGE_CONTENT": ("messageId", "delta"),
    "TOOL_CALL_ARGS": ("toolCallId", "delta"),
}


class KeptEvents:
    def __init__(self) -> None:
        self._events: list[Any] = []

    def add(self, event: str | Json) -> None:
        if isinstance(event, str):
            self._events.append(event)
        elif not (self._events and _join(self._events[-1], event)):
            self._events.append(event.copy())

    def events(self) -> list[Any]:
        groups = itertools.groupby(self._events, lambda event: isinstance(event, str))
        return [event for is_text, group in groups for event in (["".join(group)] if is_text else group)]


def _join(to: Any, event: Json) -> bool:
    kind = str(event.get("type"))
    if kind not in _DELTAS or not isinstance(to, dict) or to.get("type") != kind:
        return False
    id, text = _DELTAS[kind]
    if to.get(id) != event.get(id) or not (isinstance(to.get(text), str) and isinstance(event.get(text), str)):
        return False
    to[text] += event[text]
    if event.get("providerMetadata"):
        to["providerMetadata"] = event["providerMetadata"]
    return True
