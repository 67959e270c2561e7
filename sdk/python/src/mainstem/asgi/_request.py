"""The messages of the sender."""

import asyncio
from contextlib import suppress

from .. import _times
from .._chats.routes.responses import header
from ._http import Message, Receive, Scope


class Request:
    """Passes the body to the handler, and keeps the disconnect from it."""

    def __init__(self, scope: Scope, receive: Receive) -> None:
        self.left = asyncio.Event()
        """Is set when the client has left, or has the whole response."""
        self.has_body = True
        """The handler has not read all of the body."""
        self._receive = receive
        self._listening: asyncio.Task[None] | None = None
        # A server drops an unread body when the client leaves. With Expect, a read would ask the client for the body.
        self._reading = None if header(scope["headers"], b"expect") else self._read_ahead()

    async def body(self) -> Message | None:
        """Returns the next part of the body, or None if another caller has taken it."""
        reading = self._reading = self._reading or self._read_ahead()
        if not reading.done():
            await asyncio.wait([reading])
        if reading is not self._reading:
            return None
        self._reading = None
        # The handler gets the exception of an outer middleware, for example of one that limits the size of bodies.
        message = reading.result()
        self.has_body = message.get("more_body", message["type"] == "http.disconnect")
        return message

    def close(self) -> None:
        for task in self._reading, self._listening:
            if task:
                task.cancel()

    def _read_ahead(self) -> asyncio.Task[Message]:
        task = asyncio.create_task(self._read())
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        return task

    async def _read(self) -> Message:
        message = await self._receive()
        if message["type"] == "http.disconnect":
            self.left.set()
        elif not message.get("more_body"):
            self._listening = asyncio.create_task(self._listen())
        return message

    async def _listen(self) -> None:
        # Some servers raise an error when the connection is gone.
        with suppress(Exception):
            while (await self._receive())["type"] != "http.disconnect":  # noqa: ASYNC110
                await asyncio.sleep(_times.DISCONNECT_SECONDS)
        self.left.set()
