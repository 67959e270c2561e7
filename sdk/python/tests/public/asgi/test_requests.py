"""Requests with `answerId`, and the messages before those of a model."""

import asyncio
import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import web
from calls import Call
from chats import Application, chunks_in, say, summary
from jobs import queued
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.routing import Route
from workers import eventually

from mainstem import Chats, Mainstem

from support import Connect, Proxy


class Model:
    """Notes each answer that has started. One that pauses ends when the test sets `gate`."""

    def __init__(self, way: str, client: Mainstem, overlap: Any = "replace") -> None:
        self.app, self.gate = Application(client, overlap=overlap), asyncio.Event()
        self.started: list[str] = []
        self.ids: dict[str, str] = {}
        self.jobs: list[asyncio.Task[Any]] = []
        self._way, self._overlap = way, overlap

    def ask(self, question: str, answer: str, *, pauses: bool = False, **fields: Any) -> Call:
        """Sends the request to a worker of its own. The same `answer` gives the same `answerId`."""
        app, chats = self.app, Chats(self.app.client, lease_seconds=3600)

        async def model(_: object) -> AsyncIterator[Any]:
            self.started.append(answer)
            for chunk in say(answer):
                yield chunk
            if pauses:
                await self.gate.wait()

        async def route(request: Request) -> Any:
            source = queued(chats, model, self.jobs) if self._way == "job" else model
            return await chats.answer(app.name, await request.json(), source, format="ai-sdk", overlap=self._overlap)

        worker: Any = Starlette(routes=[Route("/chat", route, methods=["POST"])])
        return app.ask([question], worker=worker, mainstem={"answerId": self.id_of(answer)}, **fields)

    async def idle(self) -> None:
        await asyncio.gather(*self.jobs)

    def id_of(self, answer: str) -> str:
        return self.ids.setdefault(answer, uuid.uuid4().hex)


@pytest.fixture(params=["model", "job"])
def way(request: pytest.FixtureRequest, errors: object) -> Any:
    return request.param


def heard(call: Call) -> list[str]:
    texts = {"text-delta": "delta", "error": "errorText", "abort": "type"}
    return [chunk[texts[chunk["type"]]] for chunk in chunks_in(call.body) if chunk["type"] in texts]


@pytest.mark.parametrize("overlap", ["replace", "wait", "steer"])
async def test_one_model_answers_concurrent_repetitions(client: Mainstem, way: str, overlap: str) -> None:
    app = (model := Model(way, client, overlap)).app
    calls = [model.ask("q", "a", pauses=True) for _ in range(4)]
    await eventually(lambda: all(call.status for call in calls))
    model.gate.set()
    assert [heard(await call) for call in calls] == [["a"]] * 4
    await model.idle()
    assert {call.headers["mainstem-answer"] for call in calls} == {model.id_of("a")}
    assert (model.started, await app.texts(), await app.chats.branches(app.name)) == (["a"], ["q", "a"], [])


@pytest.mark.parametrize("has_expired", [False, True])
async def test_repetition_after_the_end_replaces_nothing(client: Mainstem, way: str, has_expired: bool) -> None:
    app = (model := Model(way, client)).app
    await model.ask("q1", "a1")
    await model.ask("q1", "a2", trigger="regenerate-message")
    await model.idle()
    for answer in ("a1", "a2") if has_expired else ():
        await client.delete(f"{app.name}/answers/{model.id_of(answer)}")
    running = model.ask("q2", "a3", pauses=True)
    await app.until_stored("a3")
    assert heard(await model.ask("q1", "a1")) == ["a1"]
    assert heard(await model.ask("q1", "a2", trigger="regenerate-message")) == ["a2"]
    model.gate.set()
    assert heard(await running) == ["a3"]
    await model.idle()
    assert (model.started, await app.texts()) == (["a1", "a2", "a3"], ["q1", "a2", "q2", "a3"])


async def test_stop_before_the_request_keeps_the_user_message(client: Mainstem, way: str) -> None:
    app = (model := Model(way, client)).app
    await Call(app.worker(), f"DELETE /chat/c/stream?answer={model.id_of('a')}")
    for _ in range(2):
        assert heard(await model.ask("q", "a")) == ["abort"]
    history = await app.chats.history(app.name)
    assert (model.started, summary(history.messages), history.outcomes) == ([], ["q"], {"q": "stopped"})


async def test_stop_before_the_request_spares_another_answer(client: Mainstem, way: str) -> None:
    app = (model := Model(way, client)).app
    running = model.ask("q1", "a1", pauses=True)
    await app.until_stored("a1")
    await Call(app.worker(), f"DELETE /chat/c/stream?answer={model.id_of('a2')}")
    await model.ask("q2", "a2")
    model.gate.set()
    assert (heard(await running), model.started, await app.texts()) == (["a1"], ["a1"], ["q1", "a1", "q2"])
    await model.idle()


async def test_application_keeps_its_fields(client: Mainstem, errors: object) -> None:
    app, own = Application(client), {"answerId": uuid.uuid4().hex, "context": "store"}
    for question, answer in ("q1", "a1"), ("q2", "a2"):
        assert heard(await app.ask([question], say(answer), **own)) == [answer]
    assert (await app.ask(["q3"], say("a3"), mainstem={"answerId": "../log"})).status == 400
    page = await Call(app.worker(), "GET /chat/c/stream?file=report.pdf&after=")
    assert summary(json.loads(page.body)["messages"]) == ["q1", "a1", "q2", "a2"]


async def test_refusal_is_repeated(client: Mainstem, way: str) -> None:
    model = Model(way, client)
    await model.ask("q1", "a1")
    await model.ask("q2", "a2")
    first, second = [await model.ask("q1", "a3", trigger="regenerate-message", seen=["q1"]) for _ in range(2)]
    texts = heard(second)
    assert (first.status, texts, model.started) == (409, [first.body.decode()], ["a1", "a2"])
    await model.idle()


async def test_repetition_follows_a_failure_of_the_log(
    proxy: Proxy, connect: Connect, way: str, errors: list[object]
) -> None:
    async def refuse_log(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PUT" and request.path.endswith("/log"):
            return web.json_response({"reason": "QUOTA_EXCEEDED"}, status=413)
        return await proxy.forward(request)

    app = (model := Model(way, connect(proxy.url))).app
    proxy.handle = refuse_log
    assert (await model.ask("q", "a")).status >= 400

    async def is_released() -> bool:
        return not await app.client.info(f"{app.name}/answers/{model.id_of('a')}")

    await eventually(is_released)
    errors.clear()
    proxy.handle = proxy.forward
    assert (heard(await model.ask("q", "a")), await app.texts()) == (["a"], ["q", "a"])
    await model.idle()
