"""The responses of `Chats` as applications of ASGI."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Collection
from contextlib import aclosing, suppress

from ... import _times
from ..._connection import impatience
from . import shutdown
from .responses import BrokenResponseError, Headers, Message, Receive, Reply, Scope, Send


class AnswerResponse:
    """A response that is an ASGI application, or a WSGI application with the blocking class.

    A framework can also take it as a body, together with its `status` and `headers`.
    """

    def __init__(self, status: int, headers: dict[str, str], chunks: AsyncGenerator[bytes, None]) -> None:
        self.status: int = status
        self.headers: dict[str, str] = {"x-content-type-options": "nosniff", **headers}
        self._chunks = chunks
        # The body, unless it is a stream.
        self._whole: bytes | None = None
        # The application returns only after these tasks, because a server waits only for its requests at a shutdown.
        self._work: Collection[asyncio.Task[None]] = ()

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self._chunks

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = [(name.encode(), value.encode("latin-1")) for name, value in self.headers.items()]
        await self._send(self.status, headers, receive, send)

    async def _send(self, status: int, headers: Headers, receive: Receive, send: Send) -> None:
        def body(chunk: bytes) -> Message:
            return {"type": "http.response.body", "body": chunk, "more_body": bool(chunk)}

        async def send_body() -> None:
            async with aclosing(self._chunks):
                async for chunk in self._chunks:
                    await send(body(chunk))
            await send(body(b""))

        with suppress(BrokenResponseError, OSError):
            await send({"type": "http.response.start", "status": status, "headers": headers})
            await until_disconnect(send_body(), receive)
        if self._work:
            await asyncio.wait(self._work)


def response_of(reply: Reply, work: Collection[asyncio.Task[None]] = ()) -> AnswerResponse:
    headers = {name.decode(): value.decode("latin-1") for name, value in reply.headers}
    if not isinstance(reply.body, bytes) and headers.get("content-type", "").startswith("text/event-stream"):
        # Compression would hold events back. Python's middlewares skip a response that has an encoding. Proxies,
        # including those of Express and Next.js, skip one with no-transform.
        headers.setdefault("content-encoding", "identity")
        headers["cache-control"] += ", no-transform"
    response = AnswerResponse(reply.status, headers, _chunks_of(reply))
    response._whole, response._work = reply.body if isinstance(reply.body, bytes) else None, work
    return response


async def until_disconnect(work: Awaitable[None], receive: Receive) -> None:
    """Runs `work`, and cancels it when the client leaves."""

    async def listen() -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    working, listening = tasks = asyncio.ensure_future(work), asyncio.create_task(listen())
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        working.cancel()
        listening.cancel()
        await asyncio.wait(tasks)
    if not working.cancelled():
        working.result()


# Returns no empty chunk, which some servers take for the end.
async def _chunks_of(reply: Reply) -> AsyncGenerator[bytes, None]:
    if isinstance(reply.body, bytes):
        if reply.body:
            yield reply.body
        return
    reading, keep_alive = _ReadAhead(reply.body), reply.keep_alive
    try:
        # A WSGI server sends the headers only with the first chunk.
        chunk: bytes | None = keep_alive.text() if keep_alive else b""
        while chunk is not None:
            if chunk:
                yield chunk
            if reply.at_hand_over and shutdown.ends_readers():
                if reply.at_hand_over == "break":
                    raise BrokenResponseError
                return
            if not await reading.is_ready_within(_times.KEEP_ALIVE_SECONDS):
                chunk = keep_alive.text() if keep_alive else b""
            elif (chunk := reading.take()) is not None and keep_alive:
                keep_alive.notice(chunk)
    finally:
        await reading.close()


class _ReadAhead:
    """Reads the next chunk of a body while its caller sends the last one. All chunks share a task and a timer."""

    def __init__(self, chunks: AsyncGenerator[bytes, None]) -> None:
        self._chunk: bytes | None = None
        self._is_closed = False
        self._changed, self._taken = asyncio.Event(), asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self._task = asyncio.create_task(self._read(chunks))
        self._task.add_done_callback(self._on_end)

    async def is_ready_within(self, seconds: float) -> bool:
        """Waits for a chunk or the end."""
        loop = self._task.get_loop()
        deadline = loop.time() + seconds
        while self._chunk is None and not self._task.done():
            if loop.time() >= deadline:
                return False
            # The timer of an earlier call is due first, and only causes another round.
            self._timer = self._timer or loop.call_at(deadline, self._on_timer)
            self._changed.clear()
            await self._changed.wait()
        return True

    def take(self) -> bytes | None:
        """Returns the chunk that is ready, or None at the end. It raises the exception of the body."""
        if self._chunk is None:
            return self._task.result()
        chunk, self._chunk = self._chunk, None
        self._taken.set()
        return chunk

    async def close(self) -> None:
        """Ends the body. It does not wait for a read that it interrupts."""
        self._is_closed = True
        if self._task.cancel() and self._chunk is not None:
            await asyncio.wait([self._task])

    async def _read(self, chunks: AsyncGenerator[bytes, None]) -> None:
        impatience()
        async with aclosing(chunks):
            async for chunk in chunks:
                if self._is_closed:  # The body has swallowed the cancellation.
                    return
                self._chunk = chunk
                self._changed.set()
                self._taken.clear()
                await self._taken.wait()

    def _on_timer(self) -> None:
        self._timer = None
        self._changed.set()

    def _on_end(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled():
            task.exception()
        if self._timer:
            self._timer.cancel()
        self._changed.set()
