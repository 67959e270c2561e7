"""Sends the events of a run to the sender and to the store at the same time."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

from ... import _connection, _times
from ..._messages import encode
from ..._tasks import is_set_within
from ...errors import MainstemError
from ..format.fields import Json
from ..format.records import COMPLETE, Format, control_of, placeholder_of, response_record
from ..run import recording
from ..run.recording import MESSAGE_OVERHEAD
from ..run.run import Run
from ..store.logger import logger
from . import sse
from .replay import Replay
from .responses import BrokenResponseError
from .sse import EventId, Interruption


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


class Delivery:
    def __init__(self, run: Run, start: EventId, format: Format, headers: dict[str, str]) -> None:
        """`headers` are those that a resumed response repeats."""
        self.format = format
        self.count = 0
        """The number of events."""
        self.outbox = Outbox()
        self.start = start
        """The position before the first event."""
        self.can_resume = "mainstem" in run.turn.request.body or "seen" in run.turn.request.body
        """The sender is a tab of the JavaScript package, which counts the messages of the stream."""
        self._run = run
        self._turn = run.turn
        self._last = b""
        self._interruption: Interruption | None = None
        if format != "ai-sdk":
            run.add(response_record(format, headers))

    @property
    def is_full(self) -> bool:
        return self._run.is_full or self.outbox.is_full

    def add_event(self, record: Json) -> None:
        message = encode(record)
        self._run.add(record, message)
        if control_of(record):
            if self.can_resume:
                self.add_placeholder(record)
        else:
            self._send_event(sse.text_of(self.format, record, message))

    def add_placeholder(self, record: object = None) -> None:
        if self.format == "ai-sdk":
            chunk = placeholder_of(record, self._turn.request.body)
            self.outbox.add(sse.text_of("ai-sdk", chunk) + b"\n\n", self.count)

    async def room(self) -> None:
        """Waits for room in the buffers. The end of the answer ends the wait."""
        await self._run.room()
        await self.outbox.room(lambda: self._run.is_stored)
        # A model that never waits would keep the client and the store from running.
        await asyncio.sleep(0)

    def end(self, interruption: Interruption | None) -> None:
        if self.format != "ai-sdk" and not interruption:
            self._run.add(COMPLETE)
        self._interruption = interruption
        self.outbox.end()

    async def chunks(self) -> AsyncGenerator[bytes, None]:
        """Returns the body of the response."""
        while chunk := await self.outbox.take():
            yield chunk
        async with aclosing(self._stored_chunks() if self.outbox.has_overflowed else self._last_chunks()) as rest:
            async for chunk in rest:
                yield chunk

    async def _last_chunks(self) -> AsyncGenerator[bytes, None]:
        if self._interruption:
            yield self._closing_event(self._interruption)
        await asyncio.wait([self._run.task], timeout=_times.END_SECONDS)

    def _closing_event(self, interruption: Interruption) -> bytes:
        end = self.start.at(None)
        if (self.format, interruption) == ("ai-sdk", "incomplete"):
            return sse.with_id(error_event("ai-sdk", self._run.failure["errorText"]), end)
        return sse.closing_event(self.format, interruption, self._last, end)

    async def _stored_chunks(self) -> AsyncGenerator[bytes, None]:
        _connection.impatience()
        chat = self._turn.chat
        stored = Replay(chat, chat.runs.name_of(self._turn.id), self.start.at(self.outbox.count))
        try:
            replay = await stored.open(_times.KNOWN_RUN_SECONDS)
        except MainstemError as error:
            logger.error("A slow client cannot read the rest of the answer %s. %s", chat.name, error)
            replay = None
        if not replay:
            raise BrokenResponseError
        async with aclosing(replay.chunks()) as chunks:
            async for chunk in chunks:
                yield chunk

    def _send_event(self, event: bytes) -> None:
        self._send(sse.with_id(event, self.start.at(self.count + 1)))

    def _send(self, data: bytes) -> None:
        self.count += 1
        self._last = data
        self.outbox.add(data, self.count)


def error_event(format: Format, text: str) -> bytes:
    """Returns the end of a response that has failed after its status, without the empty line."""
    if format == "ai-sdk":
        return b"data: %b\n\n%b" % (encode({"type": "error", "errorText": text}), sse.DONE)
    return b"data: " + encode({"type": "RUN_ERROR", "message": text, "code": "refused"})
