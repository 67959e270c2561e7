"""Notices that the server shuts down. That ends the requests that only wait, and ../attempts/runner.py hands over.

A server first waits for its requests, and only then tells its application. The only earlier sign is the signal. The
handlers of uvicorn and gunicorn lead to a flag of the server, which each thread can read. This module puts itself
before any other handler. Without a handler, it changes nothing.
"""

import asyncio
import functools
import math
import signal
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from types import FrameType
from typing import Any, TypeVar

from ... import _times

T = TypeVar("T")


class _Process:
    has_runs = False


class _Handler:
    called_at = -math.inf

    def __init__(self, of_server: Callable[[int, FrameType | None], object]) -> None:
        self._of_server = of_server

    def __call__(self, number: int, frame: FrameType | None) -> None:
        _Handler.called_at = time.monotonic()
        self._of_server(number, frame)


def watch() -> None:
    """Has an effect only in the main thread."""
    for number in signal.SIGTERM, signal.SIGINT:
        handler = signal.getsignal(number)
        # That of `asyncio.run` is a partial, and is only removed if it is unchanged.
        is_of_python = handler is signal.default_int_handler or isinstance(handler, functools.partial)
        # sse-starlette also finds uvicorn through its handler, and would never end its responses behind another one.
        if callable(handler) and not (is_of_python or isinstance(handler, _Handler)) and _is_exiting(handler) is None:
            with suppress(ValueError):
                signal.signal(number, _Handler(handler))


def has_begun() -> bool:
    return (
        _is_exiting(signal.getsignal(signal.SIGTERM))
        or time.monotonic() - _Handler.called_at < _times.SIGNAL_AGE_SECONDS_MAX
    )


def end_readers_too() -> None:
    """States that this process hands its answers over, so it must not wait for those that it only reads."""
    _Process.has_runs = True


def ends_readers() -> bool:
    return _Process.has_runs and has_begun()


async def until_shutdown(work: Coroutine[Any, Any, T]) -> T | None:
    """Returns the result of work. At a shutdown, it cancels the work and returns None."""
    watch()
    task = asyncio.create_task(work)
    try:
        while not (await asyncio.wait([task], timeout=_times.POLL_SIGNAL_SECONDS))[0]:
            if has_begun():
                return None
        return task.result()
    finally:
        if task.cancel():
            await asyncio.wait([task])
            task.cancelled() or task.exception()


# Returns the flag of the server whose method is the handler, or None if there is no such flag.
def _is_exiting(handler: object) -> bool | None:
    server = getattr(handler, "__self__", None)
    should_exit, alive = getattr(server, "should_exit", None), getattr(server, "alive", None)
    return should_exit if isinstance(should_exit, bool) else not alive if isinstance(alive, bool) else None
