"""Takes the values of a source until its answer ends, and then closes the source."""

import asyncio
import inspect
from collections.abc import AsyncIterable, Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager, suppress

from . import _times


async def pull(
    source: AsyncIterable[object],
    take: Callable[[object], Awaitable[object] | None],
    ended: asyncio.Event,
    is_ending: Callable[[], bool] = lambda: False,
    goes_on: Callable[[], bool] = lambda: False,
    late_seconds: float | None = None,
) -> None:
    """Passes each value to `take`. After `ended`, it cancels the source once, and waits for its cleanup.

    It raises the exception of the source or of `take`, unless `ended` is set.
    `is_ending` says that `take` has scheduled the end with `call_soon`. The source then gets no further than its next
    wait. Otherwise it runs for a few more passes of the event loop, in which it can send a request.
    While `goes_on` holds after `ended`, it takes further values, for at most `late_seconds`.
    """
    is_closing = False

    def interrupt() -> None:
        nonlocal is_closing
        if ended.is_set() and not is_closing:
            is_closing = True
            copying.cancel()

    # The source runs in one task from its first value to its cleanup, as the cancel scopes of anyio require.
    async def copy() -> None:
        nonlocal is_closing
        values = aiter(source)
        try:
            while not ended.is_set() or goes_on():
                try:
                    value = await anext(values)
                except StopAsyncIteration:
                    return
                if pause := take(value):
                    await pause
                if is_ending():
                    asyncio.get_running_loop().call_soon(interrupt)
        finally:
            is_closing = True
            for part in _parts_of(source, values):
                await close(part)

    copying, ending = asyncio.create_task(copy()), asyncio.create_task(ended.wait())
    copying.add_done_callback(lambda task: task.cancelled() or task.exception())
    try:
        await asyncio.wait([copying, ending], return_when=asyncio.FIRST_COMPLETED)
        if goes_on():
            await asyncio.wait([copying], timeout=late_seconds)
        # If the copy has noticed the end itself, a cancellation would interrupt the cleanup of the source.
        if is_closing:
            await asyncio.wait([copying], timeout=_times.CLEANUP_SECONDS)
    finally:
        copying.cancel()
        ending.cancel()
        await asyncio.wait([copying, ending])
    if not ended.is_set():
        copying.result()
    elif copying.cancelled():
        # Until then, the task keeps its exception, whose frames lead back to the task and to the messages of the model.
        with suppress(asyncio.CancelledError):
            copying.result()


async def close(source: object) -> None:
    method = getattr(source, "aclose", None) or getattr(source, "close", None)
    if method and inspect.isawaitable(closing := method()):
        await closing


@contextmanager
def values_of(source: Iterable[object]) -> Iterator[Iterator[object]]:
    """Returns the iterator of a blocking source, and closes both at the end of the block."""
    values = iter(source)
    try:
        yield values
    finally:
        for part in _parts_of(source, values):
            if method := getattr(part, "close", None):
                method()


# The streams of the OpenAI and Anthropic packages end their request only in `close`.
def _parts_of(source: object, values: object) -> tuple[object, ...]:
    return (values,) if values is source else (values, source)
