"""A source that can await its cleanup after a stop."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterable
from typing import TypeVar

from .._tasks import keep

T = TypeVar("T")


async def stoppable(source: AsyncIterable[T]) -> AsyncGenerator[T, None]:
    """Returns the values of a source that needs to await its cleanup, such as `astream` of LangGraph.

    After a disconnect, Starlette cancels each further `await` of a handler. LangGraph then never cancels its nodes,
    and the model runs on. Here the source has its own task, which is cancelled once.
    """
    queue: asyncio.Queue[tuple[T] | None] = asyncio.Queue()

    async def copy() -> None:
        try:
            async for value in source:
                queue.put_nowait((value,))
                await queue.join()
        finally:
            if close := getattr(source, "aclose", None):
                await close()

    copying = keep(asyncio.create_task(copy()))
    copying.add_done_callback(lambda _: queue.put_nowait(None))
    try:
        while item := await queue.get():
            yield item[0]
            queue.task_done()
        copying.result()
    finally:
        copying.cancel()
