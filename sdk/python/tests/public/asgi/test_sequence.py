"""The order of the steps of a run, their requests, and the outcomes that they store."""

import asyncio
import logging
from asyncio.subprocess import DEVNULL
from collections.abc import Callable
from typing import Any

import aiohttp
import pytest
from aiohttp import web
from calls import Call
from chats import Application, chunks_in, message, say, summary
from jobs import reserve
from workers import eventually

from mainstem import Chats, Mainstem, MainstemError

import times
from cluster import PROGRAM, free_address
from support import Connect, Proxy, send_to_node

RESUME, HISTORY = "GET /chat/c/stream", "GET /chat/c/stream?after="
FINISH = {"type": "finish"}


@pytest.fixture(autouse=True)
def calm(errors: object) -> None:
    """No timer adds a request or changes the sequence, however slow the machine is."""
    times.change(heartbeat=900, writer_pause=900, tick=900)


@pytest.fixture
def live(calm: None) -> None:
    """The tokens reach the stream while the model pauses, and a stop reaches the model."""
    times.scale(0.1, "tick", "heartbeat")


def refuse(proxy: Proxy, status: int, reason: str, is_refused: Callable[[web.BaseRequest], object]) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if is_refused(request):
            return web.json_response({"reason": reason}, status=status)
        return await proxy.forward(request)

    proxy.handle = handle


async def methods_of(proxy: Proxy, work: Any) -> list[str]:
    count = len(proxy.requests)
    await work
    return sorted(request.method for request in proxy.requests[count:])


@pytest.mark.parametrize("options", [{}, {"overlap": "steer"}])
async def test_requests_of_a_turn_and_of_an_idle_chat(proxy: Proxy, connect: Connect, options: dict[str, Any]) -> None:
    app, messages = Application(connect(proxy.url), **options), []
    assert await methods_of(proxy, Call(app.worker(), RESUME)) == ["GET"]
    for i in range(12):
        script = [{"type": "start", "messageId": f"a{i}"}, *say(f"a{i}"), FINISH]
        question = [*messages, f"q{i}"]
        methods = await methods_of(proxy, app.ask(question, script))
        # The history of a long chat needs a further read.
        assert len(methods) <= 7
        messages += [f"q{i}", f"a{i}"]
    assert await methods_of(proxy, Call(app.worker(), RESUME)) == ["GET"] * 2
    assert await methods_of(proxy, app.chats.history(app.name)) == ["GET"]
    assert await methods_of(proxy, Call(app.worker(), HISTORY)) == ["GET"]
    assert await app.texts() == messages


async def test_log_precedes_the_headers_and_the_model(proxy: Proxy, connect: Connect, client: Mainstem) -> None:
    app, is_held, released = Application(connect(proxy.url)), asyncio.Event(), asyncio.Event()

    async def hold_log(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PUT" and request.path.endswith("/log"):
            is_held.set()
            await released.wait()
        return await proxy.forward(request)

    proxy.handle = hold_log
    asked = app.ask(["q"], [*say("a"), gate := asyncio.Event()])
    await is_held.wait()
    assert (asked.status, asked.body) == (0, b"")
    released.set()
    await eventually(lambda: asked.status)
    history = await Chats(client).history(app.name)
    assert (summary(history.messages), history.answer_id) == (["q"], asked.headers["mainstem-answer"])
    gate.set()
    await asked
    names = {one.name.removeprefix(app.name) async for one in client.list(app.folder)}
    assert names == {"/log", f"/answers/{history.answer_id}"}


async def test_refused_request_starts_no_model(client: Mainstem) -> None:
    app = Application(client)
    await app.chats.add_messages(app.name, [*map(message, ["q0", "a0", "q1"])])
    asked = await app.ask(["q0"], [RuntimeError("The model has started.")], trigger="regenerate-message")
    assert b"has changed" in asked.body and await app.texts() == ["q0", "a0", "q1"]


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize("has_log", [False, True])
@pytest.mark.parametrize("is_short", [False, True])
async def test_deletion_before_the_append_leaves_nothing(
    proxy: Proxy, connect: Connect, client: Mainstem, has_log: bool, is_short: bool
) -> None:
    app = Application(client)

    async def delete_first(request: web.BaseRequest) -> web.StreamResponse:
        if request.method in ("PUT", "POST") and request.path.endswith("/log"):
            proxy.handle = proxy.forward
            await app.chats.delete(app.name)
        return await proxy.forward(request)

    await app.chats.add_messages(app.name, ["earlier"] * has_log)
    proxy.handle = delete_first
    script = say("a") if is_short else [*say("a"), asyncio.Event()]
    await app.ask(["q"], script, app.worker(mainstem=connect(proxy.url)))
    assert not [one async for one in client.list(app.folder)]


@pytest.mark.parametrize("options", [{}, {"overlap": "wait"}])
async def test_blocked_folder_refuses_a_user_message(client: Mainstem, options: dict[str, str]) -> None:
    app = Application(client, **options)
    await client.delete_prefix(app.folder, block_seconds=600)
    asked = await app.ask(["q"], [RuntimeError("The model has started.")])
    assert (asked.status, asked.body) == (409, b"These chats have been deleted, and new ones are blocked for a while.")
    for change in reserve(app.chats, app.name, "q"), app.chats.add_messages(app.name, ["q"]):
        with pytest.raises(MainstemError) as raised:
            await change
        assert raised.value.reason == "FOLDER_BLOCKED"


async def test_deletion_of_a_chat_can_block_it(client: Mainstem) -> None:
    app = Application(client)
    await app.chats.delete(app.name, block_seconds=600)
    assert (await app.ask(["q"], say("a"))).status == 409
    await app.chats.add_messages(f"{app.name}2", ["q"])


@pytest.mark.parametrize("tools", ["look", [1], 1])
async def test_page_tools_must_be_names(client: Mainstem, tools: object) -> None:
    with pytest.raises(MainstemError, match="Pass a list with the names"):
        Application(client, page_tools=tools).worker()


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize("state", ["idle", "running", "stopped"])
async def test_reads_write_nothing(proxy: Proxy, connect: Connect, client: Mainstem, state: str) -> None:
    app, reader = Application(client), connect(proxy.url)
    await app.ask(["q1"], say("a1"))
    if state != "idle":
        job = await reserve(Chats(client), app.name, "q2")
    if state == "stopped":
        await client.append_all(f"{app.name}/answers/{job}", say("a2"))
        await client.stop(f"{app.name}/answers/{job}", {"type": "abort"})
    chats, worker = Chats(reader), app.worker(mainstem=reader)
    assert list((await chats.history(app.name)).outcomes.values()) == ["stopped"] * (state == "stopped")
    assert (await chats.list(app.folder)).chats[0].state == ("running" if state == "running" else "idle")
    await chats.branches(app.name)
    for line in HISTORY, "GET /chat", *[RESUME] * (state != "running"):
        assert (await Call(worker, line)).status == 200
    assert {request.method for request in proxy.requests} == {"GET"}


async def test_reads_add_no_entries_to_the_raft_log() -> None:
    """The node is its own, because the leases of other tests add entries."""
    address = free_address()
    node = await asyncio.create_subprocess_exec(PROGRAM, "dev", "--addr", address, stdout=DEVNULL, stderr=DEVNULL)
    try:
        async with Mainstem(f"http://{address}", retry_seconds=120) as client:

            async def entries() -> int:
                async with aiohttp.request("GET", f"http://{address}/v1/cluster/status") as response:
                    return (await response.json())["commit_index"]

            app = Application(client)
            await app.ask(["q"], [*say("a"), FINISH])
            before = await entries()
            for _ in range(20):
                assert await app.texts() == ["q", "a"] and (await app.chats.list(app.folder)).chats
                assert [(await Call(app.worker(), line)).status for line in (HISTORY, RESUME)] == [200, 200]
            # The node itself adds a few, for example to renew the TTL of the answer once.
            assert await entries() - before < 10
    finally:
        node.terminate()
        await node.wait()


@pytest.mark.parametrize("can_write", [True, False])
async def test_reader_saves_the_end_of_a_dead_writer_but_does_not_wait(
    proxy: Proxy, connect: Connect, client: Mainstem, name: str, can_write: bool
) -> None:
    chats, released = Chats(client), asyncio.Event()
    stream = f"{name}/answers/{await reserve(chats, name, 'q')}"
    await client.append_all(stream, say("a"), headers={"Stream-Closed": "true", "Stream-Close-Reason": "lease_expired"})

    async def hold_writes(request: web.BaseRequest) -> web.StreamResponse:
        if request.method != "GET":
            await released.wait()
            if not can_write:
                return web.json_response({"reason": "NOT_ALLOWED"}, status=403)
        return await proxy.forward(request)

    async def is_saved() -> bool:
        return "entry" not in (await client.page(f"{name}/log")).messages[-1]["state"]["run"]

    proxy.handle = hold_writes
    history = await Chats(connect(proxy.url)).history(name)
    assert (summary(history.messages), list(history.outcomes.values())) == (["q", "a"], ["lost"])
    released.set()
    await eventually(is_saved if can_write else lambda: proxy.appends() and not proxy.open)
    assert await is_saved() == can_write


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(("how", "last"), [("failed", "error"), ("stopped", "abort")])
async def test_full_quota_keeps_the_outcome(
    proxy: Proxy, connect: Connect, errors: list[logging.LogRecord], how: str, last: str
) -> None:
    app = Application(connect(proxy.url))
    asked = app.ask(["q"], [*say("a"), gate := asyncio.Event(), *say("b"), FINISH])
    await app.until_stored("text-end")
    refuse(proxy, 413, "QUOTA_EXCEEDED", lambda request: request.content_length)
    gate.set() if how == "failed" else await Call(app.worker(), "DELETE /chat/c/stream")
    assert chunks_in((await asked).body)[-1]["type"] == ("finish" if how == "failed" else "abort")
    history = await app.chats.history(app.name)
    assert (summary(history.messages), list(history.outcomes.values())) == (["q", "a"], [how])
    for line in RESUME, f"{RESUME}?answer={app.answers[0].answer_id}":
        assert chunks_in((await Call(app.worker(), line)).body)[-1]["type"] == last
    assert "lacks an answer" in errors[-1].getMessage()
    errors.clear()


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(
    ("log_ttl", "refuses_ttl", "ttl"), [(None, False, None), (500_000, False, "500000"), (None, True, "600")]
)
async def test_answer_that_fits_only_its_stream_is_kept_or_failed(
    proxy: Proxy, connect: Connect, errors: list[Any], log_ttl: int | None, refuses_ttl: bool, ttl: str | None
) -> None:
    def is_refused(request: web.BaseRequest) -> bool:
        is_append = request.method == "POST" and request.path.endswith("/log")
        return is_append or (refuses_ttl and request.method == "PATCH" and "Stream-TTL" in request.headers)

    app = Application(connect(proxy.url), ttl_seconds=600, history_ttl_seconds=log_ttl)
    asked = app.ask(["q"], [*say("a"), gate := asyncio.Event(), FINISH])
    await app.until_stored("text-end")
    refuse(proxy, 413, "QUOTA_EXCEEDED", is_refused)
    gate.set()
    await asked
    await eventually(lambda: any("lacks an answer" in error.getMessage() for error in errors))
    errors.clear()
    proxy.handle = proxy.forward
    stream = await send_to_node("HEAD", app.client.url(f"{app.name}/answers/{app.answers[0].answer_id}"))
    history = await app.chats.history(app.name)
    assert (stream.headers.get("Stream-TTL"), summary(history.messages)) == (ttl, ["q", "a"])
    assert list(history.outcomes.values()) == ["failed"] * refuses_ttl


@pytest.mark.parametrize(
    ("script", "outcome"),
    [([FINISH], "finished"), ([{"type": "error", "errorText": "No."}], "failed"), ([{"type": "abort"}], "stopped")],
)
async def test_close_states_the_outcome(client: Mainstem, script: list[Any], outcome: str) -> None:
    app = Application(client)
    await app.ask(["q"], script)
    assert not await app.chats.stop(app.name)
    assert (await client.info(f"{app.name}/answers/{app.answers[0].answer_id}")).labels["outcome"] == outcome
