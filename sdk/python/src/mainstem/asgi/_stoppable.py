"""Lets the source of an answer await its cleanup after a stop."""

import asyncio
import gc
import inspect
from collections.abc import AsyncGenerator, AsyncIterable, Iterator
from typing import Any, TypeVar

from .._tasks import keep

T = TypeVar("T")


async def stoppable(source: AsyncIterable[T]) -> AsyncGenerator[T, None]:
    """Wraps the events of a LangGraph graph, so that a stop also ends the graph.

    You need it if the route itself has `yield`, or if an `@app.middleware("http")` runs inside of `Resumable`.
    Without it, the graph would go on calling its model after the stop.

    ```python
    async for event in stoppable(graph.astream(state)):
        yield event
    ```

    You do not need it if a `StreamingResponse` or sse-starlette reads the graph, as in
    `add_langgraph_fastapi_endpoint`.
    """
    # After a disconnect, Starlette cancels each further `await` of a handler, so LangGraph never cancels its nodes.
    # Here the source has its own task, which is cancelled once.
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


async def end_graph(sender: asyncio.Task[Any], seconds: float) -> None:
    """Cancels the task of a response once if it waits for LangGraph, and waits at most this time for its end.

    This serves the routes of libraries, in which nobody can add `stoppable`. Other tasks get only the disconnect,
    because this cancellation ignores the shields of anyio.
    """
    packages = set(_awaiting_packages(sender))
    if packages & {"starlette", "sse_starlette"} and packages & {"langgraph", "langchain_core"}:
        sender.cancel()
        try:
            await asyncio.wait([sender], timeout=seconds)
        except asyncio.CancelledError:
            # The end of the sender cancels its task group. The application must still get the disconnect.
            if not sender.done():
                raise


def _awaiting_packages(task: asyncio.Task[Any]) -> Iterator[str]:
    """Returns the package of each function in which a task waits."""
    awaited: Any = task.get_coro()
    while awaited is not None:
        if inspect.iscoroutine(awaited):
            frame, awaited = awaited.cr_frame, awaited.cr_await
        elif inspect.isasyncgen(awaited):
            frame, awaited = awaited.ag_frame, awaited.ag_await
        else:
            # The awaitable for the next value of a generator has no attribute for this generator.
            frame, awaited = None, next(filter(inspect.isasyncgen, gc.get_referents(awaited)), None)
        if frame:
            yield frame.f_globals.get("__name__", "").partition(".")[0]
