"""Finds server-sent events in the bytes of a route."""

import re

from .._chats.format.records import Format
from .._chats.routes.responses import Headers, header
from .._chats.routes.sse import VERCEL_HEADER, is_from_sdk

_FIELDS = (b"data:", b"event:", b"id:", b"retry:", b":")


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


def begins_ag_ui(event: bytes) -> bool:
    return bool(re.search(rb'"type":\s*"RUN_STARTED"', event))


def expects_events(headers: Headers) -> bool:
    """Reports whether a request shows that its client parses server-sent events."""
    accepts = "text/event-stream" in header(headers, b"accept").lower()
    return accepts or bool(header(headers, b"last-event-id")) or is_from_sdk(headers)
