"""The types of ASGI, and the responses of the middleware."""

import asyncio
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, MutableMapping
from contextlib import aclosing, suppress
from typing import Any

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]
Headers = list[tuple[bytes, bytes]]

# Proxies end a response that is silent for 30 or 60 s.
KEEP_ALIVE_SECONDS = 15.0

log = logging.getLogger("mainstem.asgi")


class BrokenResponseError(Exception):
    """The response must not end normally, because the client would take it for the whole answer."""


class KeepAlive:
    """The text for a silent event stream. It repeats the last ID, adds a comment, and joins the next event.

    Many handwritten parsers skip an event that begins with a comment. After an ID, others turn a further empty line
    into an event without data, for example httpx-sse and the client of OpenAI.
    """

    def __init__(self, id_line: bytes | None) -> None:
        """`id_line` is the position of the client, or None for a response without IDs."""
        self._id_line = id_line

    def notice(self, events: bytes) -> None:
        if (start := events.rfind(b"\nid: ")) >= 0:
            self._id_line = events[start + 1 :].partition(b"\n")[0]

    def text(self) -> bytes:
        return b"%b\n: keep-alive\n" % self._id_line if self._id_line else b": keep-alive\n\n"


def header(headers: Iterable[tuple[bytes, bytes]], name: bytes, separator: bytes = b", ") -> str:
    return separator.join(value for key, value in headers if key.lower() == name).decode("latin-1")


def start_of(status: int, headers: Headers) -> Message:
    return {"type": "http.response.start", "status": status, "headers": [*headers, (b"cache-control", b"no-store")]}


async def reply(
    send: Send,
    status: int,
    text: str = "",
    headers: Iterable[tuple[bytes, bytes]] = (),
    content_type: bytes = b"text/plain; charset=utf-8",
) -> None:
    """Sends a whole response."""
    body = text.encode()
    described = [(b"content-type", content_type), (b"content-length", b"%d" % len(body))]
    with suppress(OSError):
        await send(start_of(status, [*headers, *(described if body else ())]))
        await send({"type": "http.response.body", "body": body})


async def send_body(
    send: Send, chunks: AsyncGenerator[bytes, None], is_sse: Callable[[], bool], id_line: bytes | None = None
) -> None:
    """Sends the body of a response. After a disconnect, `send` raises OSError (ASGI 2.4) or does nothing (2.3)."""
    is_sending, keep_alive = False, KeepAlive(id_line)

    async def write(chunk: bytes) -> None:
        await send({"type": "http.response.body", "body": chunk, "more_body": True})

    async def send_keep_alives() -> None:
        with suppress(OSError):
            while True:
                await asyncio.sleep(KEEP_ALIVE_SECONDS)
                if is_sse() and not is_sending:
                    await write(keep_alive.text())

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
