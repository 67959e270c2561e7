import asyncio
import itertools
import math
from contextlib import aclosing
from datetime import datetime, timezone

import pytest
from aiohttp import web

from mainstem import (
    ConflictError,
    Folder,
    InvalidRequestError,
    Mainstem,
    NotFoundError,
    UnavailableError,
    WriterFailedError,
    path,
)

import times
from cluster import Cluster
from support import Connect, Proxy, collect, until


async def test_begins_at_each_kind_of_position(connect: Connect, name: str) -> None:
    client = connect()
    await client.append_all(name, [0, 1, 2], create=True)
    offset = (await client.info(name)).offset
    await client.append_all(name, [3, 4], checkpoint="second")
    await client.append(name, 5)
    for position, first in [
        ({}, 0),
        ({"index": 0}, 0),
        ({"index": 4}, 4),
        ({"index": 6}, 6),
        ({"offset": offset}, 3),
        ({"offset": "now"}, 6),
        ({"tail": 2}, 3),
        ({"checkpoint": "second"}, 3),
        ({"time": datetime(2000, 1, 1, tzinfo=timezone.utc)}, 0),
        ({"time": datetime.min.replace(tzinfo=timezone.utc)}, 0),
    ]:
        batches = await collect(client.read(name, live=False, **position))
        assert (batches[0].index, batches[0].messages) == (first, list(range(first, 6))), position


async def test_pages_backwards_and_continues_live(connect: Connect, name: str) -> None:
    client = connect()
    for i in range(5):
        await client.append(name, i, create=True)
    pages = [await client.page(name, limit=2)]
    while pages[-1].before:
        pages.append(await client.page(name, before=pages[-1].before, limit=2))
    assert [(page.index, page.messages) for page in pages] == [(3, [3, 4]), (1, [1, 2]), (0, [0])]

    reading = client.read(name, offset=pages[0].offset)
    assert (await anext(reading)).up_to_date
    index = await client.append(name, 5)
    await client.stop(name)
    batches = await collect(reading)
    assert [(batch.index, batch.messages) for batch in batches if batch.messages] == [(index, [5])]
    assert batches[-1].closed


async def test_returns_each_message_once_wherever_a_response_breaks(connect: Connect, proxy: Proxy, name: str) -> None:
    times.change(read_reconnect=0, follow_reconnect=0)
    limits, messages = itertools.count(0, 5), ["ä💥", "a\n\nevent: control\r\ndata: b", " c\u2028"]

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return await proxy.forward(request, next(limits))

    writer = await connect().writer(name, lease_seconds=0)
    proxy.handle = handle
    reading = connect(proxy.url).read(name)
    assert (await anext(reading)).messages == []
    for message in messages:
        await writer.write(message)
    await writer.close()
    assert [message async for batch in reading for message in batch.messages] == messages
    assert next(limits) > 100


async def test_a_closed_stream_needs_one_request(connect: Connect, proxy: Proxy, name: str) -> None:
    async with connect().writer(name, lease_seconds=0) as writer:
        writer.write("a")
    assert await collect(connect(proxy.url).messages(name)) == ["a"]
    assert len(proxy.requests) == 1


@pytest.mark.parametrize("end", ["break", "aclose", "cancel"])
async def test_a_read_that_ends_early_closes_its_connection(
    connect: Connect, proxy: Proxy, name: str, end: str
) -> None:
    client, other = connect(proxy.url), connect()
    await other.create(name)

    async def read() -> None:
        if end == "aclose":
            async with aclosing(client.messages(name)) as messages:
                await anext(messages)
        else:
            async for _ in client.messages(name):
                break

    reading = asyncio.create_task(read())
    await until(lambda: len(proxy.requests) == 2)
    if end == "cancel":
        reading.cancel()
    else:
        await other.append(name, "a")
    await asyncio.wait([reading])
    await until(lambda: not proxy.open)
    assert reading.cancelled() or not reading.exception()


async def test_fails_when_the_stream_is_deleted(connect: Connect, name: str) -> None:
    client = connect()
    await client.append(name, "a", create=True)
    reading = client.messages(name)
    assert await anext(reading) == "a"
    await client.delete(name)
    with pytest.raises(NotFoundError):
        await anext(reading)


async def test_a_repeated_read_from_now_skips_nothing_of_an_awaited_stream(
    connect: Connect, proxy: Proxy, name: str
) -> None:
    async def fail_once(request: web.BaseRequest) -> web.StreamResponse:
        if "Stream-Rules" in request.headers:
            return await proxy.forward(request)
        proxy.handle = proxy.forward
        await connect().append(f"ruled/{name}", 1)
        await connect().stop(f"ruled/{name}", 2)
        return web.json_response({"reason": "NO_LEADER"}, status=503)

    proxy.handle = fail_once
    assert await collect(connect(proxy.url).messages(f"ruled/{name}", offset="now")) == [1, 2]


@pytest.mark.parametrize("live", [False, True])
async def test_leaves_a_node_without_a_leader(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str, live: bool
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if len(proxy.requests) > 200:
            return web.Response(status=400)
        if request.query["offset"] == "now":
            return web.json_response({"reason": "NO_LEADER"}, status=503)
        headers = {"Stream-Next-Offset": offset, "Stream-Staleness": "9000"}
        return web.json_response(["a"] if request.query["offset"] == "-1" else [], headers=headers)

    await connect().append(name, "a", create=True)
    offset, proxy.handle = (await connect().info(name)).offset, handle
    await connect().stop(name, "b")
    with pytest.raises(UnavailableError) as raised:
        await collect(connect(proxy.url, retry_seconds=0).messages(name, live=live))
    assert (raised.value.reason, len(proxy.requests)) == ("NO_LEADER", 3)
    assert await collect(connect([proxy.url, *cluster.urls]).messages(name, live=live)) == ["a", "b"]


async def test_only_a_read_without_a_token_bypasses_caches(connect: Connect, proxy: Proxy) -> None:
    respond_with(proxy, "[]")
    for token in None, None, "key", "key":
        await collect(connect(proxy.url, token=token).messages("a", live=False))
    paths = [request.raw_path for request in proxy.requests]
    assert paths[0] != paths[1] and paths[2:] == ["/v1/stream/a?offset=-1"] * 2


async def test_reads_a_huge_number_and_names_a_deep_message(connect: Connect, proxy: Proxy) -> None:
    respond_with(proxy, f"[{'9' * 5000},{2**70 + 1}]")
    # Early releases of Python 3.10 have no limit for integers.
    assert await collect(connect(proxy.url).messages("a", live=False)) in (
        [math.inf, 2**70 + 1],
        [10**5000 - 1, 2**70 + 1],
    )
    respond_with(proxy, "[" * 500_000 + "]" * 500_000)
    with pytest.raises(InvalidRequestError, match="nested too deeply"):
        await collect(connect(proxy.url).messages("a", live=False))


def respond_with(proxy: Proxy, body: str) -> None:
    headers = {"Content-Type": "application/json", "Stream-Next-Offset": "1", "Stream-Up-To-Date": "true"}
    proxy.respond(200, body, **headers)


async def test_refuses_a_stream_of_another_type(connect: Connect, name: str) -> None:
    await connect().create(name, headers={"content-type": "text/plain"})
    with pytest.raises(InvalidRequestError, match="not a JSON stream"):
        await collect(connect().messages(name))


async def test_follows_a_folder_across_a_new_connection(connect: Connect, proxy: Proxy, name: str) -> None:
    client = connect()
    following = connect(proxy.url).follow(f"{name}/", shallow=True)

    async def expect(streams: str, folders: list[str]) -> Folder:
        while True:
            folder = await anext(following)
            if [entry.name[-1] for entry in folder.streams] == list(streams) and folder.folders == folders:
                return folder

    await client.create(f"{name}/b")
    assert [entry.name for entry in (await anext(following)).streams] == [f"{name}/b"]
    await client.create(f"{name}/a")
    await client.create(f"{name}/sub/c")
    await expect("ab", [f"{name}/sub/"])
    await client.delete(f"{name}/sub/c")
    await expect("ab", [])
    gate = proxy.hold()
    proxy.requests[0].transport.close()
    await client.delete(f"{name}/a")
    await client.stop(f"{name}/b")
    gate.set()
    assert (await expect("b", [])).streams[0].closed
    await following.aclose()


@pytest.mark.parametrize(("block_seconds", "deleted"), [(None, 2), (600, 1)])
async def test_erase_looks_again_unless_it_blocks(
    proxy: Proxy, connect: Connect, name: str, block_seconds: int | None, deleted: int
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if "dry_run" in request.query:
            await other.create(f"{name}/late")
        return await proxy.forward(request)

    proxy.handle, other = handle, connect()
    await other.create(f"{name}/early")
    deletion = await connect(proxy.url).delete_prefix(f"{name}/", erase=True, block_seconds=block_seconds)
    assert (deletion.deleted, len(proxy.requests)) == (deleted, 1 if block_seconds else 3)
    assert await collect(other.list(f"{name}/")) == []


async def test_blocks_a_folder_only_on_request_until_the_block_is_lifted(connect: Connect, name: str) -> None:
    client, folder = connect(), f"{name}/é/"
    await client.delete_prefix(folder, erase=True)
    await client.delete_prefix(folder, dry_run=True, block_seconds=600)
    await client.create(f"{folder}a")
    for seconds in (0, -1, 604_801):
        with pytest.raises(InvalidRequestError, match="seconds"):
            await client.delete_prefix(folder, block_seconds=seconds)
    assert (await client.delete_prefix(folder, erase=True, block_seconds=600)).deleted == 1
    for creation in (client.create(f"{folder}a"), client.append(f"{folder}a", 1, create=True)):
        with pytest.raises(ConflictError) as refusal:
            await creation
        assert refusal.value.reason == "FOLDER_BLOCKED"
    assert [await client.unblock_prefix(folder), await client.unblock_prefix(folder)] == [True, False]
    await client.create(f"{folder}a")


async def test_fails_if_a_proxy_drops_a_block(proxy: Proxy, connect: Connect) -> None:
    async def handle(_: web.BaseRequest) -> web.StreamResponse:
        return web.json_response({"deleted": 0})

    proxy.handle = handle
    with pytest.raises(InvalidRequestError, match="is not blocked"):
        await connect(proxy.url).delete_prefix("a/", block_seconds=60)


async def test_lists_follows_and_deletes_all_pages_of_a_folder(connect: Connect, name: str) -> None:
    client, folder = connect(), path(name + "/{}/", "a+b &c")
    names = [f"{folder}{i:04}" for i in range(1005)]
    await client.create(folder[:-1])
    for start in range(0, len(names), 67):
        await asyncio.gather(*map(client.create, names[start : start + 67]))
    entries = await collect(client.list(folder))
    assert [entry.name[-4:] for entry in entries] == [one[-4:] for one in names]
    assert await client.info(entries[0].name)
    async with aclosing(client.follow(folder)) as following:
        assert (await anext(following)).streams == entries

    assert (await client.delete_prefix(folder, dry_run=True)).deleted == 1005
    deletion = await client.delete_prefix(folder, erase=True)
    assert deletion.deleted == 1005
    assert await client.is_erased(deletion.erase_id) in (False, True)
    assert len(await collect(client.list(name))) == 1


@pytest.mark.parametrize("will", [None, "incomplete"])
@pytest.mark.parametrize("method", ["messages", "text", "read_bytes"])
@pytest.mark.parametrize("is_live", [False, True])
async def test_a_failed_stream_does_not_look_finished(
    client: Mainstem, name: str, method: str, will: str | None, is_live: bool
) -> None:
    writer = await client.writer(
        name, will=will, lease_seconds=200, content_type=None if method == "messages" else "text/plain"
    )
    await writer.write("one")
    if not is_live:
        await writer.fail()
    source = getattr(client, method)(name)
    values = [await anext(source)]
    await writer.fail()
    if will:
        await collect(source, values)
        assert will in str(values[-1])
    else:
        with pytest.raises(WriterFailedError):
            await collect(source, values)
    if method == "messages":
        assert (await collect(client.read(name)))[-1].close_reason == "lease_expired"
