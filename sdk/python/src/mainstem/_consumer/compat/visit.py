"""One visit of a stream: reads its messages, and calls the handler for each.

A cursor can stand only between two appends, and a read returns only the offset at its end. For a fast handler, this is
enough. The visit asks for the offsets within a batch only if the handler is slow or fails, or if the visit must end.
"""

import asyncio
import inspect
import math
import time
from collections import deque
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from ... import _reader, _times
from ..._connection import Connection, Request
from ...errors import GoneError, InvalidRequestError, NotFoundError
from ..handler import Consumer, MessageInfo

# The largest `limit` of a request with view=appends.
_DESCRIBED_MAX = 1000


@dataclass(slots=True)
class Cursor:
    """The progress in one stream."""

    path: str
    # All appends before this offset are done.
    offset: str
    # The last offset that the nodes have confirmed.
    acked: str
    # The offset is the end of a closed stream.
    closed: bool = False
    # The index of the next message, which can lie within the append after the offset. 0 before the first one.
    next: int = 0
    # The failures since the last message that has succeeded.
    failures: int = 0
    # The end of the pause after a failure, or 0.
    retry_at: float = 0


@dataclass
class WakeConsumer(Consumer):
    # The streams whose last visit has failed, oldest first. They outlast a wake that ends at its time limit.
    failed: dict[str, Cursor] = field(default_factory=dict)


class Schedule(Protocol):
    """What a visit needs from its wake. All times are those of `time.monotonic`."""

    consumer: WakeConsumer
    connection: Connection
    # A handler may be called until this time.
    valid_until: float
    is_over: bool

    async def renewed(self) -> bool:
        """Waits until a handler may be called again. The result is false if the lease is lost."""

    def must_yield(self, visit_seconds: float, now: float) -> bool:
        """Reports whether a visit of this age must end before its next append."""

    def acknowledge(self, cursor: Cursor) -> None:
        """Adds the cursor to the next request."""


class _Boundary(NamedTuple):
    """The offset before the message with this index."""

    message: int
    offset: str


class Visit:
    def __init__(self, wake: Schedule, cursor: Cursor) -> None:
        self.is_in_handler = False
        self.cursor = cursor
        self._wake = wake
        self._has_failed = False
        # The start of the first call of the handler. A slow read must not use up the visit.
        self._began_at = math.inf

    async def run(self) -> bool:
        """Works on the stream up to its end, or until it must yield. The result is false if the handler has failed."""
        source = _reader.batches(self._wake.connection, self.cursor.path, {"offset": self.cursor.offset}, False)
        # The stream was deleted, replaced or trimmed. The wake lists it again if it still has data.
        with suppress(NotFoundError, GoneError):
            async with aclosing(source):
                async for batch in source:
                    if not await self._handle(batch):
                        break
        return not self._has_failed

    async def _handle(self, batch: _reader.Batch) -> bool:
        """Calls the handler for the messages of a batch, and reports whether the visit goes on."""
        cursor, wake, first = self.cursor, self._wake, batch.index
        if first is None:
            raise InvalidRequestError(f"{cursor.path} is compacted, so it has no indexes. Exclude it from the pattern.")
        end = _Boundary(first + len(batch.messages), batch.offset)
        # A fork or a restore can put the appends of several incarnations into one batch.
        is_mixed = _incarnation_of(cursor.offset) != _incarnation_of(end.offset)
        prefix = f"{cursor.path}:{_incarnation_of(end.offset)}:"
        ahead: deque[_Boundary] = deque()
        index, reached, moved_at = max(first, cursor.next), first, time.monotonic()
        while index < end.message:
            now = time.monotonic()
            must_yield = wake.must_yield(now - self._began_at, now)
            is_due = index > reached and (must_yield or self._has_failed or now - moved_at > _times.ACK_SECONDS)
            if (is_mixed or is_due) and not (ahead and ahead[-1].message > index):
                ahead = await self._boundaries(index, end)
                now = time.monotonic()
            while ahead and ahead[0].message <= index:
                reached, offset = ahead.popleft()
                moved_at = now
                self._move(offset, closed=False)
            if self._has_failed or (must_yield and reached == index):
                return False
            if now >= wake.valid_until and not await wake.renewed():
                return False

            if is_mixed:
                prefix = f"{cursor.path}:{_incarnation_of(ahead[0].offset)}:"
            info = MessageInfo(cursor.path, index, f"{prefix}{index}", batch.up_to_date and index == end.message - 1)
            if cursor.failures:
                info.attempt = cursor.failures + 1
            self._began_at = min(self._began_at, now)
            if await self._call(batch.messages[index - first], info):
                index += 1
                cursor.next, cursor.failures = index, 0
            if wake.is_over:
                return False
        self._move(end.offset, closed=batch.closed)
        return True

    async def _call(self, message: object, info: MessageInfo) -> bool:
        self.is_in_handler = True
        try:
            result = self._wake.consumer.handler(message, info)
            if result is not None and inspect.isawaitable(result):
                await result
        # A handler also gets CancelledError if it waits for another task that is cancelled.
        except (Exception, asyncio.CancelledError) as error:
            if self._wake.is_over and isinstance(error, asyncio.CancelledError):
                raise
            self._has_failed = True
            self._wake.consumer.report(error, info)
        self.is_in_handler = False
        return not self._has_failed

    def _move(self, offset: str, *, closed: bool) -> None:
        self.cursor.offset, self.cursor.closed = offset, closed
        self._wake.acknowledge(self.cursor)

    async def _boundaries(self, index: int, end: _Boundary) -> deque[_Boundary]:
        """Returns the boundaries from the start of the append with this message to at least its end."""
        connection, cursor = self._wake.connection, self.cursor
        found: list[_Boundary] = []
        for start in range(index, end.message, _DESCRIBED_MAX):
            limit = min(end.message - start, _DESCRIBED_MAX)
            before = end.offset if start + limit == end.message else f"index:{start + limit}"
            path = f"{connection.path_of(cursor.path)}?before={before}&limit={limit}&view=appends"
            for append in (await connection.request(Request("GET", path))).json():
                found.append(_Boundary(append["index"], append["offset"]))
                found.append(_Boundary(append["index"] + append["messages"], append["nextOffset"]))
            if found and found[-1].message > index:
                break
        # An index can select a new stream with this name. Offsets sort as text, also across incarnations.
        valid = deque(one for one in found if cursor.offset <= one.offset <= end.offset)
        if not (valid and valid[-1].message > index):
            raise GoneError(f"{cursor.path} was replaced.")
        return valid


def _incarnation_of(offset: str) -> int:
    return int(offset.partition("_")[0])
