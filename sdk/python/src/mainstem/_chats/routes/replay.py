"""Turns the stream of a run into the body of a response."""

import asyncio
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import Any, Literal, TypeVar

from ... import _times
from ..._connection import NO_RULES
from ..._reader import Batch, batches
from ...errors import GoneError, MainstemError, NotFoundError
from ..format.fields import Json, type_of
from ..format.records import ABORT, FAILURE, WILL, Copies, Format, control_of, has_direct_sender, number_of
from ..store.chat import Chat
from ..store.logger import logger
from ..store.polls import Polls
from ..store.run_streams import is_removed, stated_outcome
from . import sse
from .joining import without_calls
from .responses import BrokenResponseError, Headers
from .sse import EventId, Interruption

R = TypeVar("R", bound="Replay")
View = Callable[[Any], Any]
"""Returns a chunk of the AI SDK as its client gets it."""

# The client of AG-UI ignores the name of an event, and has no event that takes back a part of a run.
_CONTINUED = b'{"type":"RUN_ERROR","message":"The answer continues in another attempt. Reconnect.","code":"continued"}'
_EVENTS_PER_ATTEMPT = 10**9


class Replay:
    """Reads from the start and skips the known events, because the first messages have the format."""

    def __init__(
        self, chat: Chat, name: str, after: EventId, earlier: list[Json] | None = None, view: View | None = None
    ) -> None:
        """With `earlier`, a tab of the AI SDK joins the run, and these chunks precede its events."""
        self.headers: Headers = sse.AI_SDK_HEADERS
        self.format: Format = "ai-sdk"
        self.has_begun = False
        """The response of the run has begun."""
        self.end: Interruption | Literal["complete"] | None = None
        self.after = after
        """The last event that the client has."""
        self._chat = chat
        self._mainstem = chat.mainstem
        self._name = name
        # Up to the current end of the stream, this generator holds no connection.
        self._batches = self._read_stream()
        self._earlier = earlier
        self._view: View = view or (lambda chunk: chunk)
        self._joined: list[tuple[Json, int]] = []
        self._copies = Copies()
        # The sender got its events before the store did.
        self._can_be_ahead = False
        self._count = 0
        self._records = 0
        self._has_shown = bool(after.number)
        self._has_ended = False
        self._is_current = False
        self._last_type = ""
        self._part = b""
        self._last = b""
        self._texts: list[bytes] = []

    async def open(self: R, seconds: float = 0) -> R | None:
        """Reads the beginning. Returns None if it is gone, or if the stream is still missing after this time."""
        deadline = time.monotonic() + seconds
        try:
            await self._take_first_batch(deadline)
            while not (self._texts or self._has_ended or self._is_current):
                await self._take_batch()
        except MainstemError as error:
            if is_removed(error) or isinstance(error, GoneError):
                await self._batches.aclose()
                return None
            raise
        return self

    async def wait_for_response(self) -> None:
        try:
            while not (self.has_begun or self._has_ended):
                await self._read()
        finally:
            if not self.has_begun:
                await self._batches.aclose()

    @property
    def is_empty(self) -> bool:
        """The answer is complete, and the client has all of it."""
        return self._has_ended and not self._texts and self.end == "complete"

    def has_events(self) -> bool:
        """The first bytes of a body can change this."""
        return self.format != "raw"

    @property
    def end_id(self) -> EventId:
        return self.after.at(None)

    async def chunks(self) -> AsyncGenerator[bytes, None]:
        async with aclosing(self._batches):
            while self._texts or not self._has_ended:
                if not self._texts:
                    await self._read()
                    continue
                text, self._texts = b"".join(self._texts), []
                self._has_shown = True
                yield text
        if self.end != "complete":
            yield sse.closing_event(self.format, self.end or "stopped", self._last, self.end_id)
        elif done := self._done():
            yield done

    def _done(self) -> bytes:
        return sse.with_id(sse.DONE, self.end_id) if self.format == "ai-sdk" else b""

    async def _read(self) -> None:
        try:
            await self._take_batch()
        except MainstemError as error:
            if not is_removed(error):
                logger.error("A client cannot read the rest of the answer %s. %s", self._name, error)
                raise BrokenResponseError from error
            self._has_ended = True

    async def _take_first_batch(self, deadline: float) -> None:
        while True:
            try:
                return await self._take_batch()
            except NotFoundError:
                if time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(_times.MISSING_RUN_SECONDS)
            self._batches = self._read_stream()

    def _read_stream(self) -> AsyncGenerator[Batch, None]:
        connection, name = self._mainstem._connection, self._name

        def source(offset: str | None) -> AsyncGenerator[Batch, None]:
            return batches(connection, name, {"offset": offset} if offset else {}, True, NO_RULES)

        return Polls.of(self._mainstem).read(self._chat.prefix, self._chat.options, source)

    async def _take_batch(self) -> None:
        batch = await anext(self._batches)
        if (batch.index or 0) > self._records:
            raise GoneError("A retention has removed its beginning. Give answers no retention.")
        self._records += len(batch.messages)
        for record in (one for message in batch.messages for one in self._copies.add(message)):
            if not self.end:
                self._take(record)
                self._last_type = type_of(record)
        self._is_current = batch.up_to_date
        if batch.closed and not self.end:
            self.end = await self._end_without_message()
        # A complete answer ends with its stream, so that the next request of the client finds it ended.
        self._has_ended = batch.closed or self.end not in (None, "complete")
        if self._joined and self._earlier is not None and (self._is_current or self._has_ended):
            self._join(self._earlier)

    # The format ai-sdk has no message for its end, and a full store has no room for one.
    async def _end_without_message(self) -> Interruption | Literal["complete"]:
        if self._last_type in ("finish", "abort"):
            return "complete"
        info = await self._mainstem.info(self._name)
        outcome = stated_outcome(info) if info else "stopped"
        # The route has reported its error itself.
        if outcome in ("failed", "lost") and self._last_type != "error":
            return "incomplete"
        return "complete" if self.format == "ai-sdk" and outcome != "stopped" else "stopped"

    def _take(self, record: Any) -> None:
        control = control_of(record)
        self._can_be_ahead |= has_direct_sender(record)
        # Only the package writes the chunk `error` into a run of another format.
        if record in (ABORT, WILL, FAILURE) or (self.format != "ai-sdk" and type_of(record) == "error"):
            self.end = "stopped" if record == ABORT else "incomplete"
        elif control == "response":
            self._begin(record["format"], record["headers"])
        elif control == "attempt":
            self._begin_attempt(number_of(record))
        elif control == "complete":
            self._add(self._part)
            self.end = "complete"
        elif isinstance(record, str) and self.format != "ai-sdk":
            self._take_text(record.encode("utf-8", "surrogateescape"))
        elif isinstance(record, dict) and not control and self.format != "raw":
            self.has_begun = True
            if self.format == "ai-sdk" and self._earlier is not None:
                self._count += 1
                self._joined.append((record, self._count))
            else:
                shown = self._view(record) if self.format == "ai-sdk" else record
                self._add(sse.with_id(sse.text_of(self.format, shown), self.after.at(self._count + 1)))

    def _take_text(self, text: bytes) -> None:
        if self.format == "raw":
            return self._add(text)
        *texts, self._part = (self._part + text).split(b"\n\n")
        for event in texts:
            self._add(sse.with_id(event, self.after.at(self._count + 1)))
        return None

    def _begin(self, format: Format, headers: dict[str, str]) -> None:
        self.has_begun, self.format = True, format
        self.headers = [(key.encode(), value.encode("latin-1")) for key, value in headers.items()]

    def _add(self, text: bytes) -> None:
        if text:
            self._count += 1
            self._last = text
            if self._count > (self.after.number or 0):
                self._texts.append(text)

    def _join(self, earlier: list[Json]) -> None:
        numbers = [0] * len(earlier) + [number for _, number in self._joined]
        groups = without_calls([*earlier, *(chunk for chunk, _ in self._joined)])
        for group, number in zip(groups, numbers, strict=True):
            text = b"\n\n".join(sse.text_of("ai-sdk", self._view(chunk)) for chunk in group)
            self._texts.append(sse.with_id(text, self.after.at(number)) if number else text + b"\n\n")
        self._earlier, self._joined = None, []

    # An attempt counts as an event, so an ID shows whether its client has seen the attempt begin.
    # A client can have more events of a first attempt than the stream. So the numbers of the next one begin far later.
    def _begin_attempt(self, number: int) -> None:
        self._count = max(self._count + 1, number * _EVENTS_PER_ATTEMPT if self._can_be_ahead else 0)
        self._joined, self._part = [], b""
        if self._count > (self.after.number or 0):
            self._texts = []
            if self._has_shown and self.format == "ai-sdk":
                self.end = "stale"
            elif self._has_shown:
                data = _CONTINUED if self.format == "ag-ui" else b"{}"
                self._texts = [sse.with_id(b"event: reset\ndata: " + data, self.after.at(self._count))]
