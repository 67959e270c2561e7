"""Appends with a lowered body limit, with temporary producers, and through failovers."""

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import pytest
from aiohttp import web

from mainstem import InvalidRequestError, Mainstem, UnavailableError

import times
from cluster import Cluster, free_address, single_node
from support import LEASE, WILL, Connect, Proxy, collect, until, values_of

OVERSIZED = "x" * 3000


def text(i: int) -> str:
    return str(i).ljust(100, "ü")


async def stored(client: Mainstem, name: str, **position: Any) -> list[Any]:
    return await collect(client.messages(name, live=False, **position))


@pytest.fixture(scope="module")
def small(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The URL of a node with bodies of 2 KiB, and a quota of 4 KiB for each folder in tenants/."""
    settings = '[limits]\nmax_body_bytes = "2KiB"\n[[streams.quotas]]\nfolders = "tenants/*/"\nmax_bytes = "4KiB"\n'
    node = single_node(tmp_path_factory.mktemp("small"), settings)
    yield node.url
    node.kill()


@pytest.mark.parametrize("has_ids", [False, True])
async def test_only_an_oversized_call_fails(connect: Connect, small: str, name: str, has_ids: bool) -> None:
    client = connect(small, token=None)

    async def append(i: int) -> object:
        id, checkpoint = str(i) if has_ids else None, "mark" if i == 30 else None
        try:
            return await client.append(
                name, OVERSIZED if i == 20 else text(i), create=True, id=id, checkpoint=checkpoint
            )
        except InvalidRequestError as error:
            return error.reason

    assert await asyncio.gather(*map(append, range(60))) == [*range(20), "BODY_TOO_LARGE", *range(20, 59)]
    assert await stored(client, name) == [text(i) for i in range(60) if i != 20]
    assert await stored(client, name, checkpoint="mark") == [text(i) for i in range(30, 60)]


async def test_a_writer_splits_its_backlog(connect: Connect, small: str, name: str) -> None:
    client = connect(small, token=None)
    writer = await client.writer(name, **LEASE)
    results = [writer.write(text(i)) for i in range(30)]
    flushed = asyncio.create_task(writer.flush())
    assert await writer.pipe(values_of(*map(text, range(30, 60)))) == "complete"
    assert await asyncio.gather(*results, flushed) == [*range(30), None]
    assert await collect(client.messages(name)) == [text(i) for i in range(60)]


async def test_a_writer_stores_nothing_after_an_oversized_message(connect: Connect, small: str, name: str) -> None:
    client = connect(small, token=None)
    writer = await client.writer(name, **LEASE)
    with pytest.raises(InvalidRequestError):
        await writer.pipe(values_of(*(OVERSIZED if i == 40 else text(i) for i in range(60))))
    assert await collect(client.messages(name)) == [*map(text, range(40)), WILL]


async def test_shared_requests_shrink_until_they_fit(connect: Connect, small: str, name: str) -> None:
    async with Proxy(small) as proxy:
        statuses, count = [], 0

        async def record(request: web.BaseRequest) -> web.StreamResponse:
            response = await proxy.forward(request)
            if request.path == "/v1/appends":
                statuses.append(response.status)
            return response

        proxy.handle, client = record, connect(proxy.url, token=None)
        while 200 not in statuses:
            assert count < 100
            await asyncio.gather(*(client.append(f"{name}/{i}", count, create=True) for i in range(20)))
            count += 1
        assert statuses[0] == 413
        for i in range(20):
            assert await stored(client, f"{name}/{i}") == list(range(count))


async def test_a_merged_append_that_can_be_stored_is_not_split(connect: Connect, proxy: Proxy, name: str) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if len(proxy.requests) == 1:
            async with await proxy.send(request):
                return web.Response(status=502)
        return web.Response(status=413) if len(proxy.requests) == 2 else await proxy.forward(request)

    await connect().create(name)
    proxy.handle, client = handle, connect(proxy.url)
    await asyncio.gather(*(client.append(name, i) for i in range(3)), return_exceptions=True)
    assert await stored(connect(), name) == [0, 1, 2]


async def test_short_lived_clients_leave_nothing_in_the_quota(connect: Connect, small: str) -> None:
    client, name = connect(small, token=None), "tenants/1/sensor"
    await client.create(name)
    for i in range(100):
        async with Mainstem(small) as sensor:
            await sensor.append(name, i)
        if i % 10 == 0:
            await client.trim(name, before=i)
    assert await stored(client, name) == list(range(90, 100))


@pytest.mark.parametrize(
    ("status", "reason", "id", "is_retried"),
    [
        (502, None, None, False),
        (503, "OUTCOME_UNKNOWN", None, False),
        (503, "NO_LEADER", None, True),
        (502, None, "a", True),
    ],
)
async def test_a_late_retry_needs_a_certain_failure_or_an_id(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str, status: int, reason: str, id: str, is_retried: bool
) -> None:
    times.change(doubt=0)
    proxy.respond(status, json.dumps({"reason": reason}))
    client = connect([f"http://{free_address()}", proxy.url, *cluster.urls])  # The first address refuses connections.
    (result,) = await asyncio.gather(client.append(name, 1, id=id, create=True), return_exceptions=True)
    assert len(proxy.requests) == 1
    assert result == 0 if is_retried else isinstance(result, UnavailableError)


async def test_16_writers_with_default_options_outlast_three_leader_kills(
    connect: Connect, fragile_cluster: Cluster, name: str
) -> None:
    times.scale(1)
    common, indexes, is_done = connect(retry_seconds=None), [[] for _ in range(16)], False

    # Half of the writers have their own client, and two writers share each stream.
    async def write(writer: int) -> None:
        client = common if writer < 8 else connect(fragile_cluster.urls[::-1], retry_seconds=None)
        while not is_done:
            message = [writer, len(indexes[writer])]
            indexes[writer].append(await client.append(f"{name}/{writer % 8}", message, create=True))

    async def progress() -> None:
        before = [len(own) + 2 for own in indexes]
        await until(lambda: work.done() or all(len(own) > count for own, count in zip(indexes, before, strict=True)))

    work = asyncio.gather(*map(write, range(16)))
    try:
        for _ in range(3):
            await progress()
            leader = await asyncio.to_thread(fragile_cluster.leader)
            leader.kill()
            await progress()
            leader.start()
    finally:
        is_done = True
    await work
    for writer, own in enumerate(indexes):
        messages = await stored(common, f"{name}/{writer % 8}")
        found = [(index, number) for index, (sender, number) in enumerate(messages) if sender == writer]
        assert found == [(index, number) for number, index in enumerate(own)]
