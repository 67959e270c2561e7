"""The responses of `Chats` as applications of ASGI and WSGI."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Generator
from contextlib import aclosing, suppress
from http import HTTPStatus

from ._chats.wire import BrokenResponseError, Headers, Message, Receive, Reply, Scope, Send
from ._connection import impatience
from ._threads import LoopThread

# A WSGI server notices a client that has left only when it sends something.
KEEP_ALIVE_SECONDS = 3.0


class AnswerResponse:
    """An ASGI application. For a framework, pass it as the body, with `status` and `headers`."""

    def __init__(self, reply: Reply, work: Collection[asyncio.Task[None]] = ()) -> None:
        """The application returns only after `work`, because a server waits only for its requests at a shutdown."""
        self.status = reply.status
        self.headers = {name.decode(): value.decode("latin-1") for name, value in reply.headers}
        self.headers.setdefault("x-content-type-options", "nosniff")
        self._whole = reply.body if isinstance(reply.body, bytes) else None
        self._chunks = _chunks_of(reply)
        self._work = work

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


class BlockingResponse:
    """A WSGI application. For a framework, pass it as the body, with `status` and `headers`."""

    def __init__(self, client: object, thread: LoopThread, response: AnswerResponse) -> None:
        self.status = response.status
        self.headers = response.headers
        self._whole = response._whole
        self._client = client  # The thread ends with the last reference to the client.
        self._chunks = thread.iterate(response._chunks)

    def __iter__(self) -> Generator[bytes, None, None]:
        return self._chunks

    def __call__(self, environ: object, start_response: Callable[..., object]) -> "BlockingResponse":
        start_response(f"{self.status} {HTTPStatus(self.status).phrase}", list(self.headers.items()))
        return self

    def close(self) -> None:
        """Ends the read. The server or framework calls it."""
        self._chunks.close()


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
    chunks, keep_alive = reply.body, reply.keep_alive

    async def read() -> bytes | None:
        impatience()
        return await anext(chunks, None)

    reading = asyncio.create_task(read())
    try:
        # A WSGI server sends the headers only with the first chunk.
        chunk: bytes | None = keep_alive.text() if keep_alive else b""
        while chunk is not None:
            if chunk:
                yield chunk
            if not (await asyncio.wait([reading], timeout=KEEP_ALIVE_SECONDS))[0]:
                chunk = keep_alive.text() if keep_alive else b""
            elif (chunk := reading.result()) is not None:
                reading = asyncio.create_task(read())
                if keep_alive:
                    keep_alive.notice(chunk)
    finally:
        reading.add_done_callback(lambda task: task.cancelled() or task.exception())
        if not reading.cancel():
            await chunks.aclose()
