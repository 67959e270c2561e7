"""The entries that a log has read on its walks. A walk can pass through the whole chat, so the oldest are dropped."""

from collections import OrderedDict

from ..format.fields import Json

# The reads for one jump fit several times, and all those of an ordinary request do.
_BYTES_MAX = 16 * 2**20


class EntryCache:
    def __init__(self) -> None:
        # Each entry with its size, in the order of their reads.
        self._entries: OrderedDict[int, tuple[Json, int]] = OrderedDict()
        self._bytes = 0

    def __contains__(self, number: int) -> bool:
        return number in self._entries

    def __getitem__(self, number: int) -> Json:
        return self._entries[number][0]

    def set(self, number: int, entry: Json, size: int) -> None:
        self.delete(number)
        self._entries[number] = entry, size
        self._bytes += size

    def delete(self, number: int) -> None:
        if number in self._entries:
            self._bytes -= self._entries.pop(number)[1]

    def trim(self) -> None:
        """Drops the oldest entries beyond the limit. Call it before those of a read are set, so that they all stay."""
        while self._bytes > _BYTES_MAX:
            self.delete(next(iter(self._entries)))
