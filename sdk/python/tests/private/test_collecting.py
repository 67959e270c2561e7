"""The messages of a user who gets them directly wait for a tick."""

import asyncio
import json
import time
from types import SimpleNamespace

import pytest
from aiohttp import web

from mainstem import ClosedError, Mainstem, Writer, _sharing
from mainstem._chats.run.recording import Recording
from mainstem._writer import InnerWriter

import times
from support import LEASE, Connect, Proxy, collect, until


async def inner_writer(client: Mainstem, name: str, lease_seconds: int, will: object = None) -> InnerWriter:
    return await client._prepare_writer(InnerWriter, name, will, lease_seconds, None, None, None)()


async def write_slowly(writer: Writer, *messages: str) -> None:
    for message in messages:
        writer.write(message)
        await asyncio.sleep(0.001)


def reads(proxy: Proxy) -> list[web.BaseRequest]:
    return [request for request in proxy.requests if request.query.get("live") == "long-poll"]


async def test_only_a_flush_a_full_append_and_the_close_precede_the_tick(
    connect: Connect, proxy: Proxy, name: str
) -> None:
    times.change(tick=1000)
    writer, large = await inner_writer(connect(proxy.url), name, **LEASE), "x" * 200_000
    writer.collect()
    await write_slowly(writer, "a", "b")
    await writer.flush()
    await write_slowly(writer, "c", large)
    await until(lambda: len(proxy.appends()) == 2)
    await write_slowly(writer, "d", "e")
    await writer.close("f", labels={"outcome": "finished"})
    bodies = [json.loads(await request.read()) for request in proxy.appends()]
    assert bodies == [["a", "b"], ["c"], [large], ["d", "e", "f"]]
    assert proxy.appends()[-1].headers["Stream-Labels"] == "outcome=finished"


async def test_an_event_with_an_effect_precedes_the_tick(connect: Connect, proxy: Proxy, name: str) -> None:
    times.change(tick=1000)
    recording, early = Recording(), {"type": "tool-input-available"}
    recording.events = None  # These events are too bare for a history.
    recording.add(early)
    recording.attach(writer := await inner_writer(connect(proxy.url), name, **LEASE))
    await until(lambda: not writer.backlog)
    held = ["a", {"type": "tool-input-delta"}, {"type": "tool-output-available", "preliminary": True}]
    types = ["tool-output-available", "tool-approval-request", "steering-message", "TOOL_CALL_END", "TOOL_CALL_RESULT"]
    events = [*({"type": type} for type in types), 'data: {"type": "TOOL_CALL_RESULT"}\n\n']
    for event in events:
        for record in [*held, event]:
            recording.add(record)
            await asyncio.sleep(0.001)
        await until(lambda: not writer.backlog)
    bodies = [json.loads(await request.read()) for request in proxy.appends()]
    assert bodies == [[early], *([*held, event] for event in events)]
    await recording.close("finished")


async def test_two_answers_share_one_request(
    connect: Connect, proxy: Proxy, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # An append that lasts longer than a tick would be a pause, after which the writers get different ticks.
    monkeypatch.setattr(_sharing, "time", SimpleNamespace(monotonic=lambda: 1000.0, time=time.time))
    times.change(collect=0.5)
    client, count = connect(proxy.url), 0
    writers = [await inner_writer(client, f"{name}/{i}", **LEASE) for i in range(2)]
    for writer in writers:
        writer.collect()
    while not (shared := [request for request in proxy.requests if request.path == "/v1/appends"]):
        assert count < 100
        for writer in writers:
            writer.write(count)
        count += 1
        await until(lambda: not any(writer.backlog for writer in writers))
    assert len(await shared[0].json()) == 2
    for writer in writers:
        await writer.close()
        assert await collect(client.messages(writer.name)) == list(range(count))


async def test_ticks_keep_their_distance_and_only_a_first_append_waits_after_a_pause(
    connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    times.scale(1)
    sharing, start = connect()._local.sharing, time.monotonic()
    for now, is_first, want in (
        (0, True, 0.2),
        (0.15, False, 0.05),
        (0.25, True, 0.15),
        (9, False, 0),
        (9.1, False, 0.1),
    ):
        monkeypatch.setattr(_sharing, "time", SimpleNamespace(monotonic=lambda now=now: start + now))
        assert sharing.next_tick(is_first=is_first) == pytest.approx(want, abs=1e-6)


@pytest.mark.parametrize("end", ["stop", "delete"])
async def test_a_silent_writer_notices_its_end_without_regular_heartbeats(
    connect: Connect, proxy: Proxy, name: str, end: str
) -> None:
    times.change(heartbeat=1000)
    writer = await inner_writer(connect(proxy.url), name, lease_seconds=4000)
    writer.watch()
    await until(lambda: reads(proxy))
    await getattr(connect(), end)(name)
    await until(writer.aborted.is_set)
    assert isinstance(writer.error, ClosedError) == (end == "stop")


async def test_a_writer_that_cannot_read_continues_with_heartbeats(connect: Connect, proxy: Proxy, name: str) -> None:
    async def refuse_reads(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=403) if request.method == "GET" else await proxy.forward(request)

    proxy.handle = refuse_reads
    writer = await inner_writer(connect(proxy.url), name, **LEASE)
    writer.watch()
    await until(lambda: reads(proxy))
    assert await writer.write("a") == 0
    await connect().stop(name)
    await until(writer.aborted.is_set)
    assert len(reads(proxy)) == 1
