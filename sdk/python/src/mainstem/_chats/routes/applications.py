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
            if reply.at_hand_over and shutdown.ends_readers():
                if reply.at_hand_over == "break":
                    raise BrokenResponseError
                return
            if not (await asyncio.wait([reading], timeout=_times.KEEP_ALIVE_SECONDS))[0]:
                chunk = keep_alive.text() if keep_alive else b""
            elif (chunk := reading.result()) is not None:
                reading = asyncio.create_task(read())
                if keep_alive:
                    keep_alive.notice(chunk)
    finally:
        reading.add_done_callback(lambda task: task.cancelled() or task.exception())
        if not reading.cancel():
            await chunks.aclose()
