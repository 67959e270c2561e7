"""`Chats.answer` with a model in the route and in a job. test_answer_frameworks.py has the other frameworks."""

import asyncio
import itertools
import json
import logging
import threading
import time
import uuid
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
from calls import Call
from chats import chunks_in, message, summary
from jobs import queued, reserve, write
from pydantic import BaseModel
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.routing import Route
from workers import eventually

from mainstem import Chats, InvalidRequestError, Mainstem, MainstemError, ModelRun, blocking, parts

import times
from support import Connect, Proxy

pytestmark = pytest.mark.usefixtures("errors")


class Site:
    """The routes of one user's chats. With jobs, a task of the test takes the place of the worker."""

    def __init__(self, client: Mainstem, has_jobs: bool = False, **options: Any) -> None:
        self.client = client
        self.chats = Chats(client, **{"lease_seconds": 3600, **options})
        self.folder = f"users/{uuid.uuid4().hex}/chats/"
        self.name = f"{self.folder}c"
        self.has_jobs = has_jobs
        self.jobs: list[asyncio.Task[None]] = []
        self.prompts: list[list[str]] = []

    def ask(self, question: Any, model: Any, fields: dict[str, Any] | None = None, **options: Any) -> Call:
        def noting(run: ModelRun) -> Any:
            self.prompts.append(summary(run.messages))
            return model(run)

        async def route(request: Request) -> Any:
            way = queued(self.chats, noting, self.jobs) if self.has_jobs else noting
            return await self.chats.answer(self.name, await request.json(), way, **options)

        body = {"id": "c", "messages": [message(question)], **(fields or {})}
        return Call(Starlette(routes=[Route("/", route, methods=["POST"])]), "POST /", body=body)

    def serve(self, line: str, headers: dict[str, str] | None = None) -> Call:
        async def route(request: Request) -> Any:
            if request.url.path == "/":
                return await self.chats.serve_list(self.folder, request)
            return await self.chats.serve(self.name, request)

        return Call(Starlette(routes=[Route("/{rest:path}", route, methods=["GET", "DELETE"])]), line, headers)

    async def history(self) -> tuple[list[str], list[str]]:
        await asyncio.gather(*self.jobs, return_exceptions=True)
        history = await self.chats.history(self.name)
        return summary(history.messages), list(history.outcomes.values())

    async def has_waiting(self) -> bool:
        return bool((await self.chats.history(self.name)).waiting)


def saying(*steps: Any) -> Any:
    """Returns a model that yields values, waits for events, and raises exceptions."""

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        for step in steps:
            if isinstance(step, asyncio.Event):
                await step.wait()
            elif isinstance(step, Exception):
                raise step
            else:
                yield step

    return model


def text_in(body: bytes) -> str:
    return "".join(chunk.get("delta", "") for chunk in chunks_in(body))


@pytest.fixture(params=["route", "job"])
def site(connect: Connect, request: pytest.FixtureRequest) -> Site:
    return Site(connect(), request.param == "job")


async def test_model_gets_the_history_and_the_fields_of_the_tab(site: Site) -> None:
    async def model(run: ModelRun) -> AsyncIterator[str]:
        assert (run.name, run.message_id, run.has_older) == (site.name, run.answer_id, False)
        yield run.body["tone"]

    first = await site.ask("q1", saying("a", "1"))
    types = [chunk["type"] for chunk in chunks_in(first.body) if not chunk.get("transient")]
    assert types == ["start", "text-start", "text-delta", "text-delta", "text-end", "finish"]
    assert first.body.count(b"data: [DONE]") == 1 and first.headers["x-vercel-ai-ui-message-stream"] == "v1"
    # A tab continues a broken response with the number of the chunks that it has got.
    rest = await site.serve(
        f"GET /c/stream?answer={first.headers['mainstem-answer']}&from={len(chunks_in(first.body)) - 3}"
    )
    assert chunks_in(rest.body) == chunks_in(first.body)[-3:]

    invented = [message("a0=invented"), message("q2")]
    await site.ask("q2", model, {"tone": "a2", "messages": invented})
    assert site.prompts == [["q1"], ["q1", "a1", "q2"]]
    assert await site.history() == (["q1", "a1", "q2", "a2"], [])


async def test_stop_cancels_the_model_once(site: Site) -> None:
    steps = []

    async def model(run: ModelRun) -> AsyncIterator[str]:
        try:
            yield "a"
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.01)
            steps.append(run.is_stopped)

    asked = site.ask("q", model)
    await eventually(lambda: text_in(asked.body))
    assert (await site.serve("DELETE /c/stream")).headers["answer-stopped"] == "true"
    assert chunks_in((await asked).body)[-1] == {"type": "abort"}
    assert (await site.history(), steps) == ((["q", "a"], ["stopped"]), [True])


async def test_blocking_model_sees_a_stop_between_two_values(site: Site) -> None:
    tools, threads = [], []

    def model(run: blocking.ModelRun) -> Iterator[str]:
        threads.append(threading.current_thread())
        yield "a"
        for tool in range(8):
            if run.is_stopped:
                return
            tools.append(tool)
            assert run.steering() == [] and run.wait_for_stop()

    asked = site.ask("q", model)
    await eventually(lambda: tools and text_in(asked.body))
    await site.chats.stop(site.name)
    await asked
    assert (await site.history(), tools) == ((["q", "a"], ["stopped"]), [0])
    assert threads != [threading.current_thread()]


async def test_answer_outlives_its_tab(site: Site) -> None:
    asked = site.ask("q", saying("a", gate := asyncio.Event(), "b"))
    await eventually(lambda: text_in(asked.body))
    asked.left.set()
    reloaded = site.serve("GET /c/stream")
    await eventually(lambda: text_in(reloaded.body))
    gate.set()
    await asked
    assert (text_in((await reloaded).body), await site.history()) == ("ab", (["q", "ab"], []))


async def test_approval_runs_its_tool_once(site: Site) -> None:
    paid = []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        for decision in parts.decisions_of(run.messages):
            paid.append(decision.call.input)
            yield parts.ToolResult(decision.call.id, "receipt")
        if not paid:
            yield parts.ToolCall("call", "pay", 5)
            yield parts.ApprovalRequest("call")

    await site.ask("q", model, format="parts")
    await site.history()
    answer = (await site.chats.history(site.name)).messages[-1]
    call = answer["parts"][-1]
    call |= {"state": "approval-responded", "input": 5000, "approval": {**call["approval"], "approved": True}}
    await asyncio.gather(*(site.ask(answer, model, format="parts") for _ in "ab"))
    assert (await site.ask(answer, model, format="parts")).status == 409
    assert (await site.history(), paid) == ((["q", "output-available"], []), [5])


async def test_waiting_user_message_gets_bytes_and_then_the_earlier_answer(site: Site) -> None:
    times.change(keep_alive=0.01)
    first = site.ask("q1", saying("a", gate := asyncio.Event(), "1"))
    await eventually(lambda: text_in(first.body))
    second = site.ask("q2", saying("a2"), overlap="wait")
    await eventually(lambda: second.body.count(b": keep-alive") > 2)
    assert (second.status, await site.has_waiting(), len(site.prompts)) == (200, True, 1)
    gate.set()
    assert [text_in((await call).body) for call in (first, second)] == ["a1", "a2"]
    assert (site.prompts[1], await site.history()) == (["q1", "a1", "q2"], (["q1", "a1", "q2", "a2"], []))


async def test_tab_that_overtakes_a_waiting_user_message_does_not_wait_for_its_turn(
    proxy: Proxy, connect: Connect
) -> None:
    site = Site(connect(proxy.url))
    first = site.ask("q1", saying("a", gate := asyncio.Event()))
    await eventually(lambda: text_in(first.body))
    times.change(local_run=3600)
    store, count = proxy.hold(), len(proxy.requests)
    second = site.ask("q2", saying("a2"), overlap="wait")
    await eventually(lambda: any(request.path.endswith("/log") for request in proxy.requests[count:]))
    page = site.serve("GET /c/stream?after=")
    await asyncio.sleep(0.01)
    store.set()
    await eventually(page.task.done)
    assert summary(json.loads(page.body)["waiting"]) == ["q2"]
    gate.set()
    await asyncio.gather(first, second)


async def test_user_message_steers_the_running_answer(site: Site) -> None:
    async def model(run: ModelRun) -> AsyncIterator[str]:
        yield "a"
        await eventually(site.has_waiting)
        yield "".join(map(parts.text_of, await run.steering())).upper()

    first = site.ask("q1", model)
    await eventually(lambda: text_in(first.body))
    second = await site.ask("q2", saying("unused"), overlap="steer")
    assert (text_in((await first).body), text_in(second.body)) == ("aQ2", "")
    await site.ask("q3", saying("a3"))
    assert site.prompts == [["q1"], ["q1", "a", "q2", "Q2", "q3"]]
    assert await site.history() == (["q1", "a (q2) Q2", "q3", "a3"], [])


async def test_repeated_request_starts_no_second_model(site: Site) -> None:
    fields, model = {"mainstem": {"answerId": (id := uuid.uuid4().hex)}}, saying("a", gate := asyncio.Event(), "b")
    first = site.ask("q", model, fields)
    await eventually(lambda: text_in(first.body))
    second = site.ask("q", model, fields)
    await eventually(lambda: text_in(second.body))
    gate.set()
    assert chunks_in((await first).body) == chunks_in((await second).body)
    assert (second.headers["mainstem-answer"], len(site.prompts)) == (id, 1)
    assert await site.history() == (["q", "ab"], [])


@pytest.mark.parametrize(("last", "cause"), [(RuntimeError("secret"), "secret"), ({"a": 1}, 'format="text" takes')])
async def test_failure_of_the_model_reaches_the_tab_without_its_text(
    site: Site, errors: list[logging.LogRecord], last: Any, cause: str
) -> None:
    asked = await site.ask("q", saying("a", last))
    assert "is incomplete" in chunks_in(asked.body)[-1]["errorText"] and cause.encode() not in asked.body
    assert await site.history() == (["q", "a"], ["failed"])
    assert cause in str(errors.pop().exc_info[1])


@pytest.mark.parametrize("has_jobs", [False, True])
async def test_silent_model_fails(
    connect: Connect, errors: list[logging.LogRecord], monkeypatch: pytest.MonkeyPatch, has_jobs: bool
) -> None:
    info = Mainstem.info

    # The time in which a route reserves a job is no silence.
    async def slow_info(client: Mainstem, name: str) -> Any:
        await asyncio.sleep(0.06)
        return await info(client, name)

    monkeypatch.setattr(Mainstem, "info", slow_info)
    site = Site(connect(), has_jobs, silence_seconds=0.05)
    asked = await site.ask("q", saying(asyncio.Event()))
    assert chunks_in(asked.body)[-1]["errorText"] == "The model has sent nothing for 0.05 seconds. Ask again."
    assert (await site.history())[1] == ["failed"] and "Raise silence_seconds" in errors.pop().getMessage()


async def test_steady_model_outlasts_its_limit_for_silence(connect: Connect, errors: list[logging.LogRecord]) -> None:
    site, moments = Site(connect(), False, silence_seconds=0.5), [time.monotonic()]

    async def model(run: ModelRun) -> AsyncIterator[str]:
        for _ in range(20):
            await asyncio.sleep(0.05)
            moments.append(time.monotonic())
            yield "a"

    asked = await site.ask("q", model)
    moments.append(time.monotonic())
    # A pause of the whole process is a real silence.
    if max(later - earlier for earlier, later in itertools.pairwise(moments)) < 0.4:
        assert (text_in(asked.body), errors) == ("a" * 20, [])
    errors.clear()


async def test_events_of_ag_ui_pass_unchanged(site: Site) -> None:
    ids = {"threadId": "c", "runId": "r"}
    text = [{"type": f"TEXT_MESSAGE_{step}", "messageId": "m"} for step in ("START", "CONTENT", "END")]
    text[1]["delta"] = "a"
    events = [{"type": "RUN_STARTED", **ids}, *text, {"type": "RUN_FINISHED", **ids}]
    question = {"id": "q", "role": "user", "content": "q"}
    assert (await site.ask(question, saying("a"), ids)).status == 400
    assert chunks_in((await site.ask(question, saying(*events), ids, format="ag-ui")).body) == events
    assert await site.history() == (["q", "a"], [])


async def test_blocked_chat_starts_no_model(site: Site) -> None:
    await site.chats.delete(site.name, block_seconds=600)
    assert ((await site.ask("q", saying("a"))).status, site.prompts, site.jobs) == (409, [], [])


async def test_blocking_function_is_called_in_the_thread_of_its_values(site: Site) -> None:
    threads = []

    def values() -> Iterator[str]:
        threads.append(threading.current_thread())
        yield "a"

    def model(run: blocking.ModelRun) -> Iterator[str]:
        threads.append(threading.current_thread())
        assert run.steering() == []
        return values()

    await site.ask("q", model, {"role": "teacher"})
    assert await site.history() == (["q", "a"], [])
    assert threads[0] is threads[1] is not threading.current_thread()


async def test_reserve_takes_the_body_of_a_tab(connect: Connect) -> None:
    site = Site(connect())
    id = await reserve(site.chats, site.name, {"messages": [message("q")]})
    assert await write(site.chats, site.name, id, saying("a")) == "finished"
    with pytest.raises(MainstemError, match="CHAT_CHANGED"):
        await reserve(site.chats, site.name, {"messages": [message("q"), message("a9")]})
    assert await site.history() == (["q", "a"], [])


async def test_kinds_of_user_messages_and_of_models(connect: Connect) -> None:
    class Body(BaseModel):
        id: str
        messages: list[dict[str, Any]]

    async def stream(run: ModelRun) -> AsyncIterator[str]:
        return saying(str(len(run.messages)))(run)

    site, body = Site(connect()), {"id": "c", "messages": [message("q3")]}
    # The name of the chat can also be that of a stream of the application.
    await site.client.append(site.name, "own", create=True)
    for question, model in ("q1", stream), (message("q2"), stream), (Body(**body), lambda _: ["x", "y"]):
        await Call(await site.chats.answer(site.name, question, model), "POST /")
    await site.serve("DELETE /c/stream")
    assert await site.history() == (["q1", "1", "q2", "3", "q3", "xy"], [])
    assert not (await site.client.info(site.name)).closed


async def test_model_can_load_older_messages(connect: Connect) -> None:
    async def model(run: ModelRun) -> AsyncIterator[str]:
        assert run.has_older and len(run.messages) < 7
        yield f"{len(await run.load_older())} {run.has_older}"

    site = Site(connect(), context_turns=2)
    await site.chats.add_messages(site.name, [message(f"{kind}{i}") for i in range(3) for kind in "qa"])
    assert text_in((await site.ask("q", model)).body) == "7 False"


async def test_user_message_gets_a_status_without_the_store(
    connect: Connect, proxy: Proxy, errors: list[logging.LogRecord]
) -> None:
    proxy.respond(503)
    for has_jobs in False, True:
        site = Site(connect(proxy.url, retry_seconds=0), has_jobs)
        assert ((await site.ask("q", saying("a"))).status, site.prompts, site.jobs) == (503, [], [])
    assert len(errors) == 2
    # EventSource reconnects only after a break.
    resumed = [await site.serve("GET /c/stream", headers) for headers in ({}, {"accept": "text/event-stream"})]
    assert [(call.status, call.is_complete) for call in resumed] == [(503, True), (200, False)]
    errors.clear()


async def test_mistakes_name_the_remedy(connect: Connect) -> None:
    site, model = Site(connect()), saying("a")
    calls = {
        "Pass the function itself": lambda: site.chats.answer(site.name, "q", ["a"]),
        "^format is": lambda: site.chats.answer(site.name, "q", model, format="html"),
        "^overlap is": lambda: site.chats.answer(site.name, "q", model, overlap="queue"),
        "Pass the request of": lambda: site.chats.serve(site.name, {}),
    }
    for remedy, call in calls.items():
        with pytest.raises(InvalidRequestError, match=remedy):
            await call()
    with pytest.raises(InvalidRequestError, match=r"^silence_seconds is"):
        Site(connect(), silence_seconds=-1)
    tool = {"role": "user", "parts": [{"type": "tool-pay", "toolCallId": "c"}]}
    empty = {"role": "user", "parts": [{"type": "text", "text": None}]}
    questions = {b"Post JSON": b"{", b"with messages": {}, b"Give it": 7, b"Send text": tool, b"a string": empty}
    for remedy, question in questions.items():
        response = await site.chats.answer(site.name, question, model)
        assert response.status_code == 400 and remedy in response.body
    assert await site.history() == ([], [])
