"""Turns an event or a cancellation into a clean stop."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ..errors import InvalidRequestError
from .handler import Consumer

T = TypeVar("T")


async def until(stop: object, work: Coroutine[Any, Any, None]) -> None:
    """Cancels the work when the event is set, and waits for its end."""
    if stop is None:
        await work
        return
    if not isinstance(stop, asyncio.Event):
        work.close()
        raise InvalidRequestError("stop is no asyncio.Event. Pass one, or cancel the task.")
    task, stopped = asyncio.create_task(work), asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([task, stopped], return_when=asyncio.FIRST_COMPLETED)
    finally:
        stopped.cancel()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    if not task.cancelled():
        task.result()


async def to_its_end(consumer: Consumer, stop: Callable[[], None], steps: Coroutine[Any, Any, T]) -> T:
    """Turns the first cancellation into a clean stop. A second one also cancels the handlers."""
    task = asyncio.create_task(steps)
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        stop()
        try:
            await task
        except Exception as error:
            consumer.report(error)
        raise
    return task.result()
