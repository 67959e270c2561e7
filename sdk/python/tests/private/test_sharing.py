import asyncio
import json
from collections.abc import Callable

import pytest
from aiohttp import web

from mainstem import ClosedError, Mainstem, _connection
from mainstem._connection import JSON, Request, Response
from mainstem._sharing import Sharing, _Ticket

import times
from cluster import Cluster
from support import LEASE, Connect, Proxy, collect, until

WRITERS = 5


@pytest.fixture(autouse=True)
def busy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_connection.Connection, "next_slot", lambda *_: 0.001)
    times.change(collect=0.05)


class Answers:
    """Writers that do not await their messages, as in `pipe`."""

    def __init__(self, client: Mainstem, name: str, padding: str = '"ü\ud83d') -> None:
        self._client, self._padding = client, padding
        self.names = [f"{name}/a b%{i}" for i in range(WRITERS)]
        self.count = 0

    async def start(self) -> "Answers":
        self.writers = [await self._client.writer(name, **LEASE) for name in self.names]
        return self

    async def write(self, **options: str) -> None:
        results = [writer.write(self._message(writer.name, self.count), **options) for writer in self.writers]
        await until(lambda: all(result.done() for result in results))
        for writer, result in zip(self.writers, results, strict=True):
            assert writer.error or result.result() == self.count
        self.count += 1

    async def write_until(self, check: Callable[[], object]) -> None:
        while not check():
            assert self.count < 500
            await self.write()

    async def check(self) -> None:
        for writer in self.writers:
            await writer.close()
            stored = await collect(self._client.messages(writer.name))
            assert stored == [self._message(writer.name, i) for i in range(self.count)]

    def _message(self, name: str, i: int) -> list[object]:
        return [name, i, self._padding]


def shared(proxy: Proxy) -> list[web.BaseRequest]:
    return [request for request in proxy.requests if request.path == "/v1/appends"]


async def test_a_busy_client_stores_appends_without_single_requests(connect: Connect, proxy: Proxy, name: str) -> None:
    answers = await Answers(connect(proxy.url), name).start()
    while True:
        before = len(proxy.appends())
        await answers.write()
        if len(proxy.appends()) == before + 1:
            break
        assert answers.count < 500
    assert len(json.loads(await proxy.appends()[-1].read())) == WRITERS
    await answers.write(checkpoint="last")
    assert len({request.path for request in proxy.appends() if "Stream-Checkpoint" in request.headers}) == WRITERS
    await answers.check()


async def test_a_stop_reaches_only_its_writer(connect: Connect, proxy: Proxy, name: str) -> None:
    answers = await Answers(connect(proxy.url), name).start()
    await answers.write_until(lambda: shared(proxy))
    await connect().stop(answers.names[0])
    await answers.write()
    assert isinstance(answers.writers.pop(0).error, ClosedError)
    await answers.check()


@pytest.mark.parametrize("fault", ["lost response", "403", "502", "other JSON", "short", "invalid tickets"])
async def test_falls_back_to_single_appends(connect: Connect, proxy: Proxy, name: str, fault: str) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.path != "/v1/appends":
            return await proxy.forward(request)
        await request.read()
        if fault == "lost response":
            async with await proxy.send(request):
                return await proxy.drop(request)
        if fault.isdecimal():
            return web.Response(status=int(fault))
        results = {
            "other JSON": [None] * len(await request.json()),
            "short": [{"status": 200}],
            "invalid tickets": [{"status": 403, "problem": {"reason": "TICKET_INVALID"}}] * len(await request.json()),
        }
        return web.json_response({"results": results[fault]})

    times.change(ticket=1000, unshared=1000, unshared_max=1000)
    proxy.handle = handle
    answers = await Answers(connect(proxy.url), name).start()
    await answers.write_until(lambda: answers.count >= 8 and shared(proxy))
    await answers.check()
    parts = [part["stream"] for request in shared(proxy) for part in json.loads(await request.read())]
    assert len(parts) == len(set(parts)), "A writer has tried again."


async def test_a_killed_node_loses_no_part(connect: Connect, fragile_cluster: Cluster, name: str) -> None:
    leader = fragile_cluster.leader()
    async with Proxy(leader.url) as proxy:
        answers = await Answers(connect(proxy.url), name).start()

        async def kill(request: web.BaseRequest) -> web.StreamResponse:
            if request.path != "/v1/appends":
                return await proxy.forward(request)
            async with await proxy.send(request):
                leader.kill()
            proxy.target = next(url for url in fragile_cluster.urls if url != leader.url)
            proxy.handle = proxy.forward
            return await proxy.drop(request)

        proxy.handle = kill
        await answers.write_until(lambda: shared(proxy))
        await answers.write()
        await answers.check()


@pytest.mark.parametrize("cause", ["no ticket", "header", "large"])
async def test_sends_no_shared_request(connect: Connect, proxy: Proxy, name: str, cause: str) -> None:
    async def hide_tickets(request: web.BaseRequest) -> web.StreamResponse:
        headers = {key: value for key, value in request.headers.items() if key != "Stream-Ticket"}
        return await proxy.forward(request.clone(headers=headers))

    if cause == "no ticket":
        proxy.handle = hide_tickets
    client = connect(proxy.url, headers={"stream-rules": "none"} if cause == "header" else {})
    answers = await Answers(client, name, "x" * (20_000 if cause == "large" else 1)).start()
    await answers.write_until(lambda: answers.count == 5)
    await answers.check()
    assert not shared(proxy)


async def test_appends_without_company_ask_for_no_ticket(connect: Connect, proxy: Proxy, name: str) -> None:
    for writer in 3 * (await Answers(connect(proxy.url), name).start()).writers:
        await until(writer.write(0).done)
    assert not [request for request in proxy.requests if "Stream-Ticket" in request.headers]


def add_part(sharing: Sharing, size: int) -> asyncio.Future[Response | None]:
    return sharing._add(Request("POST", "/s", JSON, b"1" * size), _Ticket("t", 0), can_wait=False)


async def test_a_request_keeps_the_limits_of_the_nodes(connect: Connect, proxy: Proxy) -> None:
    sharing = connect(proxy.url)._local.sharing
    for count, size, want in (600, 1, [88, 256, 256]), (18, 16 * 1024, [4, 7, 7]):
        sizes = []

        async def handle(request: web.BaseRequest, sizes: list[int] = sizes) -> web.StreamResponse:
            sizes.append(len(await request.json()))
            return web.Response(status=404)

        proxy.handle = handle
        assert await asyncio.gather(*(add_part(sharing, size) for _ in range(count))) == [None] * count
        assert sorted(sizes) == want


async def test_closing_the_client_ends_the_waiting_parts(connect: Connect, proxy: Proxy, name: str) -> None:
    client = connect(proxy.url)
    answers = await Answers(client, name).start()
    await answers.write_until(lambda: shared(proxy))
    proxy.handle = proxy.hang
    results = [writer.write(0) for writer in answers.writers]
    await until(lambda: proxy.open)
    await client.aclose()
    await until(lambda: all(result.done() and result.exception() for result in results))


@pytest.mark.parametrize("has_begun", [False, True])
async def test_a_cancelled_request_takes_no_further_parts(connect: Connect, has_begun: bool) -> None:
    sharing = connect()._local.sharing
    before = asyncio.all_tasks()
    parts = [add_part(sharing, 1) for _ in range(2)]
    for _ in range(1 + has_begun):
        await asyncio.sleep(0)
    # An application can cancel all tasks, and then use the loop and the client again.
    tasks = asyncio.all_tasks() - before
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    assert await asyncio.wait_for(asyncio.gather(*parts, add_part(sharing, 1)), 30) == [None] * 3


async def test_concurrent_appends_are_shared_without_a_wait_for_slots(
    connect: Connect, proxy: Proxy, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_connection.Connection, "next_slot", lambda *_: 0)
    answers = await Answers(connect(proxy.url), name).start()
    await answers.write_until(lambda: shared(proxy))
    await answers.check()
