"""Keeps the connection of a request alive while it waits for another answer."""

import asyncio
from contextlib import suppress

from .. import _times
from .._chats.routes import sse
from .._chats.routes.delivery import error_event
from .._chats.routes.replay import Replay
from .._chats.routes.responses import NO_STORE, Headers, KeepAlive
from .._chats.run.run import State
from .._connection import impatience
from ..errors import MainstemError
from ._body import EarlierBodies
from ._events import format_of
from ._http import Message, Send
from ._run import RouteRun

# The event for a late refusal has this much of its body.
_REFUSAL_BYTES_MAX = 1024


class Waiting:
    """A proxy ends a request that gets no byte. So after a long wait, the response begins before the route's own.

    It has the headers of the route, or if these are still unknown, those of the running answer or an earlier one. Only
    events can have keep-alives. If the route then sends something else, the client gets this as an error event.
    """

    def __init__(self, run: RouteRun, send: Send, own_headers: Headers, earlier: EarlierBodies) -> None:
        self.headers_of_route: Headers | None = None
        self._run = run
        self._send = send
        self._own_headers = own_headers
        self._earlier = earlier
        # The headers that have left early.
        self._sent: Headers | None = None
        # The status and the body of a response that cannot follow them.
        self._refusal: tuple[int, bytearray] | None = None
        self._lock = asyncio.Lock()
        self._task = asyncio.create_task(self._keep_alive()) if run.turn.needs_log else None

    def close(self) -> None:
        if self._task:
            self._task.cancel()

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            async with self._lock:
                self.close()
            if self._sent is not None:
                is_answer = message["status"] < 300 and format_of(list(message.get("headers", ()))) != "raw"
                self._refusal = None if is_answer else (message["status"], bytearray())
                return
        if not self._refusal or self._sent is None:
            await self._send(message)
            return
        status, body = self._refusal
        body += message.get("body", b"")[: _REFUSAL_BYTES_MAX - len(body)]
        if not message.get("more_body"):
            format = "ag-ui" if self._run.turn.format == "ag-ui" else format_of(self._sent)
            text = f"The server has responded with {status}. {body.decode(errors='replace')}".strip()
            event = b"" if status == 204 else error_event(format, text) + b"\n\n"
            await self._send({"type": "http.response.body", "body": event})

    async def _keep_alive(self) -> None:
        impatience()
        with suppress(OSError):
            while True:
                await asyncio.sleep(_times.MIDDLEWARE_KEEP_ALIVE_SECONDS)
                headers = await self._early_headers() if self._sent is None else None
                async with self._lock:
                    if headers:
                        self._sent = [*headers, *self._own_headers]
                        await self._send({"type": "http.response.start", "status": 200, "headers": self._sent})
                    if self._sent:
                        text = KeepAlive(None).text()
                        await self._send({"type": "http.response.body", "body": text, "more_body": True})

    async def _early_headers(self) -> Headers | None:
        turn, own = self._run.turn, self.headers_of_route
        # Until the request is accepted, its route can still refuse it with a status.
        if self._run.state is not State.WAITING or not self._run.is_accepted:
            return None
        if own is not None and format_of(own) != "sse":
            return own if format_of(own) == "ai-sdk" else None
        headers = self._earlier.headers_of_events
        # The running answer shows whether its route labels plain text as an event stream.
        with suppress(MainstemError):
            id = (await turn.chat.state()).run.get("id")
            replay = id and await Replay(turn.chat, turn.chat.runs.name_of(id), sse.EventId("", id, 0)).open()
            if replay and replay.has_begun:
                headers = replay.headers if replay.has_events() else None
        return headers and (own or [*headers, NO_STORE, (b"x-accel-buffering", b"no")])
