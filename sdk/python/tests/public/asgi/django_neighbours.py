"""Checks that a failed query, a cancelled one and `close_all` spare the other answers that share a connection.

The arguments are the directory of a PostgreSQL server, and a prefix for the chats.
"""

import asyncio
import os
import sys
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any
from uuid import uuid4

import django
import pytest
from asgiref.sync import sync_to_async
from calls import Call
from django.conf import settings
from django.db import DatabaseError, connection, connections, models

from mainstem import Chats, Mainstem, ModelRun, parts

import times

times.reset()
DIRECTORY, PREFIX = sys.argv[1:]
DATABASE = {"HOST": DIRECTORY, "PORT": 5432, "NAME": "postgres", "USER": "postgres"}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **DATABASE}})
django.setup()
blocked, released = threading.Event(), threading.Event()


class Row(models.Model):
    class Meta:
        app_label, db_table = "rows", "rows"


@sync_to_async
def query(sql: str) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.description and cursor.fetchall()


async def keeps_cursor_after_error() -> None:
    await query("DECLARE numbers CURSOR WITH HOLD FOR SELECT 7")
    with pytest.raises(DatabaseError):
        await query("SELECT missing")
    assert await query("FETCH numbers") == [(7,)]


async def reconnects_after_failover() -> None:
    await query("SET default_transaction_read_only = on")
    with pytest.raises(DatabaseError):
        await query("CREATE TEMPORARY TABLE seats ()")
    await query("CREATE TEMPORARY TABLE seats ()")
    await keeps_cursor_after_error()


async def cancels_slow_call() -> None:
    call = asyncio.create_task(sync_to_async(lambda: (blocked.set(), released.wait()))())
    await asyncio.to_thread(blocked.wait)
    call.cancel()
    await asyncio.wait([call])


async def answer(chats: Chats, work: Callable[[], Awaitable[object]]) -> None:
    async def model(_: ModelRun) -> AsyncIterator[str]:
        await work()
        yield "done"

    name = f"{PREFIX}-{uuid4()}"
    task = Call(await chats.answer(name, "q", model), "POST /").task
    await asyncio.wait_for(asyncio.shield(task), 60)
    assert parts.text_of((await chats.history(name)).messages[-1]) == "done", work.__name__


async def closes_connection() -> None:
    before = await query("SELECT pg_backend_pid()")
    await sync_to_async(connections.close_all)()
    assert await query("SELECT pg_backend_pid()") != before


async def check_close_beside_cursors(chats: Chats) -> None:
    reading, closed = asyncio.Semaphore(0), asyncio.Event()

    async def reads_rows() -> None:
        ids = []
        async for row in Row.objects.order_by("id").aiterator(chunk_size=1):
            ids.append(row.id)
            reading.release()
            await closed.wait()
        await sync_to_async(connections.close_all)()
        assert ids == [1, 2, 3]

    async def closes_after_query() -> None:
        await Row.objects.acount()
        await sync_to_async(connections.close_all)()

    await answer(chats, lambda: query("CREATE TABLE rows AS SELECT generate_series(1, 3) AS id"))
    # Each shared thread gets an open cursor.
    readers = []
    for _ in range(4):
        readers.append(asyncio.create_task(answer(chats, reads_rows)))
        await reading.acquire()
    await answer(chats, closes_after_query)
    closed.set()
    await asyncio.gather(*readers)


async def main() -> None:
    async with Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=90) as client:
        chats = Chats(client, lease_seconds=3600)
        try:
            await answer(chats, keeps_cursor_after_error)
            await answer(chats, reconnects_after_failover)
            await check_close_beside_cursors(chats)
            await answer(chats, closes_connection)
            await answer(chats, cancels_slow_call)
            await answer(chats, lambda: asyncio.sleep(0))
            await answer(chats, lambda: query("SELECT 1"))
        finally:
            released.set()


asyncio.run(main())
