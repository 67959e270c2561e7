"""Nodes, networks and writers that fail."""

import asyncio
import math
import sys
from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from mainstem import UnavailableError, WrongUrlError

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
