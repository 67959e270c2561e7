"""Requests with `answerId`, and the messages before those of a model."""

import asyncio
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import web
from chats import AI_SDK, Application, chunks_in, message, say, summary
from starlette.responses import StreamingResponse
from test_protocol import Call
from workers import eventually

from mainstem import Mainstem
from mainstem._chats.chat import Chat, Options
from mainstem._chats.placement import ChatRequest
from mainstem._chats.turn import Turn
from mainstem.asgi import Resumable

from support import Connect, Proxy

NOTE = {**message("note"), "role": "system"}


class Model:
    """Notes each answer that has started. One that pauses ends when the test sets `gate`."""

    def __init__(self, app: Application) -> None:
        self.app, self.gate = app, asyncio.Event()
        self.started: list[str] = []
        self.ids: dict[str, str] = {}

    def ask(self, question: str, answer: str, *, pauses: bool = False, **fields: Any) -> Call:
        """Sends the request to a worker of its own. The same `answer` gives the same `answerId`."""

        async def events() -> AsyncIterator[str]:
            self.started.append(answer)
            async for event in self.app.response([*say(answer), *[self.gate] * pauses], None).body_iterator:
                yield event

        route = StreamingResponse(events(), headers=AI_SDK, media_type="text/event-stream")
        worker = Resumable(route, **{"mainstem": self.app.client, **self.app.options})
        return self.app.ask([question], worker=worker, answerId=self.id_of(answer), context="store", **fields)

    def id_of(self, answer: str) -> str:
        return self.ids.setdefault(answer, uuid.uuid4().hex)


def heard(call: Call) -> list[str]:
    texts = {"text-delta": "delta", "error": "errorText", "abort": "type"}
    return [chunk[texts[chunk["type"]]] for chunk in chunks_in(call.body) if chunk["type"] in texts]


@pytest.mark.parametrize("overlap", ["replace", "wait", "steer"])
async def test_one_model_answers_concurrent_repetitions(client: Mainstem, errors: object, overlap: str) -> None:
    model = Model(app := Application(client, overlap=overlap))
    calls = [model.ask("q", "a", pauses=True) for _ in range(4)]
    await eventually(lambda: all(call.status for call in calls))
    model.gate.set()
    assert [heard(await call) for call in calls] == [["a"]] * 4
    assert {call.headers["mainstem-answer"] for call in calls} == {model.id_of("a")}
    assert (model.started, await app.texts(), await app.chats.branches(app.name)) == (["a"], ["q", "a"], [])


@pytest.mark.parametrize("has_expired", [False, True])
async def test_repetition_after_the_end_replaces_nothing(client: Mainstem, errors: object, has_expired: bool) -> None:
    model = Model(app := Application(client))
    await model.ask("q1", "a1")
    await model.ask("q1", "a2", trigger="regenerate-message")
    for answer in ("a1", "a2") if has_expired else ():
        await client.delete(f"{app.name}/answers/{model.id_of(answer)}")
    running = model.ask("q2", "a3", pauses=True)
    await app.until_stored("a3")
    assert heard(await model.ask("q1", "a1")) == ["a1"]
    assert heard(await model.ask("q1", "a2", trigger="regenerate-message")) == ["a2"]
    model.gate.set()
    assert heard(await running) == ["a3"]
    assert (model.started, await app.texts()) == (["a1", "a2", "a3"], ["q1", "a2", "q2", "a3"])


async def test_stop_before_the_request_keeps_the_question(client: Mainstem, errors: object) -> None:
    model = Model(app := Application(client))
    await Call(app.worker(), f"DELETE /chat/c/stream?answer={model.id_of('a')}")
    for _ in range(2):
        assert heard(await model.ask("q", "a")) == ["abort"]
    history = await app.chats.history(app.name)
    assert (model.started, summary(history.messages), history.outcomes) == ([], ["q"], {"q": "stopped"})


async def test_stop_before_the_request_spares_another_answer(client: Mainstem, errors: object) -> None:
    model = Model(app := Application(client))
    running = model.ask("q1", "a1", pauses=True)
    await app.until_stored("a1")
    await Call(app.worker(), f"DELETE /chat/c/stream?answer={model.id_of('a2')}")
    await model.ask("q2", "a2")
    model.gate.set()
    assert (heard(await running), model.started, await app.texts()) == (["a1"], ["a1"], ["q1", "a1", "q2"])


async def test_refusal_is_repeated(client: Mainstem, errors: object) -> None:
    model = Model(Application(client))
    await model.ask("q1", "a1")
    await model.ask("q2", "a2")
    first, second = [await model.ask("q1", "a3", trigger="regenerate-message", seen=["q1"]) for _ in range(2)]
    assert (first.status, heard(second), model.started) == (409, [first.body.decode()], ["a1", "a2"])


async def test_repetition_follows_a_failure_of_the_log(proxy: Proxy, connect: Connect, errors: list[object]) -> None:
    async def refuse_log(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PUT" and request.path.endswith("/log"):
            return web.json_response({"reason": "QUOTA_EXCEEDED"}, status=413)
        return await proxy.forward(request)

    model = Model(app := Application(connect(proxy.url)))
    proxy.handle = refuse_log
    assert (await model.ask("q", "a")).status >= 400
    errors.clear()
    proxy.handle = proxy.forward
    assert (heard(await model.ask("q", "a")), await app.texts()) == (["a"], ["q", "a"])


def turns(start: int, end: int) -> list[str]:
    return [id for i in range(start, end) for id in (f"q{i}", f"a{i}")]


@pytest.mark.parametrize(
    ("stored", "sent", "starts"), [(60, None, [27, 25, 0]), (30, 5, [5, 3, 0]), (25, 0, [0, 0, 0]), (2, None, [0, 0, 0])]
)
async def test_model_can_load_older_messages(client: Mainstem, stored: int, sent: int | None, starts: list[int]) -> None:
    app = Application(client)
    await app.chats.add_messages(app.name, [NOTE, *map(message, turns(0, stored))])
    messages = [*map(message, turns(stored if sent is None else sent, stored)), message("q")]
    request = ChatRequest(messages, context="store" if sent is None else None)
    turn = Turn(Chat(client, app.name, Options(60, 60, history=True)), request, "ai-sdk")
    assert await turn.enter() == "running"
    seen = [(summary(turn.prompt), turn.has_older)]
    for limit in 2, 1000:
        await turn.load_older(limit)
        seen.append((summary(turn.prompt), turn.has_older))
    assert seen == [(["note", *turns(start, stored), "q"], start > 0) for start in starts]
