"""job_app.py with a model that test_celery.py controls. Each user message is a directory."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import job_app as app
from django import urls
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import connections
from django.http import HttpRequest, HttpResponse, JsonResponse

from mainstem import parts, path
from mainstem.blocking import Chats, Mainstem, ModelRun

import times


def model(run: ModelRun) -> Iterator[str]:
    """Returns three tokens, and obeys the file with the number of its attempt."""
    folder = Path(parts.text_of(run.messages[-1]))
    attempt = len(list(folder.glob("*.began")))
    (folder / f"{attempt}.began").touch()
    order = folder / str(attempt)
    try:
        yield from (f"{attempt}.{i}" for i in range(3))
        while not order.exists():
            time.sleep(0.02)
        if order.read_text() == "die":
            os.kill(os.getpid(), signal.SIGKILL)
        if order.read_text() == "fail":
            raise RuntimeError("the model has failed")
        for i in range(3, 10**9 if order.read_text() == "run on" else 30):
            time.sleep(0.02)
            yield f"{attempt}.{i}"
    finally:
        (folder / f"{attempt}.ended").touch()


def deliver_again(request: HttpRequest, chat: str, id: str) -> HttpResponse:
    app.write_answer.delay(app.folder_of(request) + path("{}", chat), id)
    return HttpResponse()


def folder_from_database(request: HttpRequest, folder_of: Any = app.folder_of) -> str:
    """Opens a connection, as a real login does."""
    connections["default"].ensure_connection()
    databases.append(connections["default"])
    return folder_of(request)


def count_connections(_: HttpRequest) -> HttpResponse:
    return JsonResponse({"used": len(databases), "open": sum(bool(one.connection) for one in databases)})


databases: list[Any] = []
settings.DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": Path.home() / "database"}}
app.model, app.folder_of = model, folder_from_database
# These limits outlast each stall of a busy machine.
times.reset()
times.change(keep_alive=0.3, poll_max=3600)
app.mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=120)
app.chats = Chats(app.mainstem, poll_seconds=3600)
app.urlpatterns += [urls.path("again/<chat>/<id>", deliver_again), urls.path("connections", count_connections)]
application, asgi, celery = app.application, get_asgi_application(), app.celery
