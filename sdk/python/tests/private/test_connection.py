"""The slots, uploads and failovers of a connection."""

import asyncio
import math
from typing import Any

import pytest
from aiohttp import web

from mainstem import (
    UnavailableError,
    WrongUrlError,
    _connection,
)

import times
from cluster import Cluster
from support import LEASE, Connect, Proxy, collect, until


async def test_only_an_append_that_nobody_awaits_waits_for_its_slot(
    connect: Connect, proxy: Proxy, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_connection.Connection, "next_slot", lambda *_: 1000)
    async with connect(proxy.url).writer(name, lease_seconds=0) as writer:
        await until(writer.write(0).done)
        for i in range(1, 5):
            last = writer.write(i)
            await asyncio.sleep(0.01)
        assert len(proxy.appends()) == 1
        assert await last == 4
        assert await writer.write(5) == 5
        writer.write(6)
    assert len(proxy.appends()) == 4


async def test_slots_limit_the_rate_and_the_wait(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    connection = connect()._connection
    with monkeypatch.context() as patch:
        patch.setattr(_connection.time, "monotonic", lambda: 1000.0)
        waits = [connection.next_slot() for _ in range(2000)]
    assert [waits[i] for i in (0, 99, 300, 1999)] == pytest.approx([0, 0, 0.2, 0.5])


async def test_a_cancelled_aclose_leaves_no_socket(connect: Connect, name: str) -> None:
    client = connect()
    await client.writer(name, **LEASE)
    session, closing = client._connection._session, asyncio.create_task(client.aclose())
    await asyncio.sleep(0)
    # A cancel scope of anyio repeats the cancellation in this way.
    while closing.cancel():  # noqa: ASYNC110
        await asyncio.sleep(0)
    assert closing.cancelled() and session.closed


async def test_closing_the_client_ends_a_live_read_that_has_just_begun(
    connect: Connect, proxy: Proxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        await web.StreamResponse(headers={"Content-Type": "text/event-stream"}).prepare(request)
        return await proxy.hang(request)

    async def stream_and_close(*args: Any) -> _connection.Response:
        response = await stream(*args)
        await client.aclose()
        return response

    client, stream, proxy.handle = connect(proxy.url), _connection.Connection.stream, handle
    monkeypatch.setattr(_connection.Connection, "stream", stream_and_close)
    times.change(read_reconnect=0, follow_reconnect=0)
    with pytest.raises(UnavailableError, match="client was closed"):
        await anext(client.follow("a/"))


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


async def test_a_repetition_waits_for_retry_after_up_to_a_limit(
    connect: Connect, proxy: Proxy, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked, pauses, pause = ["3", "3600", "soon", "-1"], [], _connection._pause

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if asked:
            return web.Response(status=429, headers={"Retry-After": asked.pop(0)})
        return await proxy.forward(request)

    def record(*args: Any) -> float:
        pauses.append(pause(*args))
        return 0

    proxy.handle = handle
    times.change(backoff=0, retry_after_max=10)
    monkeypatch.setattr(_connection, "_pause", record)
    await connect(proxy.url).append(name, "a", create=True)
    assert pauses[:4] == [3, 10, 0, 0]
