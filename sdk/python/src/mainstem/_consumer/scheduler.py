"""Starts the batches of a worker as slots become free, and decides how many more to fetch."""

from itertools import takewhile

from .. import _times
from .batch import LeasedBatch
from .pace import MESSAGES_MAX
from .slots import Slots

# The most leases that a worker can hold, and the most acks in a request.
LEASES_MAX = 1000


class Scheduler:
    def __init__(self, slots: Slots) -> None:
        # The batches that wait for a slot, oldest first, with their arrival times.
        self.queued: dict[LeasedBatch, float] = {}
        self._running = 0
        self._slots = slots
        # When the recent fast, successful batches ended.
        self._successes: list[float] = []
        self._asked_at = 0.0

    def __len__(self) -> int:
        return len(self.queued) + self._running

    def demand(self, now: float) -> int:
        """Returns the number of leases to ask for: the free slots, plus a prefetch that grows with the throughput."""
        # The prefetch must last for a round trip, so it counts at least the successes since the last request.
        since, self._asked_at = min(now - _times.ACK_SECONDS, self._asked_at), now
        self._successes = [at for at in self._successes if at >= since]
        messages = sum(len(batch.grant.get("messages", ())) for batch in self.queued)
        prefetch = 2 * len(self._successes) if messages < MESSAGES_MAX else 0
        return max(0, min(self._slots.free() + prefetch - len(self.queued), LEASES_MAX - len(self)))

    def fill(self) -> None:
        while not self._slots.is_full():
            batch = next(filter(self._slots.take, self.queued), None)
            if not batch:
                return
            del self.queued[batch]
            self._running += 1
            batch.start()

    def remove(self, batch: LeasedBatch, now: float) -> None:
        if batch.next == batch.grant["next_index"] and now - batch.started_at < _times.ACK_SECONDS:
            self._successes.append(now)
        if self.queued.pop(batch, None) is None:
            self._running -= 1
            self._slots.release(batch)
            self.fill()

    def release(self, before: float) -> None:
        """Gives back the queued batches that arrived before a time."""
        for batch in list(takewhile(lambda one: self.queued[one] < before, self.queued)):
            batch.end()
