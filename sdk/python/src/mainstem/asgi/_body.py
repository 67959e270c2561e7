"""Sends the body of an answer to the client that has asked and to the store at the same time."""

import asyncio
import uuid
from collections.abc import AsyncGenerator
from contextlib import aclosing

from .. import _connection
from .._chats import events
from .._chats import replay as replays
from .._chats.events import EventId, EventSplitter, Interruption
from .._chats.formats import data_of, json_or_text, type_of
from .._chats.log import Json
from .._chats.replay import Replay
from .._chats.run import Run
from .._chats.runs import COMPLETE, Format, control_of, response_record
from .._chats.wire import BrokenResponseError, Headers, header
from .._messages import encode
from ..errors import InvalidRequestError, MainstemError
from ._http import Scope, log
from ._outbox import Outbox

# The end of a response waits this long for the store, so that the next request finds the answer ended.
END_SECONDS = 1.0
# A message stays far below the limit of the nodes for a request, even if each character needs an escape.
_PART_LENGTH = 32 * 1024
# Other headers can have secrets, or apply to only one response.
_STORED_HEADERS = (b"content-type", b"content-encoding")


class Body:
    def __init__(self, run: Run, start: EventId, scope: Scope, headers: Headers) -> None:
        self.format = events.format_of(headers)
        self.count = 0
        """The number of events, or of chunks if the body has no events."""
        self.outbox = Outbox()
        self.has_last_part = False
        """The handler has ended the response properly, even if the answer is incomplete."""
        self.start = start
        """The position before the first event."""
        self._run = run
        self._turn = run.turn
        self._headers = {name.decode(): value for name in _STORED_HEADERS if (value := header(headers, name))}
        self._message_id = run.turn.request.continues
        self._is_for_sdk = events.is_from_sdk(scope["headers"])
        self._splitter = EventSplitter()
        self._last = b""
        # The first bytes of the body, until they show whether it has events.
        self._beginning: bytes | None = b""
        self._interruption: Interruption | None = None
        self._has_begun = False
        if self.format != "ai-sdk":
            self._set_format(self.format)
        # EventSource would repeat the question if its connection broke before the first ID.
        is_event_source = scope["method"] == "GET" and header(scope["headers"], b"accept") == "text/event-stream"
        if is_event_source and self.format != "raw":
            self.outbox.add(start.line() + b"\n\n", 0)

    def add(self, part: bytes) -> None:
        self._has_begun = True
        if self.format == "sse" and self._beginning is not None:
            part = self._beginning + part
            has_events = events.begins_event(part)
            self._beginning = part if has_events is None else None
            if has_events is None:
                return
            if not has_events:
                self._set_format("raw")
        if self.format == "raw":
            self._add_text(part)
            return
        for lines in self._splitter.feed(part):
            event = b"\n".join(lines)
            if all(line.startswith(b":") for line in lines):
                self.outbox.add(event + b"\n", self.count)
            elif self.format == "ai-sdk":
                self._add_chunk(event)
            else:
                self._add_event(event)

    def steer(self, message: Json) -> None:
        """Adds the event which shows that the model has taken a question."""
        record = {"type": "steering-message", "id": message["id"], "parts": message["parts"]}
        self._run.add(record)
        if self.format != "raw":
            self._send_event(events.text_of(self.format, record))

    async def room(self) -> None:
        """Waits for room in the buffers. The end of the answer ends the wait."""
        await self._run.room()
        await self.outbox.room(lambda: self._run.is_stored)
        # A handler that never waits would keep the client and the store from running.
        await asyncio.sleep(0)

    def end(self, interruption: Interruption | None) -> None:
        rest = b"" if interruption else self._beginning or self._splitter.rest()
        if self.format == "ai-sdk":
            self.outbox.add(rest, self.count)
        else:
            self._add_text(rest)
            if not interruption:
                self._run.add(COMPLETE)
        self._interruption = interruption
        self.outbox.end()

    async def chunks(self) -> AsyncGenerator[bytes, None]:
        """Returns the response. After a failure, it breaks where that of the handler alone would."""
        while chunk := await self.outbox.take():
            yield chunk
        if self.outbox.has_overflowed:
            async with aclosing(self._stored_chunks()) as chunks:
                async for chunk in chunks:
                    yield chunk
        else:
            # Until the first byte of a body, a server or a middleware can still respond with status 500.
            if self._interruption == "incomplete" and not self._has_begun:
                raise BrokenResponseError
            # A short unlogged answer can end before the log has refused its request.
            turn = self._turn
            if not (self._interruption or turn.is_logged or turn.request.is_question) and turn.chat.options.history:
                await asyncio.wait([self._run.task], timeout=_connection.IMPATIENT_SECONDS)
                self._interruption = "stale" if self._run.refusal == "stale" else None
            if self._interruption:
                last_id = self.start.at(None)
                yield events.closing_event(self.format, self._interruption, self._last, last_id, self._is_for_sdk)
            await asyncio.wait([self._run.task], timeout=END_SECONDS)
        # The closing events of the other formats are errors in their own protocols.
        if self._interruption == "incomplete" and self.format == "sse" and not self.has_last_part:
            raise BrokenResponseError

    async def _stored_chunks(self) -> AsyncGenerator[bytes, None]:
        _connection.impatience()
        chat = self._turn.chat
        stored = Replay(chat.mainstem, chat.runs.name_of(self._turn.id), self.start.at(self.outbox.count))
        try:
            replay = await stored.open(replays.KNOWN_RUN_SECONDS)
        except MainstemError as error:
            log.error("A slow client cannot read the rest of the answer %s. %s", chat.name, error)
            replay = None
        if not replay:
            raise BrokenResponseError
        async with aclosing(replay.chunks(self._is_for_sdk)) as chunks:
            async for chunk in chunks:
                yield chunk

    def _set_format(self, format: Format) -> None:
        self.format = format
        self._run.add(response_record(format, self._headers))

    # The stream of this format has only chunks, as that of the JavaScript package.
    def _add_chunk(self, event: bytes) -> None:
        chunk = _object_of(event)
        if not chunk:
            is_done = event.replace(b" ", b"") == b"data:[DONE]"
            self.outbox.add(events.with_id(event, self.start.at(None)) if is_done else event + b"\n\n", self.count)
            return
        # A page that resumes replaces the message with the same ID. Without one, it would show the answer twice.
        if self._turn.request.messages and chunk["type"] == "start":
            # Without a history, the page can store the message itself, in a column for UUIDs.
            new_id = self._turn.id if self._turn.chat.options.history else str(uuid.uuid4())
            self._message_id = self._message_id or chunk.get("messageId") or new_id
            if chunk.get("messageId") != self._message_id:
                chunk["messageId"] = self._message_id
                event = events.text_of("ai-sdk", chunk)
        elif self._turn.request.messages and not self.count:
            self._add_chunk(b'data: {"type":"start"}')
        self._run.add(chunk)
        self._send_event(event)

    def _add_event(self, event: bytes) -> None:
        if not self.count and self.format == "sse" and events.begins_ag_ui(event):
            self._set_format("ag-ui")
        is_plain = self.format == "ag-ui" and b"\n" not in event and len(event) <= _PART_LENGTH
        record = _object_of(event) if is_plain else None
        if record and record["type"].isupper():
            self._run.add(record)
        else:
            self._store_text(event + b"\n\n")
        self._send_event(event)

    def _add_text(self, data: bytes) -> None:
        if data:
            self._store_text(data)
            self._send(data)

    # Bytes that are not UTF-8 become lone surrogates.
    def _store_text(self, data: bytes) -> None:
        text = data.decode("utf-8", "surrogateescape")
        for i in range(0, len(text), _PART_LENGTH):
            self._run.add(text[i : i + _PART_LENGTH])
            # A reader counts each message of a body without events.
            self.count += i > 0 and self.format == "raw"

    def _send_event(self, event: bytes) -> None:
        self._send(events.with_id(event, self.start.at(self.count + 1)))

    def _send(self, data: bytes) -> None:
        self.count += 1
        self._last = data
        self.outbox.add(data, self.count)


# Returns the data of an event if it is an object with a type, and the store can hold it.
def _object_of(event: bytes) -> Json | None:
    value: Json = json_or_text(data_of(event.decode(errors="replace").split("\n")) or "")
    try:
        encode(value)
    except InvalidRequestError:
        return None
    return value if type_of(value) and not control_of(value) else None
