"""Conversations with `Resumable`, whose routes are those of the guides. Each notes all responses that a client gets.

The package of each release since 0.2.0 can run this file, so it uses only their names and changes no time.
"""

import asyncio
import json
import re
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from calls import SSE, Call
from fastapi import Depends, FastAPI, HTTPException, Request
from fastapi.responses import Response, StreamingResponse
from fastapi.sse import EventSourceResponse
from workers import eventually

from mainstem import Chats, Mainstem
from mainstem.asgi import Resumable, answer_of

RESUME, STOP = "GET /chat/c/stream", "DELETE /chat/c/stream"
AI_SDK = {"x-vercel-ai-ui-message-stream": "v1"}
RUN = {"threadId": "c", "runId": "r"}

# The body in which a client sends a user message.
CLIENTS: dict[str, Callable[[str], dict[str, Any]]] = {
    "useChat": lambda text: {
        "id": "c",
        "trigger": "submit-message",
        "messages": [{"id": text, "role": "user", "parts": [{"type": "text", "text": text}]}],
    },
    "fetch": lambda text: {"id": "c", "messages": [{"id": text, "role": "user", "content": text}]},
    "HttpAgent": lambda text: {**RUN, "messages": [{"id": text, "role": "user", "content": text}]},
}
# The first events of an answer, the event for a token, and the last events.
FORMATS: dict[str, tuple[list[Any], Callable[[str], Any], list[Any]]] = {
    "strings": ([], str, []),
    "chunks": (
        [{"type": "start"}, {"type": "text-start", "id": "t"}],
        lambda token: {"type": "text-delta", "id": "t", "delta": token},
        [{"type": "text-end", "id": "t"}, {"type": "finish"}],
    ),
    "ag-ui": (
        [{"type": "RUN_STARTED", **RUN}],
        lambda token: {"type": "TEXT_MESSAGE_CHUNK", "messageId": "m", "delta": token},
        [{"type": "RUN_FINISHED", **RUN}],
    ),
    "openai": ([], lambda token: {"choices": [{"delta": {"content": token}}]}, []),
}
# A generator is a route of FastAPI with `yield`. The other routes return a `StreamingResponse`.
ROUTES = {
    "generator of strings": "strings",
    "generator of chunks": "chunks",
    "ai-sdk": "chunks",
    "ai-sdk with accept": "chunks",
    "ag-ui": "ag-ui",
    "openai": "openai",
    "text": "strings",
}
PAIRS = [
    ("fetch", "generator of strings"),
    ("useChat", "generator of chunks"),
    ("useChat", "ai-sdk"),
    ("useChat", "ai-sdk with accept"),
    ("fetch", "ai-sdk"),
    ("HttpAgent", "ag-ui"),
    ("fetch", "openai"),
    ("useChat", "text"),
]


class Exchange:
    """One chat. Each answer has two tokens, and the first answer waits between them for `gate`."""

    def __init__(self, mainstem: Mainstem, client: str, route: str) -> None:
        self.gate, self.fails, self.steers = asyncio.Event(), False, False
        self.responses: dict[str, dict[str, Any]] = {}
        self._mainstem, self._client, self._route = mainstem, client, route
        self._owner = uuid.uuid4().hex
        self._runs: list[str] = []

    def start(self, **options: Any) -> None:
        self._app = FastAPI()
        if self._route.startswith("generator"):
            self._app.post("/chat", response_class=EventSourceResponse, dependencies=[Depends(_check)])(self._generate)
        else:
            self._app.post("/chat", dependencies=[Depends(_check)])(self._respond)
        place = {"paths": ["/chat"], "owner": lambda _: self._owner, "prefix": "users/{owner}/chats/"}
        options = {**place, "history": True, "lease_seconds": 3600, **options}
        self._app.add_middleware(Resumable, mainstem=self._mainstem, **options)
        self._accepts = options.get("overlap") == "steer"

    def call(self, line: str, headers: dict[str, str] | None = None, body: object = None) -> Call:
        return Call(self._app, line, headers, body=body)

    def ask(self, text: str, headers: dict[str, str] | None = None, **fields: Any) -> Call:
        return self.call("POST /chat", headers, CLIENTS[self._client](text) | fields)

    async def begin(self, headers: dict[str, str] | None = None) -> tuple[Call, Call]:
        """Returns the first user message and a second tab, when both have the first token."""
        asked = self.ask("q1", headers)
        await eventually(lambda: b"one" in asked.body)
        while True:
            tab = self.call(RESUME)
            await eventually(lambda tab=tab: tab.task.done() or b"one" in tab.body)
            if not tab.task.done():
                return asked, tab

    async def until_waiting(self) -> None:
        async def waits() -> bool:
            return bool((await Chats(self._mainstem).history(f"users/{self._owner}/chats/c")).waiting)

        await eventually(waits)

    async def note(self, step: str, call: Call) -> None:
        """Waits for the end of a response, and notes it without its random parts."""
        await asyncio.gather(call.task, return_exceptions=True)
        headers = {name: self._stable(value) for name, value in call.headers.items() if name != "content-length"}
        text = self._stable(call.body.decode())
        body = json.loads(text) if headers.get("content-type", "").startswith("application/json") else text
        self.responses[step] = {"status": call.status, "headers": headers, "body": body, "ends": call.is_complete}

    async def note_history(self) -> None:
        await self.note("history", self.call(f"{RESUME}?after="))

    async def _generate(self, request: Request) -> AsyncIterator[Any]:
        if not self._accepts or await answer_of(request).accept():
            async for event in self._events(request):
                yield event

    async def _respond(self, request: Request) -> Response:
        if self._route == "ai-sdk with accept" and self._accepts and not await answer_of(request).accept():
            return StreamingResponse([], media_type=SSE, headers=AI_SDK)
        if self._route == "text":
            return StreamingResponse(self._events(request), media_type="text/plain")

        async def events() -> AsyncIterator[str]:
            async for event in self._events(request):
                yield f"data: {json.dumps(event)}\n\n"
            if self._route != "ag-ui":
                yield "data: [DONE]\n\n"

        return StreamingResponse(events(), media_type=SSE, headers=AI_SDK if "ai-sdk" in self._route else {})

    async def _events(self, request: Request) -> AsyncIterator[Any]:
        answer, (first, event_of, last) = answer_of(request), FORMATS[ROUTES[self._route]]
        self._runs.append(answer.id)
        is_first = len(self._runs) == 1
        for event in *first, event_of("one "):
            yield event
        if is_first:
            await self.gate.wait()
            if self.fails:
                raise RuntimeError("The model has failed.")
            if self.steers:
                await eventually(answer.steering)
        for event in event_of("two"), *last:
            yield event

    def _stable(self, text: str) -> str:
        text = text.replace(self._runs[0], "FIRST") if self._runs else text
        text = re.sub(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{16,}", "RANDOM", text)
        text = re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME", text)
        return re.sub(r'"position": ?"[^"]*"', '"position":"RANDOM"', text)


async def _check(request: Request) -> None:
    if status := request.headers.get("refuse"):
        raise HTTPException(int(status), "Not now.")


async def answer(chat: Exchange, **options: Any) -> None:
    chat.start(**options)
    await chat.note("resume before", chat.call(RESUME))
    asked, tab = await chat.begin(None if options.get("history", True) else {"answer-id": "c"})
    chat.gate.set()
    await chat.note("message", asked)
    await chat.note("tab", tab)
    await chat.note("resume", chat.call(RESUME))
    ids = re.findall(r"^id: (.*)", asked.body.decode(), re.MULTILINE)
    for step, id in zip(["resume in the middle", "resume at the end"], ids[-2:], strict=False):
        await chat.note(step, chat.call(RESUME, {"last-event-id": id}))
    await chat.note("stop", chat.call(STOP))
    if options.get("history", True):
        await chat.note_history()


async def stop(chat: Exchange) -> None:
    chat.start()
    asked, tab = await chat.begin()
    await chat.note("stop", chat.call(STOP))
    await chat.note("message", asked)
    await chat.note("tab", tab)
    await chat.note_history()


async def failure(chat: Exchange) -> None:
    chat.start()
    asked, tab = await chat.begin()
    chat.fails = True
    chat.gate.set()
    await chat.note("message", asked)
    await chat.note("tab", tab)


async def second_message(chat: Exchange, overlap: str, *, steers: bool = False, **options: Any) -> None:
    chat.start(overlap=overlap, **options)
    asked, tab = await chat.begin()
    if overlap != "wait":
        await chat.note("refused message", chat.ask("q0", {"refuse": "429"}))
    second = chat.ask("q2")
    if overlap != "replace":
        await chat.until_waiting()
        chat.steers = steers
        chat.gate.set()
    await chat.note("first message", asked)
    await chat.note("second message", second)
    await tab
    await chat.note_history()


async def refusals(chat: Exchange) -> None:
    chat.start(overlap="wait")
    chat.gate.set()
    await chat.note("by the route", chat.ask("q0", {"refuse": "429"}))
    for text in "q1", "q2":
        await chat.ask(text)
    await chat.note("regeneration of an old tab", chat.ask("q1", trigger="regenerate-message", seen=["q1"]))
    chat.start(context="store")
    await chat.note("unknown answer", chat.ask("q3", messages=[{"id": "a", "role": "assistant", "parts": []}]))
    await chat.note("no messages", chat.ask("q3", messages=[]))
    await chat.note("invalid ID", chat.ask("q3", {"answer-id": "a b"}))
    await chat.note("invalid Last-Event-ID", chat.call(RESUME, {"last-event-id": "7"}))
    chat.start(owner=lambda _: None)
    await chat.note("resume without an owner", chat.call(RESUME))
    await chat.note("stop without an owner", chat.call(STOP))


async def list_of_chats(chat: Exchange) -> None:
    chat.start()
    chat.gate.set()
    await chat.note("rename before", chat.call("PATCH /chat?id=c", body={"title": "Trip"}))
    await chat.ask("q1")
    await chat.note("rename", chat.call("PATCH /chat?id=c", body={"title": "Trip"}))
    await chat.note("list", chat.call("GET /chat"))
    await chat.note("delete", chat.call("DELETE /chat?id=c"))
    await chat.note("empty list", chat.call("GET /chat"))
    await chat.note_history()


STORIES: dict[str, Callable[[Exchange], Awaitable[None]]] = {
    "answer": answer,
    "answer without a history": lambda chat: answer(chat, history=False),
    "stop": stop,
    "failure": failure,
    "replace": lambda chat: second_message(chat, "replace"),
    "wait": lambda chat: second_message(chat, "wait", context="store"),
    "steer": lambda chat: second_message(chat, "steer", steers=True),
    "steer in vain": lambda chat: second_message(chat, "steer"),
    "refusals": refusals,
    "list": list_of_chats,
}
# The last two stories depend little on the route.
CASES = {
    f"{story}: {client} with {route}": (story, client, route)
    for story in STORIES
    for client, route in (PAIRS[:3] if story == "refusals" else PAIRS[:1] if story == "list" else PAIRS)
}


async def responses_of(mainstem: Mainstem, case: str) -> dict[str, dict[str, Any]]:
    story, client, route = CASES[case]
    await STORIES[story](chat := Exchange(mainstem, client, route))
    return chat.responses
