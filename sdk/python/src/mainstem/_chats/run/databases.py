"""Limits and closes the connections that Django opens for the functions of an application.

Django has a connection for each thread, and closes or replaces it only around a request. A model outlives its request,
or has none. Async models therefore share a few threads, which drop a broken connection before each call.
"""

import asyncio
import os
import sys
import threading
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from contextvars import ContextVar
from functools import cache, partial
from importlib import import_module
from typing import Any, TypeVar

T = TypeVar("T")

# With one thread, a slow query would delay all answers. With many, a few processes would exhaust the database.
_SHARED_THREADS = 4
# The errors for a write to a read-only server: the SQLSTATE of PostgreSQL, and the numbers of MySQL.
_READ_ONLY_CODES = ("25006", 1290, 1792, 1836)

has_own_thread = ContextVar("mainstem_has_own_thread", default=False)
"""True for the models of an ASGI server, where applications rely on a thread and a connection for each request."""
_user = ContextVar[object]("mainstem_database_user", default=None)


class _SharedThread(ThreadPoolExecutor):
    """An answer stays on one thread, because its cursors belong to that thread's connection."""

    def __init__(self) -> None:
        super().__init__(1, "mainstem-django")
        self.users: dict[object, set[str]] = {}
        """For each answer, the aliases of the connections that it has used and not closed."""
        self.calls: set[Future[Any]] = set()
        self._thread: threading.Thread | None = None
        self._read_only: set[str] = set()
        import_module("django.db.backends.signals").connection_created.connect(self._watch)
        asgiref = import_module("asgiref.sync")
        self.context = asgiref.ThreadSensitiveContext()
        asgiref.SyncToAsync.context_to_thread_executor[self.context] = self

    def submit(self, function: Callable[..., T], /, *args: Any, **options: Any) -> Future[T]:
        super().submit(self._close_broken)
        call = super().submit(function, *args, **options)
        self.calls.add(call)
        call.add_done_callback(self.calls.discard)
        return call

    async def leave(self, user: object) -> None:
        del self.users[user]
        if (self.calls or self._thread) and not self.users:
            closed = super().submit(self._close_if_unused)
            # A cancelled query keeps running, and no answer should wait for it.
            if not self.calls:
                await asyncio.shield(asyncio.wrap_future(closed))

    def _close_if_unused(self) -> None:
        if not self.users:
            close_databases()

    # An ordinary SQL error must not close the connection, because other answers can have cursors on it.
    def _close_broken(self) -> None:
        self._thread = threading.current_thread()
        for connection in import_module("django.db").connections.all(initialized_only=True):
            can_close = connection.connection is not None and not connection.in_atomic_block
            if can_close and (connection.alias in self._read_only or not connection.is_usable()):
                type(connection).close(connection)

    # Replaces `connection.close`, so that one answer cannot close the cursors of another.
    def _release(self, connection: Any) -> None:
        self.users.get(_user.get(), set()).discard(connection.alias)
        is_needed = any(connection.alias in aliases for aliases in self.users.copy().values())
        # Closing is also how Django aborts a transaction and drops a broken connection.
        if not (is_needed and connection.connection is not None and connection.autocommit and connection.is_usable()):
            type(connection).close(connection)

    def _watch(self, connection: Any, **_: object) -> None:
        if threading.current_thread() is self._thread:
            self._read_only.discard(connection.alias)
            if self._execute not in connection.execute_wrappers:
                # Django removes the wrappers of the application from the end.
                connection.execute_wrappers.insert(0, self._execute)
                connection.close = partial(self._release, connection)

    def _execute(self, execute: Callable[..., T], sql: str, params: Any, many: bool, context: dict[str, Any]) -> T:
        self.users.get(_user.get(), set()).add(context["connection"].alias)
        try:
            return execute(sql, params, many, context)
        except Exception as error:
            # After a failover, a connection can be usable and still refuse each write.
            state = getattr(getattr(error.__cause__, "diag", None), "sqlstate", None)
            if any(code in _READ_ONLY_CODES for code in (state, *error.args[:1])):
                self._read_only.add(context["connection"].alias)
            raise


def has_django() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return bool(settings is not None and settings.configured)


def close_databases() -> None:
    """Closes the connections of this thread, except within a transaction."""
    if has_django():
        for connection in import_module("django.db").connections.all(initialized_only=True):
            if not connection.in_atomic_block:
                connection.close()


def call_and_close(function: Callable[[], T]) -> T:
    """Calls a blocking function in a thread that has no request."""
    try:
        return function()
    finally:
        close_databases()


def managed_databases() -> AbstractAsyncContextManager[None]:
    """Chooses the thread for the async queries of the block. Within a request, they use the thread of the request."""
    if not has_django() or import_module("asgiref.sync").SyncToAsync.thread_sensitive_context.get(None):
        return nullcontext()
    return _own_thread() if has_own_thread.get() else _shared_thread()


@asynccontextmanager
async def _own_thread() -> AsyncIterator[None]:
    asgiref = import_module("asgiref.sync")
    async with asgiref.ThreadSensitiveContext() as context:
        try:
            yield
        finally:
            # The thread begins with the first query.
            if context in asgiref.SyncToAsync.context_to_thread_executor:
                await asgiref.sync_to_async(close_databases)()


@asynccontextmanager
async def _shared_thread() -> AsyncIterator[None]:
    thread = min(_threads_of(os.getpid()), key=lambda one: (bool(one.calls), len(one.users)))
    user = object()
    thread.users[user] = set()
    current = import_module("asgiref.sync").SyncToAsync.thread_sensitive_context
    token, user_token = current.set(thread.context), _user.set(user)
    try:
        yield
    finally:
        current.reset(token)
        _user.reset(user_token)
        await thread.leave(user)


# Threads do not survive a fork.
@cache
def _threads_of(_process: int) -> list[_SharedThread]:
    return [_SharedThread() for _ in range(_SHARED_THREADS)]
