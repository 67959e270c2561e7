"""Tasks that outlive their caller, and waits."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

A = TypeVar("A")
B = TypeVar("B")

# The event loop has only weak references to its tasks.
_tasks: set[asyncio.Task[None]] = set()


def keep(task: asyncio.Task[None]) -> asyncio.Task[None]:
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


async def kept_tasks(seconds: float) -> None:
    """Waits at most this time for the tasks of the running event loop."""
    if tasks := [task for task in _tasks.copy() if task.get_loop() is asyncio.get_running_loop()]:
        await asyncio.wait(tasks, timeout=seconds)


async def is_set_within(seconds: float | None, event: asyncio.Event) -> bool:
    if seconds is None:
        return await event.wait()
    # Before Python 3.12, `wait_for` loses a cancellation that arrives together with the event.
    waiting = asyncio.create_task(event.wait())
    try:
        await asyncio.wait([waiting], timeout=seconds)
    finally:
        waiting.cancel()
    return event.is_set()


async def unless(condition: Callable[[], bool], seconds: float, work: Awaitable[A]) -> A | None:
    """Returns the result of work. It checks the condition at this interval, and then cancels the work."""
    task = asyncio.ensure_future(work)
    try:
        while not (await asyncio.wait([task], timeout=seconds))[0]:
            if condition():
                return None
        return task.result()
    finally:
        if task.cancel():
            await asyncio.wait([task])
            task.cancelled() or task.exception()


async def both(first: Awaitable[A], second: Awaitable[B]) -> tuple[A, B]:
    """Runs two steps at the same time. Unlike `gather`, it raises an error only when neither is running."""
    a, b = await asyncio.gather(first, second, return_exceptions=True)
    if isinstance(a, BaseException):
        raise a
    if isinstance(b, BaseException):
        raise b
    return a, b
