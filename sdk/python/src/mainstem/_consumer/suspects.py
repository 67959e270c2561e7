"""A batch handler's search for the message that has failed a call."""

_STREAMS_MAX = 10_000


class Suspects:
    """Has a range of suspect messages for each stream, by its key prefix.

    A range outlasts its lease, because a retry delay or the end of a time slice can interrupt the search. Another
    worker starts its own.
    """

    def __init__(self) -> None:
        self._ranges: dict[str, tuple[range, int]] = {}

    def narrow(self, prefix: str, first: int, count: int, size: int) -> None:
        """Records that a call with `count` messages has failed, and limits their next calls to `size` messages."""
        self._ranges.pop(prefix, None)
        if len(self._ranges) >= _STREAMS_MAX:
            del self._ranges[next(iter(self._ranges))]
        self._ranges[prefix] = range(first, first + count), size

    def limit(self, prefix: str, index: int, count: int) -> int:
        """Limits the size of a call that starts at an index, and forgets a range that the cursor has left."""
        indexes, size = self._ranges.get(prefix, (range(0), 0))
        if index in indexes:
            return min(count, size, indexes.stop - index)
        self._ranges.pop(prefix, None)
        return count
