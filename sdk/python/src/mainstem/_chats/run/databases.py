"""Closes the connections that Django opens for the functions of an application.

Django closes or replaces a connection only around a request. A model outlives its request, or has none. A thread that
later models share would thus keep a dead connection for ever.
"""

import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from importlib import import_module
from typing import TypeVar

T = TypeVar("T")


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


@asynccontextmanager
async def own_databases() -> AsyncIterator[None]:
    """Gives the async queries of the block a thread of their own, as Django does for a request."""
    if not has_django():
        yield
        return
    asgiref = import_module("asgiref.sync")
    async with asgiref.ThreadSensitiveContext() as context:
        try:
            yield
        finally:
            # The thread begins with the first query. Within a request, the queries use the thread of the request.
            if context in getattr(asgiref.SyncToAsync, "context_to_thread_executor", [context]):
                await asgiref.sync_to_async(close_databases)()
