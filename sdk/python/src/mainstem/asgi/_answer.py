"""Runs the handler of one request, and sends its response to the client and to the store at the same time."""

import asyncio
import secrets
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from ..errors import MainstemError
from . import _events
from ._events import EventId, EventSplitter, Format, Interruption
from ._http import App, BrokenResponseError, Headers, Message, Receive, Scope, Send, header, log, stream
from ._outbox import Outbox
from ._recording import Place, Recording
from ._replay import Replay
from ._tasks import keep

# The end of a response waits this long for the store, so that the next request finds the answer ended.
END_SECONDS = 1.0
# After a stop, the handler has this time to notice the disconnect. Then `send` raises OSError.
STOP_SECONDS = 1.0
# After a stop, `send` does not wait for this time, so that the handler is cancelled at one of its own waits.
BURST_SECONDS = 0.1
# Other headers can have secrets, or apply to only one response.
_STORED_HEADERS = (b"content-type", b"content-encoding", _events.VERCEL_HEADER)


class Answer:
    """The handler gets no disconnect when the client leaves, and gets one when a client stops the answer.

    So the framework ends a stopped handler in its own way, with its cleanups and background tasks.
    """

    def __init__(self, place: Place, running: dict[str, "Answer"], headers: Headers) -> None:
        """`running` has the answers of this worker by name. `headers` are added to a streaming response."""
        self._place = place
        self._running = running
        self._headers = [*headers, (b"answer-id", place.answer_id.encode())]
        self._at = time.time()
        self._run = secrets.token_hex(4)
        self._start: Message = {}
        self._recording: Recording | None = None
        self._format: Format = "raw"
        self._splitter = EventSplitter()
        self._outbox = Outbox()
        self._count = 0
        self._last = b""
        # The first bytes of the body, until they show whether it has events.
        self._beginning: bytes | None = b""
        self._interruption: Interruption | None = None
        self._ended_at: float | None = None
        self._has_refused = False
        # The calls of `send` that wait.
        self._waiting_sends = 0
        self._begun = asyncio.Event()
        # The handler may get a disconnect: the answer has ended, or the response is no answer.
        self._released = asyncio.Event()

    def stop(self) -> None:
        self._end("stopped")

    async def serve(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        # A server drops an unread body when the client leaves, and the handler would then get the disconnect.
        first = await receive()
        # An inner middleware must not compress the events. With ASGI 2.3, frameworks listen for the disconnect, so a
        # stop also reaches a silent handler. The scope is not copied, because outer middlewares read its route.
        scope["headers"] = [(key, value) for key, value in scope["headers"] if key.lower() != b"accept-encoding"]
        scope["asgi"] = {**scope.get("asgi", {}), "spec_version": "2.3"}
        # The handler has its own task, because some servers and middlewares cancel a request whose client has left.
        handling = keep(asyncio.create_task(self._handle(app, scope, self._receiver(first, receive), send)))
        try:
            await self._begun.wait()
            if self._recording:
                await stream(send, self._start, self._chunks(self._recording), lambda: self._format != "raw")
                self._outbox.close()
                await asyncio.wait([self._recording.task])
            await asyncio.wait([handling])
        except BrokenResponseError:
            if not handling.done():
                return
        finally:
            self._outbox.close()
            if not self._recording and handling.cancel():
                await asyncio.wait([handling])
        handling.result()

    async def _handle(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        async def intercept(message: Message) -> None:
            if self._recording and message["type"] == "http.response.body":
                await self._on_body(self._recording, bytes(message.get("body", b"")), message.get("more_body", False))
            elif message["type"] == "http.response.start" and _is_streaming(message):
                self._begin(scope, message)
            else:
                if message["type"] == "http.response.start":
                    self._released.set()
                await send(message)

        try:
            await app(scope, receive, intercept)
        except Exception:
            if not self._has_refused:
                raise
        finally:
            self._end("incomplete")
            self._begun.set()

    def _receiver(self, first: Message, receive: Receive) -> Receive:
        unread, has_more = [first], True

        async def receive_request() -> Message:
            nonlocal has_more
            if has_more:
                message = unread.pop() if unread else await receive()
                has_more = message.get("more_body", message["type"] == "http.disconnect")
                return message
            await self._released.wait()
            # Starlette does not close a generator if it cancels the task inside `send`. The `finally` blocks of the
            # generator would then run at a garbage collection, after the background tasks and in another context.
            while self._waiting_sends:  # noqa: ASYNC110
                await asyncio.sleep(0)
            return {"type": "http.disconnect"} if self._recording else await receive()

        return receive_request

    def _begin(self, scope: Scope, start: Message) -> None:
        headers = list(start.get("headers", ()))
        self._start = {**start, "headers": headers + self._headers}
        self._format = _events.format_of(headers)
        stored = {name.decode(): value for name in _STORED_HEADERS if (value := header(headers, name))}
        head: dict[str, Any] = {"run": self._run, "at": self._at, "headers": stored, "format": self._format}
        self._recording = Recording(self._place, head, self.stop)
        keep(self._recording.task)
        # The later question remains, even if the response to the earlier one begins after it.
        other = self._running.get(self._place.name)
        if other and other._at > self._at:
            self.stop()
        else:
            if other:
                other.stop()
            self._running[self._place.name] = self
        # EventSource would repeat the question if its connection broke before the first ID.
        is_event_source = scope["method"] == "GET" and header(scope["headers"], b"accept") == "text/event-stream"
        if is_event_source and self._format != "raw":
            self._outbox.add(EventId(self._place.answer_id, self._run, 0).line() + b"\n\n", 0)
        self._begun.set()

    async def _on_body(self, recording: Recording, body: bytes, has_more: bool) -> None:
        if self._ended_at is None:
            if body:
                self._add_body(recording, body)
            if has_more:
                await self._pause(recording)
                return
            # After an exception of its generator, EventSourceResponse of FastAPI sends a normal end from a task that it
            # is about to cancel. The cancellation arrives here, so the answer does not count as complete.
            await asyncio.sleep(0)
            self._add(recording, self._beginning or self._splitter.rest())
            self._end(None)
        elif (seconds := time.monotonic() - self._ended_at) >= BURST_SECONDS:
            await asyncio.sleep(0)
            if seconds >= STOP_SECONDS and has_more:
                self._has_refused = True
                raise ConnectionResetError("The answer was stopped.")

    # Waits for room in the buffers. The end of the answer ends the wait.
    async def _pause(self, recording: Recording) -> None:
        self._waiting_sends += 1
        try:
            await recording.room()
            await self._outbox.room(lambda: recording.is_active)
            # A handler that never waits would keep the client and the store from running.
            await asyncio.sleep(0)
        finally:
            self._waiting_sends -= 1

    def _add_body(self, recording: Recording, body: bytes) -> None:
        if self._format == "sse" and self._beginning is not None:
            body = self._beginning + body
            has_events = _events.begins_event(body)
            self._beginning = body if has_events is None else None
            if has_events is None:
                return
            if not has_events:
                self._set_format(recording, "raw")
        if self._format == "raw":
            self._add(recording, body)
            return
        for lines in self._splitter.feed(body):
            event = b"\n".join(lines)
            if all(line.startswith(b":") for line in lines):
                self._outbox.add(event + b"\n", self._count)
                continue
            if not self._count and self._format == "sse" and _events.begins_ag_ui(event):
                self._set_format(recording, "ag-ui")
            event_id = EventId(self._place.answer_id, self._run, self._count + 1)
            self._add(recording, b"%b\n%b\n\n" % (event, event_id.line()))

    def _set_format(self, recording: Recording, format: Format) -> None:
        self._format = format
        recording.add({"format": format})

    def _add(self, recording: Recording, data: bytes) -> None:
        if data:
            self._count += 1
            self._last = data
            recording.add_text(data)
            self._outbox.add(data, self._count)

    def _end(self, interruption: Interruption | None) -> None:
        if not self._recording or self._ended_at is not None:
            return
        self._ended_at, self._interruption = time.monotonic(), interruption
        if self._running.get(self._place.name) is self:
            del self._running[self._place.name]
        self._recording.end(interruption)
        self._outbox.end()
        self._released.set()

    async def _chunks(self, recording: Recording) -> AsyncGenerator[bytes, None]:
        while chunk := await self._outbox.take():
            yield chunk
        if not self._outbox.has_overflowed:
            if self._interruption:
                answer_id = self._place.answer_id
                yield _events.closing_event(self._format, self._interruption, self._last, answer_id, self._run)
            await asyncio.wait([recording.task], timeout=END_SECONDS)
            return
        try:
            replay = await Replay.open(self._place, self._run, self._outbox.count)
        except MainstemError as error:
            log.error("A slow client cannot read the rest of the answer %s. %s", self._place.name, error)
            replay = None
        if not replay:
            raise BrokenResponseError
        async with aclosing(replay.chunks()) as chunks:
            async for chunk in chunks:
                yield chunk


def _is_streaming(start: Message) -> bool:
    has_length = bool(header(start.get("headers", ()), b"content-length"))
    return start["status"] in (200, 201, 202) and not has_length and not start.get("trailers")
