"""Limits the calls that run at once: `concurrency` in all, and one for each stream."""

import threading
from typing import Protocol


class Occupant(Protocol):
    stream: str
    next: int
    is_skipped: bool


class Slots:
    """The requests of a webhook share this, and a framework can give each its own thread and event loop."""

    def __init__(self, concurrency: int) -> None:
        self._concurrency = concurrency
        self._lock = threading.RLock()
        self._running: set[str] = set()
        # The streams whose batches have joined the call of another, and so occupy no slot.
        self._joined: set[str] = set()
        # A stray is a batch that has ended although its call still runs. It keeps its slot unless it was skipped.
        self._strays: dict[str, Occupant] = {}

    def free(self) -> int:
        with self._lock:
            free = self._concurrency - len(self._running) + len(self._joined)
            for stray in self._strays.values():
                free -= not (stray.is_skipped or stray.stream in self._running)
            return free

    def is_full(self) -> bool:
        """Reports whether no batch can start, not even in the slot of a stray."""
        return len(self._running) - len(self._joined) >= self._concurrency

    def take(self, batch: Occupant) -> bool:
        """Reports whether a batch got a slot. It shares that of its stream's stray, for which it must then wait."""
        with self._lock:
            stray = self._strays.get(batch.stream)
            has_room = self.free() > 0 or (stray and not stray.is_skipped)
            if not has_room or batch.stream in self._running:
                return False
            self._running.add(batch.stream)
            return True

    def join(self, batch: Occupant) -> bool:
        """Reports whether a batch can join the call of another. No other call for its stream may be running."""
        with self._lock:
            if batch.stream in self._running or self.has_stray(batch.stream):
                return False
            self._running.add(batch.stream)
            self._joined.add(batch.stream)
            return True

    def release(self, batch: Occupant) -> None:
        with self._lock:
            self._joined.discard(batch.stream)
            self._running.remove(batch.stream)
            if stray := self._strays.get(batch.stream):
                stray.is_skipped |= batch.is_skipped

    def add_stray(self, batch: Occupant) -> None:
        with self._lock:
            self._strays[batch.stream] = batch

    def remove_stray(self, batch: Occupant) -> None:
        with self._lock:
            if self._strays.get(batch.stream) is batch:
                del self._strays[batch.stream]

    def has_stray(self, stream: str) -> bool:
        return stream in self._strays

    def on_grant(self, batch: Occupant) -> None:
        """Forgets a stray whose message the cursor has passed."""
        stray = self._strays.get(batch.stream)
        if stray and batch.next > stray.next:
            self.remove_stray(stray)
