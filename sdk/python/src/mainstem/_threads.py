"""The event loop of the blocking client, in a thread of the operating system.

With gevent, `threading.Thread` is a greenlet. All other greenlets would then see a running event loop, in which Django
refuses each query. So the loop gets a real thread, and leaves all objects of the application to the thread of gevent.
"""

import _queue
import _thread
import asyncio
import os
import queue
import sys
import threading
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from contextlib import aclosing, closing, suppress
from contextvars import copy_context
from functools import partial
from typing import Any, ParamSpec, TypeVar

from . import _times
from ._client import Mainstem
from ._connection import closed_client, keep_forever
from .errors import InvalidRequestError

P = ParamSpec("P")
T = TypeVar("T")
Serve = Callable[[asyncio.AbstractEventLoop], None]


class _Threads:
    """The callers are threads."""

    def start(self, serve: Serve) -> asyncio.AbstractEventLoop:
        loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=serve, args=(loop,), name="mainstem", daemon=True)
        self._thread.start()
        return loop

    def join(self) -> None:
        self._thread.join()

    def call(self, function: Callable[[], object]) -> None:
        """Lets the loop call a function that uses futures, events or queues of the callers."""
        function()

    def call_blocking(self, function: Callable[[], object]) -> None:
        threading.Thread(target=function, daemon=True).start()


class _Greenlets:
    """The callers are the greenlets of one thread."""

    def __init__(self) -> None:
        self._gevent = sys.modules["gevent"]
        self._hub = self._gevent.get_hub()
        self._ended = threading.Event()

    def start(self, serve: Serve) -> asyncio.AbstractEventLoop:
        # Each thread has its own hub, and a selector belongs to the hub of the thread that has created it.
        loops: _queue.SimpleQueue[asyncio.AbstractEventLoop | Exception] = _queue.SimpleQueue()

        def run() -> None:
            self._native_id = _thread.get_native_id()
            try:
                loop = asyncio.new_event_loop()
            except Exception as error:
                return loops.put(error)
            loops.put(loop)
            try:
                return serve(loop)
            finally:
                self._gevent.get_hub().destroy()
                self.call(self._end)

        _native("start_new_thread")(run, ())
        if isinstance(loop := loops.get(), Exception):
            raise loop
        # Without a watcher, gevent takes a wait for another thread for a deadlock.
        self._watcher = self._hub.loop.async_()
        self._watcher.start(lambda: None)
        return loop

    def join(self) -> None:
        # A finalizer can run in the hub, which cannot wait, or in another thread.
        if self._gevent.get_hub() is self._hub is not self._gevent.getcurrent():
            self._ended.wait()
            # The thread takes a lock of greenlet as it exits. A child that is forked at that moment would hang.
            while os.path.exists(f"/proc/self/task/{self._native_id}"):
                self._gevent.sleep(_times.THREAD_EXIT_SECONDS)

    def call(self, function: Callable[[], object]) -> None:
        self._hub.loop.run_callback_threadsafe(self._gevent.spawn_raw, function)

    call_blocking = call

    def _end(self) -> None:
        self._watcher.close()
        self._ended.set()


class LoopThread:
    """The thread begins with the first work."""

    def __init__(self, client: Mainstem) -> None:
        self.callers = _Greenlets() if _has_greenlets() else _Threads()
        self._client = client
        self._pid = os.getpid()
        # It guards the next fields, so that no work arrives after the stop. Finalizers and signal handlers can use the
        # client while their thread has the lock.
        self._lock = _thread.RLock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._is_stopped = False
        # The functions that the loop has not called, and whether its timer will do so. One queue keeps their order.
        self._deferred: deque[Callable[[], object]] = deque()
        self._has_timer = False
        # The loop has only weak references. The task of an abandoned iterator must live until it is cancelled.
        self._tasks: set[asyncio.Task[Any]] = set()

    def submit(self, function: Callable[[], object]) -> None:
        """Lets the loop call a function, or raises an error."""
        if self._pid != os.getpid():
            raise _inherited("writer")
        with self._lock:
            if self._is_stopped:
                raise closed_client()
            if not self._loop:
                self._loop = self.callers.start(self._serve)
            self._deferred.append(partial(copy_context().run, function))
            self._loop.call_soon_threadsafe(self._call_deferred)

    def defer(self, function: Callable[[], object]) -> None:
        """Like `submit`, but a busy client collects the functions. Waking the loop costs more than a token."""
        with self._lock:
            if self._has_timer and not self._is_stopped and self._pid == os.getpid():
                self._deferred.append(partial(copy_context().run, function))
                return
            self.submit(function)
            self._has_timer = True
            self.call(self._on_timer)

    def call(self, function: Callable[[], object]) -> None:
        """Lets the loop call a function, unless the loop is closed or belongs to the parent process."""
        if self._loop and self._pid == os.getpid():
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(function)

    def start(self, work: Coroutine[Any, Any, T]) -> Future[T]:
        future: Future[T] = Future()
        tasks: list[asyncio.Task[T]] = []

        def begin() -> None:
            tasks.append(asyncio.create_task(work))
            self._tasks.add(tasks[0])
            tasks[0].add_done_callback(self._tasks.discard)
            tasks[0].add_done_callback(partial(self.settle, future))

        def on_done(done: Future[T]) -> None:
            if done.cancelled():
                self.call(lambda: tasks[0].cancel())

        try:
            self.submit(begin)
        except BaseException:
            work.close()
            raise
        future.add_done_callback(on_done)
        return future

    def settle(self, future: Future[T], source: asyncio.Future[T]) -> None:
        """Gives a caller the outcome of work in the loop."""
        error = None if source.cancelled() else source.exception()

        def deliver() -> None:
            if source.cancelled():
                future.cancel()
            elif future.set_running_or_notify_cancel():
                future.set_exception(error) if error else future.set_result(source.result())

        self.callers.call(deliver)

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        future = self._start_elsewhere(work)
        try:
            return result_of(future)
        finally:
            future.cancel()  # An exception such as KeyboardInterrupt ends the work.

    def iterate(self, source: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        # Each value comes with the event that asks for the next one. None is the end.
        values: queue.SimpleQueue[tuple[T, asyncio.Event] | None] = queue.SimpleQueue()

        async def copy() -> None:
            async with aclosing(source):
                async for value in source:
                    wanted = asyncio.Event()
                    self.callers.call(partial(values.put, (value, wanted)))
                    await wanted.wait()

        future = self._start_elsewhere(copy())
        future.add_done_callback(lambda _: values.put(None))
        try:
            while item := values.get():
                yield item[0]
                if self._pid != os.getpid():
                    raise _inherited("read")
                self.call(item[1].set)
            result_of(future)
        finally:
            if self._pid == os.getpid():
                future.cancel()
            else:
                keep_forever(future)

    def stop(self) -> None:
        with self._lock:
            self._is_stopped = True
        if self._loop:
            self._loop.call_soon_threadsafe(self._loop.stop)
            # The garbage collector can run in any thread.
            if not self._is_current():
                self.callers.join()

    def _call_deferred(self) -> None:
        while self._deferred:
            self._deferred.popleft()()

    def _on_timer(self) -> None:
        with self._lock:
            is_busy = self._has_timer = not self._is_stopped and self._client._local.sharing.is_active()
        if is_busy:
            asyncio.get_running_loop().call_later(_times.DEFER_SECONDS, self._on_timer)
        self._call_deferred()

    def _is_current(self) -> bool:
        return self._loop is not None and asyncio._get_running_loop() is self._loop

    # The loop cannot wait for itself. Its thread runs the callbacks of futures, and any finalizer.
    def _start_elsewhere(self, work: Coroutine[Any, Any, T]) -> Future[T]:
        if self._is_current():
            work.close()
            raise InvalidRequestError("A callback in the thread of the client cannot wait for it. Use another thread.")
        return self.start(work)

    def _serve(self, loop: asyncio.AbstractEventLoop) -> None:
        loop.set_default_executor(_Executor(self.callers.call_blocking))
        with closing(loop):
            loop.run_forever()
            loop.run_until_complete(self._end_work())
            loop.run_until_complete(loop.shutdown_asyncgens())

    async def _end_work(self) -> None:
        await self._client.aclose()
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


class _Executor(ThreadPoolExecutor):
    """Runs name lookups and token functions. A pool would refuse them as soon as the main thread has ended."""

    def __init__(self, call: Callable[[Callable[[], object]], None]) -> None:
        super().__init__()
        self._call = call

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        loop = asyncio.get_running_loop()

        def run() -> None:
            try:
                settle = partial(future.set_result, function(*args, **kwargs))
            except BaseException as error:
                # SystemExit would end the loop.
                settle = partial(
                    future.set_exception, error if isinstance(error, Exception) else RuntimeError(repr(error))
                )
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(settle)

        self._call(run)
        return future


def group_of_caller() -> tuple[int, int]:
    """Returns a key that is equal for the callers that can share a `LoopThread`. It begins with the process ID."""
    return os.getpid(), _native("get_ident")() if _has_greenlets() else 0


def result_of(future: Future[T]) -> T:
    try:
        return future.result()
    except CancelledError:
        raise closed_client() from None


def _has_greenlets() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def _native(name: str) -> Any:
    return sys.modules["gevent.monkey"].get_original("_thread", name)


def _inherited(kind: str) -> InvalidRequestError:
    return InvalidRequestError(f"The {kind} belongs to the parent process. Create it after the fork.")
