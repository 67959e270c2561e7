"""Reloads, stops and failures, with uvicorn and three nodes."""

import asyncio
import json
import logging
import os
import re
import socket
import sys
import time
import uuid
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from typing import Any

import aiohttp
import pytest
import workers
from aiohttp import web
from environments import Environment, everywhere
from workers import Model, Reading, User, chat_app, eventually
from yarl import URL

from mainstem import Mainstem

import times
from cluster import Cluster, free_address
from support import Connect, Proxy, has_no_live_reads, live_reads

Start = Callable[..., str]
Environments = dict[str, Environment]
Errors = list[logging.LogRecord]

ALL = list(range(10))
STOPPED = "event: stopped\ndata: {}"
INCOMPLETE = 'event: incomplete\ndata: {"error":"The answer is incomplete."}'


class Gate:
    """A token function that holds back all requests of a client, like a store that does not respond."""

    def __init__(self, environment: Environment) -> None:
        self.opened = asyncio.Event()
        self.store = environment.connect(token=self._token, retry_seconds=900)
        self._key = environment.cluster.api_key

    async def _token(self) -> str:
        await self.opened.wait()
        return self._key


def barrier(count: int, action: Callable[[], object]) -> Callable[[], Awaitable[object]]:
    """Returns a function that waits for `count` callers. The last one calls `action`."""
    is_done = asyncio.Event()

    async def arrive() -> None:
        nonlocal count
        count -= 1
        if not count:
            action()
            is_done.set()
        await is_done.wait()

    return arrive


@pytest.fixture
async def two(start: Start, model: Model) -> tuple[str, str]:
    return start(chat_app(model)), start(chat_app(model))


@pytest.fixture
def no_patience() -> None:
    times.change(known_run=0)


async def stored_answer(client: Mainstem, where: Environment, owner: str) -> str:
    """Returns the name of the only answer of an owner."""
    (entry,) = [entry async for entry in client.list(f"{where.prefix}{owner}/") if "/answers/" in entry.name]
    return entry.name


async def end_lease(user: User, client: Mainstem, where: Environment, owner: str) -> None:
    """Shortens a lease to a second. A lease that is short from the start could expire early on a slow machine."""
    headers = {"Authorization": f"Bearer {where.cluster.api_key}", "Stream-Lease": "1"}
    url = URL(client.url(await stored_answer(client, where, owner)), encoded=True)
    async with user.session.post(url, headers=headers) as response:
        assert response.status in (204, 409)  # The lease can have ended.


@everywhere
async def test_reload_continues_on_another_worker(two: tuple[str, str], model: Model, user: User) -> None:
    model.allowed = 3
    asked = await (await user.ask(two[0])).until(2)
    last = asked.leave()
    model.allowed = 6
    resumed = await (await user.follow(two[1], asked.answer, last)).until(5)
    reloaded = await user.follow(two[1], asked.answer)
    model.finish()
    assert asked.tokens + (await resumed.to_end()).tokens == ALL
    assert (await reloaded.to_end()).events == asked.events + resumed.events
    assert (await user.resume(two[0], asked.answer, resumed.leave())).status == 204
    assert (await (await user.resume(two[0], asked.answer)).to_end()).tokens == ALL
    assert (model.runs, model.background_tasks) == (["complete"], 1)


async def test_both_ids_of_an_answer_continue_its_events(two: tuple[str, str], model: Model, user: User) -> None:
    model.finish()
    body = {"id": "chat", "messages": [{"id": "q", "role": "user", "parts": [{"type": "text", "text": "Hi"}]}]}
    asked = await (await user.ask(two[0], json=body)).to_end()
    assert asked.answer != "chat"
    by_chat = await user.resume(two[1], "chat", asked.events[1].id)
    assert by_chat.status == 200
    assert (await by_chat.to_end()).tokens == ALL[2:]
    of_chat = asked.events[1].id.replace(asked.answer, "chat")
    assert (await (await user.resume(two[1], asked.answer, of_chat)).to_end()).tokens == ALL[2:]
    for other in "other", f"chat-run-{'0' * 16}":
        assert (await user.resume(two[1], other, asked.events[1].id)).status == 400


@everywhere
async def test_event_source_reconnects_without_a_second_run(two: tuple[str, str], model: Model, user: User) -> None:
    headers = {**user.headers, "Accept": "text/event-stream"}
    response = await user.session.get(f"{two[0]}/chat", headers=headers)
    headers["Last-Event-ID"] = (await response.content.readline()).decode().removeprefix("id: ").strip()
    response.close()
    (await user.follow(two[1], response.headers["Answer-Id"])).leave()
    resumed = Reading(await user.session.get(f"{two[1]}/chat", headers=headers))
    model.finish()
    assert (await resumed.to_end()).tokens == ALL
    assert model.runs == ["complete"]


@everywhere
@pytest.mark.parametrize("worker", [0, 1])
async def test_stop_reaches_a_silent_model(two: tuple[str, str], model: Model, user: User, worker: int) -> None:
    model.allowed = 3
    asked = await user.ask(two[0])
    tab = await (await user.follow(two[1], asked.answer)).until(2)
    assert await user.stop(two[worker], asked.answer) == 204
    assert (await asked.to_end()).events == (await tab.to_end()).events
    assert (asked.tokens, asked.events[-1].text) == ([0, 1, 2], STOPPED)
    await eventually(lambda: (model.runs, model.background_tasks) == (["interrupted"], 1))
    assert (await user.resume(two[1], asked.answer, asked.leave())).status == 204
    assert await user.stop(two[1], asked.answer) == 204


@everywhere
@pytest.mark.usefixtures("unlogged")
async def test_stop_reaches_an_unlogged_run(start: Start, environment: Environment, model: Model, user: User) -> None:
    other = start(chat_app(model))
    body = {"id": "chat", "messages": [{"id": "q", "role": "user", "parts": [{"type": "text", "text": "Hi"}]}]}
    model.allowed = 2
    # The second user message has the chat of an answer that has ended.
    for runs in 1, 2:
        gate = Gate(environment)
        asked = await (await user.ask(start(chat_app(model), mainstem=gate.store), json=body)).until(1)
        assert await user.stop(other, asked.answer) == 204
        gate.opened.set()
        assert (await asked.to_end()).events[-1].text == STOPPED
        await eventually(lambda runs=runs: model.runs == ["interrupted"] * runs)

    # These stops do not apply to a later user message.
    asked = await (await user.ask(other, json=body)).until(1)
    tab = await (await user.follow(other, "chat", asked.events[0].id)).until(1)
    model.finish()
    assert (await tab.to_end()).tokens == ALL[1:]


async def test_slow_stop_spares_a_later_user_message(
    start: Start, proxy: Proxy, connect: Connect, model: Model, user: User
) -> None:
    is_held, released = asyncio.Event(), asyncio.Event()

    async def hold_close(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "POST":
            is_held.set()
            await released.wait()
        return await proxy.forward(request)

    proxy.handle = hold_close
    slow, other = start(chat_app(model), mainstem=connect(proxy.url)), start(chat_app(model))
    await user.ask(other, "chat")
    (await user.follow(other, "chat")).leave()
    stopping = asyncio.create_task(user.stop(slow, "chat"))
    await is_held.wait()
    await user.ask(other, "chat")
    tab = await user.follow(other, "chat")
    released.set()
    assert await stopping == 204
    model.finish()
    assert (await tab.to_end()).tokens == ALL


@everywhere
@pytest.mark.parametrize("worker", [0, 1])
async def test_repeated_request_replaces_the_run(
    two: tuple[str, str], model: Model, user: User, worker: int, no_patience: None
) -> None:
    model.allowed = 3
    first = await (await user.ask(two[0], "chat")).until(2)
    tab = await (await user.follow(two[1], "chat")).until(2)
    second = await (await user.ask(two[worker], "chat")).until(2)
    for reading in first, tab:
        assert ((await reading.to_end()).tokens, reading.events[-1].text) == ([0, 1, 2], STOPPED)
    resumed = await user.follow(two[1], "chat", second.events[0].id)
    await eventually(lambda: model.runs == ["interrupted", "running"])
    model.finish()
    assert (await resumed.to_end()).events == (await second.to_end()).events[1:]
    assert second.tokens == ALL
    assert (await (await user.resume(two[1], "chat", first.events[0].id)).to_end()).events == first.events[1:]


async def test_killed_worker_ends_the_answer(
    start: Start, environments: Environments, cluster: Cluster, client: Mainstem, model: Model, user: User
) -> None:
    owner = uuid.uuid4().hex
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in environments]
        urls, fds = [f"http://127.0.0.1:{one.getsockname()[1]}" for one in listeners], [s.fileno() for s in listeners]
        apps = [
            json.dumps([fd, where.prefix, where.urls]) for fd, where in zip(fds, environments.values(), strict=True)
        ]
        variables = {**os.environ, "DS_TOKEN": cluster.api_key}
        command = [sys.executable, workers.__file__, owner, *apps]
        process = await asyncio.create_subprocess_exec(*command, pass_fds=fds, env=variables)
    kill = barrier(len(environments), process.kill)

    async def run(url: str, where: Environment) -> None:
        other = start(chat_app(model), where=where, owner=lambda _: owner)
        asked = await (await user.ask(url)).until(2)
        tab = await (await user.follow(other, asked.answer)).until(2)
        await kill()
        with pytest.raises(aiohttp.ClientPayloadError):
            await asked.to_end()
        resumed = await user.follow(other, asked.answer, asked.leave())

        # A heartbeat of the worker can still be on its way, and would restore the long lease.
        ending = asyncio.ensure_future(tab.to_end())
        while not ending.done():
            await end_lease(user, client, where, owner)
            await asyncio.wait([ending], timeout=5)
        assert (ending.result().tokens, tab.events[-1].text) == ([0, 1, 2], INCOMPLETE)
        assert (await resumed.to_end()).events == tab.events[-1:]

    try:
        await asyncio.gather(*map(run, urls, environments.values()))
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def test_killed_leader_loses_no_token(
    start: Start, environments: Environments, fragile_cluster: Cluster, user: User
) -> None:
    leader = await asyncio.to_thread(fragile_cluster.leader)
    nodes = sorted(fragile_cluster.nodes, key=lambda node: node is not leader)
    # All answers have tokens on their way when the leader dies.
    ready, kill = barrier(len(environments), lambda: None), barrier(len(environments), leader.kill)

    async def run(where: Environment) -> None:
        model = Model(allowed=10, length=200)
        a, b = (start(chat_app(model), where=where, mainstem=where.connect(*nodes)) for _ in "ab")
        asked = await user.ask(a)
        tab = await (await user.follow(b, asked.answer)).until(9)
        await ready()
        model.allowed = 100
        await asked.until(20)
        await kill()
        await asked.until(99)
        resumed = await user.follow(b, asked.answer, asked.leave())
        model.finish()
        assert asked.tokens + (await resumed.to_end()).tokens == (await tab.to_end()).tokens == list(range(200))

    await asyncio.gather(*map(run, environments.values()))


async def test_asking_user_needs_no_store(start: Start, model: Model, user: User, errors: Errors) -> None:
    node = free_address()
    url = start(chat_app(model), mainstem=Mainstem(f"http://{node}", retry_seconds=0))
    model.allowed = 3
    asked, stopped = await user.ask(url), await (await user.ask(url)).until(2)
    await eventually(lambda: len(errors) == 2)
    assert all("cannot be resumed" in error.getMessage() and node in error.getMessage() for error in errors)

    assert await user.stop(url, stopped.answer) == 204
    assert (await stopped.to_end()).events[-1].text == STOPPED
    resumed = await user.resume(url, asked.answer)
    assert (resumed.status, await user.stop(url, "unknown")) == (503, 503)
    assert await resumed.response.text() == "The answer is not available at the moment. Try again."
    model.finish()
    assert (await asked.to_end()).tokens == ALL
    assert len(asked.events) == 10
    assert len(errors) == 4
    errors.clear()


@everywhere
@pytest.mark.usefixtures("unlogged")
async def test_asking_user_does_not_wait_for_the_store(
    start: Start, environment: Environment, model: Model, user: User
) -> None:
    gate = Gate(environment)
    slow, other = start(chat_app(model), mainstem=gate.store), start(chat_app(model))
    model.finish()
    asked = await (await user.ask(slow)).to_end()
    assert asked.tokens == ALL
    gate.opened.set()
    assert (await (await user.follow(other, asked.answer)).to_end()).events == asked.events


async def test_store_dies_in_the_middle(start: Start, fragile_cluster: Cluster, user: User, errors: Errors) -> None:
    model = Model(allowed=3)
    leader = await asyncio.to_thread(fragile_cluster.leader)
    # The workers know only a follower, so its loss is that of the whole store, and the cluster needs no election.
    node = next(node for node in fragile_cluster.nodes if node is not leader)
    stores = [Mainstem(node.url, token=fragile_cluster.api_key) for _ in "ab"]
    a, b = (start(chat_app(model), mainstem=store) for store in stores)
    asked = await user.ask(a)
    tab = await (await user.follow(b, asked.answer)).until(2)
    node.kill()
    # Before the loss, a slow machine needs all the patience of the clients.
    times.change(retry=0)
    # A normal end would tell the tab that the answer is complete.
    with pytest.raises(aiohttp.ClientPayloadError):
        await tab.to_end()
    await eventually(lambda: any("cannot be resumed" in error.getMessage() for error in errors))
    model.finish()
    assert ((await asked.to_end()).tokens, len(asked.events)) == (ALL, 10)
    errors.clear()


async def test_expired_lease_is_logged_and_is_no_stop(
    start: Start, environment: Environment, user: User, errors: Errors
) -> None:
    # Without heartbeats, the worker looks as if its event loop were blocked.
    times.change(heartbeat=900)
    model, owner = Model(allowed=3), uuid.uuid4().hex
    url = start(chat_app(model), owner=lambda _: owner)
    asked = await user.ask(url)
    tab = await (await user.follow(url, asked.answer)).until(2)
    async with environment.connect() as client:
        await end_lease(user, client, environment, owner)
    assert (await tab.to_end()).events[-1].text == INCOMPLETE
    model.allowed = 4
    await eventually(lambda: errors)
    assert "raise lease_seconds" in errors.pop().getMessage()
    model.finish()
    assert ((await asked.to_end()).tokens, len(asked.events)) == (ALL, 10)


@pytest.mark.parametrize("failure", ["at the start", "later", "expired lease"])
@pytest.mark.parametrize("how", ["stop", "next question"])
async def test_other_worker_ends_an_answer_that_is_no_longer_stored(
    proxy: Proxy,
    start: Start,
    environment: Environment,
    client: Mainstem,
    user: User,
    errors: Errors,
    failure: str,
    how: str,
) -> None:
    times.change(watch=0.02, heartbeat=900)
    model, owner = Model(allowed=1), uuid.uuid4().hex
    store = Mainstem(proxy.url, token=environment.cluster.api_key, retry_seconds=120)
    url, other = (start(chat_app(model), mainstem=one, owner=lambda _: owner) for one in (store, None))
    # The client does not repeat a request after the status of a full disk.
    if failure == "at the start":
        proxy.respond(507)
    asked = await user.ask(url, "chat")
    if failure != "at the start":
        tab = await (await user.follow(other, "chat")).until(0)
        if failure == "later":
            proxy.respond(507)
        else:
            await end_lease(user, client, environment, owner)
            await tab.to_end()
        tab.leave()
    model.allowed = 2
    await eventually(lambda: errors)
    assert "cannot be resumed" in errors.pop().getMessage()

    # The answer continues while the worker reads the store.
    proxy.handle = proxy.forward
    count = len(proxy.requests)
    if failure == "at the start":
        (await user.follow(other, "chat")).leave()
    else:
        await eventually(lambda: len(proxy.requests) > count + 8 or model.runs != ["running"])
    model.allowed = 3
    await asked.until(2)
    if how == "stop":
        assert await user.stop(other, "chat") == 204
    else:
        second = await user.ask(other, "chat")
    await eventually(lambda: model.runs[0] == "interrupted")
    assert ((await asked.to_end()).tokens, asked.events[-1].text) == ([0, 1, 2], STOPPED)
    if how == "next question":
        model.finish()
        assert (await second.to_end()).tokens == ALL


@pytest.mark.usefixtures("unlogged")
async def test_user_message_replaces_the_run_of_its_worker_without_the_store(
    start: Start, environment: Environment, model: Model, user: User
) -> None:
    gate = Gate(environment)
    url = start(chat_app(model), mainstem=gate.store)
    model.allowed = 1
    first = await (await user.ask(url, "chat")).until(0)
    second = await (await user.ask(url, "chat")).until(0)
    await eventually(lambda: model.runs == ["interrupted", "running"])
    gate.opened.set()
    assert (await first.to_end()).events[-1].text == STOPPED
    tab = await user.follow(url, "chat", second.events[0].id)
    model.finish()
    assert (await tab.to_end()).events == (await second.to_end()).events[1:]
    assert second.tokens == ALL


@pytest.mark.parametrize(("status", "reason"), [(413, "QUOTA_EXCEEDED"), (507, "INSUFFICIENT_STORAGE")])
async def test_stop_needs_no_room_in_the_store(
    proxy: Proxy, connect: Connect, start: Start, model: Model, user: User, status: int, reason: str
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.content_length or request.method == "PUT":
            return web.json_response({"reason": reason}, status=status)
        return await proxy.forward(request)

    proxy.handle = handle
    other = start(chat_app(model), mainstem=connect(proxy.url))
    asked = await user.ask(start(chat_app(model)))
    tab = await user.follow(other, asked.answer)
    stopped = await user.stop(other, asked.answer)
    if stopped != 204:
        model.finish()
    for reading in asked, tab:
        assert (stopped, [event.text for event in (await reading.to_end()).events]) == (204, [STOPPED])
    await eventually(lambda: model.runs == ["interrupted"])


@pytest.mark.parametrize("earlier", ["stop", "question"])
async def test_clock_in_the_future_does_not_block_a_chat(
    two: tuple[str, str], model: Model, user: User, monkeypatch: pytest.MonkeyPatch, earlier: str
) -> None:
    model.allowed = 1
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda now=time.time: now() + 3600)
        if earlier == "stop":
            assert await user.stop(two[0], "chat") == 204
        else:
            await user.ask(two[0], "chat")
            (await user.follow(two[0], "chat")).leave()
    asked = await (await user.ask(two[1], "chat")).until(0)
    model.allowed = 2
    tab = await (await user.follow(two[1], "chat", asked.events[0].id)).until(1)
    model.finish()
    assert ((await asked.to_end()).tokens, (await tab.to_end()).tokens) == (ALL, ALL[1:])


async def test_tokens_do_not_wait_for_the_append_before_them(
    proxy: Proxy, connect: Connect, start: Start, user: User
) -> None:
    times.change(end=0.1)
    model, owner = Model(allowed=1, length=300), uuid.uuid4().hex
    asked = await user.ask(start(chat_app(model), mainstem=connect(proxy.url), owner=lambda _: owner))
    tab = await (await user.follow(start(chat_app(model), owner=lambda _: owner), asked.answer)).until(0)
    gate, count = proxy.hold(), len(proxy.appends())
    model.finish()
    assert (await asked.to_end()).tokens == list(range(300))
    gate.set()
    assert (await tab.to_end()).events == asked.events
    # One append waits at the gate, the next one has the other tokens, and the last one can close the stream.
    assert len(proxy.appends()) - count <= 3


@everywhere
async def test_exception_ends_the_answer_and_reaches_the_server(
    two: tuple[str, str], model: Model, user: User, errors: Errors
) -> None:
    model.allowed, model.error = 2, RuntimeError("a secret")
    asked = await (await user.ask(two[0])).until(1)
    # A client that ignores the event sees the same failure as without the middleware.
    with pytest.raises(aiohttp.ClientPayloadError):
        await asked.until_text("incomplete")
        await asked.to_end()
    assert (asked.tokens, asked.events[-1].text) == ([0, 1], INCOMPLETE)
    assert (await (await user.follow(two[1], asked.answer)).to_end()).events == asked.events
    await eventually(lambda: errors)
    assert errors.pop().exc_info[1] is model.error


@everywhere
@pytest.mark.parametrize("how", ["erase", "close", "close with a message"])
async def test_other_client_of_the_store_stops_the_model(
    start: Start, environment: Environment, client: Mainstem, model: Model, user: User, how: str
) -> None:
    owner = uuid.uuid4().hex
    url = start(chat_app(model), owner=lambda _: owner)
    asked = await user.ask(url)
    tab = await user.follow(url, asked.answer)
    if how == "erase":
        await client.delete_prefix(f"{environment.prefix}{owner}/", erase=True)
    else:
        await client.stop(await stored_answer(client, environment, owner), None if how == "close" else 7)
    for reading in asked, tab:
        assert [event.text for event in (await reading.to_end()).events] == [STOPPED]
    await eventually(lambda: model.runs == ["interrupted"])


@pytest.mark.parametrize("credentials", ["authorization", "cookie", "function"])
async def test_other_user_can_neither_read_nor_stop(
    start: Start, model: Model, user: User, credentials: str, no_patience: None
) -> None:
    async def owner(scope: Any) -> str | None:
        return dict(scope["headers"]).get(b"x-user", b"").decode() or None

    url = start(chat_app(model), owner=owner if credentials == "function" else None)
    async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as session:
        other, name = User(session), uuid.uuid4().hex
        if credentials == "cookie":
            user.headers = other.headers = {"User-Agent": "Mozilla/5.0"}
        elif credentials == "function":
            user.headers, other.headers = {"X-User": name}, {"X-User": f"x/../{name}"}
        model.allowed = 1
        asked = await (await user.ask(url, "chat")).until(0)
        tab = await user.follow(url, "chat")
        if credentials == "cookie":
            assert "HttpOnly; SameSite=Lax" in asked.response.headers["Set-Cookie"]
            assert "Set-Cookie" not in tab.response.headers
            # This client has no cookie yet, and must not believe that it has stopped an answer.
            assert (await other.resume(url, "chat", asked.events[0].id)).status == await other.stop(url, "chat") == 403

        assert (await other.resume(url, "chat")).status == 204
        assert (await other.resume(url, "chat", asked.events[0].id)).status == 404
        assert (await other.resume(url, "chat")).status == 204
        assert await other.stop(url, "chat") == 204
        own = await other.ask(url, "chat")
        (await other.follow(url, "chat")).leave()
        model.finish()
        for reading in asked, tab, own:
            assert (await reading.to_end()).tokens == ALL


@pytest.mark.parametrize("nobody", [None, False, ""])
async def test_request_without_an_owner_is_not_resumable(
    start: Start, model: Model, user: User, nobody: object
) -> None:
    url = start(chat_app(model), owner=lambda _: nobody)
    model.finish()
    asked = await (await user.ask(url, "chat")).to_end()
    assert (asked.tokens, asked.answer, asked.events[0].id) == (ALL, "", "")
    assert ((await user.resume(url, "chat")).status, await user.stop(url, "chat")) == (403, 403)


async def test_reader_that_leaves_ends_its_read(two: tuple[str, str], model: Model, user: User) -> None:
    asked = await user.ask(two[0])
    tab = await user.follow(two[1], asked.answer)
    await eventually(live_reads)
    tab.leave()
    await eventually(has_no_live_reads)
    model.finish()


async def test_silent_answer_has_keep_alives(two: tuple[str, str], model: Model, user: User) -> None:
    times.change(middleware_keep_alive=0.05)
    asked = await user.ask(two[0])
    tab = await user.follow(two[1], asked.answer)
    for reading in asked, tab:
        assert re.fullmatch(rb"id: \S+\.0\n", await reading.response.content.readline())
        assert await reading.response.content.readline() == b": keep-alive\n"
    model.finish()
    assert (await asked.to_end()).events == (await tab.to_end()).events


async def test_silent_answer_renews_its_ttl(
    proxy: Proxy, connect: Connect, start: Start, model: Model, user: User
) -> None:
    owner = uuid.uuid4().hex
    asked = await user.ask(start(chat_app(model), mainstem=connect(proxy.url), owner=lambda _: owner, ttl_seconds=777))
    # The server renews the TTL with each heartbeat, also if nobody reads the stream.
    await eventually(lambda: len(proxy.heartbeats()) >= 2)
    assert [entry.ttl_seconds async for entry in connect().list(f"answers/{owner}/")] == [777, 777]
    model.finish()
    assert (await asked.to_end()).tokens == ALL


async def test_rules_and_replay_ended(start: Start, model: Model, user: User, no_patience: None) -> None:
    # The rule of this folder waits for missing streams, and creates them on an append.
    url = start(chat_app(model), prefix="ruled/", ttl_seconds=3600, replay_ended=False)
    assert ((await user.resume(url, "chat")).status, await user.stop(url, "chat")) == (204, 204)
    model.allowed = 1
    asked = await (await user.ask(url, "chat")).until(0)
    tab = await user.follow(url, "chat")
    model.finish()
    assert (await tab.to_end()).tokens == ALL
    assert (await user.resume(url, "chat")).status == 204
    assert (await (await user.resume(url, "chat", asked.events[0].id)).to_end()).tokens == ALL[1:]
