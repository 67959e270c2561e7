"""Runs the handler of a consumer in threads, for the blocking client."""

import asyncio
import inspect
import queue
import threading
from collections.abc import Callable, Coroutine, Generator
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from typing import Any

from .. import _times
from .._threads import LoopThread, result_of
from ..errors import InvalidRequestError
from .handler import BlockingHandler, OnError

# The arguments of the handler, and the future for its error.
_Call = tuple[object, object, asyncio.Future[Exception | None]]

_NOT_BLOCKING = "The handler is async, or is no function. Pass a function that blocks."


class ThreadedHandler(BlockingHandler):
    """Is an async handler for the loop. Its threads last, because an application can keep a connection in each.

    A call that finds no idle thread starts a daemon thread, so an abandoned call blocks neither others nor the exit.
    """

    def __init__(self, handler: Callable[[Any, Any], object]) -> None:
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise InvalidRequestError(_NOT_BLOCKING)
        self._handler = handler
        self._lock = threading.Lock()  # guards the next fields
        self._idle: list[queue.SimpleQueue[_Call | None]] = []
        self._users = 0

    @contextmanager
    def serving(self, loop: LoopThread) -> Generator[None, None, None]:
        """The threads end after the last of these blocks."""
        with self._lock:
            self._loop, self._context = loop, copy_context()
            self._users += 1
        try:
            yield
        finally:
            with self._lock:
                self._users -= 1
                while self._idle and not self._users:
                    self._idle.pop().put(None)

    async def __call__(self, message: object, info: object) -> None:
        ended: asyncio.Future[Exception | None] = asyncio.get_running_loop().create_future()
        self._loop.callers.call(partial(self._dispatch, (message, info, ended)))
        if error := await ended:
            raise error

    def _dispatch(self, call: _Call) -> None:
        with self._lock:
            calls = self._idle.pop() if self._idle else None
        if calls is None:
            calls = queue.SimpleQueue()
            threading.Thread(target=self._context.copy().run, args=(self._serve, calls), daemon=True).start()
        calls.put(call)

    def _serve(self, calls: "queue.SimpleQueue[_Call | None]") -> None:
        while call := calls.get():
            message, info, ended = call
            error: Exception | None = None
            try:
                if inspect.iscoroutine(result := self._handler(message, info)):  # Its work would never be done.
                    result.close()
                    error = InvalidRequestError(_NOT_BLOCKING)
            except BaseException as cause:  # SystemExit would end the loop.
                error = cause if isinstance(cause, Exception) else RuntimeError(repr(cause))
            with self._lock:
                if self._users:
                    self._idle.append(calls)
                else:
                    calls.put(None)
            self._loop.call(partial(_settle, ended, error))


def in_a_thread(on_error: OnError | None) -> OnError | None:
    """Returns an `on_error` that may block, and may use the client."""
    return (lambda error, info: asyncio.to_thread(on_error, error, info)) if on_error else None


def run_until(
    loop: LoopThread,
    consume: Callable[..., Coroutine[Any, Any, None]],
    handler: Callable[[Any, Any], object],
    stop: threading.Event | None,
) -> None:
    """Runs an async consumer until `stop` or an exception such as KeyboardInterrupt, and waits for its end."""
    if not isinstance(stop, threading.Event | None):
        raise InvalidRequestError("stop is no threading.Event. Pass one, or omit it.")
    threaded, stop, inner = ThreadedHandler(handler), stop or threading.Event(), asyncio.Event()
    with threaded.serving(loop):
        future = loop.start(consume(threaded, stop=inner))
        try:
            while not future.done() and not stop.wait(_times.ACK_SECONDS):
                pass
        finally:
            loop.call(inner.set)
            result_of(future)


def _settle(ended: asyncio.Future[Exception | None], error: Exception | None) -> None:
    if not ended.done():
        ended.set_result(error)
