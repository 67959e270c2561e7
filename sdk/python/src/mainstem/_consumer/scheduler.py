"""Starts the batches of a worker as slots become free, and decides how many more to fetch."""

import time
from itertools import takewhile

from .. import _times
from .batch import LeasedBatch
from .pace import MESSAGES_MAX
from .slots import Slots

# The most leases that a worker can hold, and the most acks in a request.
LEASES_MAX = 1000


class Scheduler:
    def __init__(self, slots: Slots, streams_per_call: int) -> None:
        # The batches that wait for a slot, oldest first, with their arrival times.
        self.queued: dict[LeasedBatch, float] = {}
        self._running = 0
        # The started batch that is about to gather queued ones into its call. Until then, they get no slots.
        self._gatherer: LeasedBatch | None = None
        self._slots = slots
        self._streams_per_call = streams_per_call
        # When the recent fast, successful batches ended.
        self._successes: list[float] = []
        self._asked_at = 0.0

    def __len__(self) -> int:
        return len(self.queued) + self._running

    def demand(self, now: float) -> int:
        """Returns how many leases to ask for: enough for the free slots, and a prefetch that follows the throughput."""
        # The prefetch must last for a round trip, so it counts at least the successes since the last request.
        since, self._asked_at = min(now - _times.ACK_SECONDS, self._asked_at), now
        self._successes = [at for at in self._successes if at >= since]
        messages = sum(len(batch.grant.get("messages", ())) for batch in self.queued)
        free = self._slots.free()
        wanted = free * self._streams_per_call + 2 * len(self._successes) if messages < MESSAGES_MAX else free
        return max(0, min(wanted - len(self.queued), LEASES_MAX - len(self)))

    def fill(self) -> None:
        while not (self._slots.is_full() or self._gatherer):
            batch = next(filter(self._slots.take, self.queued), None)
            if not batch:
                return
            del self.queued[batch]
            self._running += 1
            is_ready = "messages" in batch.grant and not self._slots.has_stray(batch.stream)
            if self._streams_per_call > 1 and is_ready and batch.may_share_call():
                self._gatherer = batch
            batch.start()

    def join(self, room: int) -> list[LeasedBatch]:
        """Starts the queued batches that fit into a call with room for this many more messages."""
        joined: list[LeasedBatch] = []
        for batch in list(self.queued):
            if not room or len(joined) + 1 >= self._streams_per_call:
                break
            count = len(batch.grant.get("messages", ()))
            if 0 < count <= room and batch.may_share_call() and self._slots.join(batch):
                del self.queued[batch]
                self._running += 1
                joined.append(batch)
                room -= count
        self._gatherer = None
        self.fill()
        return joined

    def requeue(self, batch: LeasedBatch) -> None:
        """Reverses `join` for one batch."""
        self._running -= 1
        self._slots.release(batch)
        self.queued[batch] = time.monotonic()
        self.fill()

    def remove(self, batch: LeasedBatch, now: float) -> None:
        if batch.next == batch.grant["next_index"] and now - batch.started_at < _times.ACK_SECONDS:
            self._successes.append(now)
        if batch is self._gatherer:
            self._gatherer = None
        if self.queued.pop(batch, None) is None:
            self._running -= 1
            self._slots.release(batch)
            self.fill()

    def release(self, before: float) -> None:
        """Gives back the queued batches that arrived before a time."""
        for batch in list(takewhile(lambda one: self.queued[one] < before, self.queued)):
            batch.end()
