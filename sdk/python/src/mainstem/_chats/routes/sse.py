"""Server-sent events: their boundaries, their IDs, and the events that end an interrupted answer."""

import json
import re
from dataclasses import dataclass
from typing import Any, Literal

from ..._messages import encode
from ..store.run_streams import WILL, Format
from .wire import BrokenResponseError, Headers, header

# A stale run was refused by the log.
Interruption = Literal["stopped", "incomplete", "stale"]

ANSWER_ID = r"[A-Za-z0-9_-]{1,128}"
VERCEL_HEADER = b"x-vercel-ai-ui-message-stream"
AI_SDK_HEADERS = [(b"content-type", b"text/event-stream; charset=utf-8"), (VERCEL_HEADER, b"v1")]
DONE = b"data: [DONE]"
STALE_TEXT = "The chat has changed on another page. Reload this one."
UNPERMITTED_TEXT = (
    "The browser may not supply the result of this tool. If the tool runs there, name it in the option page_tools."
)

_FIELDS = (b"data:", b"event:", b"id:", b"retry:", b":")

# The clients of Vercel and AG-UI reject events that their protocols do not have. AG-UI permits RUN_FINISHED only after
# the end of each message and tool call, so a stop is an error there.
_CLOSING: dict[tuple[Format, Interruption], bytes] = {
    ("sse", "stopped"): b"event: stopped\ndata: {}",
    ("sse", "incomplete"): b'event: incomplete\ndata: {"error":"The answer is incomplete."}',
    ("ai-sdk", "stopped"): b'data: {"type":"abort"}\n\n' + DONE,
    ("ai-sdk", "incomplete"): b"data: %b\n\n%b" % (encode(WILL), DONE),
    ("ai-sdk", "stale"): b"data: %b\n\n%b" % (encode({"type": "error", "errorText": STALE_TEXT}), DONE),
    ("ag-ui", "stopped"): b'data: {"type":"RUN_ERROR","message":"The answer was stopped.","code":"stopped"}',
    ("ag-ui", "incomplete"): b'data: {"type":"RUN_ERROR","message":"The answer is incomplete.","code":"incomplete"}',
}
# An event in the format of OpenAI or Anthropic.
_MODEL_EVENT = re.compile(rb'"choices":\s*\[|"type":\s*"(response\.|content_block_|message_(start|delta)"|ping")')


@dataclass(frozen=True)
class EventId:
    answer: str
    # Each request has its own, so a client never continues one run with the events of another.
    run: str
    # The count of the events up to this one. A closing event has None.
    number: int | None

    @staticmethod
    def parse(text: str) -> "EventId | None":
        match = re.fullmatch(rf"({ANSWER_ID})\.({ANSWER_ID})\.([0-9]{{1,15}}|end)", text)
        return EventId(match[1], match[2], None if match[3] == "end" else int(match[3])) if match else None

    def at(self, number: int | None) -> "EventId":
        return EventId(self.answer, self.run, number)

    def line(self) -> bytes:
        return f"id: {self.answer}.{self.run}.{'end' if self.number is None else self.number}".encode()


class EventSplitter:
    """Finds the events in the chunks of a body. A line can end with LF, CR or both."""

    def __init__(self) -> None:
        self._lines: list[bytes] = []
        self._line = bytearray()
        self._is_after_cr = False

    def feed(self, chunk: bytes) -> list[list[bytes]]:
        """Returns the lines of each event that the chunk completes, without the IDs of the handler."""
        events = []
        for part in chunk.splitlines(keepends=True):
            was_after_cr, self._is_after_cr = self._is_after_cr, part.endswith(b"\r")
            if was_after_cr and part == b"\n":
                continue
            self._line += part
            if not part.endswith((b"\r", b"\n")):
                continue
            line, self._line = bytes(self._line).rstrip(b"\r\n"), bytearray()
            if line and line.partition(b":")[0] != b"id":
                self._lines.append(line)
            elif not line and self._lines:
                events.append(self._lines)
                self._lines = []
        return events

    def rest(self) -> bytes:
        """Returns the text after the last event."""
        return b"\n".join([*self._lines, self._line])


def format_of(headers: Headers) -> Format:
    is_sse = header(headers, b"content-type").lower().startswith("text/event-stream")
    if not is_sse or header(headers, b"content-encoding") not in ("", "identity"):
        return "raw"
    return "ai-sdk" if header(headers, VERCEL_HEADER) else "sse"


def begins_event(beginning: bytes) -> bool | None:
    """Reports whether a body has events, or None if that is open. Many handlers label plain text as an event stream."""
    text = beginning.removeprefix(b"\xef\xbb\xbf").lstrip(b"\r\n")
    if text.startswith(_FIELDS):
        return True
    return None if any(field.startswith(text) for field in _FIELDS) else False


def is_ag_ui(body: object) -> bool:
    """Reports whether the body of a request is the input of AG-UI."""
    return isinstance(body, dict) and "threadId" in body and "runId" in body


def begins_ag_ui(event: bytes) -> bool:
    return bool(re.search(rb'"type":\s*"RUN_STARTED"', event))


def with_id(event: bytes, id: EventId) -> bytes:
    return b"%b\n%b\n\n" % (event, id.line())


def text_of(format: Format, record: Any) -> bytes:
    """Returns the event for a stored object. A question that has entered the answer gets the form of the format."""
    if format == "ai-sdk" or record.get("type") != "steering-message":
        return b"data: " + encode(record)
    if format == "ag-ui":
        return b"data: " + encode({"type": "CUSTOM", "name": "steering-message", "value": record})
    return b"event: steering-message\ndata: " + encode(record)


def is_from_sdk(headers: Headers) -> bool:
    """Reports whether the package of OpenAI or Anthropic has sent a request."""
    return bool(re.match(r"(Async)?(Azure)?(OpenAI|Anthropic)", header(headers, b"user-agent")))


def expects_events(headers: Headers) -> bool:
    """Reports whether a request shows that its client parses server-sent events."""
    accepts = "text/event-stream" in header(headers, b"accept").lower()
    return accepts or bool(header(headers, b"last-event-id")) or is_from_sdk(headers)


def closing_event(format: Format, interruption: Interruption, last: bytes, end: EventId, is_for_sdk: bool) -> bytes:
    """Returns the end of an interrupted answer. A raw body has no place for it, so its response breaks on a failure."""
    id_line = end.line()
    if interruption == "stale" and format != "ai-sdk":
        interruption = "stopped"
    # The client of OpenAI takes all data without an error for a chunk. That of Anthropic skips unknown events.
    if format == "sse" and (is_for_sdk or _MODEL_EVENT.search(last)):
        text = "The answer was stopped." if interruption == "stopped" else "The answer is incomplete."
        own, error = json.dumps({"error": text}), json.dumps({"type": "error", "error": {"message": text}})
        return f"event: {interruption}\ndata: {own}\n\nevent: error\ndata: {error}\n".encode() + id_line + b"\n\n"
    # Many handlers report an exception and raise it again. The client of AG-UI rejects each event after RUN_ERROR.
    if format == "ag-ui" and re.search(rb'"type":\s*"RUN_ERROR"', last):
        return b"%b\n\n" % id_line
    if format != "raw":
        return b"%b\n%b\n\n" % (_CLOSING[format, interruption], id_line)
    if interruption == "incomplete":
        raise BrokenResponseError
    return b""
