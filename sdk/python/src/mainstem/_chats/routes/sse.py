"""Server-sent events: their IDs, their text, and the events that end an interrupted answer."""

import re
from dataclasses import dataclass
from typing import Any, Literal

from ..._messages import encode
from ..format.records import WILL, Format
from ..format.refusals import STALE_TEXT
from .responses import BrokenResponseError

# A stale run was refused by the log.
Interruption = Literal["stopped", "incomplete", "stale"]

ANSWER_ID = r"[A-Za-z0-9_-]{1,128}"
VERCEL_HEADER = b"x-vercel-ai-ui-message-stream"
AI_SDK_HEADERS = [(b"content-type", b"text/event-stream; charset=utf-8"), (VERCEL_HEADER, b"v1")]
DONE = b"data: [DONE]"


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


def id_in_events(name: str) -> str:
    """Returns the ID of a chat for the IDs of its events. That is the last segment of its name, if it can be."""
    segment = name.rpartition("/")[2]
    return segment if re.fullmatch(ANSWER_ID, segment) else "chat"


def with_id(event: bytes, id: EventId) -> bytes:
    return b"%b\n%b\n\n" % (event, id.line())


def text_of(format: Format, record: Any, message: bytes | None = None) -> bytes:
    """Returns the event for a stored object. A user message that has entered the answer gets the form of the format.

    `message` is the JSON of the object, if the caller has it.
    """
    if format == "ai-sdk" or record.get("type") != "steering-message":
        return b"data: " + (message or encode(record))
    if format == "ag-ui":
        return b"data: " + encode({"type": "CUSTOM", "name": "steering-message", "value": record})
    return b"event: steering-message\ndata: " + encode(record)


def closing_event(format: Format, interruption: Interruption, last: bytes, end: EventId) -> bytes:
    """Returns the end of an interrupted answer. A raw body has no place for it, so its response breaks on a failure."""
    id_line = end.line()
    if interruption == "stale" and format != "ai-sdk":
        interruption = "stopped"
    # Many handlers report an exception and raise it again. The client of AG-UI rejects each event after RUN_ERROR.
    if format == "ag-ui" and re.search(rb'"type":\s*"RUN_ERROR"', last):
        return b"%b\n\n" % id_line
    if format != "raw":
        return b"%b\n%b\n\n" % (_CLOSING[format, interruption], id_line)
    if interruption == "incomplete":
        raise BrokenResponseError
    return b""
