"""Reads of text, and persistent reads."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import aiohttp
import pytest

import mainstem
from mainstem import Mainstem, blocking

from cluster import Cluster
from support import Connect, Proxy, collect, trim, until

# Each append, and the text that it completes.
LOG = [
    (b"\xef\xbb\xbfone\r", "\ufeffone\r"),
    (b"\n 10 %\r 99 %\r", "\n 10 %\r 99 %\r"),
    (b"\n\ndata: \xf0\x9f", "\n\ndata: "),
    (b"\x98\x80 \xff\x00", "😀 \ufffd\0"),
    (b"end \xe2\x82", "end "),
]


async def received(read: asyncio.Task[Any], values: list[Any], count: int) -> None:
    await until(lambda: read.done() or len(values) >= count)
    assert len(values) >= count, read.result()


def waits_of(proxy: Proxy) -> int:
    return sum(request.path == "/v1/streams" for request in proxy.requests)


@pytest.mark.parametrize("kind", ["text/plain", "application/jsonl"])
async def test_text_is_exact_live_and_later(connect: Connect, cluster: Cluster, name: str, kind: str) -> None:
    client, values, whole = connect(), [], "".join(text for _, text in LOG)
    await client.create(name, headers={"Content-Type": kind})
    read = asyncio.create_task(collect(client.text(name), values))
    headers = {"Content-Type": kind, "Authorization": f"Bearer {cluster.api_key}"}
    async with aiohttp.ClientSession(headers=headers, raise_for_status=True) as session:
        for count, (data, _) in enumerate(LOG, 1):
            (await session.post(client.url(name), data=data)).close()
            await received(read, values, count)
    assert await collect(client.text(name, live=False)) == [whole]
    with pytest.raises(mainstem.ReadTimeoutError):
        await collect(client.text(name, offset="now", timeout_seconds=0.05))
    await client.stop(name)
    assert await read == [*(text for _, text in LOG), "\ufffd"]
    assert await collect(client.text(name, tail=1)) == await collect(client.text(name, index=4)) == ["end \ufffd"]

    def read_blocking() -> list[str]:
        with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
            return list(client.text(name, persistent=True))

    assert await asyncio.to_thread(read_blocking) == [f"{whole}\ufffd"]


async def test_text_refuses_a_json_stream_and_a_missing_one(client: Mainstem, name: str) -> None:
    with pytest.raises(mainstem.NotFoundError):
        await collect(client.text(name))
    await client.create(name)
    with pytest.raises(mainstem.InvalidRequestError, match="Read it with messages"):
        await collect(client.text(name))


@pytest.mark.parametrize("position", [{}, {"offset": "now"}, {"tail": 1}, {"index": 1}], ids=str)
async def test_persistent_read_waits_for_each_new_stream(
    connect: Connect, proxy: Proxy, name: str, position: dict[str, Any]
) -> None:
    client, values, name = connect(), [], f"{name}/grüße=1"
    await client.create(f"{name}0")
    read = asyncio.create_task(collect(connect(proxy.url).messages(name, persistent=True, **position), values))
    await until(lambda: read.done() or waits_of(proxy))
    await client.append_all(name, [0, 1], create=True)
    await received(read, values, 2)
    waits = waits_of(proxy)
    await client.delete(name)
    await until(lambda: read.done() or waits_of(proxy) > waits)
    await client.append(name, 2, create=True)
    await client.stop(name, 3)
    assert await read == [0, 1, 2, 3]


async def test_persistent_read_outlasts_outages(connect: Connect, cluster: Cluster, proxy: Proxy, name: str) -> None:
    client, values, results = connect(), [], []
    expired = mainstem.create_token(private_key=cluster.private_key, streams=name, expires_in_seconds=-100)

    async def token() -> str:
        result = results.pop() if results else cluster.api_key
        if not result:
            raise RuntimeError("no session yet")
        return result

    async def offline(meanwhile: Callable[[], Awaitable[object]]) -> None:
        proxy.handle, requests = proxy.drop, len(proxy.requests)
        for request in proxy.requests:
            if request.transport:
                request.transport.close()
        await meanwhile()
        await until(lambda: read.done() or len(proxy.requests) > requests + 4)
        results.extend([expired, None, None, expired, expired, expired])
        proxy.handle = proxy.forward

    async def replace() -> None:
        await client.delete(name)
        await client.append(name, 2, create=True)

    async def overtake() -> None:
        await client.append(name, "removed")
        await trim(client, name, (await client.info(name)).offset)
        await client.stop(name, 3)

    reader = connect(proxy.url, token=token, token_seconds=0, retry_seconds=0)
    read = asyncio.create_task(collect(reader.messages(name, persistent=True), values))
    steps = [lambda: client.append(name, 0, create=True), lambda: client.append(name, 1), replace, overtake]
    for count, step in enumerate(steps, 1):
        await offline(step)
        await received(read, values, count)
    assert await read == [0, 1, 2, 3]


async def test_persistent_read_repeats_nothing_after_a_mistaken_404(connect: Connect, proxy: Proxy, name: str) -> None:
    client = connect()
    await client.append(name, 0, create=True)
    messages = connect(proxy.url).messages(name, persistent=True)
    assert await anext(messages) == 0
    read = asyncio.create_task(collect(messages))
    for body in ('{"reason":"STREAM_NOT_FOUND"}', "no route"):
        proxy.respond(404, body)
        proxy.requests.clear()
        await until(lambda: read.done() or len(proxy.requests) > 3)
    proxy.handle = proxy.forward
    await client.stop(name, 1)
    assert await read == [1]


async def test_persistent_read_reports_the_errors_that_would_remain(
    connect: Connect, cluster: Cluster, proxy: Proxy, name: str
) -> None:
    def token(streams: str, seconds: int) -> str:
        return mainstem.create_token(private_key=cluster.private_key, streams=streams, expires_in_seconds=seconds)

    for client, kind in [
        (connect(token="wrong"), mainstem.AuthenticationError),
        (connect(token=token(name, -100)), mainstem.TokenExpiredError),
        (connect(token=token("other", 900)), mainstem.PermissionError),
        (connect(f"{cluster.urls[0]}/api"), mainstem.WrongUrlError),
    ]:
        with pytest.raises(kind):
            await collect(client.messages(name, persistent=True))
    client = connect(proxy.url)
    read = asyncio.create_task(collect(client.messages(name, persistent=True)))
    await until(lambda: waits_of(proxy))
    await client.aclose()
    with pytest.raises(mainstem.UnavailableError, match="closed"):
        await read


@pytest.mark.parametrize("persistent", [None, True, False])
async def test_follow_outlasts_outages(connect: Connect, proxy: Proxy, name: str, persistent: bool | None) -> None:
    client, folders = connect(), []

    def follow() -> asyncio.Task[Any]:
        source = connect(proxy.url, retry_seconds=0).follow(f"{name}/", persistent=persistent)
        return asyncio.create_task(collect(source, folders))

    early = follow()
    await received(early, folders, 1)
    proxy.handle, requests = proxy.drop, len(proxy.requests)
    for request in proxy.requests:
        if request.transport:
            request.transport.close()
    late = follow()
    await client.create(f"{name}/new")
    await until(lambda: (early.done() and late.done()) or len(proxy.requests) > requests + 12)
    proxy.handle = proxy.forward
    survivors = {None: [early], True: [early, late], False: []}[persistent]
    await until(lambda: sum(len(folder.streams) for folder in folders) == len(survivors))
    for read in early, late:
        assert read.cancel() if read in survivors else isinstance(read.exception(), mainstem.MainstemError)
    await asyncio.wait([early, late])
