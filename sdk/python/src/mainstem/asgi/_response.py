"""Sends a response to one client. All clients number the events in the same way, so the stream needs no IDs."""

import asyncio
import re
from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from contextlib import suppress
from typing import Any

from .. import _times
from ..errors import WriterFailedError

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

AI_SDK = "x-vercel-ai-ui-message-stream"
# A link can lead to a resumed answer, and a browser must not run the text of a model.
RESUMED = {"cache-control": "no-store", "x-content-type-options": "nosniff", "content-security-policy": "sandbox"}
_FIELDS = b"data", b"event", b"id", b"retry"
_EVENT_END = re.compile(rb"(\r?\n)\r?\n")
_ENDS = {
    ("ai-sdk", "stopped"): b'data: {"type":"abort"}\n\ndata: [DONE]',
    ("ai-sdk", "incomplete"): b'data: {"type":"error","errorText":"The answer is incomplete."}\n\ndata: [DONE]',
    ("ag-ui", "stopped"): b'data: {"type":"RUN_ERROR","message":"The answer was stopped.","code":"stopped"}',
    ("ag-ui", "incomplete"): b'data: {"type":"RUN_ERROR","message":"The answer is incomplete.","code":"incomplete"}',
    ("sse", "stopped"): b"event: stopped\ndata: {}",
    ("sse", "incomplete"): b'event: incomplete\ndata: {"error":"The answer is incomplete."}',
}


class Client:
    """Sends a body. If it consists of server-sent events, each gets an ID, and the first `known` ones are skipped."""

    def __init__(self, send: Send, id: str, head: dict[str, Any], known: int) -> None:
        self._send, self._id, self._run, self._known = send, id, head["run"], known
        headers = head["headers"]
        is_labelled = "text/event-stream" in headers.get("content-type", "") and "content-encoding" not in headers
        # Many routes label plain text as events, so the first bytes decide. It is None until then.
        self._format: str | None = None if is_labelled else "raw"
        self._is_of_ai_sdk = AI_SDK in headers
        self._expects_events = head.get("expects_events", False)
        self._count, self._rest, self._last = 0, bytearray(), b""
        self._start: Message | None = None
        self._keeping_alive: asyncio.Task[None] | None = None

    async def begin(self, start: Message) -> None:
        own = [(b"answer-id", self._id.encode()), (b"x-accel-buffering", b"no")]
        self._keeping_alive = asyncio.create_task(self._keep_alive())
        with suppress(OSError):
            await self._send({**start, "headers": [*start.get("headers", ()), *own]})

    async def begin_later(self, start: Message) -> None:
        self._start = start

    async def write(self, data: bytes) -> None:
        if not self._format:
            self._rest += data
            if any(field.startswith(self._rest.lstrip()) for field in _FIELDS):
                return
            data, self._rest = bytes(self._rest), bytearray()
            kind = "ai-sdk" if self._is_of_ai_sdk else "sse"
            self._format = kind if re.match(rb"\s*(%b|):" % b"|".join(_FIELDS), data) else "raw"
        if text := data if self._format == "raw" else self._events_in(data):
            await self._write(text)

    def close(self) -> None:
        if self._keeping_alive:
            self._keeping_alive.cancel()

    async def end(self, end: str | None) -> None:
        """`end` names an interruption. A body without events has no place for a failure, so its response breaks."""
        try:
            format = self._format or ("ai-sdk" if self._is_of_ai_sdk else "sse")
            if format == "raw" and end == "incomplete":
                raise WriterFailedError(f"The answer {self._id} is incomplete.")
            text = bytes(self._rest)
            if end and format != "raw":
                # An AG-UI client rejects every event after the route's own error.
                has_failed = format == "ag-ui" and re.search(rb'"type": ?"RUN_ERROR"', self._last)
                text = ((b"" if has_failed else _ENDS[format, end]) + self._id_line("end")).lstrip() + b"\n\n"
            await (reply(self._send, 204) if self._start and not text else self._write(text, is_last=True))
        finally:
            self.close()

    def _events_in(self, data: bytes) -> bytes:
        searched, start, events = max(len(self._rest) - 3, 0), 0, []
        self._rest += data
        for end in [*_EVENT_END.finditer(self._rest, searched)]:
            event, start = bytes(self._rest[start : end.start()]), end.end()
            has_data = bool(re.search(rb"(?m)^data", event))
            if has_data:
                self._count, self._last = self._count + 1, event
                if self._count == 1 and self._format == "sse" and b'"RUN_STARTED"' in event:
                    self._format = "ag-ui"
            if self._count + (not has_data) > self._known:
                needs_id = has_data or bool(re.search(rb"(?m)^id", event))  # No client can resume from the route's ID.
                events.append(event + self._id_line(self._count) * needs_id + b"\n\n")
        del self._rest[:start]
        return b"".join(events)

    def _id_line(self, number: int | str) -> bytes:
        return f"\nid: {self._id}.{self._run}.{number}".encode()

    async def _write(self, data: bytes, *, is_last: bool = False) -> None:
        if start := self._start:
            self._start = None
            await self.begin(start)
        with suppress(OSError):  # The client has left.
            await self._send({"type": "http.response.body", "body": data, "more_body": not is_last})

    # The comment joins the next event, because some parsers turn a further empty line into an event without data.
    async def _keep_alive(self) -> None:
        while True:
            await asyncio.sleep(_times.MIDDLEWARE_KEEP_ALIVE_SECONDS)
            if self._format != "raw" and (self._format or self._is_of_ai_sdk or self._expects_events):
                await self._write(self._id_line(max(self._count, self._known))[1:] + b"\n: keep-alive\n")


def texts_of(headers: Sequence[tuple[bytes, bytes]]) -> dict[str, str]:
    return {key.decode("latin-1").lower(): value.decode("latin-1") for key, value in headers}


def start_of(status: int, headers: dict[str, str]) -> Message:
    raw = [(key.lower().encode(), value.encode("latin-1")) for key, value in headers.items()]
    return {"type": "http.response.start", "status": status, "headers": raw}


async def reply(send: Send, status: int, text: str = "", headers: dict[str, str] | None = None) -> None:
    await send(start_of(status, {"content-type": "text/plain; charset=utf-8", **RESUMED, **(headers or {})}))
    await send({"type": "http.response.body", "body": text.encode()})
