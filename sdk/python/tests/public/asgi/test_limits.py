"""The cost of one user: the bytes of requests, contexts and pages, and the live reads of polls."""

import asyncio
import gc
import json
import logging
import re
import uuid
import weakref
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import unquote, urlencode

import pytest
from aiohttp import web
from calls import Call
from chats import message
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.routing import Route
from workers import eventually

from mainstem import Chats, InvalidRequestError, Mainstem, ModelRun, Runs

from support import Connect, Proxy

pytestmark = pytest.mark.usefixtures("errors")


def large(id: str, size: int = 10_000) -> dict[str, Any]:
    return {"id": id, "role": "user", "parts": [{"type": "text", "text": "x" * size}]}


def turns(count: int) -> list[dict[str, Any]]:
    return [one for i in range(count) for one in (large(f"q{i}"), message(f"a{i}"))]


def ids_of(messages: list[dict[str, Any]]) -> str:
    return " ".join(one["id"] for one in messages)


async def fine(_: ModelRun) -> AsyncIterator[str]:
    yield "fine"


class User:
    def __init__(self, client: Mainstem, **options: Any) -> None:
        self.chats = Chats(client, lease_seconds=3600, **options)
        self.folder = f"users/{uuid.uuid4().hex}/"
        self.name = f"{self.folder}c"

    def ask(self, question: Any, model: Any = fine, **options: Any) -> Call:
        async def route(_: Request) -> Any:
            body = question if isinstance(question, bytes) else {"messages": [question]}
            return await self.chats.answer(self.name, body, model, **options)

        return Call(Starlette(routes=[Route("/", route, methods=["POST"])]), "POST /")

    async def prompt_of(self, question: Any, loads_older: bool = False) -> str:
        """Returns the user messages that the model of a new one gets."""
        prompts = []

        async def model(run: ModelRun) -> AsyncIterator[str]:
            messages = await run.load_older() if loads_older else run.messages
            prompts.append("… " * run.has_older + ids_of([one for one in messages if one["role"] == "user"]))
            yield "fine"

        await self.ask(question, model)
        return prompts[0]

    async def get(self, id: str, **query: Any) -> Any:
        """Returns a view of a chat, or without an ID of the list. It polls until it gets one."""

        async def route(request: Request) -> Any:
            return await (self.chats.serve if id else self.chats.serve_list)(self.folder + id, request)

        while True:
            call = await Call(Starlette(routes=[Route("/", route)]), f"GET /?{urlencode(query)}")
            if call.status != 204:
                return json.loads(call.body)

    async def create(self, id: str) -> str:
        """Returns the position of a new chat."""
        await self.chats.add_messages(self.folder + id, [message("q")])
        return str((await self.get(id, after="", changes=1))["position"])

    def follow(self, id: str, after: str, **query: Any) -> asyncio.Task[Any]:
        return asyncio.create_task(self.get(id, after=after, changes=1, **query))


class LiveReads:
    """The open live reads that pass a proxy."""

    def __init__(self, proxy: Proxy) -> None:
        self.paths: list[str] = []
        self.proxy = proxy
        proxy.handle = self.forward

    def of(self, user: User) -> int:
        return sum("live=" in path and user.folder in path for path in self.paths)

    async def forward(self, request: web.BaseRequest) -> web.StreamResponse:
        self.paths.append(path := unquote(request.raw_path))
        try:
            return await self.proxy.forward(request)
        finally:
            self.paths.remove(path)


async def test_context_has_a_size_and_keeps_its_beginning_for_several_turns(connect: Connect) -> None:
    user = User(connect(), max_context_bytes=68_000)
    await user.chats.add_messages(user.name, turns(5))
    prompts = [await user.prompt_of(large(f"q{i}")) for i in range(5, 9)]
    prompts += [await user.prompt_of(large("book", 67_000)), await user.prompt_of(large("next"), loads_older=True)]
    assert prompts == [
        "q0 q1 q2 q3 q4 q5",
        "… q2 q3 q4 q5 q6",
        "… q2 q3 q4 q5 q6 q7",
        "… q4 q5 q6 q7 q8",
        "… book",
        "… book next",
    ]


async def test_pages_have_whole_turns_and_each_message_is_in_one(connect: Connect) -> None:
    user = User(connect(), max_context_bytes=25_000)
    await user.chats.add_messages(user.name, [*turns(3), large("book", 2_000_000), message("reply"), large("last")])
    pages = [await user.get("c", after="", changes=1)]
    while "before" in pages[-1]:
        pages.append(await user.get("c", before=pages[-1]["before"]))
    assert [ids_of(page["messages"]) for page in pages] == ["last", "book reply", "q1 a1 q2 a2", "q0 a0"]
    assert ids_of((await user.get("c", after=""))["messages"]) == "last"
    assert ids_of((await user.chats.history(user.name)).messages) == "last"


async def test_default_limit_counts_objects(connect: Connect) -> None:
    user = User(connect())
    # Each counts as 3.2 MB, so a walk also drops entries that it needs again.
    await user.chats.add_messages(user.name, [message(f"q{i}={'[' * 100_000}") for i in range(3)])
    assert await user.prompt_of(message("q3")) == "… q1 q2 q3"
    page, history = await user.get("c", after="", changes=1), await user.chats.history(user.name)
    assert [page["messages"][0]["id"], history.messages[0]["id"]] == ["q1", "q1"]


@pytest.mark.parametrize(
    ("options", "question", "limit"),
    [
        ({"max_context_bytes": 1000}, message("q=" + "é" * 500), "1000 bytes"),
        ({}, message("q=" + "[" * 2_100_000), "8388608 bytes"),
        ({}, b"[" * (2**18 + 1), "262144 objects"),
        ({}, b"\\u007b" * (2**18 + 1), "262144 objects"),
        ({"max_body_bytes": 2**21}, b'"",' * (2**19 + 1), "524288 strings"),
        ({"max_context_bytes": 1000}, {**large("q"), "parts": [{"type": "data-x", "data": [""] * 100}]}, "1000 bytes"),
    ],
    ids=["context", "default", "unparsed", "escaped", "unparsed strings", "strings"],
)
async def test_large_request_is_refused(connect: Connect, options: Any, question: Any, limit: str) -> None:
    user = User(connect(), **options)
    call = await user.ask(question)
    assert (call.status, call.headers["mainstem-reason"]) == (413, "BODY_TOO_LARGE")
    assert limit in call.body.decode()
    assert not (await user.chats.list(user.folder)).chats


@pytest.mark.parametrize(("method", "status"), [("serve", 400), ("serve_list", 405)])
async def test_refusal_of_head_has_no_text(connect: Connect, method: str, status: int) -> None:
    user = User(connect())

    async def route(request: Request) -> Any:
        return await getattr(user.chats, method)(user.folder, request)

    call = await Call(Starlette(routes=[Route("/{id}/stream", route)]), f"HEAD /{'x' * 5000}/stream")
    assert (call.status, call.body) == (status, b"")


@pytest.mark.parametrize("kind", ["model", "stopped", "runs", "job"])
async def test_message_of_a_finished_run_does_not_wait_for_the_collector(connect: Connect, kind: str) -> None:
    class Text(str):
        pass

    async def model(_: ModelRun) -> AsyncIterator[str]:
        yield "a"
        if kind == "stopped":
            stops.append(asyncio.create_task(user.chats.stop(user.name)))
            await asyncio.Future()

    user, text, jobs, stops = User(connect()), Text("Hello"), [], []
    job = jobs.append if kind == "job" else None
    runs = Runs(user.chats, model, folder=f"runs/{user.folder}", deadline_seconds=7200, job=job)
    reference, question = weakref.ref(text), {"id": "q", "role": "user", "parts": [{"type": "text", "text": text}]}
    gc.disable()
    try:
        response = await user.chats.answer(
            user.name, {"messages": [question]}, runs if kind in ("runs", "job") else model
        )
        del text, question
        if kind == "job":
            await eventually(lambda: jobs)
            await runs.take(jobs[0])
        await Call(response, "POST /")
        await asyncio.gather(*stops)
        await eventually(lambda: reference() is None)
    finally:
        gc.enable()
        await runs.hand_over()


async def test_results_of_a_browser_have_a_size(connect: Connect, errors: list[logging.LogRecord]) -> None:
    user, statuses = User(connect(), max_context_bytes=25_000, page_tools=["read"]), []
    parts = [{"type": "tool-read", "toolCallId": f"t{i}", "input": {}, "state": "input-available"} for i in range(3)]
    await user.chats.add_messages(user.name, [message("q"), {"id": "a", "role": "assistant", "parts": parts}])
    for i in range(3):
        stored = (await user.chats.history(user.name)).messages[-1]
        stored["parts"][i].update(state="output-available", output="x" * 10_000)
        statuses.append((await user.ask(stored)).status)
    assert statuses == [200, 200, 413]
    assert "25000 bytes" in errors.pop().getMessage()
    assert await user.prompt_of(large("next", 1)) == "q next"


async def test_messages_that_steer_have_a_size(connect: Connect, errors: list[logging.LogRecord]) -> None:
    user, gate, taken = User(connect(), max_context_bytes=25_000), asyncio.Event(), []

    async def model(run: ModelRun) -> AsyncIterator[str]:
        yield "a"
        while not gate.is_set():
            taken.extend(await run.steering())
            await asyncio.sleep(0.01)

    calls = []
    for i in range(4):
        calls.append(user.ask(large(f"q{i}"), model, overlap="steer"))
        await eventually(lambda i=i: calls[-1].status and len(taken) >= min(i, 2))  # type: ignore[misc]
    gate.set()
    assert [(await call).status for call in calls] == [200, 200, 200, 409]
    assert "25000 bytes" in errors.pop().getMessage()


async def test_messages_that_wait_have_a_size(connect: Connect, errors: list[logging.LogRecord]) -> None:
    user, gate = User(connect(), max_context_bytes=25_000), asyncio.Event()

    async def model(_: ModelRun) -> AsyncIterator[str]:
        yield "a"
        await gate.wait()

    calls = []
    for id in "q0", "q1", "q2", "q3":
        calls.append(user.ask(large(id), model, overlap="wait"))
        await eventually(lambda: calls[-1].status)
    assert ids_of((await user.chats.history(user.name)).waiting) == "q1 q2"
    gate.set()
    assert [(await call).status for call in calls] == [200, 200, 200, 409]
    assert "25000 bytes" in errors.pop().getMessage()


async def test_files_of_a_model_follow_the_context_and_count_with_escapes(connect: Connect) -> None:
    user, kinds = User(connect(), max_context_bytes=5000, max_file_bytes=4000, common_files=False), []

    async def model(run: ModelRun) -> AsyncIterator[str]:
        kinds.append(" ".join(part["type"] for one in run.messages if one["role"] == "user" for part in one["parts"]))
        yield "fine"

    for i, contents in enumerate([[b"a\n", b"b\n"], [b"c\n"], [b"\x01"]]):
        parts = [await user.chats.add_file(user.name, line * 2000, "text/plain") for line in contents]
        await user.ask({"id": f"q{i}", "role": "user", "parts": parts}, model)
    assert kinds == ["file file", "text file file", "text text text file"]


async def test_readers_of_an_answer_count_as_live_reads(connect: Connect, proxy: Proxy) -> None:
    user, reads, gate = User(connect(proxy.url), max_live_reads=2), LiveReads(proxy), asyncio.Event()

    async def model(_: ModelRun) -> AsyncIterator[str]:
        yield "early"
        await gate.wait()
        yield "late"

    async def route(request: Request) -> Any:
        return await user.chats.serve(user.name, request)

    own = user.ask(large("q"), model)
    await eventually(lambda: own.status and reads.of(user))
    app, id = Starlette(routes=[Route("/", route)]), own.headers["mainstem-answer"]
    tabs = [Call(app, line) for line in ["GET /", f"GET /?answer={id}&from=0"] * 4]
    await eventually(lambda: all(b"early" in tab.body for tab in tabs) and reads.of(user) >= 3)
    await user.get("c", after="")
    assert reads.of(user) == 3  # One is that of the run.
    gate.set()
    for tab in own, *tabs:
        assert re.findall(rb'"delta":"(\w+)', (await tab).body) == [b"early", b"late"]


@pytest.mark.parametrize("option", ["max_body_bytes", "max_context_bytes", "max_live_reads"])
async def test_limit_is_checked(connect: Connect, option: str) -> None:
    with pytest.raises(InvalidRequestError, match=option):
        User(connect(), **{option: 0})


async def test_polls_of_a_chat_share_one_live_read(connect: Connect, proxy: Proxy) -> None:
    user, reads = User(connect(proxy.url)), LiveReads(proxy)
    after = await user.create("c")
    first = user.follow("c", after)
    await eventually(lambda: reads.of(user))
    others = [user.follow("c", after) for _ in range(20)]
    await user.get("c", after="")
    assert reads.of(user) == 1
    await user.chats.set_metadata(user.name, {"seen": True})
    assert [view["metadata"] for view in await asyncio.gather(first, *others)] == [{"seen": True}] * 21
    await eventually(lambda: not reads.of(user))


async def test_polls_of_a_list_share_one_live_read_or_check_it(connect: Connect, proxy: Proxy) -> None:
    user, reads = User(connect(proxy.url), max_live_reads=2), LiveReads(proxy)
    after, views = (await user.get(""))["position"], []
    for limits, count in ([1, 1, 1], 1), ([2, 3, 4], 2):
        views += [user.follow("", after, limit=limit) for limit in limits]
        await eventually(lambda count=count: reads.of(user) >= count)  # type: ignore[misc]
        await user.get("")
        assert reads.of(user) == count
    await user.create("c")
    assert [len(view["chats"]) for view in await asyncio.gather(*views)] == [1] * 6


async def test_prefix_borrows_live_reads_until_a_node_lacks_room(connect: Connect, proxy: Proxy) -> None:
    client, reads, gate = connect(proxy.url), LiveReads(proxy), asyncio.Event()
    ada, bob, eve = User(client), User(client), User(client)

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if "live=" in request.raw_path and sum(map(reads.of, (ada, bob, eve))) >= 36:
            return web.json_response({"reason": "TOO_MANY_LIVE_READERS"}, status=429)
        return await reads.forward(request)

    async def model(_: ModelRun) -> AsyncIterator[str]:
        yield "early"
        await gate.wait()
        yield "late"

    async def route(request: Request) -> Any:
        return await ada.chats.serve(ada.name, request)

    proxy.handle = handle
    chats = [(bob, "c"), *((ada, f"c{i}") for i in range(34)), (eve, "c")]
    positions = await asyncio.gather(*(user.create(id) for user, id in chats))
    views = [user.follow(id, after) for (user, id), after in zip(chats[:-1], positions, strict=False)]
    await eventually(lambda: (reads.of(ada), reads.of(bob)) == (34, 1))
    own = Call(await Chats(connect(), lease_seconds=3600).answer(ada.name, "q", model), "POST /")
    tab = Call(Starlette(routes=[Route("/", route)]), "GET /")
    await eventually(lambda: b"early" in tab.body and reads.of(ada) == 35)

    views.append(eve.follow("c", positions[-1]))
    await eventually(lambda: reads.of(ada) <= 32 and reads.of(eve))
    gate.set()
    for call in own, tab:
        assert re.findall(rb"early|late", (await call).body) == [b"early", b"late"]
    await asyncio.gather(*(user.chats.set_metadata(user.folder + id, {"id": id}) for user, id in chats))
    assert [view["metadata"] for view in await asyncio.gather(*views)] == [{"id": id} for _, id in chats]
