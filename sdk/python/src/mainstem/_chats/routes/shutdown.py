"""Notices that the server shuts down. That ends the requests that only wait, and ../attempts/runner.py hands over.

A server first waits for its requests, and only then tells its application. servers.py reads an earlier sign from
uvicorn, gunicorn and Hypercorn. For any other server, this module puts itself before the handler of the signal.
Granian is one of these. Its parent also sends SIGTERM at each limit, and its process lasts until the end of the
lifespan, or of a thread that is no daemon.

A model that still runs in a thread after its answer has ended delays the shutdown by at most five seconds.
"""

import asyncio
import functools
import math
import os
import signal
import threading
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from types import FrameType
from typing import Any, TypeVar

from ... import _times
from ..._tasks import keep, unless
from . import servers

T = TypeVar("T")

# A process ignores this signal by default, and no server uses it.
# In Hypercorn and Granian, the blocking class reaches the main thread with it, unless the program handles it.
_LOOK_AGAIN = getattr(signal, "SIGURG", None)


class _Process:
    has_runs = False
    # The calls of `delay_exit` whose work has not ended.
    delays: set[object] = set()  # noqa: RUF012
    # SIGTERM ends the process after these calls.
    is_terminated = False


class _Handler:
    called_at = -math.inf

    def __init__(self, of_server: Callable[[int, FrameType | None], object]) -> None:
        self._of_server = of_server

    def __call__(self, number: int, frame: FrameType | None) -> None:
        _Handler.called_at = time.monotonic()
        self._of_server(number, frame)


def watch() -> None:
    """Prepares `has_begun`. Only the main thread can do this, so another thread asks it, if that is possible."""
    main = threading.main_thread()
    # Other threads cannot set a handler, except for the greenlets of the main thread.
    with suppress(ValueError):
        if threading.current_thread() is main:
            _add_handlers(servers.look())
        elif _LOOK_AGAIN and signal.getsignal(_LOOK_AGAIN) is _look_again and main.ident and main.is_alive():
            signal.pthread_kill(main.ident, _LOOK_AGAIN)
        for number in signal.SIGTERM, signal.SIGINT:
            _wrap_handler(number)


def has_server() -> bool:
    """Reports whether `has_begun` can see the end of a server. A script and a serverless function have none."""
    watch()
    return servers.is_found() or isinstance(signal.getsignal(signal.SIGTERM), _Handler)


def has_begun() -> bool:
    return servers.is_ending() or time.monotonic() - _Handler.called_at < _times.SIGNAL_AGE_SECONDS_MAX


def delay_exit(work: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Keeps the server from ending this process before the work. The work must end by itself after `has_begun`."""

    async def delay() -> None:
        task = asyncio.create_task(work())
        _Process.delays.add(task)
        try:
            with servers.as_request(), servers.heartbeat() as beat:
                while not (await asyncio.wait([task], timeout=_times.POLL_SIGNAL_SECONDS))[0]:
                    watch()
                    if has_begun():
                        beat()
        finally:
            task.cancel()
            _Process.delays.discard(task)
            if _Process.is_terminated:
                os.kill(os.getpid(), signal.SIGTERM)

    keep(asyncio.create_task(delay()))


def end_readers_too() -> None:
    """States that this process hands its answers over, so it must not wait for those that it only reads."""
    _Process.has_runs = True


def ends_readers() -> bool:
    return _Process.has_runs and has_begun()


async def until_shutdown(work: Coroutine[Any, Any, T]) -> T | None:
    """Returns the result of work. At a shutdown, it cancels the work and returns None."""
    watch()
    return await unless(has_begun, _times.POLL_SIGNAL_SECONDS, work)


def _add_handlers(modules: set[str]) -> None:
    # These servers begin after the import of the application, and run no blocking view in the main thread.
    is_importing = not modules.isdisjoint(("granian._internal", "hypercorn.utils"))
    if _LOOK_AGAIN and is_importing and signal.getsignal(_LOOK_AGAIN) is signal.SIG_DFL:
        signal.signal(_LOOK_AGAIN, _look_again)
    # When its first worker has ended, Hypercorn sends SIGTERM to the others, which have no handler.
    if "hypercorn.asyncio.run" in modules and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _Handler(_terminate))


def _wrap_handler(number: int) -> None:
    handler = signal.getsignal(number)
    # That of `asyncio.run` is a partial, and is only removed if it is unchanged.
    is_of_python = handler is signal.default_int_handler or isinstance(handler, functools.partial)
    # sse-starlette also finds uvicorn through its handler, and would never end its responses behind another one.
    if callable(handler) and not (is_of_python or isinstance(handler, _Handler) or servers.is_known(handler)):
        signal.signal(number, _Handler(handler))


def _look_again(_: int, __: FrameType | None) -> None:
    watch()


def _terminate(number: int, _: FrameType | None) -> None:
    _Process.is_terminated = True
    if not _Process.delays:
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)


# A process that a tool has forked has no runs.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_Process.delays.clear)
