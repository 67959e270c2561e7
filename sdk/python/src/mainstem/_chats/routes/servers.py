"""Finds the server that runs this process, and reads its state. No server has an interface for this.

The owner of the handler for SIGTERM is uvicorn or a worker of gunicorn, unless the application has replaced it. The
stack of the main thread leads to the same objects, and to those of Hypercorn and Celery. A server that only runs beside
the main program is not on this stack. If a later version renames something, this module finds nothing.
"""

import copy
import inspect
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Any

# The functions whose variables have a server, or a coroutine that waits for one.
_VARIABLES = {
    ("asyncio.runners", "run"): ("coro", "main"),
    ("taskgroup.runners", "run"): ("coro",),
    ("celery.worker.worker", "start"): ("self",),
    ("gunicorn.workers.base", "init_process"): ("self",),
    ("hypercorn.asyncio.run", "worker_serve"): ("context",),
    ("uvicorn.server", "serve"): ("self",),
}
# CLOSE and TERMINATE of celery.bootsteps.
_CELERY_ENDING = (2, 3)


class _Stack:
    values: tuple[Any, ...] = ()


class _Request:
    """Stands for a request among the tasks of uvicorn, which cancels them after its own timeout."""

    def cancel(self, *_: object, **__: object) -> None:
        pass


def look() -> set[str]:
    """Remembers the servers on the stack, and returns the names of its modules. Call it in the main thread."""
    frames, frame = [], inspect.currentframe()
    while frame := frame and frame.f_back:
        frames.append(frame)
    _Stack.values = tuple(value for one in frames for value in _values_of(one))
    return {str(one.f_globals.get("__name__")) for one in frames}


def is_known(handler: object) -> bool:
    """Reports whether `is_ending` shows the calls of this signal handler."""
    owner = getattr(handler, "__self__", None)
    return _is_uvicorn(owner) or _is_gunicorn(owner)


def is_found() -> bool:
    return any(_is_uvicorn(one) or _is_gunicorn(one) or hasattr(one, "terminated") for one in _servers())


def is_ending() -> bool:
    """Reports whether the server has begun to end, for any reason."""
    servers = list(_servers())
    if uvicorn := next(filter(_is_uvicorn, servers), None):
        # At its limit of requests, it sets no flag. Unlike the other workers of gunicorn, it outlives its parent.
        listeners = getattr(uvicorn, "servers", None) or ()
        return uvicorn.should_exit or any(not listener.is_serving() for listener in listeners)
    if worker := next(filter(_is_gunicorn, servers), None):
        return not worker.alive or (getattr(worker, "pid", None) == os.getpid() and worker.ppid != os.getppid())
    if celery := next(filter(_is_celery, servers), None):
        # SIGHUP and `celery control shutdown` end it without SIGTERM.
        return celery.blueprint.state in _CELERY_ENDING
    return any(server.terminated.is_set() for server in servers if hasattr(server, "terminated"))


def can_cancel_receive() -> bool:
    """After a cancelled `receive`, the ASGI worker of gunicorn reports a disconnect, which would end a stream."""
    return "gunicorn.workers.gasgi" not in sys.modules


@contextmanager
def as_request() -> Iterator[None]:
    """Lets uvicorn wait at its end. Without a lifespan, it would end the process directly after its last request."""
    uvicorn, request = next(filter(_is_uvicorn, _servers()), None), _Request()
    tasks: set[object] = getattr(getattr(uvicorn, "server_state", None), "tasks", set())
    tasks.add(request)
    try:
        yield
    finally:
        tasks.discard(request)


@contextmanager
def heartbeat() -> Iterator[Callable[[], None]]:
    """Returns a function that keeps gunicorn from killing this worker. An ending worker no longer does this itself."""
    worker, sign = next(filter(_is_gunicorn, _servers()), None), None
    # The worker closes its file before it waits for its threads.
    with suppress(AttributeError, OSError, ValueError):
        if worker and worker.pid == os.getpid():
            own = copy.copy(worker.tmp)
            own._tmp = os.fdopen(os.dup(worker.tmp.fileno()), "wb", 0)
            sign = own

    def beat() -> None:
        if sign:
            with suppress(OSError):
                sign.notify()

    try:
        yield beat
    finally:
        if sign:
            sign.close()


def _servers() -> Iterator[Any]:
    yield getattr(signal.getsignal(signal.SIGTERM), "__self__", None)
    for value in _Stack.values:
        if not inspect.iscoroutine(value):
            yield value
        while inspect.iscoroutine(value) and (frame := value.cr_frame):
            yield from _values_of(frame)
            value = value.cr_await


def _values_of(frame: FrameType) -> list[Any]:
    names = _VARIABLES.get((frame.f_globals.get("__name__", ""), frame.f_code.co_name), ())
    return [frame.f_locals.get(name) for name in names]


def _is_uvicorn(server: object) -> bool:
    return isinstance(getattr(server, "should_exit", None), bool)


def _is_celery(server: object) -> bool:
    return hasattr(getattr(server, "blueprint", None), "state")


def _is_gunicorn(server: object) -> bool:
    return isinstance(getattr(server, "alive", None), bool)
