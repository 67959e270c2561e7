"""The middleware serves the routes of four agent frameworks, and changes nothing in them."""

import asyncio
import itertools
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from calls import SSE, Call, ask, wrap
from frameworks import FRAMEWORKS, Route, save, stable
from sse_starlette import EventSourceResponse
from starlette.background import BackgroundTask
from starlette.responses import StreamingResponse
from workers import Model, Reading, User, eventually

from mainstem import Mainstem


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_framework(
    framework: Callable[[Model, Path], Route], start: Callable[..., str], model: Model, user: User, tmp_path: Path
) -> None:
    route = framework(model, tmp_path)
    user.path = route.path
    a, b, alone = (start(route.app, paths=[route.path], is_wrapped=wraps) for wraps in (True, True, False))

    # A reload on another worker has the events and headers of the framework alone.
    model.allowed = 3
    asked = await (await user.ask(a, json=route.body(model.chat))).until(2)
    resumed = await user.follow(b, asked.answer, asked.leave())
    model.finish()
    assert asked.tokens + (await resumed.to_end()).tokens == list(range(10))
    plain = await (await user.ask(alone, json=route.body(model.chat))).to_end()
    assert stable(asked) + stable(resumed) == stable(plain)
    assert set(asked.response.headers) == {*plain.response.headers, "answer-id"}
    for name, reading in itertools.product(["content-type", "x-vercel-ai-ui-message-stream"], [asked, resumed]):
        assert reading.response.headers.get(name) == plain.response.headers.get(name)

    # A stop on another worker ends the model, and the events end as the protocol of the framework requires.
    model.allowed = 3
    asked = await user.ask(a, json=route.body(model.chat))
    tab = await (await user.follow(b, asked.answer)).until(2)
    assert await user.stop(b, asked.answer) == 204
    assert (await asked.to_end()).events == (await tab.to_end()).events
    assert tuple(event.text for event in tab.events[-len(route.stopped) :]) == route.stopped
    await eventually(lambda: model.runs == ["complete", "complete", "interrupted"])


@pytest.mark.parametrize("method", ["astream", "astream_events"])
@pytest.mark.parametrize("response", [StreamingResponse, EventSourceResponse])
async def test_stop_ends_the_graph_of_an_unchanged_route(
    client: Mainstem, errors: object, method: str, response: Any
) -> None:
    from langgraph.graph import START, MessagesState, StateGraph

    model = Model()

    async def think(_: MessagesState) -> None:
        await model.tool()

    async def events() -> AsyncIterator[str]:
        graph = StateGraph(MessagesState).add_node(think).add_edge(START, "think").compile()
        async for _ in getattr(graph, method)({"messages": []}, stream_mode="messages"):
            yield "data: step\n\n"

    asked = ask(app := wrap(response(events(), media_type=SSE, background=BackgroundTask(save, model)), client))
    await eventually(lambda: model.runs)
    await Call(app, "DELETE /chat/a/stream")
    assert b"event: stopped" in (await asked).body
    assert model.notes["background task"] == ["complete"]
    await eventually(lambda: model.runs == ["interrupted"])


INCOMPLETE = 'event: incomplete\ndata: {"error":"The answer is incomplete."}'

_model: ContextVar[Model] = ContextVar("model")


class ModelOfRequest:
    """Lets concurrent scenarios share one application."""

    def __getattr__(self, name: str) -> Any:
        return getattr(_model.get(), name)


def observed(app: Any, models: dict[str, Model]) -> Any:
    """Selects the model of a user message, and notes how the application ends."""

    async def call(scope: Any, receive: Any, send: Any) -> None:
        _model.set(model := models[dict(scope["headers"])[b"answer-id"].decode()])
        try:
            await app(scope, receive, send)
        except BaseException as error:
            model.note("application", type(error).__name__)
            raise
        model.note("application", "returned")

    return call


@pytest.fixture
def noted_logs(errors: list[logging.LogRecord]) -> Iterator[None]:
    """Turns the warnings and errors of the frameworks into notes of their model."""

    def emit(record: logging.LogRecord) -> None:
        # The server also logs the exception of a failed model. It does this outside of the application.
        is_of_server = record.name == "uvicorn.error" and record.exc_info and "overloaded" in repr(record.exc_info[1])
        if not is_of_server:
            if not (model := _model.get(None)):
                return
            model.note("log", (record.name, record.levelname, record.exc_info and type(record.exc_info[1]).__name__))
        with suppress(ValueError):
            errors.remove(record)

    handler = logging.Handler(logging.WARNING)
    handler.emit = emit
    logging.root.addHandler(handler)
    yield
    logging.root.removeHandler(handler)


@dataclass
class Stage:
    """One chat. Its methods return the events that the client shares with a client of the framework alone."""

    route: Route
    model: Model
    user: User
    worker: str
    # A second worker, or None for the framework alone.
    other: str | None
    tab: Reading | None = None

    async def ask(self, until: str) -> Reading:
        """Returns the response after a text. With the middleware, a second tab has read as far."""
        asked = await self.user.ask(self.worker, self.model.chat, self.route.body(self.model.chat))
        await asked.until_text(until)
        if self.other:
            # The store can still have the earlier answer of the chat, so the ID names the start of this run.
            start = asked.events[0].id.removesuffix("1") + "0"
            self.tab = await (await self.user.follow(self.other, asked.answer, start)).until_text(until)
        return asked

    async def rest(self, asked: Reading) -> list[str]:
        await asked.to_end()
        if self.tab:
            assert (await self.tab.to_end()).events == asked.events
        return stable(asked)

    async def stop(self, asked: Reading, worker: str | None) -> list[str]:
        """Without the middleware, a client stops an answer by leaving."""
        if not self.other:
            asked.leave()
            events = [*stable(asked), *self.route.stopped]
        else:
            assert await self.user.stop(worker, asked.answer) == 204
            events = await self.rest(asked)
        await self.settled()
        # The next user message shows what the framework has kept of the stopped answer.
        self.model.calls_tool = False
        self.model.finish()
        return events + await self.rest(await self.ask("<9>"))

    async def settled(self) -> None:
        notes = self.model.notes
        await eventually(lambda: "running" not in self.model.runs)
        await eventually(lambda: len(notes.get("application", ())) == len(self.model.runs))


async def whole_answer(stage: Stage) -> list[str]:
    asked = await stage.ask("<2>")
    stage.model.finish()
    return await stage.rest(asked)


async def reload(stage: Stage) -> list[str]:
    if not stage.other:
        return await whole_answer(stage)
    asked = await stage.ask("<2>")
    resumed = await stage.user.follow(stage.other, asked.answer, asked.leave())
    stage.model.finish()
    asked.events += (await resumed.to_end()).events
    assert (await stage.tab.to_end()).events == asked.events
    return stable(asked)


async def failing_model(stage: Stage) -> list[str]:
    asked = await stage.ask("<2>")
    stage.model.error = RuntimeError("overloaded")
    try:
        await stage.rest(asked)
    except aiohttp.ClientPayloadError:
        if stage.tab:
            assert (await stage.tab.to_end()).events == asked.events
    await stage.settled()
    # Without the middleware, the connection breaks after an exception, or ends as if the answer were complete.
    is_unreported = not stage.other and stage.model.notes["application"] != ["returned"]
    return stable(asked) + [INCOMPLETE] * is_unreported


async def stop_at_the_worker(stage: Stage) -> list[str]:
    return await stage.stop(await stage.ask("<2>"), stage.worker)


async def stop_at_another_worker(stage: Stage) -> list[str]:
    return await stage.stop(await stage.ask("<2>"), stage.other)


async def stop_during_a_tool(stage: Stage) -> list[str]:
    stage.model.calls_tool = True
    asked = await stage.ask(stage.route.before_tool)
    await eventually(lambda: stage.model.runs)
    return await stage.stop(asked, stage.other)


SCENARIOS = [whole_answer, reload, failing_model, stop_at_the_worker, stop_at_another_worker, stop_during_a_tool]


@pytest.mark.parametrize("framework", FRAMEWORKS)
@pytest.mark.usefixtures("noted_logs")
async def test_application_and_client_observe_the_same_as_with_the_framework_alone(
    framework: Callable[[Any, Path], Route],
    start: Callable[..., str],
    user: User,
    tmp_path: Path,
) -> None:
    route, models = framework(ModelOfRequest(), tmp_path), {}
    app, user.path = observed(route.app, models), route.path
    wrapped = start(app, paths=[route.path]), start(app, paths=[route.path])
    workers = {"alone": (start(app, is_wrapped=False), None), "wrapped": wrapped}

    async def observe(scenario: Callable[[Stage], Awaitable[list[str]]], name: str) -> dict[str, object]:
        model = Model(allowed=3)
        models[model.chat] = model
        stage = Stage(route, model, user, *workers[name])
        events = await scenario(stage)
        await stage.settled()
        return {"events": events, "runs": model.runs, **model.notes}

    cases = list(itertools.product(SCENARIOS, workers))
    results = dict(zip(cases, await asyncio.gather(*itertools.starmap(observe, cases)), strict=True))
    for scenario, name in cases:
        assert results[scenario, name] == results[scenario, "alone"], f"{scenario.__name__}, {name}"
        if scenario.__name__.startswith("stop"):
            assert results[scenario, name]["runs"] == ["interrupted", "complete"]
