"""`Runs` and the jobs that continue. A proxy freezes a server, and the test ends its lease as the nodes would."""

import asyncio
import json
import logging
import threading
import uuid
from collections.abc import AsyncIterator, Iterator
from typing import Any

import aiohttp
import pytest
from aiohttp import web
from calls import Call
from chats import chunks_in, message, summary
from jobs import reserve, write
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.routing import Route
from test_answer import saying, text_in
from workers import eventually

import mainstem
from mainstem import AttemptStart, Chats, InvalidRequestError, Mainstem, ModelRun, Runs, blocking, create_token, parts

import times
from cluster import Cluster
from manual import blocks_of
from support import Connect, Proxy, collect, expire, send_to_node

pytestmark = pytest.mark.usefixtures("errors")

NEVER = 3600
DONE = "output-available"
INTERRUPTED_TEXT = "The server stopped while this tool was running. It is unknown whether the call took effect."


class Agent:
    """Calls two tools, and continues from its messages. It pauses at the points that the test has closed."""

    def __init__(self) -> None:
        self.effects: list[str] = []
        self.runs: list[ModelRun] = []
        self.idempotent: list[str] = []
        self.output: object = "ok"
        self.paused: list[str] = []
        self._gates: dict[str, asyncio.Event] = {}

    def pause_at(self, point: str) -> asyncio.Event:
        """The first attempt that reaches the point waits for the event."""
        return self._gates.setdefault(point, asyncio.Event())

    async def reaches(self, point: str) -> None:
        await eventually(lambda: point in self.paused)

    async def __call__(self, run: ModelRun) -> AsyncIterator[Any]:
        self.runs.append(run)
        for call in run.interrupted:
            if call.name in self.idempotent:
                yield await self._tool(call.id)
        known = [part.get("toolCallId") for part in run.messages[-1]["parts"]]
        for id in (id for id in "ab" if id not in known):
            await run.steering()
            yield f"<{id}"
            await self._pass(f"before {id}")
            yield ">"
            yield parts.ToolCall(id, id, {})
            yield await self._tool(id)
        yield "en"
        await self._pass("before end")
        yield "d"

    async def _tool(self, id: str) -> parts.ToolResult:
        self.effects.append(id)
        await self._pass(f"in {id}")
        return parts.ToolResult(id, self.output)

    async def _pass(self, point: str) -> None:
        if gate := self._gates.pop(point, None):
            self.paused.append(point)
            await gate.wait()


class Site:
    """One chat and its servers."""

    def __init__(self, connect: Connect, proxy: Proxy) -> None:
        self.connect, self.proxy, self.client = connect, proxy, connect()
        self.chats = Chats(self.client)
        self.prefix, self.folder = f"users/{uuid.uuid4().hex}/chats/", f"runs/{uuid.uuid4().hex}/"
        self.name = f"{self.prefix}c"
        self.agent = Agent()
        self.starts: list[AttemptStart] = []
        self.servers: dict[Runs, Chats] = {}
        self._thaw = asyncio.Event()

    def server(self, model: Any = None, client: Mainstem | None = None, **options: Any) -> Runs:
        chats = Chats(client or self.connect(), lease_seconds=NEVER)
        options = {"format": "parts", "grace_seconds": NEVER, "on_attempt": self.starts.append, **options}
        runs = Runs(chats, model or self.agent, folder=self.folder, deadline_seconds=2 * NEVER, **options)
        self.servers[runs] = chats
        return runs

    def fragile_server(self, model: Any = None, **options: Any) -> Runs:
        return self.server(model, self.connect(self.proxy.url), **options)

    def ask(self, runs: Runs, question: Any = "q", fields: dict[str, Any] | None = None, **options: Any) -> Call:
        async def route(request: Request) -> Any:
            return await self.servers[runs].answer(self.name, await request.json(), runs, **options)

        fields = {"mainstem": {"answerId": uuid.uuid4().hex}} if fields is None else fields
        body = {"id": "c", "messages": [message(question)], **fields}
        return Call(Starlette(routes=[Route("/", route, methods=["POST"])]), "POST /", body=body)

    def get(self, query: str, headers: dict[str, str] | None = None) -> Call:
        async def route(request: Request) -> Any:
            if request.url.path == "/":
                return await self.chats.serve_list(self.prefix, request)
            return await self.chats.serve(self.name, request)

        return Call(Starlette(routes=[Route("/{rest:path}", route)]), f"GET {query}", headers)

    def freeze(self, after_writes: int = 0) -> None:
        """The fragile servers get this number of further writes through, and then no request until `thaw`."""
        self.frozen, writing = asyncio.Event(), set()

        async def handle(request: web.BaseRequest) -> web.StreamResponse:
            nonlocal after_writes
            is_write = request.method == "PUT" or bool(request.content_length)
            after_writes -= is_write
            if after_writes >= 0 and is_write:
                writing.add(asyncio.current_task())
            if after_writes < 0 or not limit:
                await eventually(lambda: all(task.done() for task in writing))
                self.frozen.set()
                await self._thaw.wait()
            return await self.proxy.forward(request)

        limit, self.proxy.handle = after_writes, handle

    def thaw(self) -> None:
        self._thaw.set()

    async def crash(self) -> None:
        self.freeze()
        await self.expire()

    async def expire(self) -> None:
        headers = {"Stream-Closed": "true", "Stream-Close-Reason": "lease_expired"}
        for name in await self.leases():
            try:
                await send_to_node("POST", self.client.url(name), headers)
            except aiohttp.ClientResponseError as error:
                assert error.status == 404

    async def leases(self) -> list[str]:
        return [stream.name async for stream in self.client.list(self.folder)]

    async def settled(self) -> tuple[list[str], list[str]]:
        """Waits until no run is left, and returns the history with its outcomes."""

        async def is_empty() -> bool:
            return not await self.leases()

        await eventually(is_empty)
        history = await self.chats.history(self.name)
        assert not history.answer_id
        return summary(history.messages), list(history.outcomes.values())

    async def records(self, id: str) -> list[Any]:
        return await collect(self.client.messages(f"{self.name}/answers/{id}", live=False))

    async def until_stored(self, id: str, kind: str) -> None:
        async def is_stored() -> bool:
            return any(record.get("type") == kind for record in await self.records(id))

        await eventually(is_stored)

    async def has_waiting(self) -> bool:
        return bool((await self.chats.history(self.name)).waiting)


WHOLE = ["q", f"<a> {DONE} <b> {DONE} end"], []


@pytest.fixture
async def site(connect: Connect, proxy: Proxy) -> AsyncIterator[Site]:
    yield (site := Site(connect, proxy))
    site.thaw()
    await asyncio.gather(*(runs.hand_over(grace_seconds=0) for runs in site.servers))


def approving(answer: dict[str, Any]) -> dict[str, Any]:
    call = answer["parts"][-1]
    call |= {"state": "approval-responded", "approval": {**call["approval"], "approved": True}}
    return answer


async def test_run_without_a_failure(site: Site) -> None:
    asked = await site.ask(site.fragile_server(), data={"user": "secret"})
    assert (await site.settled(), asked.is_complete, site.starts) == (WHOLE, True, [])
    run, id = site.agent.runs[0], asked.headers["mainstem-answer"]
    assert (run.attempt, run.data, run.interrupted, run.continues) == (1, {"user": "secret"}, [], True)
    assert (await site.chats.history(site.name)).attempts == {}
    # A tab counts the messages of the stream.
    resumed = await site.get(f"/c/stream?answer={id}")
    assert len(chunks_in(asked.body)) == len(chunks_in(resumed.body)) == len(await site.records(id))
    assert b"secret" not in asked.body + resumed.body
    assert [one.method for one in site.proxy.requests if site.folder in one.path] == ["PUT", "DELETE"]


async def test_short_answer_travels_with_its_close(site: Site) -> None:
    times.change(tick=900, heartbeat=900)
    await site.ask(site.fragile_server(saying("a", "b")))
    assert await site.settled() == (["q", "ab"], [])
    appends = [one for one in site.proxy.requests if "/answers/" in one.path and one.method == "POST"]
    assert ["Stream-Closed" in one.headers for one in appends] == [False, True]


# The writes: two streams, the description, the log, the calls and results with texts between them, the close, the end.
@pytest.mark.parametrize("writes", range(1, 11))
async def test_freeze_at_each_write_repeats_no_tool(site: Site, writes: int) -> None:
    site.freeze(writes)
    old = site.fragile_server()
    asked = site.ask(old)
    await eventually(lambda: site.frozen.is_set() or asked.task.done())
    await site.server().start()
    await site.expire()
    await site.settled()
    site.thaw()
    await asked
    await old.idle()
    texts, outcomes = await site.settled()
    assert len(site.agent.effects) == len(set(site.agent.effects))
    if writes < 4:
        assert outcomes in ([], ["lost"]) and not site.starts
        return
    unknown = [call.id for start in site.starts for call in start.interrupted]
    states = {id: "output-error" if id in unknown else DONE for id in "ab"}
    assert (texts, outcomes) == (["q", "<a> {a} <b> {b} end".format(**states)], [])
    assert sorted({*site.agent.effects, *unknown}) == ["a", "b"]


@pytest.mark.parametrize("is_idempotent", [False, True])
async def test_one_of_three_servers_continues_after_a_crash_in_a_tool(site: Site, is_idempotent: bool) -> None:
    site.agent.idempotent, late = ["b"] * is_idempotent, site.agent.pause_at("in b")
    gate, asked = site.agent.pause_at("before end"), site.ask(old := site.fragile_server(), data=[1])
    await site.agent.reaches("in b")
    await asyncio.gather(*(site.server().start() for _ in range(3)))
    await site.crash()
    await site.agent.reaches("before end")
    id = asked.headers["mainstem-answer"]
    assert site.starts == [AttemptStart(site.name, id, 2, "lost", [parts.InterruptedCall("b", "b", {})])]
    run, state = site.agent.runs[1], DONE if is_idempotent else "output-error"
    assert (run.attempt, run.data, run.message_id, summary(run.messages)) == (
        2,
        [1],
        id,
        ["q", f"<a> {DONE} <b> {state}"],
    )
    assert run.messages[-1]["parts"][-1].get("errorText") == (None if is_idempotent else INTERRUPTED_TEXT)
    assert [(chat.state, chat.attempt) for chat in (await site.chats.list(site.prefix)).chats] == [("running", 2)]
    assert json.loads((await site.get("/")).body)["chats"][0]["attempt"] == 2

    # The old server wakes up with the result of its tool.
    late.set()
    site.thaw()
    await asked
    await old.idle()
    assert b"[DONE]" not in asked.body and "end" not in text_in(asked.body)
    gate.set()
    assert await site.settled() == (["q", f"<a> {DONE} <b> {state} end"], [])
    assert site.agent.effects == ["a", "b", *site.agent.idempotent]
    assert json.loads((await site.get("/c/stream?after=")).body)["attempts"] == {id: 2}


async def test_thawed_server_leaves_an_answer_that_another_has_finished(site: Site) -> None:
    late, asked = site.agent.pause_at("before b"), site.ask(old := site.fragile_server())
    await site.agent.reaches("before b")
    await site.server().start()
    await site.crash()
    assert await site.settled() == WHOLE
    late.set()
    site.thaw()
    await asked
    await old.idle()
    assert (await site.settled(), site.agent.effects) == (WHOLE, ["a", "b"])
    assert b"abort" not in asked.body and b"[DONE]" not in asked.body


async def test_tab_that_is_ahead_of_the_store_gets_the_attempt(site: Site) -> None:
    site.agent.pause_at("before b")
    asked = site.ask(site.fragile_server())
    await site.agent.reaches("before b")
    await site.crash()
    id = asked.headers["mainstem-answer"]
    ahead = len(await site.records(id)) + 3
    early = site.get(f"/c/stream?answer={id}&from={ahead}")
    await eventually(lambda: early.status)
    await site.server().start()
    assert await site.settled() == WHOLE
    for resumed in await early, await site.get(f"/c/stream?answer={id}&from={ahead}"):
        assert (chunks_in(resumed.body)[0]["number"], text_in(resumed.body)) == (2, "<a><b>end")
    # A plain useChat gets the whole message once, or learns that it has to reload.
    assert text_in((await site.get("/c/stream")).body) == "<a><b>end"
    stale = await site.get("/c/stream", {"last-event-id": f"c.{id}.{ahead}"})
    assert [chunk["type"] for chunk in chunks_in(stale.body)] == ["error"]


async def test_tab_gets_references_to_the_events_that_it_has(site: Site) -> None:
    site.agent.output = "long result"
    site.agent.pause_at("before b")
    asked = site.ask(site.fragile_server())
    await site.agent.reaches("before b")
    await site.crash()
    id = asked.headers["mainstem-answer"]
    await site.server().start()
    await site.settled()
    stored = await site.records(id)
    start = next(i for i, record in enumerate(stored) if record.get("mainstem") == "attempt")
    kept = stored[start]["kept"]

    async def rest(first: int, has: str) -> list[Any]:
        return chunks_in((await site.get(f"/c/stream?answer={id}&from={first}&has={has}")).body)

    for first in 0, start:
        attempt, reference, *later = (await rest(first, f"0.{first}"))[start - first :]
        assert (attempt, later) == (stored[start], stored[start + 1 + kept :])
        assert (reference["mainstem"], reference["first"], reference["count"]) == ("known", 0, kept)
    # A tab that is ahead of the store gets the whole copy, and its count stays too high.
    assert await rest(start + 3, f"0.{start + 3}") == stored[start:]
    assert await rest(start + 3 + kept + 2, f"2.{kept + 2}") == stored[start + kept + 2 :]
    assert await rest(start, "other") == stored[start:]


async def test_large_preliminary_results_leave_less_often(site: Site) -> None:
    def result(id: str, output: str, **more: object) -> dict[str, object]:
        return {"type": "tool-output-available", "toolCallId": id, "output": output.ljust(40_000), **more}

    async def subagents(_: ModelRun) -> AsyncIterator[Any]:
        for id in "ab":
            yield {"type": "tool-input-available", "toolCallId": id, "toolName": "research", "input": {}}
        times.change(preview=NEVER)
        for i in range(50):
            yield result("a", f"a{i}", preliminary=True)
        yield result("a", "a")
        times.change(preview=0.05)
        yield result("b", "first", preliminary=True)
        yield result("b", "while silent", preliminary=True)
        await eventually(lambda: b"while silent" in asked.body)
        times.change(preview=NEVER)
        yield result("b", "replaced", preliminary=True)
        yield result("b", "last", preliminary=True)

    asked = site.ask(site.server(subagents, format="ai-sdk"))
    await asked
    for records in chunks_in(asked.body), await site.records(asked.headers["mainstem-answer"]):
        outputs = [record["output"].strip() for record in records if "output" in record]
        assert outputs == ["a0", "a", "first", "while silent", "last"]


async def test_run_fails_at_the_limit(site: Site, errors: list[logging.LogRecord]) -> None:
    site.agent.pause_at("in a")
    site.agent.pause_at("in b")
    asked = site.ask(site.server())
    await site.server(max_attempts=2).start()
    for point in "in a", "in b":
        await site.agent.reaches(point)
        await site.expire()
    assert await site.settled() == (["q", "<a> output-error <b> output-error"], ["failed"])
    assert "has stopped 2 times" in (await site.records(asked.headers["mainstem-answer"]))[-1]["errorText"]
    assert (len(site.agent.runs), "max_attempts" in errors.pop().getMessage()) == (2, True)


async def test_exception_fails_the_run(site: Site, errors: list[logging.LogRecord]) -> None:
    runs = site.server(saying("a", OSError()))
    await runs.start()
    asked = await site.ask(runs)
    assert (await site.settled(), site.starts) == ((["q", "a"], ["failed"]), [])
    assert (chunks_in(asked.body)[-1]["type"], errors.pop().exc_info[0]) == ("error", OSError)


@pytest.mark.parametrize("time", ["before", "election", "append", "after"])
@pytest.mark.parametrize("action", ["stop", "delete", "erase"])
async def test_ended_run_never_continues(site: Site, action: str, time: str) -> None:
    async def act() -> None:
        if action == "stop":
            await site.chats.stop(site.name)
        else:
            await site.chats.delete(site.name, erase=action == "erase", block_seconds=60 if action == "erase" else None)

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.path.endswith(".2") if time == "election" else "If-Match" in request.headers:
            site.proxy.handle = site.proxy.forward
            await act()
        return await site.proxy.forward(request)

    site.agent.pause_at("before b")
    site.ask(old := site.server())
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    site.agent.pause_at("before b")
    if time == "before":
        await act()
    elif time != "after":
        site.proxy.handle = handle
    await (new := site.fragile_server()).start()
    if time == "after":
        await eventually(lambda: len(site.agent.paused) == 2)
        await act()
    texts, outcomes = await site.settled()
    await new.idle()
    assert (site.agent.effects, len(site.agent.runs)) == (["a"], 1 + (time == "after"))
    if action == "stop":
        assert (texts[1].removesuffix(" <b"), outcomes) == (f"<a> {DONE}", ["stopped"])
    else:
        assert await collect(site.client.list(site.prefix)) == []


async def test_stop_ends_the_response_of_the_first_attempt(site: Site) -> None:
    gate = site.agent.pause_at("in a")
    asked = site.ask(site.server())
    await site.agent.reaches("in a")
    assert await site.chats.stop(site.name)
    await eventually(lambda: asked.is_complete)
    assert chunks_in(asked.body)[-1] == {"type": "abort"}
    assert await site.settled() == (["q", "<a> output-error"], ["stopped"])
    gate.set()
    await asked


@pytest.mark.parametrize("fields", [None, {}])
async def test_hand_over_waits_for_a_running_tool_only(site: Site, fields: Any) -> None:
    gate, text_gate = site.agent.pause_at("in a"), site.agent.pause_at("before b")
    asked = site.ask(first := site.server(), fields=fields)
    await site.agent.reaches("in a")
    await (second := site.server()).start()
    leaving = asyncio.create_task(first.hand_over())
    # The call takes effect before it first waits.
    await asyncio.sleep(0)
    gate.set()
    await leaving
    last = chunks_in((await asked).body)[-1]
    assert (last.get("mainstem") == "moved", b"[DONE]" in asked.body) == (fields == {}, False)
    await site.agent.reaches("before b")
    leaving = asyncio.create_task(second.hand_over())
    await asyncio.sleep(0)
    text_gate.set()
    await leaving
    # The step whose text had begun has finished.
    assert site.agent.effects == ["a", "b"]
    await site.server().start()
    assert (await site.settled(), site.agent.effects) == (WHOLE, ["a", "b"])
    assert [(one.attempt, one.cause, one.interrupted) for one in site.starts] == [
        (2, "handover", []),
        (3, "handover", []),
    ]


async def test_response_ends_after_the_hand_over(site: Site) -> None:
    site.agent.pause_at("before b")
    asked = site.ask(old := site.fragile_server())
    await site.agent.reaches("before b")
    store, count = site.proxy.hold(), len(site.proxy.requests)
    leaving = asyncio.create_task(old.hand_over(grace_seconds=0))
    await eventually(lambda: len(site.proxy.requests) > count)
    await asyncio.sleep(0.05)
    was_complete = asked.is_complete
    store.set()
    await leaving
    assert (was_complete, (await asked).is_complete) == (False, True)


async def test_hand_over_interrupts_a_tool_after_the_grace(site: Site) -> None:
    site.agent.pause_at("in b")
    site.ask(old := site.server())
    await site.agent.reaches("in b")
    await old.hand_over(grace_seconds=0.01)
    await site.server().start()
    assert await site.settled() == (["q", f"<a> {DONE} <b> output-error end"], [])


async def test_copy_of_a_run_that_was_handed_over_is_lost(site: Site) -> None:
    site.agent.pause_at("before b")
    site.ask(old := site.server(), fields={"mainstem": {"answerId": (id := uuid.uuid4().hex)}})
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    name, records = f"{site.name}/answers/{id}", await site.records(id)
    await site.client.delete(name)
    await site.client.create(name)
    await site.client.append_all(name, records)
    await site.server().start()
    assert ((await site.settled())[1], site.agent.effects, site.starts) == (["lost"], ["a"], [])


async def test_late_user_message_is_handed_over_without_a_model(site: Site) -> None:
    await (old := site.server()).hand_over()
    assert ((await site.ask(old)).status, site.agent.runs) == (200, [])
    with pytest.raises(InvalidRequestError, match="handed over"):
        await old.start()
    await site.server().start()
    assert (await site.settled(), summary(site.agent.runs[0].messages)) == (WHOLE, ["q"])


async def test_taker_survives_lost_responses(site: Site) -> None:
    site.agent.pause_at("before b")
    site.ask(old := site.server())
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    site.proxy.lose_responses()
    await site.fragile_server().start()
    assert (await site.settled(), [start.attempt for start in site.starts]) == (WHOLE, [2])


class Payment:
    def __init__(self) -> None:
        self.count, self.in_tool, self.after_tool = 0, asyncio.Event(), asyncio.Event()
        self.has_paid = False

    async def __call__(self, run: ModelRun) -> AsyncIterator[Any]:
        if run.messages[-1]["role"] == "user":
            yield parts.ToolCall("c", "pay", 5)
            yield parts.ApprovalRequest("c")
            await self.after_tool.wait()
            return
        for decision in parts.decisions_of(run.messages):
            self.count += 1
            await self.in_tool.wait()
            yield parts.ToolResult(decision.call.id, "receipt")
            self.has_paid = True
            await self.after_tool.wait()
        yield "paid"


@pytest.mark.parametrize("has_result", [False, True])
async def test_approval_is_used_once(site: Site, has_result: bool) -> None:
    # The request for the approval needs no further model.
    asked = site.ask(old := site.server(model := Payment()))
    await eventually(lambda: b"approval-request" in asked.body)
    await old.hand_over(grace_seconds=0)
    await site.server(model).start()
    assert await site.settled() == (["q", "approval-requested"], [])

    site.ask(site.fragile_server(model), approving((await site.chats.history(site.name)).messages[-1]))
    model.in_tool.set() if has_result else None
    await eventually(lambda: model.has_paid if has_result else model.count)
    await site.crash()
    assert (await site.settled(), model.count) == ((["q", f"{DONE if has_result else 'output-error'} paid"], []), 1)


@pytest.mark.tier("release")
async def test_loop_of_the_manual_repeats_a_call_only_with_its_approval(site: Site) -> None:
    paid, reached = [], asyncio.Event()

    async def pay(input: object, key: str) -> str:
        paid.append(key)
        await asyncio.sleep(NEVER if len(paid) == 1 else 0)
        return "receipt"

    async def agent_loop(messages: list[Any]) -> AsyncIterator[Any]:
        if messages[-1]["role"] == "user":
            yield parts.ToolCall("c", "pay", 5)
            reached.set()
            await asyncio.sleep(NEVER)
        for decision in parts.decisions_of(messages):
            yield parts.ToolResult(decision.call.id, await pay(decision.call.input, decision.call.id))
        yield "paid"

    samples = blocks_of("docs/python-chats.md")
    names: dict[str, Any] = {"parts": parts, "agent_loop": agent_loop, "pay": pay, "search": None}
    exec(next(sample for sample in samples if "run.interrupted" in sample), names)

    # The first server ends between the call and the request for its approval.
    site.ask(first := site.server(names["model"]))
    await reached.wait()
    await first.hand_over(grace_seconds=0)
    await (second := site.server(names["model"])).start()
    assert (await site.settled(), paid) == ((["q", "approval-requested"], []), [])

    site.ask(second, approving((await site.chats.history(site.name)).messages[-1]))
    await eventually(lambda: paid)
    await second.hand_over(grace_seconds=0)
    await site.server(names["model"]).start()
    assert (await site.settled(), paid) == ((["q", f"{DONE} paid"], []), ["c", "c"])
    assert [call.is_approved for start in site.starts for call in start.interrupted] == [False, True]


async def test_approval_that_waits_is_not_interrupted(site: Site) -> None:
    model = Payment()
    model.in_tool.set()
    asked = site.ask(site.server(model))
    await eventually(lambda: b"approval-request" in asked.body)
    request = chunks_in(asked.body)[-1]
    call = {"type": "tool-pay", "toolCallId": "c", "input": 5, "approval": {"id": request["approvalId"]}}
    answer = {"id": asked.headers["mainstem-answer"], "role": "assistant", "parts": [{"type": "step-start"}, call]}
    await site.until_stored(answer["id"], "tool-approval-request")
    approved = site.ask(old := site.server(model), approving(answer))
    await eventually(lambda: approved.status)
    await old.hand_over()
    await site.server(model).start()
    model.after_tool.set()
    assert (await site.settled(), model.count) == ((["q", f"{DONE} paid"], []), 1)


@pytest.mark.parametrize("overlap", ["wait", "steer"])
async def test_second_user_message_survives(site: Site, overlap: str) -> None:
    gate = site.agent.pause_at("in a")
    site.agent.pause_at("before b")
    site.ask(old := site.fragile_server())
    await site.agent.reaches("in a")
    site.ask(old, "q2", overlap=overlap)
    await eventually(site.has_waiting)
    gate.set()
    await site.agent.reaches("before b")
    await site.crash()
    await site.server().start()
    want = [*WHOLE[0], "q2", WHOLE[0][1]] if overlap == "wait" else ["q", f"<a> {DONE} (q2) <b> {DONE} end"]
    assert await site.settled() == (want, [])


async def test_kept_steering_is_not_passed_again(site: Site) -> None:
    taken, gate = [], asyncio.Event()

    async def model(run: ModelRun) -> AsyncIterator[str]:
        await gate.wait()
        new = await run.steering()
        yield f"{run.attempt}"
        await run.save()
        taken.append((summary(run.messages), summary(new)))
        await run.wait_for_stop(None if run.attempt == 1 else 0)

    site.ask(old := site.server(model, format="text"))
    await eventually(lambda: site.client.info(f"{site.name}/log"))
    site.ask(site.server(model, format="text"), "q2", overlap="steer")
    await eventually(site.has_waiting)
    gate.set()
    await eventually(lambda: taken)
    await old.hand_over(grace_seconds=0)
    await site.server(model, format="text").start()
    assert await site.settled() == (["q", "(q2) 1 2"], [])
    assert taken == [(["q"], ["q2"]), (["q", "q2", "1"], [])]


async def test_files_and_large_results_reach_the_next_attempt(site: Site) -> None:
    url, seen = "data:image/png;base64,AAEC", []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        if run.attempt == 1:
            yield parts.File(url, "image/png")
            for id in "ab":
                yield parts.ToolCall(id, id, {})
                yield parts.ToolResult(id, id * 700_000)
        seen.append(run.messages[-1]["parts"])
        await run.wait_for_stop(None if run.attempt == 1 else 0)

    site.ask(old := site.server(model))
    await eventually(lambda: seen)
    await old.hand_over(grace_seconds=0)
    await site.server(model).start()
    await site.settled()
    stored = (await site.chats.history(site.name)).messages[-1]["parts"]
    assert (seen[1][1]["url"], stored[1]["url"].partition(":")[0]) == (url, "mainstem-file")
    assert [len(one["output"]) for one in [*seen[1], *stored] if "output" in one] == [700_000] * 4


@pytest.mark.parametrize("format", ["ai-sdk", "ag-ui"])
async def test_formats_with_events(site: Site, format: str) -> None:
    ids, call, text = {"threadId": "c", "runId": "r"}, {"toolCallId": "t"}, {"messageId": "m"}
    start, *rest = {
        "ai-sdk": [
            {"type": "start"},
            [{"type": "tool-input-available", **call, "toolName": "pay", "input": {}}],
            [{"type": "text-start", "id": "x"}, {"type": "text-delta", "id": "x", "delta": "end"}],
        ],
        "ag-ui": [
            {"type": "RUN_STARTED", **ids},
            [{"type": "TOOL_CALL_START", **call, "toolCallName": "pay"}, {"type": "TOOL_CALL_END", **call}],
            [{"type": "TEXT_MESSAGE_CHUNK", **text, "delta": "end"}, {"type": "RUN_FINISHED", **ids}],
        ],
    }[format]
    seen = []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        for event in start, *rest[run.attempt - 1]:
            yield event
        seen.append(run.messages[-1]["parts"][-1].get("errorText"))
        await run.wait_for_stop(None if run.attempt == 1 else 0)

    question, fields = ({"id": "q", "role": "user", "content": "q"}, ids) if format == "ag-ui" else ("q", None)
    asked = site.ask(old := site.server(model, format=None), question, fields, format=format)
    await eventually(lambda: seen)
    await old.hand_over(grace_seconds=0)
    await site.server(model, format=None).start()
    assert await site.settled() == (["q", f"{DONE if format == 'ag-ui' else 'output-error'} end"], [])
    events = chunks_in((await site.get("/c/stream")).body)
    assert ([event["type"] for event in events].count(start["type"]), seen) == (1, [None, INTERRUPTED_TEXT])
    assert (await asked).is_complete == (format == "ai-sdk")


async def test_tool_of_a_framework_waits_for_its_call(site: Site) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        async def tool() -> str:
            await run.wait_for_call("t")
            return (await site.records(run.answer_id))[-1]["type"]

        running = asyncio.create_task(tool())
        yield parts.ToolCall("t", "t", {})
        yield parts.ToolResult("t", await running)
        times.change(tool_call=0)
        with pytest.raises(InvalidRequestError, match="has not yielded"):
            await run.wait_for_call("other")

    await site.ask(site.server(model))
    assert await site.settled() == (["q", DONE], [])
    assert (await site.chats.history(site.name)).messages[-1]["parts"][-1]["output"] == "tool-input-available"


async def test_webhook_continues_a_run(site: Site, cluster: Cluster) -> None:
    runs, statuses = site.server(), []

    async def route(request: Request) -> Any:
        return await runs.handle_wake(request)

    async def receive(request: web.BaseRequest) -> web.StreamResponse:
        body = await request.read()
        for signature in "forged", request.headers["Webhook-Signature"]:
            call = Call(
                Starlette(routes=[Route("/", route, methods=["POST"])]), "POST /", {"webhook-signature": signature}
            )
            call.request = [{"type": "http.request", "body": body}]
            statuses.append((await call).status)
        return web.Response(status=call.status, body=call.body)

    site.proxy.handle = receive
    url = f"{cluster.urls[0]}/v1/stream/__ds/subscriptions/{uuid.uuid4().hex}"
    subscription = {"type": "webhook", "pattern": f"{site.folder}*", "webhook": {"url": site.proxy.url}}
    async with aiohttp.ClientSession(headers={"Authorization": f"Bearer {cluster.api_key}"}) as session:
        (await session.put(url, json={**subscription, "wake_on": ["close"]})).raise_for_status()
        site.agent.pause_at("before b")
        site.ask(old := site.server())
        await site.agent.reaches("before b")
        await old.hand_over(grace_seconds=0)
        assert await site.settled() == WHOLE
        await eventually(lambda: len(statuses) >= 2)
        await session.delete(url)
    assert statuses[:2] == [401, 200]


@pytest.mark.parametrize("lacking", ["read", "append", "create", "delete"])
async def test_missing_right_is_an_error_at_the_start(site: Site, cluster: Cluster, lacking: str) -> None:
    scopes = [scope for scope in ("read", "append", "create", "delete") if scope != lacking]
    client = site.connect(token=create_token(private_key=cluster.private_key, streams="**", scopes=scopes))
    with pytest.raises(mainstem.PermissionError, match=f"cannot {lacking} in its folder"):
        await site.server(client=client).start()


@pytest.mark.parametrize("fault", ["hang", "drop", "quota"])
async def test_start_during_an_outage(site: Site, errors: list[Any], caplog: Any, fault: str) -> None:
    site.agent.pause_at("before b")
    site.ask(old := site.server())
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    gate = site.proxy.hold()
    if fault == "hang":
        times.change(start=0.05)
    elif fault == "drop":
        site.proxy.handle = site.proxy.drop
    else:
        site.proxy.respond(413, '{"reason": "QUOTA_EXCEEDED"}')
    await site.server(client=site.connect(site.proxy.url, retry_seconds=0)).start()
    assert f"Runs starts without the folder {site.folder}" in caplog.text
    gate.set()
    site.proxy.handle = site.proxy.forward
    assert (await site.settled(), site.agent.effects) == (WHOLE, ["a", "b"])
    errors.clear()


async def test_wrong_setting_is_an_error_at_the_start(site: Site) -> None:
    with pytest.raises(mainstem.AuthenticationError):
        await site.server(client=site.connect(token="wrong")).start()
    site.proxy.respond(200, "Another program")
    with pytest.raises(mainstem.WrongUrlError, match="not from Mainstem"):
        await site.fragile_server().start()
    with pytest.raises(mainstem.WrongUrlError, match="uses TLS"):
        await site.server(client=site.connect(site.proxy.url.replace("http", "https"), retry_seconds=0)).start()


async def test_missing_right_after_an_outage_is_logged(site: Site, cluster: Cluster, errors: list[Any]) -> None:
    times.change(start=0.05)
    gate, token = site.proxy.hold(), create_token(private_key=cluster.private_key, streams="**", scopes=["read"])
    await (runs := site.server(client=site.connect(site.proxy.url, token=token))).start()
    gate.set()
    await eventually(lambda: errors)
    await runs.hand_over()
    assert "Runs cannot create in its folder" in errors[0].getMessage()
    errors.clear()


@pytest.mark.parametrize("scopes", [["append", "create", "delete"], ["read", "create", "delete"]])
async def test_server_without_a_right_for_the_chat_reports_it(
    site: Site, errors: list[logging.LogRecord], scopes: list[str]
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if site.prefix in request.path and ("read" if request.method in ("GET", "HEAD") else "append") not in scopes:
            return web.json_response({"reason": "SCOPE_MISSING"}, status=403)
        return await site.proxy.forward(request)

    site.agent.pause_at("before b")
    site.ask(old := site.server())
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    site.proxy.handle = handle
    await (denied := site.fragile_server()).start()
    await eventually(lambda: errors)
    await denied.hand_over()
    assert f"Give the key the scopes read, append, create and delete for the chat {site.name}" in errors[0].getMessage()
    errors.clear()
    await site.expire()
    await site.server().start()
    assert (await site.settled(), site.agent.effects) == (WHOLE, ["a", "b"])


async def test_user_message_without_the_right_starts_no_model(site: Site, cluster: Cluster, errors: list[Any]) -> None:
    scopes = ["read", "append", "create", "delete"]
    client = site.connect(token=create_token(private_key=cluster.private_key, streams="users/**", scopes=scopes))
    asked = await site.ask(site.server(client=client))
    assert (asked.status, site.agent.runs, await collect(site.client.list(site.prefix))) == (503, [], [])
    assert site.folder in errors.pop().getMessage()


@pytest.mark.parametrize("attempt", [1, 2])
async def test_full_quota_fails_the_run_and_keeps_its_steps(site: Site, errors: list[Any], attempt: int) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if "/answers/" in request.path and request.content_length:
            return web.json_response({"reason": "QUOTA_EXCEEDED"}, status=413)
        return await site.proxy.forward(request)

    gate = site.agent.pause_at("before b")
    site.ask(old := site.fragile_server())
    await site.agent.reaches("before b")
    if attempt == 2:
        await old.hand_over(grace_seconds=0)
    site.proxy.handle = handle
    gate.set()
    await site.fragile_server().start()
    texts, outcomes = await site.settled()
    assert (texts[1].removesuffix(" <b"), outcomes, site.agent.effects) == (f"<a> {DONE}", ["failed"], ["a"])
    assert "413" in errors.pop().getMessage()


async def test_blocking_server_continues_a_run(site: Site, cluster: Cluster) -> None:
    threads = []

    def model(run: blocking.ModelRun) -> Iterator[Any]:
        threads.append(threading.current_thread().name)
        yield parts.ToolCall("b", "b", {})
        yield parts.ToolResult("b", next(client.messages(f"{run.name}/answers/{run.answer_id}", tail=1)) and "ok")

    site.agent.pause_at("before b")
    site.ask(old := site.server())
    await site.agent.reaches("before b")
    await old.hand_over(grace_seconds=0)
    client = blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120)
    chats = blocking.Chats(client, lease_seconds=NEVER)
    runs = blocking.Runs(chats, model, folder=site.folder, deadline_seconds=2 * NEVER, on_attempt=site.starts.append)
    try:
        await asyncio.to_thread(runs.start)
        assert await site.settled() == (["q", f"<a> {DONE} {DONE}"], [])
        await asyncio.to_thread(runs.hand_over)
        await eventually(lambda: all(thread.name != "mainstem-answer" for thread in threading.enumerate()))
    finally:
        await asyncio.to_thread(client.close)
    assert (threads, len(site.starts)) == (["mainstem-model"], 1)


async def test_bad_arguments(site: Site) -> None:
    for options, text in [
        ({"folder": "runs"}, "slash"),
        ({"max_attempts": 0}, "max_attempts"),
        ({"deadline_seconds": 10}, "above lease_seconds"),
        ({"grace_seconds": -1}, "grace_seconds"),
        ({"on_attempt": 1}, "on_attempt"),
        ({"format": "xml"}, "format"),
    ]:
        with pytest.raises(InvalidRequestError, match=text):
            Runs(site.chats, site.agent, **{"folder": "runs/", **options})
    for options, text in ({"data": "x" * 20_000}, "limit is 16384"), ({"format": "text"}, "that of Runs"):
        with pytest.raises(InvalidRequestError, match=text):
            await site.chats.answer(site.name, "q", site.server(), **options)


async def test_queued_user_message_whose_job_finds_no_worker_is_lost(site: Site) -> None:
    chats = Chats(site.client, lease_seconds=NEVER)
    ids = [await reserve(chats, site.name, message(q), format="text", overlap="wait") for q in ("q1", "q2", "q3")]
    await expire(site.client, f"{site.name}/answers/{ids[1]}")
    await write(chats, site.name, ids[0], saying("a1"))
    assert (await chats.history(site.name)).outcomes == {"q2": "lost"}
    for id in ids[1:]:
        await write(chats, site.name, id, saying("a"))
    assert await site.settled() == (["q1", "a1", "q2", "q3", "a"], ["lost"])
