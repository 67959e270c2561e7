"""The closed lease streams of the folder, and when this process next tries to find a server for each."""

import math
import time
from collections.abc import Iterable
from dataclasses import dataclass

from ... import _times
from ..._reader import StreamEntry
from .leases import is_reservation


@dataclass
class _Entry:
    due_at: float
    pause_seconds: float = 0
    lacks_turn: bool = False


class Backlog:
    def __init__(self, *, has_queue: bool) -> None:
        self._has_queue = has_queue
        # The oldest is the first.
        self._entries: dict[str, _Entry] = {}

    def update(self, closed: Iterable[StreamEntry]) -> None:
        # The fractions of a second have different lengths.
        by_age = sorted(closed, key=lambda stream: (stream.last_write_at or stream.created_at).rstrip("Z"))
        self._entries = {stream.name: self._entries.get(stream.name) or self._entry(stream.name) for stream in by_age}

    def due(self) -> list[str]:
        now = time.monotonic()
        return [name for name, entry in self._entries.items() if entry.due_at <= now]

    def seconds_until_due(self) -> float | None:
        first = min((entry.due_at for entry in self._entries.values()), default=math.inf)
        return None if first == math.inf else first - time.monotonic()

    def begin(self, name: str) -> None:
        """Keeps a stream from being due until `end`."""
        self._entries[name].due_at, self._entries[name].lacks_turn = math.inf, False

    def end(self, name: str, *, has_failed: bool, lacks_turn: bool = False) -> None:
        """Plans the next try, in case the stream remains. A queue can lose a task, or give it to a busy worker."""
        if not (entry := self._entries.get(name)):
            return
        entry.lacks_turn = lacks_turn
        if has_failed:
            shortest, longest = _times.TAKE_RETRY_SECONDS, _times.TAKE_RETRY_SECONDS_MAX
        else:
            longest = _times.RESEND_SECONDS_MAX
            shortest = _times.RESEND_SECONDS if self._has_queue else longest
        entry.pause_seconds = min(max(2 * entry.pause_seconds, shortest), longest)
        entry.due_at = time.monotonic() + entry.pause_seconds

    def give_turn(self) -> None:
        """Makes the streams due whose runs wait for the turn of a further attempt."""
        for entry in self._entries.values():
            if entry.lacks_turn:
                entry.due_at = 0

    # The request has sent the first task of a reservation.
    def _entry(self, name: str) -> _Entry:
        seconds = _times.RESEND_SECONDS if self._has_queue and is_reservation(name) else 0
        return _Entry(time.monotonic() + seconds, seconds)
