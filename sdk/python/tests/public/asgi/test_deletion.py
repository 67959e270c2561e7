"""A run whose chat is deleted sends the store no further text, once it can know of the deletion."""

import asyncio
from collections.abc import Callable

import pytest
from aiohttp import web
from test_answer import Site, saying, text_in
from workers import eventually

from mainstem import Chats

import times
from support import Connect, Proxy

pytestmark = pytest.mark.usefixtures("errors")


async def texts_sent(proxy: Proxy, first: int, *texts: str) -> list[str]:
    """Waits for the end of all runs, and returns the last segment of each later request that has one of the texts."""
    await eventually(lambda: not times.has_runs())
    requests = [(request, f"{request.headers} {await request.read()!r}") for request in proxy.requests[first:]]
    return [request.path.split("/")[-1] for request, whole in requests if any(text in whole for text in texts)]


def refuse_appends(proxy: Proxy, respond: Callable[[], web.Response]) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        await request.read()
        is_append = request.method == "POST" and "/answers/" in request.path
        return respond() if is_append else await proxy.forward(request)

    proxy.handle = handle


async def has_stored(site: Site, text: str) -> bool:
    streams = [stream.name async for stream in site.client.list(f"{site.name}/answers/")]
    return bool(streams) and text in str((await site.client.page(streams[0], limit=100)).messages)


@pytest.mark.parametrize("block_seconds", [None, 600])
@pytest.mark.parametrize("has_jobs", [False, True])
@pytest.mark.parametrize("finishes", [False, True])
async def test_deletion_by_another_server_gets_no_end(
    connect: Connect, proxy: Proxy, block_seconds: int | None, has_jobs: bool, finishes: bool
) -> None:
    if finishes:
        # Only the close of the stream shows the deletion.
        times.change(heartbeat=1000, writer_pause=1000)
    site, gate = Site(connect(proxy.url), has_jobs), asyncio.Event()
    asked = site.ask("q=private title", saying("secret", gate))
    await eventually(lambda: has_stored(site, "secret"))
    first = len(proxy.requests)
    await Chats(connect()).delete(site.name, block_seconds=block_seconds)
    if finishes:
        gate.set()
    await asyncio.gather(asked, *site.jobs)
    assert await texts_sent(proxy, first, "secret", "private") == []
    assert [stream async for stream in site.client.list(site.folder)] == []


@pytest.mark.parametrize("has_jobs", [False, True])
async def test_deletion_gets_no_end_after_a_late_stop_has_created_the_stream_again(
    connect: Connect, proxy: Proxy, has_jobs: bool
) -> None:
    # A live read would see the deletion itself.
    times.change(writer_pause=1000)
    site, changed = Site(connect(proxy.url), has_jobs), asyncio.Event()
    asked = site.ask("q", saying("secret", asyncio.Event()))
    await eventually(lambda: has_stored(site, "secret"))
    other = connect()
    [name] = [stream.name async for stream in other.list(f"{site.name}/answers/")]

    # The writer must not see the moment in which its stream is missing.
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        await request.read()
        await changed.wait()
        return await proxy.forward(request)

    proxy.handle, first = handle, len(proxy.requests)
    await Chats(other).delete(site.name)
    await Chats(other).stop(site.name, answer_id=name.rpartition("/")[2])
    assert await other.info(name)
    changed.set()
    await asyncio.gather(asked, *site.jobs)
    assert await texts_sent(proxy, first, "secret") == []


async def test_deletion_by_the_same_server_discards_the_waiting_events(connect: Connect, proxy: Proxy) -> None:
    times.change(tick=1000, heartbeat=1000, writer_pause=1000)
    site = Site(connect(proxy.url))
    asked = site.ask("q", saying("secret", asyncio.Event()))
    await eventually(lambda: text_in(asked.body))
    await site.chats.delete(site.name)
    assert b'"abort"' in (await asked).body
    assert await texts_sent(proxy, 0, "secret") == []


async def test_blocked_append_ends_the_run_like_a_deletion(connect: Connect, proxy: Proxy) -> None:
    site = Site(connect(proxy.url))
    refuse_appends(proxy, lambda: web.json_response({"reason": "FOLDER_BLOCKED", "detail": "blocked"}, status=409))
    assert b'"abort"' in (await site.ask("q", saying("secret", asyncio.Event()))).body
    assert "log" not in await texts_sent(proxy, 0, "secret")


@pytest.mark.parametrize("finishes", [False, True])
async def test_run_whose_writer_has_failed_looks_for_a_deletion(
    connect: Connect, proxy: Proxy, errors: list[object], finishes: bool
) -> None:
    if finishes:
        times.change(watch=1000)
    site, gate = Site(connect(proxy.url)), asyncio.Event()
    refuse_appends(proxy, lambda: web.json_response({"reason": "FORBIDDEN", "detail": "no"}, status=403))
    asked = site.ask("q", saying("secret", gate))
    await eventually(lambda: errors)
    errors.clear()
    await Chats(connect()).delete(site.name)
    if finishes:
        gate.set()
    await asked
    assert "log" not in await texts_sent(proxy, 0, "secret")


async def test_answer_stays_in_the_history_if_only_its_stream_is_deleted(connect: Connect) -> None:
    site = Site(connect())
    await site.ask("q1", saying("one"))
    asked = site.ask("q2", saying("seen", asyncio.Event()))

    async def running() -> list[str]:
        return [stream.name async for stream in site.client.list(f"{site.name}/answers/") if not stream.closed]

    async def has_text() -> bool:
        return "seen" in str([(await site.client.page(name, limit=100)).messages for name in await running()])

    await eventually(has_text)
    await site.client.delete((await running())[0])
    await asked
    await eventually(lambda: not times.has_runs())
    assert "seen" in str((await site.chats.history(site.name)).messages[-1])
