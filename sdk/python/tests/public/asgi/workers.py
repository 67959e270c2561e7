"""Workers, a user and a model for the tests of chats."""

import asyncio
import contextlib
import inspect
import re
import socket
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import aiohttp
import uvicorn
from starlette.applications import Starlette
from starlette.background import BackgroundTask
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route


class Model:
    """Returns the tokens <0>, <1> and so on, but only as many as the test has allowed."""

    def __init__(self, allowed: int = 0, length: int = 10) -> None:
        self.allowed, self.length = allowed, length
        self.error: Exception | None = None
        # The outcome of each call, and the number of background tasks that have followed a response.
        self.runs: list[str] = []
        self.background_tasks = 0
        # The ID of the chat, for frameworks that keep a history.
        self.chat = uuid.uuid4().hex
        # A route of frameworks.py then calls `tool`, which takes the place of the tokens.
        self.calls_tool = False
        # What each part of the application has observed.
        self.notes: dict[str, list[object]] = {}

    def note(self, part: str, observation: object) -> None:
        self.notes.setdefault(part, []).append(observation)

    async def tool(self) -> str:
        return "".join([token async for token in self.tokens()])

    def finish(self) -> None:
        self.allowed = self.length

    async def tokens(self) -> AsyncIterator[str]:
        run = len(self.runs)
        self.runs.append("running")
        try:
            for i in range(self.length):
                while i >= self.allowed:
                    if self.error:
                        raise self.error
                    await asyncio.sleep(0.01)
                yield f"<{i}>"
            self.runs[run] = "complete"
        except BaseException as error:
            self.note("model", type(error).__name__)
            raise
        finally:
            self.runs[run] = self.runs[run].replace("running", "interrupted")


def chat_app(model: Model) -> Starlette:
    async def count() -> None:
        model.background_tasks += 1

    async def chat(_: Request) -> Response:
        events = (f"data: {token}\n\n" async for token in model.tokens())
        return StreamingResponse(events, media_type="text/event-stream", background=BackgroundTask(count))

    return Starlette(routes=[Route("/chat", chat, methods=["GET", "POST"])])


class Worker(uvicorn.Server):
    """Uvicorn in the event loop of the test."""

    def __init__(self, app: Any, listener: socket.socket | None = None) -> None:
        # On a slow machine, a request could meet the end of an idle connection.
        options = {"log_config": None, "access_log": False, "timeout_keep_alive": 3600}
        super().__init__(uvicorn.Config(app, lifespan="off", ws="none", **options))
        self.socket = listener or socket.create_server(("127.0.0.1", 0))
        # asyncio sets this option only if it has created the socket. Without it, an event can wait 40 ms for an ACK.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.url = f"http://127.0.0.1:{self.socket.getsockname()[1]}"
        self.task = asyncio.create_task(self.serve([self.socket]))

    def capture_signals(self) -> Any:
        return contextlib.nullcontext()


@dataclass
class Event:
    id: str
    # All other lines.
    text: str


class Reading:
    """A response with events."""

    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self.response = response
        self.status = response.status
        self.answer = response.headers.get("Answer-Id", "")
        self.events: list[Event] = []

    @property
    def tokens(self) -> list[int]:
        return [int(number) for event in self.events for number in re.findall(r"<(\d+)>", event.text)]

    async def until(self, token: int) -> "Reading":
        while token not in self.tokens:
            assert await self._next(), f"the response ended after {self.events}"
        return self

    async def until_text(self, text: str) -> "Reading":
        while not any(text in event.text for event in self.events):
            assert await self._next(), f"the response ended after {self.events}"
        return self

    async def to_end(self) -> "Reading":
        while await self._next():
            pass
        return self

    def leave(self) -> str:
        """Drops the connection, and returns the ID of the last event."""
        self.response.close()
        return self.events[-1].id if self.events else ""

    async def _next(self) -> bool:
        event_id, lines = "", []
        while (line := await self.response.content.readline()) != b"\n":
            if not line:
                return False
            if line.startswith(b"id: "):
                event_id = line[4:-1].decode()
            elif not line.startswith(b":"):
                lines.append(line[:-1].decode())
        self.events.append(Event(event_id, "\n".join(lines)))
        return True


class User:
    def __init__(self, session: aiohttp.ClientSession, path: str = "/chat") -> None:
        self.session, self.path = session, path
        self.headers = {"Authorization": f"Bearer {uuid.uuid4()}"}
        self.responses: list[aiohttp.ClientResponse] = []

    async def ask(self, url: str, answer: str = "", json: object = None) -> Reading:
        headers = {**self.headers, **({"Answer-Id": answer} if answer else {})}
        return self._read(await self.session.post(url + self.path, headers=headers, json=json))

    async def resume(self, url: str, answer: str, last: str = "") -> Reading:
        headers = {**self.headers, **({"Last-Event-ID": last} if last else {})}
        return self._read(await self.session.get(f"{url}{self.path}/{answer}/stream", headers=headers))

    async def follow(self, url: str, answer: str, last: str = "") -> Reading:
        """Resumes an answer that is not complete. On a slow machine, the store can be far behind the worker."""
        deadline = time.monotonic() + 90
        while (reading := await self.resume(url, answer, last)).status != 200:
            assert time.monotonic() < deadline, f"the answer has status {reading.status}"
            reading.leave()
            await asyncio.sleep(0.05)
        return reading

    async def stop(self, url: str, answer: str) -> int:
        async with self.session.delete(f"{url}{self.path}/{answer}/stream", headers=self.headers) as response:
            return response.status

    def _read(self, response: aiohttp.ClientResponse) -> Reading:
        self.responses.append(response)
        return Reading(response)


async def eventually(condition: Callable[[], object | Awaitable[object]]) -> None:
    deadline = time.monotonic() + 90
    while not (await result if inspect.isawaitable(result := condition()) else result):
        assert time.monotonic() < deadline, "the condition did not become true"
        await asyncio.sleep(0.02)
