"""Runs 20 async answers at once through each entrance that shares connections, and restarts PostgreSQL during them.

The arguments are the directory of the server, which accepts 10 connections, and a prefix for the chats.
"""

import asyncio
import os
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import django
import jobs
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection, models

import mainstem
from mainstem import ModelRun, blocking, parts

import postgres
import times

times.reset()
DIRECTORY, PREFIX = sys.argv[1:]
DATABASE = {"HOST": DIRECTORY, "PORT": 5432, "NAME": "postgres", "USER": "postgres"}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **DATABASE}})
django.setup()
CLIENT = {"url": os.environ["DS_URL"].split(","), "token": os.environ["DS_TOKEN"], "retry_seconds": 90}
CHATS = {"lease_seconds": 3600}
chats = blocking.Chats(blocking.Mainstem(**CLIENT), **CHATS)
waiters = ThreadPoolExecutor(20)
restart = threading.Barrier(20, lambda: postgres.control(DIRECTORY, "restart"), timeout=120)
pair = threading.Barrier(2, timeout=60)


class Seat(models.Model):
    class Meta:
        app_label = "seats"


async def across_restart(_: ModelRun) -> AsyncIterator[str]:
    try:
        yield f"{await Seat.objects.acount()}:"
    finally:
        await asyncio.wrap_future(waiters.submit(restart.wait))
    # The cursor must outlast the answers that end meanwhile.
    async for seat in Seat.objects.order_by("id").aiterator(chunk_size=1):
        yield f" {seat.id}"


async def blocks_thread(_: ModelRun) -> AsyncIterator[str]:
    await sync_to_async(pair.wait)()
    yield "met"


def answer(name: str, model: Any) -> None:
    list(chats.answer(name, "q", model))


def write(name: str, model: Any) -> None:
    jobs.work(chats, name, "q", model)


def async_answer(name: str, model: Any) -> None:
    async def main() -> None:
        async with mainstem.Mainstem(**CLIENT) as client:
            own = mainstem.Chats(client, **CHATS)
            response = await own.answer(name, "q", model)
            await response({}, asyncio.Future, lambda _: asyncio.sleep(0))

    asyncio.run(main())


def check(entrance: Callable[[str, Any], None], model: Any, want: list[str]) -> None:
    def ask(number: int) -> str:
        entrance(name := f"{PREFIX}-{entrance.__name__}-{len(want)}-{number}", model)
        while (history := chats.history(name)).answer_id:
            time.sleep(0.05)
        return parts.text_of(history.messages[-1])

    with ThreadPoolExecutor(len(want)) as users:
        got = list(users.map(ask, range(len(want))))
    assert got == want, (entrance.__name__, got)


with connection.schema_editor() as editor:
    editor.create_model(Seat)
Seat.objects.bulk_create(Seat() for _ in range(3))
connection.close()
with blocking.Runs(chats, across_restart, folder=f"{PREFIX}-runs/", format="text", deadline_seconds=7200) as runs:
    check(answer, runs, ["3: 1 2 3"] * 20)
for entrance in write, async_answer:
    check(entrance, across_restart, ["3: 1 2 3"] * 20)
check(answer, blocks_thread, ["met"] * 2)
