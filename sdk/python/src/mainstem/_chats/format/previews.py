"""Limits the bytes of preliminary results. previews.ts has the same rules.

A subagent repeats its whole message after each token, and only the latest one matters.
"""

import math
from dataclasses import dataclass

from ... import _times
from ..._messages import encode
from .fields import Json, type_of
from .kept_events import inherit

# The bytes that a call can send without a pause.
_FREE_BYTES = 32 * 1024
# Beyond this total, the pauses grow with it. A call of an hour thus sends about 8 MB.
_STEADY_BYTES = 1024 * 1024
# No result may arrive after one of these events, if its tool has returned it before.
_BOUNDARIES = ("finish-step", "reset-step", "finish", "abort", "error")


@dataclass
class _Call:
    start: float
    sent: int = 0

    @property
    def due_at(self) -> float:
        seconds = max(0, self.sent - _FREE_BYTES) / 1024 * _times.PREVIEW_SECONDS
        return self.start + seconds * max(1, self.sent / _STEADY_BYTES)


class Previews:
    """Takes the events of a run in their order. All times are in seconds of one clock."""

    def __init__(self) -> None:
        self._calls: dict[str, _Call] = {}
        self._held: dict[str, Json] = {}

    @property
    def due_at(self) -> float | None:
        """When the next held result may leave."""
        return min(self._calls[id].due_at for id in self._held) if self._held else None

    def add(self, event: Json, now: float) -> list[Json]:
        """Returns the events that leave now."""
        kind = type_of(event)
        id = event.get("toolCallId") if kind else None
        if kind in _BOUNDARIES:
            return [*self.take(math.inf), event]
        if not isinstance(id, str):
            return [event]
        # A source can reuse its object.
        held, own = self._held.pop(id, None), event.copy()
        replaces = kind in ("tool-output-available", "tool-output-error")
        if held and replaces:
            inherit(own, held)
        if kind != "tool-output-available" or not event.get("preliminary"):
            self._calls.pop(id, None)
            return [held, own] if held and not replaces else [own]
        self._held[id] = own
        return [self._release(id)] if self._calls.setdefault(id, _Call(now)).due_at <= now else []

    def take(self, now: float) -> list[Json]:
        """Returns the held results that may leave at this time."""
        return [self._release(id) for id in [*self._held] if self._calls[id].due_at <= now]

    def _release(self, id: str) -> Json:
        held = self._held.pop(id)
        self._calls[id].sent += len(encode(held))
        return held
