import asyncio
from collections.abc import Callable
from dataclasses import replace

import pytest
from aiohttp import web

from mainstem import ConflictError, MainstemError, NotFoundError
from mainstem._connection import Connection, Request, Response

import times
from cluster import Cluster
from support import LEASE, Connect, Proxy, collect, until


class Wire:
    """Records the requests of all clients. A proxy in its place would keep them from getting a direct ticket."""

    def __init__(self) -> None:
        self.requests: list[Request] = []
        self.before: Callable[[Request], Request] = lambda request: request
        self.after: Callable[[Response], Response] = lambda response: response

    def batches(self) -> int:
        return sum(request.path == "/v1/appends" for request in self.requests)


@pytest.fixture
def wire(monkeypatch: pytest.MonkeyPatch) -> Wire:
    wire, send = Wire(), Connection.send

    async def record(self: Connection, request: Request) -> Response:
        wire.requests.append(request)
        return wire.after(await send(self, wire.before(request)))

    monkeypatch.setattr(Connection, "send", record)
    times.change(ask=times.LONG_SECONDS, ticket=30)
    return wire


async def test_a_burst_creates_its_streams_in_a_few_requests(connect: Connect, wire: Wire, name: str) -> None:
    client, names = connect(), [f"ruled/{name}/é {i}" for i in range(300)]
    calls = (client.append(one, i, create=True, ttl_seconds=600, id="a") for i, one in enumerate(names))
    assert set(await asyncio.gather(*calls)) == {0}
    assert (len(wire.requests), wire.batches()) == (10, 2)
    assert await collect(client.messages(names[299], live=False)) == [299]
    await client.create(names[299], ttl_seconds=600)
    with pytest.raises(ConflictError):
        await client.create(names[299])

    ruled, exempt, repeated = await asyncio.gather(
        client.append(f"ruled/{name}/ruled", 1),
        client.append(f"ruled/{name}/exempt", 1, create=False),
        client.append(names[0], 1, id="a"),
        return_exceptions=True,
    )
    assert (ruled, type(exempt), repeated, wire.batches()) == (0, NotFoundError, None, 3)


async def test_a_put_creates_the_stream_if_the_node_ignores_the_header(connect: Connect, wire: Wire, name: str) -> None:
    wire.before = lambda sent: replace(sent, headers={k: v for k, v in sent.headers.items() if k != "Stream-Create"})
    assert await connect().append(f"ruled/{name}", 1, create=True, ttl_seconds=600) == 0
    assert [request.method for request in wire.requests] == ["POST", "PUT", "POST"]
    await connect().create(f"ruled/{name}", ttl_seconds=600)


@pytest.mark.parametrize("is_recreated", [False, True])
async def test_a_burst_continues_after_its_stream_was_deleted(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, name: str, is_recreated: bool
) -> None:
    client, other, send, later = connect(), connect(), Connection.send, []

    async def interfere(self: Connection, request: Request) -> Response:
        if request.method == "POST" and not later:
            later.append(asyncio.create_task(client.append(name, 2, create=True)))
        if request.body == b"[2]":
            await other.delete(name)
            if is_recreated:
                await other.create(name)
        return await send(self, request)

    monkeypatch.setattr(Connection, "send", interfere)
    await client.append(name, 1, create=True)
    await later[0]
    assert await collect(client.messages(name, live=False)) == [2]


async def test_batches_are_stored_once_and_in_order_through_a_kill(
    connect: Connect, fragile_cluster: Cluster, wire: Wire, name: str
) -> None:
    leader = fragile_cluster.leader()
    client = connect(sorted(fragile_cluster.urls, key=lambda url: url != leader.url))

    def kill(response: Response) -> Response:
        if not (leader.process and response.url.endswith("/v1/appends") and wire.batches() >= 3):
            return response
        leader.kill()
        return replace(response, status=502)  # The batch is stored, and others are in flight.

    async def write(stream: int) -> None:
        for first in range(0, 30, 3):
            ids = {n: str(n) if stream % 2 else None for n in range(first, first + 3)}
            await asyncio.gather(*(client.append(f"{name}/{stream}", n, create=True, id=id) for n, id in ids.items()))

    wire.after = kill
    await asyncio.gather(*map(write, range(20)))
    assert not leader.process
    for stream in range(20):
        assert await collect(client.messages(f"{name}/{stream}", live=False)) == list(range(30))


@pytest.mark.parametrize("sign", ["header", "port", "Connection", "token"])
async def test_no_batch_passes_a_proxy(
    connect: Connect, cluster: Cluster, proxy: Proxy, wire: Wire, name: str, sign: str
) -> None:
    """Each of these proxies could route by path, and leaves only one sign of itself."""
    added = {"header": {"Via": "1.1 a"}, "token": {"Authorization": f"Bearer {cluster.api_key}"}}.get(sign, {})
    wire.before = lambda request: replace(request, headers={**request.headers, **added})
    if sign == "Connection":
        wire.after = lambda response: replace(response, headers={**response.headers, "Connection": "keep-alive"})
    client = connect(proxy.url if sign == "port" else None, **{"token": None} if sign == "token" else {})
    for first in 0, 12:
        await asyncio.gather(*(client.append(f"{name}/{first + i}", 1, create=True) for i in range(12)))
    assert (len(wire.requests), wire.batches()) == (24, 0)


async def test_no_live_read_and_no_writer_waits_behind_a_burst(connect: Connect, proxy: Proxy, name: str) -> None:
    times.change(place=times.LONG_SECONDS)
    client, release = connect(proxy.url), asyncio.Event()

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if "/held/" in request.path:
            await release.wait()
        return await proxy.forward(request)

    def held() -> int:
        return sum("/held/" in request.path for request in proxy.requests)

    proxy.handle = handle
    writer = await client.writer(name, **LEASE)
    calls = [asyncio.create_task(call(f"{name}/held/{i}")) for i in range(100) for call in (client.delete, client.info)]
    await until(lambda: held() >= 2 * 64)
    calls.pop(150).cancel()
    read = asyncio.create_task(collect(client.messages(name)))
    await writer.close("a")
    assert (await read, held()) == (["a"], 2 * 64)
    release.set()
    await asyncio.gather(*calls)
    assert held() == 199


async def test_a_read_passes_those_that_wait_for_their_streams(connect: Connect, name: str) -> None:
    times.change(place=0.05)
    client, names = connect(), [f"ruled/{name}/{i}" for i in range(64)]
    reads = [asyncio.create_task(collect(client.messages(one, live=False))) for one in names]
    await asyncio.sleep(0)
    assert await client.info(name) is None
    await asyncio.gather(*(client.append(one, 1) for one in names))
    assert await asyncio.gather(*reads) == [[1]] * 64


async def test_a_burst_fails_together_at_a_silent_node(connect: Connect, proxy: Proxy, name: str) -> None:
    times.change(request_silence=0.5, place=times.LONG_SECONDS)
    client, proxy.handle = connect(proxy.url, retry_seconds=0), proxy.hang
    errors = await asyncio.gather(*(client.delete(f"{name}/{i}") for i in range(200)), return_exceptions=True)
    assert all(isinstance(error, MainstemError) and "timeout" in str(error) for error in errors)
    assert len(proxy.requests) <= 64
