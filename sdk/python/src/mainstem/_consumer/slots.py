"""Runs the batches of a worker within its concurrency, and decides how many more to fetch."""

from itertools import takewhile

from .. import _times
from .batch import LeasedBatch

# The most leases that a worker can hold, and the most acks in a request.
LEASES_MAX = 1000
# The most messages in a batch. A worker that has queued as many stops prefetching.
MESSAGES_MAX = 100_000


class Slots:
    def __init__(self, concurrency: int) -> None:
        # The batches that wait for a slot, oldest first, with their arrival times.
        self.queued: dict[LeasedBatch, float] = {}
        self._running: set[str] = set()
        self._concurrency = concurrency
        # When the recent fast, successful batches ended.
        self._successes: list[float] = []

    def __len__(self) -> int:
        return len(self.queued) + len(self._running)

    def demand(self, now: float) -> int:
        """Returns the number of leases to ask for: the free slots, plus a prefetch that grows with the throughput."""
        self._successes = [at for at in self._successes if now - at < _times.ACK_SECONDS]
        messages = sum(len(batch.grant.get("messages", ())) for batch in self.queued)
        prefetch = 2 * len(self._successes) if messages < MESSAGES_MAX else 0
        return max(0, min(self._concurrency + prefetch, LEASES_MAX) - len(self))

    def fill(self) -> None:
        while len(self._running) < self._concurrency:
            # A call for an earlier lease on the stream can still be running.
            batch = next((one for one in self.queued if one.stream not in self._running), None)
            if not batch:
                return
            del self.queued[batch]
            self._running.add(batch.stream)
            batch.start()

    def remove(self, batch: LeasedBatch, now: float) -> None:
        if batch.next == batch.grant["next_index"] and now - batch.started_at < _times.ACK_SECONDS:
            self._successes.append(now)
        if self.queued.pop(batch, None) is None:
            self._running.remove(batch.stream)
            self.fill()

    def release(self, before: float) -> None:
        """Gives back the queued batches that arrived before a time."""
        for batch in list(takewhile(lambda one: self.queued[one] < before, self.queued)):
            batch.end()
