"""Nodes, networks and writers that fail."""

import asyncio
import math
import sys
from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from mainstem import UnavailableError, WrongUrlError, _connection

import times
from cluster import Cluster
from support import LEASE, Connect, Proxy, collect, until


async def test_each_token_arrives_once_although_the_leader_is_killed(
    connect: Connect, fragile_cluster: Cluster, name: str
) -> None:
    leader = await asyncio.to_thread(fragile_cluster.leader)
    urls = sorted(fragile_cluster.urls, key=lambda url: url != leader.url)
    client, readers, is_killed = connect(urls), connect(urls), asyncio.Event()
    writers = [await client.writer(f"{name}/{i}", **LEASE) for i in range(5)]
    await client.create(name)

    async def model() -> AsyncIterator[int]:
        for i in range(100):
            await (is_killed.wait() if i == 80 else asyncio.sleep(0.003))
            yield i

    async def append() -> None:
        async for i in model():
            await client.append(name, i)
        await client.stop(name)

    received = {one: [] for one in [name, *(writer.name for writer in writers)]}
    work = asyncio.gather(
        append(),
        *(writer.pipe(model()) for writer in writers),
        *(collect(readers.messages(one), values) for one, values in received.items()),
    )
    await until(lambda: all(len(values) >= 5 for values in received.values()))
    leader.kill()
    is_killed.set()
    assert (await work)[1:6] == ["complete"] * 5
    assert list(received.values()) == [list(range(100))] * 6


async def test_the_readers_of_a_killed_writer_get_its_will(connect: Connect, cluster: Cluster, name: str) -> None:
    program = f"""
import sys
from mainstem.blocking import Mainstem
writer = Mainstem({cluster.urls}, token="{cluster.api_key}").writer("{name}", will="dead", lease_seconds=1)
print(flush=True)
sys.stdin.read()
"""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", program, stdin=pipe, stdout=pipe)
    try:
        assert await process.stdout.readline()
    finally:
        process.kill()
        await process.communicate(b"")
    assert await collect(connect().messages(name)) == ["dead"]


async def test_waits_for_the_first_contact_as_long_as_retry_seconds_says(
    connect: Connect, proxy: Proxy, name: str
) -> None:
    times.change(first_contact=0)
    proxy.handle = proxy.drop
    with pytest.raises(WrongUrlError, match="No node responds"):
        await connect(proxy.url, retry_seconds=None).info(name)
    asking = asyncio.create_task(connect(proxy.url, retry_seconds=math.inf).info(name))
    await until(lambda: len(proxy.requests) > 6)
    proxy.handle = proxy.forward
    assert await asking is None


async def test_a_writer_gives_up_after_retry_seconds(connect: Connect, proxy: Proxy, name: str) -> None:
    await connect().create(name)
    writer = await connect(proxy.url, retry_seconds=0).writer(name, lease_seconds=0)
    proxy.handle = proxy.drop
    with pytest.raises(UnavailableError, match="Run mainstem doctor"):
        await writer.write("a")
    assert writer.aborted.is_set()


@pytest.mark.parametrize(("status", "count"), [(503, 1), (429, 3)])
async def test_leaves_a_failing_node_but_not_one_that_limits_the_rate(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str, status: int, count: int
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=status) if len(proxy.requests) < 3 else await proxy.forward(request)

    proxy.handle = handle
    assert await connect([proxy.url, cluster.urls[1]]).info(name) is None
    assert len(proxy.requests) == count


async def test_live_reads_leave_a_node_that_another_request_finds_silent(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if len(proxy.requests) == 1:
            return await proxy.forward(request)
        if "live" in request.query:
            await web.StreamResponse(headers={"Content-Type": "text/event-stream"}).prepare(request)
        return await proxy.hang(request)

    times.change(live_silence=1000)
    proxy.handle = handle
    client, other = connect([proxy.url, *cluster.urls]), connect()
    await other.append(name, "a", create=True)
    reading = asyncio.create_task(collect(client.messages(name)))
    await until(lambda: client._connection._live_reads)
    await other.stop(name, "b")
    times.change(request_silence=0.2)
    asking = asyncio.create_task(client.info(name))
    await until(lambda: client._cluster.current)
    times.reset()
    assert await reading == ["a", "b"] and (await asking).closed


async def test_a_heartbeat_leaves_a_silent_node_within_the_lease(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str
) -> None:
    client = connect([proxy.url, *cluster.urls])
    # The header gives the stream a long lease, while the writer calculates with a short one.
    writer = await client.writer(name, lease_seconds=1, headers={"Stream-Lease": "200"})
    times.change(request_silence=1000)
    proxy.handle = proxy.hang
    await until(lambda: client._cluster.current)
    assert proxy.heartbeats() and writer.error is None


@pytest.mark.parametrize("stalls", [False, True])
async def test_ends_only_an_upload_that_stalls(connect: Connect, monkeypatch: pytest.MonkeyPatch, stalls: bool) -> None:
    times.change(request_silence=1.5)
    monkeypatch.setattr(_connection, "_SLOW_BYTES_PER_SECOND", math.inf)
    megabytes, ended = 32, asyncio.Event()

    async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        if not stalls:
            for _ in range(megabytes):  # takes twice the limit
                await reader.readexactly(1 << 20)
                await asyncio.sleep(0.1)
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        await ended.wait()
        writer.close()

    async with await asyncio.start_server(receive, "127.0.0.1", 0) as server:
        client = connect(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", retry_seconds=0)
        sending = client._local.connection.send(_connection.Request("POST", "/", body=bytes(megabytes << 20)))
        (outcome,) = await asyncio.gather(sending, return_exceptions=True)
        ended.set()
    assert "timeout" in str(outcome) if stalls else outcome.status == 204


@pytest.mark.parametrize("moves", [True, False])
async def test_does_not_count_the_time_in_which_a_repeated_upload_moves(connect: Connect, moves: bool) -> None:
    megabytes, attempts = 64, 0

    async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal attempts
        await reader.readuntil(b"\r\n\r\n")
        attempts += 1
        if attempts == 2:
            for _ in range(30):  # takes longer than retry_seconds
                await asyncio.sleep(0.1)
                await reader.readexactly(1 << 20 if moves else 0)
        if attempts == 3:
            for _ in range(megabytes):
                await reader.readexactly(1 << 20)
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(receive, "127.0.0.1", 0) as server:
        client = connect(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", retry_seconds=2)
        sending = client._local.connection.send(_connection.Request("POST", "/", body=bytes(megabytes << 20)))
        (outcome,) = await asyncio.gather(sending, return_exceptions=True)
    assert attempts == (3 if moves else 2)
    assert outcome.status == 204 if moves else isinstance(outcome, WrongUrlError)
