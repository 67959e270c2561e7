"""The body of a response on its way to the server: its cost, its keep-alives and its end."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator

import pytest

from mainstem import _times
from mainstem._chats.routes.applications import response_of
from mainstem._chats.routes.responses import BrokenResponseError, KeepAlive, Reply


async def test_chunks_share_one_task_and_one_timer(monkeypatch: pytest.MonkeyPatch) -> None:
    loop, tasks, timers = asyncio.get_running_loop(), set(), []
    call_at = loop.call_at

    async def body() -> AsyncGenerator[bytes, None]:
        for _ in range(100):
            tasks.add(asyncio.current_task())
            yield b"a"

    with monkeypatch.context() as patch:
        patch.setattr(_times, "KEEP_ALIVE_SECONDS", 7200)
        patch.setattr(loop, "call_at", lambda *args, **more: timers.append(call_at(*args, **more)) or timers[-1])
        chunks = [chunk async for chunk in response_of(Reply(200, body=body()))]
    own = [timer for timer in timers if timer.when() > loop.time() + 3600]
    assert (len(chunks), len(tasks), [timer.cancelled() for timer in own]) == (100, 1, [True])


async def test_silence_has_keep_alives_and_an_error_follows_the_last_chunk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_times, "KEEP_ALIVE_SECONDS", 0.01)
    goes_on = asyncio.Event()

    async def body() -> AsyncGenerator[bytes, None]:
        await goes_on.wait()
        yield b"a"
        raise BrokenResponseError

    chunks = aiter(response_of(Reply(200, body=body(), keep_alive=KeepAlive(None))))
    assert [await anext(chunks) for _ in range(3)] == [b": keep-alive\n\n"] * 3
    monkeypatch.setattr(_times, "KEEP_ALIVE_SECONDS", 7200)
    goes_on.set()
    assert await anext(chunks) == b"a"
    with pytest.raises(BrokenResponseError):
        await anext(chunks)


@pytest.mark.parametrize("turns", [0, 5])
@pytest.mark.parametrize("is_silent", [False, True])
async def test_body_is_at_most_one_chunk_ahead_and_ends_with_its_response(turns: int, is_silent: bool) -> None:
    ended, count = asyncio.Event(), 0

    async def body() -> AsyncGenerator[bytes, None]:
        nonlocal count
        try:
            while not (count and is_silent):
                count += 1
                yield b"a"
            await asyncio.Event().wait()
        finally:
            ended.set()

    chunks = response_of(Reply(200, body=body()))._chunks
    await anext(chunks)
    for _ in range(turns):
        await asyncio.sleep(0)
    await chunks.aclose()
    await ended.wait()
    assert count <= 2


async def test_body_that_swallows_its_cancellation_ends_at_its_next_chunk() -> None:
    waits, ended = asyncio.Event(), asyncio.Event()

    async def body() -> AsyncGenerator[bytes, None]:
        try:
            waits.set()
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
            yield b"late"
        finally:
            ended.set()

    source = body()  # Without a reference, the garbage collector could end it.
    chunks = response_of(Reply(200, body=source, keep_alive=KeepAlive(None)))._chunks
    await anext(chunks)
    await waits.wait()
    await chunks.aclose()
    await ended.wait()
