"""Finds the events in the body with which a route answers.

Plain text and events differ only in the first bytes of the body. If all earlier answers of this worker at the path were
plain text, no comment precedes the first bytes, unless the request has `Accept: text/event-stream`. But the worker's
first answer still gets a comment if it begins with 15 seconds of silence.
"""

import uuid
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass

from .._chats.format.fields import Json, type_of
from .._chats.format.formats import data_of, json_or_text
from .._chats.format.records import control_of
from .._chats.routes import sse
from .._chats.routes.delivery import Delivery
from .._chats.routes.responses import BrokenResponseError, Headers, header
from .._chats.routes.sse import EventId, Interruption
from .._chats.run.run import Run
from .._messages import encode
from ..errors import InvalidRequestError
from ._events import EventSplitter, begins_ag_ui, begins_event, expects_events, format_of
from ._http import Scope

# A message stays far below the limit of the nodes for a request, even if each character needs an escape.
_PART_LENGTH = 32 * 1024
# Other headers can have secrets, or apply to only one response.
_STORED_HEADERS = (b"content-type", b"content-encoding")


@dataclass
class EarlierBodies:
    """What the answers of one path have been in this process. Many routes label plain text as an event stream."""

    had_plain_text: bool = False
    headers_of_events: Headers | None = None
    """The headers of the last answer that had events."""


class Body(Delivery):
    def __init__(self, run: Run, start: EventId, scope: Scope, headers: Headers, earlier: EarlierBodies) -> None:
        stored = {name.decode(): value for name in _STORED_HEADERS if (value := header(headers, name))}
        label = format_of(headers)
        # A keep-alive before the first bytes would become a part of plain text.
        is_expected = expects_events(scope["headers"]) or run.turn.format == "ag-ui"
        is_plain = label == "sse" and earlier.had_plain_text and not (earlier.headers_of_events or is_expected)
        super().__init__(run, start, "raw" if is_plain else label, stored, is_for_sdk=sse.is_from_sdk(scope["headers"]))
        self.has_last_part = False
        """The application has ended the response properly, even if the answer is incomplete."""
        self._earlier = earlier
        if label == "ai-sdk":
            earlier.headers_of_events = sse.AI_SDK_HEADERS
        self._message_id = run.turn.request.continues
        self._splitter = EventSplitter()
        # The first bytes of the body, until they show whether it has events.
        self._beginning: bytes | None = b"" if label == "sse" else None
        # A failure can become an event, because a status can no longer report it.
        self._has_begun = False
        # EventSource would repeat the request if its connection broke before the first ID.
        is_event_source = scope["method"] == "GET" and header(scope["headers"], b"accept") == "text/event-stream"
        if is_event_source and self.format != "raw":
            self.outbox.add(start.line() + b"\n\n", 0)

    def has_events(self) -> bool:
        return self.format != "raw"

    def add(self, part: bytes) -> None:
        self._has_begun = True
        if self._beginning is not None:
            part = self._beginning + part
            has_events = begins_event(part)
            self._beginning = part if has_events is None else None
            if has_events is None:
                return
            self._correct_format(has_events)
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

    def end(self, interruption: Interruption | None) -> None:
        rest = b"" if interruption else self._beginning or self._splitter.rest()
        if self.format == "ai-sdk":
            self.outbox.add(rest, self.count)
        else:
            self._add_text(rest)
        super().end(interruption)

    async def chunks(self) -> AsyncGenerator[bytes, None]:
        """After a failure, the response breaks where that of the application alone would."""
        async with aclosing(super().chunks()) as chunks:
            async for chunk in chunks:
                yield chunk
        # The closing events of the other formats are errors in their own protocols.
        if self._interruption == "incomplete" and self.format == "sse" and not self.has_last_part:
            raise BrokenResponseError

    def _last_chunks(self) -> AsyncGenerator[bytes, None]:
        # Until the first byte of a body, a server or a middleware can still respond with status 500.
        if self._interruption == "incomplete" and not (self._has_begun or self._run.is_silent):
            raise BrokenResponseError
        return super()._last_chunks()

    def _correct_format(self, has_events: bool) -> None:
        if has_events:
            self._earlier.headers_of_events = [(b"content-type", self._headers["content-type"].encode("latin-1"))]
        else:
            self._earlier.had_plain_text = True
        if has_events != self.has_events():
            self._set_format("sse" if has_events else "raw")

    # The stream of this format has only chunks, as that of the JavaScript package.
    def _add_chunk(self, event: bytes) -> None:
        chunk = _object_of(event)
        if not chunk:
            is_done = event.replace(b" ", b"") == b"data:[DONE]"
            self.outbox.add(sse.with_id(event, self.start.at(None)) if is_done else event + b"\n\n", self.count)
            return
        # A tab that resumes replaces the message with the same ID. Without one, it would show the answer twice.
        if self._turn.request.messages and chunk["type"] == "start":
            # Without a history, the tab can store the message itself, in a column for UUIDs.
            new_id = self._turn.id if self._turn.chat.options.history else str(uuid.uuid4())
            self._message_id = self._message_id or chunk.get("messageId") or new_id
            if chunk.get("messageId") != self._message_id:
                chunk["messageId"] = self._message_id
                event = sse.text_of("ai-sdk", chunk)
        elif self._turn.request.messages and not self.count:
            self._add_chunk(b'data: {"type":"start"}')
        self._run.add(chunk)
        self._send_event(event)

    def _add_event(self, event: bytes) -> None:
        if not self.count and self.format == "sse" and begins_ag_ui(event):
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


# Returns the data of an event if it is an object with a type, and the store can hold it.
def _object_of(event: bytes) -> Json | None:
    value: Json = json_or_text(data_of(event.decode(errors="replace").split("\n")) or "")
    try:
        encode(value)
    except InvalidRequestError:
        return None
    return value if type_of(value) and not control_of(value) else None
