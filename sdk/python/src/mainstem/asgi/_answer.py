"""Runs a route, and passes its response to the store and to the sender, which is the client that has asked."""

import asyncio
import logging
import secrets
from collections.abc import Callable
from contextlib import aclosing
from typing import Any

from .. import _times
from .._tasks import is_set_within, keep
from .._writer import BACKLOG_BYTES_MAX, InnerWriter
from ..errors import MainstemError
from ._response import AI_SDK, App, Client, Message, Receive, Scope, Send, texts_of
from ._stream import FINISHED, AnswerStream, Replay, is_removed

logger = logging.getLogger("mainstem.asgi")
_STORED_HEADERS = ("content-type", "content-encoding", AI_SDK)
_BUFFER_BYTES_MAX = 4 * 2**20


class Answer:
    """Runs a route, which sees a stop as the disconnect of its client, and never sees the real one."""

    def __init__(self, stream: AnswerStream, id: str, body: list[Message], receive: Receive, send: Send) -> None:
        self._stream, self._id, self._body, self._receive, self._send = stream, id, body, receive, send
        self._has_body, self._expects_events = True, False
        self._sender: _Sender | None = None
        self._writer: InnerWriter | None = None
        self._starter: asyncio.Task[Any] | None = None
        self._ended = asyncio.Event()
        self._is_ending = False

    async def serve(self, app: App, scope: Scope, orphans: set[asyncio.Task[None]]) -> None:
        """Some servers cancel a request whose client has left. Only a timeout or a shutdown must reach the route."""
        is_read = not (self._body[-1].get("more_body") or "error" in self._body[-1])
        leaving = disconnect_of(self._receive) if is_read else None  # It would take the rest of the body.
        running = asyncio.create_task(self._run(app, scope))
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError as cancellation:
            if leaving and leaving.done() and "shutdown" not in str(cancellation):  # uvicorn states its reason.
                orphans.add(running)
                running.add_done_callback(orphans.discard)
            else:
                running.cancel(*cancellation.args)
                await asyncio.wait([running])
            raise
        finally:
            if leaving:
                leaving.cancel()

    async def _run(self, app: App, scope: Scope) -> None:
        # A resuming client may accept another encoding. From ASGI 2.4 on, frameworks do not wait for a disconnect.
        headers = [header for header in scope["headers"] if header[0] != b"accept-encoding"]
        asgi = {**scope.get("asgi", {}), "spec_version": "2.3"}
        self._expects_events = "text/event-stream" in texts_of(headers).get("accept", "")
        inner = {**scope, "headers": headers, "asgi": asgi}

        # Outer middlewares read what the router adds to the scope, such as the route for their metrics.
        def share_scope() -> None:
            scope.update({key: value for key, value in inner.items() if key not in ("headers", "asgi")})

        async def send(message: Message) -> None:
            if message["type"] == "http.response.start":
                share_scope()
            await self._take(message)

        patience: float | None = None
        try:
            await app(inner, self._give, send)
        except asyncio.CancelledError:
            patience = _times.END_SECONDS
            raise
        finally:
            share_scope()
            await self._end("stopped" if self._ended.is_set() else "incomplete")
            failure = await self._sender.finish(patience) if self._sender else None
        if failure:  # The route's own exception takes precedence.
            raise failure

    async def _give(self) -> Message:
        if not self._has_body:
            await self._ended.wait()
            return {"type": "http.disconnect"}
        message = self._body.pop(0) if self._body else await self._receive()
        if "error" in message:
            raise message["error"]
        self._has_body = message.get("more_body", False)
        return message

    async def _take(self, message: Message) -> None:
        is_last = message["type"] == "http.response.body" and not message.get("more_body")
        if self._ended.is_set():
            await self._end("stopped")
        elif message["type"] == "http.response.start":
            self._starter = asyncio.current_task()
            await self._begin(message)
        elif not self._sender:
            await self._send(message)
        else:
            await self._store(data := bytes(message.get("body", b"")))
            await self._sender.add(data, self._is_stored)
            if is_last:
                # FastAPI also ends the body of a generator that has failed, but then cancels this call.
                await asyncio.sleep(_times.LAST_SEND_SECONDS)
                # At a shutdown, sse-starlette cancels the task that sends the answer, and ends the body in another.
                await self._end("incomplete" if self._starter and self._starter.cancelled() else None)
        if is_last:
            self._ended.set()
        await asyncio.sleep(0)

    async def _begin(self, start: Message) -> None:
        headers = texts_of(start.get("headers", ()))
        if start["status"] > 202 or "content-length" in headers:
            return await self._send(start)
        head = {
            "run": secrets.token_hex(8),
            "headers": {key: headers[key] for key in _STORED_HEADERS if key in headers},
            "expects_events": self._expects_events,
        }
        try:
            self._writer = writer = await asyncio.wait_for(self._stream.create(head), _times.IMPATIENT_SECONDS)
            writer.on_abort(lambda: self._on_abort(writer.error))
            writer.collect()
            writer.watch()
        except (MainstemError, asyncio.TimeoutError) as error:
            self._on_abort(error)
        self._sender = _Sender(Client(self._send, self._id, head, 0), start, self._stream, head)
        return None

    def _is_stored(self) -> bool:
        """Reports whether a read of the store leads to the end of the answer, which can be a stop."""
        return self._ended.is_set() or bool(self._writer and not self._writer.error)

    async def _store(self, data: bytes) -> None:
        for start in range(0, len(data), BACKLOG_BYTES_MAX):
            if not (writer := self._writer) or writer.error:
                return
            writer.put(data[start : start + BACKLOG_BYTES_MAX])
            if writer.backlog > BACKLOG_BYTES_MAX:
                try:
                    await asyncio.wait_for(writer.flush(), _times.STALL_SECONDS)
                except asyncio.TimeoutError as error:
                    writer.discard(error)
                    self._on_abort(error)
                except MainstemError:
                    return

    def _on_abort(self, error: Exception | None) -> None:
        if error and self._writer and (self._writer.is_stop(error) or is_removed(error)):
            self._ended.set()
        else:
            logger.error("The answer %s continues, but cannot be resumed. %r", self._id, error)

    async def _end(self, end: str | None) -> None:
        if not self._sender or self._is_ending:
            return
        self._is_ending = True
        try:
            if (writer := self._writer) and not writer.error:
                closing = keep(asyncio.create_task(writer.close(labels=None if end else FINISHED, failed=bool(end))))
                closing.add_done_callback(lambda task: task.cancelled() or task.exception())
                await asyncio.wait([closing], timeout=_times.END_SECONDS)
        finally:
            self._sender.end(end)


class _Sender:
    """Sends the response in a task of its own, because `send` waits without a limit for a client that does not read.

    A sender that falls behind by more than the buffer gets the rest from the store.
    """

    def __init__(self, client: Client, start: Message, stream: AnswerStream, head: dict[str, Any]) -> None:
        self._client, self._stream, self._head = client, stream, head
        self._buffer, self._added = bytearray(), 0
        self._is_open, self._is_behind = True, False
        self._end: str | None = None
        self._changed, self._taken = asyncio.Event(), asyncio.Event()
        self._task = asyncio.create_task(self._send(start))

    async def add(self, data: bytes, is_stored: Callable[[], bool]) -> None:
        # Without the store, an overflow loses the rest of the answer, so the sender gets much more time.
        if not (await self._has_room(_times.SLOW_CLIENT_SECONDS) or is_stored()):
            await self._has_room(_times.RETRY_SECONDS)
        if self._is_open and len(self._buffer) > _BUFFER_BYTES_MAX:
            self._is_behind = is_stored()
            self.end("incomplete")
        if self._is_open:
            self._buffer += data
            self._added += len(data)
            self._changed.set()

    def end(self, end: str | None) -> None:
        if self._is_open:
            self._is_open, self._end = False, end
            self._changed.set()
            self._taken.set()

    async def finish(self, seconds: float | None) -> BaseException | None:
        """Waits for the end of the response, and returns the error that has broken it, if any."""
        try:
            await asyncio.wait([self._task], timeout=seconds)
        finally:
            self._task.cancel()
        return self._task.exception() if self._task.done() and not self._task.cancelled() else None

    async def _has_room(self, seconds: float) -> bool:
        if not self._is_open or len(self._buffer) <= _BUFFER_BYTES_MAX:
            return True
        self._taken.clear()
        return await is_set_within(seconds, self._taken)

    async def _send(self, start: Message) -> None:
        try:
            await self._client.begin(start)
            while self._is_open or self._buffer:
                data, self._buffer = bytes(self._buffer), bytearray()
                self._changed.clear()
                self._taken.set()
                await (self._client.write(data) if data else self._changed.wait())
            if self._is_behind:
                async with aclosing(Replay(self._stream)) as replay:
                    is_own = await replay.open() == self._head
                    self._end = await replay.copy(self._client, self._added) if is_own else "stopped"
            await self._client.end(self._end)
        finally:
            self.end(None)
            self._client.close()


def disconnect_of(receive: Receive) -> asyncio.Task[None]:
    async def listen() -> None:
        while (await receive())["type"] != "http.disconnect":  # noqa: ASYNC110
            await asyncio.sleep(0)

    return asyncio.create_task(listen())
