"""What is specific to Python. test/apps has the tests of consumers that all languages share."""

import asyncio
import dataclasses
import pickle
import threading
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from mainstem import InvalidRequestError, Mainstem, MessageInfo, blocking

import times
from cluster import Cluster
from support import Connect, Proxy, until


def test_a_blocking_handler_that_returns_a_coroutine_has_failed(cluster: Cluster, name: str) -> None:
    stop, errors = threading.Event(), []

    async def work() -> None:
        raise AssertionError("Nothing awaits this.")

    def handler(message: object, info: MessageInfo) -> object:
        if message == "second":
            stop.set()
        return work()

    def on_error(error: BaseException, info: MessageInfo) -> None:
        errors.append((type(error), info.index))
        stop.set()

    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        client.append_all(f"{name}/a", ["first", "second"], create=True)
        client.consume(name.replace("/", "-"), f"{name}/*", handler, on_error=on_error, stop=stop)
    assert set(errors) == {(InvalidRequestError, 0)}


def test_blocking_refuses_the_other_kind_of_event(cluster: Cluster) -> None:
    with blocking.Mainstem(cluster.urls) as client, pytest.raises(InvalidRequestError, match=r"threading\.Event"):
        client.consume("never", "never/*", print, stop=asyncio.Event())


async def test_refuses_wrong_arguments(client: Mainstem) -> None:
    stop = threading.Event()
    stop.set()
    with pytest.raises(InvalidRequestError, match=r"asyncio\.Event"):
        await client.consume("never", "never/*", print, stop=stop)
    with pytest.raises(InvalidRequestError, match="lease_seconds"):
        await client.consume("never", "never/*", print, lease_seconds="30")
    with pytest.raises(InvalidRequestError, match="timeout_seconds"):
        await client.consume("never", "never/*", print, timeout_seconds=0)


def test_the_attempt_is_no_field() -> None:
    info = MessageInfo("a", 1, "key", True)
    assert info.attempt == 1
    info.attempt = 2
    assert dataclasses.astuple(info) == ("a", 1, "key", True)
    assert info == pickle.loads(pickle.dumps(info)) == MessageInfo("a", 1, "key", True)


async def test_a_swallowed_timeout_is_a_failure(connect: Connect, name: str) -> None:
    client, stop, calls = connect(), asyncio.Event(), []

    async def handler(message: str, info: MessageInfo) -> None:
        calls.append((message, info.attempt))
        if len(calls) > 1:
            return stop.set()
        try:
            await asyncio.Future()
        except asyncio.CancelledError:
            calls.append("cancelled")

    await client.append_all(f"{name}/a", ["a", "b"], create=True)
    await client.consume(name.replace("/", "-"), f"{name}/*", handler, timeout_seconds=0.05, stop=stop)
    assert calls == [("a", 1), "cancelled", ("a", 2), ("b", 1)]


def test_hung_threads_block_neither_other_streams_nor_the_exit(cluster: Cluster, name: str) -> None:
    times.change(grace=0.01)
    stop, release, threads = threading.Event(), threading.Event(), {}

    def handler(message: int, _: MessageInfo) -> None:
        threads[message] = threading.current_thread()
        if len(threads) == 3:
            stop.set()
        release.wait()

    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        for number in range(3):
            client.append(f"{name}/{number}", number, create=True)
        client.consume(name.replace("/", "-"), f"{name}/*", handler, concurrency=1, timeout_seconds=0.05, stop=stop)
    assert [thread.is_alive() and thread.daemon for thread in threads.values()] == [True] * 3
    release.set()


async def test_the_deepest_message_reaches_its_handler(client: Mainstem, cluster: Cluster, name: str) -> None:
    stop, seen, good = asyncio.Event(), [], ['"]\\', [1]]
    body = "[" * 9999 + "]" * 9999
    headers = {"Authorization": f"Bearer {cluster.api_key}", "Content-Type": "application/json"}
    async with aiohttp.request("PUT", f"{cluster.urls[0]}/v1/stream/{name}/deep", data=body, headers=headers) as put:
        assert put.status == 201
    await client.append(f"{name}/good", good, create=True)

    def handler(message: list[Any], info: MessageInfo) -> None:
        depth = 1
        while message and info.stream.endswith("deep"):
            message, depth = message[0], depth + 1
        seen.append(message or depth)
        if len(seen) == 2:
            stop.set()

    await client.consume(name.replace("/", "-"), f"{name}/*", handler, stop=stop)
    assert seen in ([good, 9998], [9998, good])


@pytest.mark.parametrize("appends", [[[0], [1]], [[0] * 2500, [1]], [[0, 0], *[["x" * 400_000]] * 6]])
async def test_a_stop_finishes_only_the_current_append(
    client: Mainstem, name: str, appends: list[list[object]]
) -> None:
    seen = []

    async def handler(message: object, info: MessageInfo) -> None:
        seen.append(message)
        if info.index == 0:
            task.cancel()
            await asyncio.sleep(0)

    for messages in appends:
        await client.append_all(f"{name}/a", messages, create=True)
    task = asyncio.create_task(client.consume(name.replace("/", "-"), f"{name}/*", handler))
    await asyncio.wait([task])
    assert len(seen) == len(appends[0])


@pytest.mark.parametrize("is_forced", [False, True])
async def test_a_skipped_call_runs_to_its_end_unless_cancelled_twice(
    client: Mainstem, cluster: Cluster, name: str, is_forced: bool
) -> None:
    times.change(grace=0.2)
    gate, events, subscription = asyncio.Event(), [], name.replace("/", "-")

    async def handler(message: str, _: MessageInfo) -> None:
        events.append(message)
        if message == "slow":
            await gate.wait()
            events.append("finished")

    await client.append_all(f"{name}/a", ["slow", "next"], create=True)
    task = asyncio.create_task(client.consume(subscription, f"{name}/*", handler, lease_seconds=6))
    await until(lambda: events)
    url = f"{cluster.urls[0]}/v1/stream/__ds/subscriptions/{subscription}/skip"
    headers = {"Authorization": f"Bearer {cluster.api_key}"}
    async with aiohttp.request("POST", url, json={"stream": f"{name}/a"}, headers=headers) as skip:
        assert skip.status == 200
    await until(lambda: "next" in events)
    task.cancel()
    await asyncio.wait([task], timeout=0.3)
    assert not task.done()
    (task.cancel if is_forced else gate.set)()
    await asyncio.wait([task])
    assert ("finished" in events) != is_forced


async def test_a_failed_probe_hides_no_other_error(proxy: Proxy, connect: Connect) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return web.json_response({"reason": "MALFORMED"}, status=502 if request.method in ("OPTIONS", "HEAD") else 400)

    proxy.handle, client = handle, connect(proxy.url, retry_seconds=0)
    with pytest.raises(InvalidRequestError):
        await client.set_labels("a", {"b": "c"})
    with pytest.raises(InvalidRequestError):
        await client.delete_prefix("a/", block_seconds=60)


async def test_a_failed_batch_leaves_no_changes_in_its_messages(client: Mainstem, name: str) -> None:
    stop, stored = asyncio.Event(), []

    def store(orders: list[dict[str, int]], infos: list[MessageInfo]) -> None:
        for order in orders:
            order["price"] *= 100
        if len(orders) > 2:
            raise ValueError("too many rows")
        stored.extend(order["price"] for order in orders)
        if infos[-1].up_to_date:
            stop.set()

    await client.append_all(f"{name}/a", [{"price": price} for price in (1, 2, 3, 4)], create=True)
    await client.consume_batches(name.replace("/", "-"), f"{name}/*", store, on_error=lambda *_: None, stop=stop)
    assert stored == [100, 200, 300, 400]


async def test_consume_batches_names_the_argument_that_is_wrong(client: Mainstem) -> None:
    with pytest.raises(InvalidRequestError, match=r"^The handler is not callable\."):
        await client.consume_batches("c", "*", None)  # type: ignore[arg-type]
    with pytest.raises(InvalidRequestError, match=r"^batch_size is not"):
        await client.consume_batches("c", "*", print, batch_size=0)


async def test_a_trim_keeps_later_messages_and_a_recreated_stream(client: Mainstem, name: str) -> None:
    stream, stop, keys = f"{name}/订单 100%", asyncio.Event(), []

    async def fill() -> None:
        for messages in ([0], [1], [2, 3]):
            await client.append_all(stream, messages, create=True)

    async def remaining() -> list[object]:
        return [message async for message in client.messages(stream, live=False)]

    def handler(_: object, info: MessageInfo) -> None:
        keys.append(info.key)
        if info.up_to_date:
            stop.set()

    await fill()
    await client.consume(name.replace("/", "-"), f"{name}/*", handler, stop=stop)
    await client.trim(stream, before=1)
    assert await remaining() == [1, 2, 3]
    await client.trim(stream, through=keys[2])
    assert await remaining() == [2, 3]
    await client.delete(stream, key=keys[2])
    assert await remaining() == [2, 3]
    await client.delete(stream, key=keys[3])
    assert await client.info(stream) is None
    await client.trim(stream, through=keys[3])
    await fill()
    await client.trim(stream, through=keys[3])
    await client.delete(stream, key=keys[3])
    assert await remaining() == [0, 1, 2, 3]
    with pytest.raises(InvalidRequestError, match="either"):
        await client.trim(stream)
