"""The types of ASGI, and the responses of the middleware."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import aclosing, asynccontextmanager, suppress

from .. import _times
from .._chats.routes.responses import BrokenResponseError, KeepAlive, Reply, text_reply
from .._chats.routes.responses import Message as Message
from .._chats.routes.responses import Receive as Receive
from .._chats.routes.responses import Scope as Scope
from .._chats.routes.responses import Send as Send

App = Callable[[Scope, Receive, Send], Awaitable[None]]


async def reply(
    send: Send,
    status: int,
    text: str = "",
    headers: Iterable[tuple[bytes, bytes]] = (),
    content_type: bytes = b"text/plain; charset=utf-8",
) -> None:
    """Sends a whole response."""
    await send_reply(send, text_reply(status, text, headers, content_type))


async def send_reply(send: Send, response: Reply) -> None:
    with suppress(BrokenResponseError, OSError):
        await send({"type": "http.response.start", "status": response.status, "headers": response.headers})
        if isinstance(response.body, bytes):
            await send({"type": "http.response.body", "body": response.body})
        else:
            await send_body(send, response.body, lambda: bool(response.keep_alive), response.keep_alive)


@asynccontextmanager
async def always_responding(send: Send) -> AsyncIterator[Send]:
    """Sends status 499 if the block ends without a response, because its client has left.

    An outer `@app.middleware("http")` of Starlette raises an error for a request without any response.
    """
    has_begun = False

    async def watched(message: Message) -> None:
        nonlocal has_begun
        has_begun = True
        await send(message)

    yield watched
    if not has_begun:
        await reply(send, 499)


async def parts_of(receive: Receive) -> AsyncGenerator[bytes | None, None]:
    """Returns the parts of the body of a request, and None if its client has left."""
    while (message := await receive())["type"] == "http.request":
        yield message.get("body", b"")
        if not message.get("more_body"):
            return
    yield None


async def send_body(
    send: Send, chunks: AsyncGenerator[bytes, None], is_sse: Callable[[], bool], keep_alive: KeepAlive | None = None
) -> None:
    """Sends the body of a response. After a disconnect, `send` raises OSError (ASGI 2.4) or does nothing (2.3)."""
    is_sending, keep_alive = False, keep_alive or KeepAlive(None)

    async def write(chunk: bytes) -> None:
        await send({"type": "http.response.body", "body": chunk, "more_body": True})

    async def send_keep_alives() -> None:
        with suppress(OSError):
            while True:
                await asyncio.sleep(_times.MIDDLEWARE_KEEP_ALIVE_SECONDS)
                if is_sse() and not is_sending and (text := keep_alive.text()):
                    await write(text)

    with suppress(OSError):
        keeping_alive = asyncio.create_task(send_keep_alives())
        try:
            async with aclosing(chunks):
                async for chunk in chunks:
                    is_sending = True
                    keep_alive.notice(chunk)
                    await write(chunk)
                    is_sending = False
        finally:
            keeping_alive.cancel()
        await send({"type": "http.response.body", "body": b"", "more_body": False})
