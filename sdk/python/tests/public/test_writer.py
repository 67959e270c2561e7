import asyncio
import dataclasses
import datetime
import enum
import math
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pydantic
import pytest
from aiohttp import web

from mainstem import (
    ClosedError,
    ConflictError,
    InvalidRequestError,
    LeaseExpiredError,
    NotFoundError,
    UnavailableError,
)

import times
from support import LEASE, WILL, Connect, Model, Proxy, collect, until, values_of


async def test_sends_the_first_message_at_once_and_joins_the_next(connect: Connect, proxy: Proxy, name: str) -> None:
    async with connect(proxy.url).writer(name, lease_seconds=0) as writer:
        gate = proxy.hold()
        results = [writer.write(0)]
        await until(proxy.appends)
        results += [writer.write([i]) for i in range(1, 50)]
        gate.set()
        assert await asyncio.gather(*results) == list(range(50))
        assert len(proxy.appends()) == 2
    assert await collect(connect().messages(name)) == [0, *([i] for i in range(1, 50))]


async def test_stores_each_message_once_although_responses_are_lost(connect: Connect, proxy: Proxy, name: str) -> None:
    proxy.lose_responses()
    async with connect(proxy.url).writer(name, **LEASE) as writer:
        assert [await writer.write(i) for i in range(5)] == list(range(5))
        await writer.close("end")
    assert len(proxy.appends()) == 12
    assert await collect(connect().messages(name)) == [*range(5), "end"]
    with pytest.raises(ClosedError, match="Write before close"):
        await writer.write("late")
    assert not writer.aborted.is_set()


async def test_closes_an_empty_stream_without_its_will(connect: Connect, name: str) -> None:
    async with connect().writer(name, **LEASE):
        pass
    assert await collect(connect().messages(name)) == []


async def test_a_fast_source_waits_for_a_slow_node(connect: Connect, proxy: Proxy, name: str) -> None:
    count = 0

    async def model() -> AsyncIterator[str]:
        nonlocal count
        while count < 40:
            count += 1
            yield f"{count:060000}"

    writer = await connect(proxy.url).writer(name, **LEASE)
    gate = proxy.hold()
    piping = asyncio.create_task(writer.pipe(model()))
    await until(proxy.appends)
    assert count == 18
    gate.set()
    assert await piping == "complete"
    assert max(request.content_length for request in proxy.appends()) <= 128 * 1024
    # The stream needs several responses. The official client returns only the first one.
    assert [int(text[-2:]) async for text in connect().messages(name, live=False)] == list(range(1, 41))


async def test_a_stop_cancels_a_silent_model(connect: Connect, name: str) -> None:
    model = Model("a")
    async with connect().writer(name, **LEASE) as writer:
        piping = asyncio.create_task(writer.pipe(model))
        reading = connect().messages(name)
        assert await anext(reading) == "a"
        assert await connect().stop(name, "stopped")
        assert await piping == "stopped"
    assert model.has_ended and writer.aborted.is_set() and type(writer.error) is ClosedError
    assert await collect(reading) == ["stopped"]
    assert not await connect().stop(name, "again")


async def test_a_stop_before_the_first_token_is_not_lost(connect: Connect, name: str) -> None:
    async with connect().writer(name, **LEASE) as writer:
        await connect().stop(name)
        assert await writer.pipe(values_of("a")) == "stopped"
    assert await collect(connect().messages(name)) == []


async def test_closes_the_response_of_a_model_after_a_stop(connect: Connect, name: str) -> None:
    class Response(Model):
        is_closed = False

        async def close(self) -> None:
            self.is_closed = True

    writer, response = await connect().writer(name, **LEASE), Response()
    await connect().stop(name)
    assert await writer.pipe(response) == "stopped"
    assert response.is_closed


async def test_a_stop_does_not_interrupt_the_cleanup_of_a_model(connect: Connect, name: str) -> None:
    steps = []

    async def model() -> AsyncIterator[str]:
        try:
            # `pipe` waits for such a large message, so it gets the error itself.
            yield "a" * 1_100_000
        finally:
            for step in range(10):
                await asyncio.sleep(0)
                steps.append(step)

    writer = await connect().writer(name, lease_seconds=0)
    await connect().stop(name)
    assert await writer.pipe(model()) == "stopped"
    assert steps == list(range(10))


@pytest.mark.parametrize("error", [ValueError("model"), ClosedError("of another stream")])
async def test_appends_the_will_at_once_if_the_model_fails(connect: Connect, name: str, error: Exception) -> None:
    writer = await connect().writer(name, **LEASE)
    with pytest.raises(type(error)) as raised:
        await writer.pipe(Model("a", error=error))
    assert raised.value is error
    assert await collect(connect().messages(name)) == ["a", WILL]


async def test_appends_the_will_if_the_block_fails_or_is_cancelled(connect: Connect, name: str) -> None:
    client, model = connect(), Model("a")
    with pytest.raises(InvalidRequestError, match="no async iterable"):
        async with client.writer(f"{name}/1", **LEASE) as writer:
            await writer.pipe(["a"])
    with pytest.raises(KeyError):
        async with client.writer(f"{name}/2", **LEASE):
            raise KeyError
    piping = asyncio.create_task((await client.writer(f"{name}/3", **LEASE)).pipe(model))
    await until(lambda: model.is_waiting)
    piping.cancel()
    await asyncio.wait([piping])
    assert piping.cancelled() and model.has_ended
    assert [await collect(client.messages(f"{name}/{i}")) for i in "123"] == [[WILL], [WILL], ["a", WILL]]


async def test_appends_the_will_and_nothing_after_a_rejected_message(connect: Connect, proxy: Proxy, name: str) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=413) if b"large" in await request.read() else await proxy.forward(request)

    proxy.handle = handle
    with pytest.raises(InvalidRequestError, match="413"):
        async with connect(proxy.url).writer(name, **LEASE) as writer:
            await writer.write("a")
            writer.write("large")
            writer.write("b", checkpoint="b")
    assert await collect(connect().messages(name)) == ["a", WILL]


async def test_a_silent_writer_renews_its_lease_until_it_ends(connect: Connect, proxy: Proxy, name: str) -> None:
    async with connect(proxy.url).writer(name, **LEASE):
        await until(lambda: len(proxy.heartbeats()) >= 3)

        async def handle(request: web.BaseRequest) -> web.StreamResponse:
            return await (proxy.hang if "Stream-Lease" in request.headers else proxy.forward)(request)

        proxy.handle, count = handle, len(proxy.heartbeats())
        await until(lambda: len(proxy.heartbeats()) > count)
    await until(lambda: not proxy.open and len(asyncio.all_tasks()) <= 3)
    assert not [task for task in asyncio.all_tasks() if "Writer" in repr(task.get_coro())]


async def test_a_silent_writer_renews_a_ttl_that_is_shorter_than_its_lease(
    connect: Connect, proxy: Proxy, name: str
) -> None:
    times.change(heartbeat=1000)
    await connect(proxy.url).writer(name, lease_seconds=3600, ttl_seconds=1)
    await until(proxy.heartbeats)


async def test_an_expired_lease_is_an_error_and_no_stop(connect: Connect, proxy: Proxy, name: str) -> None:
    writer, model = await connect(proxy.url).writer(name, will=WILL, lease_seconds=1), Model()
    gate = proxy.hold()
    piping = asyncio.create_task(writer.pipe(model))
    assert await collect(connect().messages(name)) == [WILL]
    gate.set()
    writer.write("late")
    with pytest.raises(LeaseExpiredError, match="raise lease_seconds"):
        await piping
    assert model.has_ended


async def test_names_the_remedy_if_the_answer_is_finished(connect: Connect, name: str) -> None:
    client = connect()
    await client.create(name)
    with pytest.raises(ConflictError, match="different closed status"):
        await client.create(name, headers={"stream-closed": "true"})
    await client.stop(name)
    with pytest.raises(ConflictError, match=r"is closed\. Use a new name") as raised:
        await client.writer(name)
    assert (raised.value.status, raised.value.reason) == (409, "CONFIG_MISMATCH")
    assert raised.value.cause_code == "CLOSED"


async def test_names_the_forks_that_keep_a_stream_from_being_created(connect: Connect, proxy: Proxy) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        status, reason = (409, "PATH_SOFT_DELETED") if request.method == "PUT" else (410, "STREAM_GONE")
        return web.json_response({"reason": reason}, status=status)

    proxy.handle = handle
    with pytest.raises(ConflictError):
        await connect(proxy.url).append("a", 1, create=True)


async def test_refuses_a_write_from_another_thread(connect: Connect, name: str) -> None:
    async with connect().writer(name, lease_seconds=0) as writer:
        with pytest.raises(InvalidRequestError, match="another event loop or thread"):
            await asyncio.to_thread(writer.write, "a")
    assert await collect(connect().messages(name)) == []


@pytest.mark.filterwarnings("error::ResourceWarning")
async def test_repeats_a_large_append_whole(connect: Connect, proxy: Proxy) -> None:
    sizes = []

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        sizes.append(len(await request.content.read()))
        return web.Response(status=200 if sizes[1:] else 503, headers={"Stream-Next-Offset": "1"})

    proxy.handle = handle
    await connect(proxy.url).append("a", "a" * 1_100_000)
    assert sizes == [1_100_004] * 2


async def test_does_not_bring_a_deleted_stream_back_through_a_rule(connect: Connect, name: str) -> None:
    client, name = connect(), f"ruled/{name}"
    writer = await client.writer(name, **LEASE)
    await client.delete(name)
    with pytest.raises((NotFoundError, ConflictError)):
        await writer.write("a")
    assert writer.aborted.is_set() and await client.info(name) is None


async def test_leaves_a_new_stream_with_its_name_alone(connect: Connect, proxy: Proxy, name: str) -> None:
    writer, other = await connect(proxy.url).writer(name, **LEASE), connect()
    gate = proxy.hold()
    await other.delete(name)
    await other.append(name, "new", create=True)
    gate.set()
    writer.write("old")
    await writer.aborted.wait()
    assert isinstance(writer.error, ConflictError)
    assert await collect(other.messages(name, live=False)) == ["new"]


async def test_passes_the_stream_to_another_writer(connect: Connect, name: str) -> None:
    async with connect().writer(name, **LEASE) as first:
        first.write("a")
        await first.release()
    async with connect().writer(name, **LEASE) as second:
        assert await second.write("b") == 1
    assert await collect(connect().messages(name)) == ["a", "b"]


async def test_elects_one_writer_although_responses_are_lost(connect: Connect, proxy: Proxy, name: str) -> None:
    proxy.lose_responses()
    writers = [await connect(proxy.url).writer(name, lease_seconds=0) for _ in range(4)]
    claims = await asyncio.gather(*(writer.claim(i) for i, writer in enumerate(writers)))
    assert claims.count(True) == 1
    await writers[claims.index(True)].close()
    assert await collect(connect().messages(name)) == [claims.index(True)]


async def test_the_loser_of_a_claim_starts_no_lease(connect: Connect, proxy: Proxy, name: str) -> None:
    await connect().append(name, "first", create=True)
    async with connect(proxy.url).writer(name, **LEASE) as writer:
        assert not await writer.claim("second")
    assert not proxy.heartbeats() and not (await connect().info(name)).closed


async def test_closing_the_client_ends_its_writers_and_readers(connect: Connect, proxy: Proxy, name: str) -> None:
    client, model = connect(proxy.url), Model()
    piping = asyncio.create_task((await client.writer(name, **LEASE)).pipe(model))
    reading = asyncio.create_task(collect(client.messages(name)))
    await until(lambda: any("live" in request.query for request in proxy.requests))
    proxy.hold()
    appending = asyncio.create_task(client.append(name, "a"))
    await until(proxy.appends)
    await client.aclose()
    results = await asyncio.gather(piping, reading, appending, return_exceptions=True)
    assert [type(result) for result in results] == [UnavailableError] * 3
    assert model.has_ended


async def test_concurrent_appends_keep_their_order(connect: Connect, proxy: Proxy, name: str) -> None:
    proxy.lose_responses()
    client = connect(proxy.url)
    spellings = [f"{name}/ä", f"{name}/%C3%A4", f"{name}/%c3%a4"]
    await asyncio.gather(*(client.append(spellings[i % 3], i, create=True) for i in range(24)))
    assert await collect(client.messages(spellings[0], live=False)) == list(range(24))


async def test_the_cancellation_of_one_append_leaves_the_others(connect: Connect, proxy: Proxy, name: str) -> None:
    client, gate = connect(proxy.url), proxy.hold()
    appends = [asyncio.create_task(client.append(name, i, create=True)) for i in range(24)]
    await until(proxy.appends)
    appends[0].cancel()
    gate.set()
    assert await asyncio.gather(*appends[1:]) == list(range(1, 24))


async def test_returns_its_own_number_after_a_lost_response(connect: Connect, proxy: Proxy, name: str) -> None:
    other = connect()
    await other.create(name)
    proxy.lose_responses(lambda: other.append(name, "other"))
    assert await connect(proxy.url).append(name, "mine") == 0
    assert await collect(other.messages(name, live=False)) == ["mine", "other"]


async def test_appends_continue_after_a_failure_and_a_new_creation(connect: Connect, name: str) -> None:
    client = connect()
    with pytest.raises(NotFoundError):
        await client.append(f"ruled/{name}", 0, create=False)
    with pytest.raises(NotFoundError):
        await client.append(name, 0)
    assert await client.append_all(name, iter([1, 2]), create=True, ttl_seconds=600) == 0
    assert [entry.ttl_seconds async for entry in client.list(name)] == [600]
    await client.delete(name)
    await client.delete(name)
    assert await client.append(name, 3, create=True) == 0
    assert await client.append_all(name, []) is None


async def test_models_and_dataclasses_are_messages(connect: Connect, name: str) -> None:
    class Token(pydantic.BaseModel):
        text_delta: str = pydantic.Field(alias="textDelta")

    @dataclasses.dataclass
    class Event:
        token: Token
        at: datetime.date
        id: uuid.UUID
        role: enum.Enum

    event = Event(Token(textDelta="💥"), datetime.date(2030, 1, 2), uuid.UUID(int=0), enum.Enum("Role", {"A": "a"}).A)
    await connect().append_all(name, [event, None, "\ud83d"], create=True)
    plain = {"token": {"textDelta": "💥"}, "at": "2030-01-02", "id": str(event.id), "role": "a"}
    assert await collect(connect().messages(name, live=False)) == [plain, None, "\ud83d"]


@pytest.mark.parametrize(
    ("message", "text"),
    [(b"H", "Decode them"), ({"a": [bytearray()]}, "Decode them"), (math.nan, "no JSON"), ({1}, "type set")],
)
async def test_rejects_what_json_cannot_hold(connect: Connect, name: str, message: Any, text: str) -> None:
    writer = await connect().writer(name, **LEASE)
    with pytest.raises(InvalidRequestError, match=text):
        await writer.pipe(values_of("a", message))
    assert await collect(connect().messages(name)) == ["a", WILL]


async def test_pipe_writes_nothing_after_release(connect: Connect, name: str) -> None:
    writer = await connect().writer(name, **LEASE)
    await writer.release()
    with pytest.raises(ClosedError, match="Write before close"):
        await writer.pipe(values_of("late"))
    assert await collect(connect().messages(name, live=False)) == []
