"""Tasks that outlive their caller, and waits."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from typing import TypeVar

from . import _times

A = TypeVar("A")
B = TypeVar("B")

_PLACES_MAX = 64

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


class Gate:
    """Keeps a burst of calls from opening a connection for each. Requests get their places in the order of arrival.

    A timeout cancels the waiting requests, which would otherwise time out one group after another.
    """

    def __init__(self) -> None:
        self._running = 0
        self._waiting: deque[asyncio.Future[None]] = deque()

    async def run(self, request: Callable[[], Awaitable[A]], *, is_read: bool) -> A:
        await self._enter()
        has_place = True

        def leave() -> None:
            nonlocal has_place
            if has_place:
                has_place = False
                self._pass_on()

        # A read can wait for the creation of its stream, and must not hold up the others for so long.
        timer = asyncio.get_running_loop().call_later(_times.PLACE_SECONDS if is_read else _times.RETRY_SECONDS, leave)
        try:
            return await request()
        except asyncio.TimeoutError:
            while self._waiting:
                self._waiting.popleft().cancel()
            raise
        finally:
            timer.cancel()
            leave()

    async def _enter(self) -> None:
        if self._running < _PLACES_MAX:
            self._running += 1
            return
        self._waiting.append(turn := asyncio.get_running_loop().create_future())
        try:
            await turn
        except asyncio.CancelledError:
            if not turn.cancelled():
                self._pass_on()
            raise

    def _pass_on(self) -> None:
        while self._waiting:
            if not (turn := self._waiting.popleft()).done():
                turn.set_result(None)
                return
        self._running -= 1
