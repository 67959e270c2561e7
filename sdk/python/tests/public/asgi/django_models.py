"""Calls models with Django's ORM through each entrance. The database loses its connections after each answer.

The arguments are the file of the database, the name of a chat, and "gevent" or "threads".
"""

import sys

if sys.argv[3] == "gevent":
    from gevent import monkey

    monkey.patch_all()

import asyncio
import os
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any

import django
import jobs
from django.conf import settings
from django.db import connection, models
from django.db.backends.signals import connection_created

import mainstem
from mainstem import blocking

import times

times.reset()
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[1]}})
django.setup()


class Seat(models.Model):
    class Meta:
        app_label = "seats"


with connection.schema_editor() as editor:
    editor.create_model(Seat)
opened = []
connection_created.connect(lambda connection, **_: opened.append((connection, connection.connection)), weak=False)


async def async_model(_: object) -> AsyncIterator[str]:
    yield f"{await Seat.objects.acount()} seats"


async def without_query(_: object) -> AsyncIterator[str]:
    yield "0 seats"


def blocking_model(_: object) -> Iterator[str]:
    yield f"{Seat.objects.count()} seats"


CLIENT = {"url": os.environ["DS_URL"].split(","), "token": os.environ["DS_TOKEN"], "retry_seconds": 90}
RUNS = {"format": "text", "deadline_seconds": 7200}
chats = blocking.Chats(blocking.Mainstem(**CLIENT), lease_seconds=3600)


def answer(name: str, model: Any) -> None:
    list(chats.answer(name, "q", model))


def write(name: str, model: Any) -> None:
    jobs.work(chats, name, "q", model)


def later_attempt(name: str, model: Any) -> None:
    (old := blocking.Runs(chats, model, folder=f"{name}-runs/", **RUNS)).hand_over()
    chats.answer(name, "q", old).close()
    old.idle()
    with blocking.Runs(chats, model, folder=f"{name}-runs/", on_attempt=lambda _: Seat.objects.count(), **RUNS):
        while chats.history(name).answer_id:
            time.sleep(0.05)


def async_write(name: str, model: Any) -> None:
    async def main() -> None:
        async with mainstem.Mainstem(**CLIENT) as client:
            own = mainstem.Chats(client, lease_seconds=3600)
            await jobs.write(own, name, await jobs.reserve(own, name, "q", format="text"), model)

    asyncio.run(main())


CASES = [(entrance, async_model) for entrance in (answer, write, later_attempt, async_write)]
CASES += [(answer, blocking_model), (async_write, blocking_model)]
for number, (entrance, model) in enumerate([(answer, without_query)] if sys.argv[3] == "gevent" else CASES):
    for turn in range(2):
        entrance(name := f"{sys.argv[2]}-{number}-{turn}", model)
        while (history := chats.history(name)).answer_id:
            time.sleep(0.05)
        assert [part.get("text") for part in history.messages[-1]["parts"]][-1:] == ["0 seats"], name
        deadline = time.monotonic() + 60
        while any(wrapper.connection for wrapper, _ in opened) and time.monotonic() < deadline:
            time.sleep(0.05)
        for _, raw in opened:
            raw.close()
    assert not any(wrapper.connection for wrapper, _ in opened), name
print(len(opened))
