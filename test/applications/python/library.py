"""A library with Django and the blocking classes. Its async model looks up books in the database.

Many readers ask at once, and the database accepts only ten connections.
"""

import asyncio
import os
import sqlite3
import threading
from collections.abc import AsyncIterator
from typing import Any

import django
from django.conf import settings
from django.db import connection, models
from scenario import check, until

from mainstem import ModelRun, parts, path
from mainstem.blocking import Chats, Mainstem, Runs

slots = threading.Semaphore(10)


class LimitedConnection(sqlite3.Connection):
    def __init__(self, *args: Any, **options: Any) -> None:
        if not slots.acquire(blocking=False):
            raise sqlite3.OperationalError("too many connections")
        super().__init__(*args, **options)

    def close(self) -> None:
        super().close()
        slots.release()


database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "library.db", "OPTIONS": {"factory": LimitedConnection}}
settings.configure(DATABASES={"default": database})
django.setup()


class Book(models.Model):
    class Meta:
        app_label = "library"


names = [path("users/{}/chats/books", f"reader {number}") for number in range(20)]
have_queried: set[str] = set()


async def model(run: ModelRun) -> AsyncIterator[str]:
    try:
        count = await Book.objects.acount()
    finally:
        have_queried.add(run.name)
    yield "Books: "
    await until(lambda: len(have_queried) == len(names))  # The LLM is slow, so all answers overlap.
    yield str(count)


chats = Chats(Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"]))
runs = Runs(chats, model, folder="runs/chat/", format="text")

# The scenario

with connection.schema_editor() as editor:
    editor.create_model(Book)
Book.objects.create()

with runs:
    for name in names:
        chats.answer(name, "How many books?", runs).close()
    asyncio.run(until(lambda: len(have_queried) == len(names)))
    runs.idle()
answers = [parts.text_of(chats.history(name).messages[-1]) for name in names]
check("twenty answers fit into ten connections", answers, ["Books: 1"] * 20)
