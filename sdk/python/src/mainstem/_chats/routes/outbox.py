"""The chunks that wait for the client that has asked."""

import asyncio
from collections.abc import Callable

from ... import _times
from ..._tasks import is_set_within
from ..run import recording
from ..run.recording import MESSAGE_OVERHEAD


class Outbox:
    """A client that does not read must not block the model, because other clients can wait for the answer."""

    def __init__(self) -> None:
        # The number of the last event that was added.
        self.count = 0
        self.has_overflowed = False
        self._chunks: list[bytes] = []
        self._size = 0
        self._has_ended = False
        self._added = asyncio.Event()
        self._taken = asyncio.Event()

    @property
    def is_full(self) -> bool:
        return self._size > recording.BUFFER_BYTES_MAX and not self._has_ended

    def add(self, chunk: bytes, count: int) -> None:
        if chunk and not self._has_ended:
            self._chunks.append(chunk)
            self._size += len(chunk) + MESSAGE_OVERHEAD
            self.count = count
            self._added.set()

    async def room(self, is_stored: Callable[[], bool]) -> None:
        """Waits while the buffer is full. Without the store, only the client can end the wait."""
        while self.is_full:
            self._taken.clear()
            if not await is_set_within(_times.SLOW_CLIENT_SECONDS, self._taken) and is_stored():
                self.has_overflowed = True
                self.end()

    async def take(self) -> bytes:
        """Returns the waiting chunks, or nothing after the end."""
        while not self._chunks and not self._has_ended:
            self._added.clear()
            await self._added.wait()
        chunks, self._chunks, self._size = self._chunks, [], 0
        self._taken.set()
        return b"".join(chunks)

    def end(self) -> None:
        self._has_ended = True
        self._added.set()
        self._taken.set()

    def close(self) -> None:
        """Drops the chunks, because the client has left."""
        self._chunks = []
        self.end()
