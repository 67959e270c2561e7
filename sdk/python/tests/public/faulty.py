"""examples/django with a model that test_celery.py controls. Each user message is a directory."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import app
import tasks
from django import urls
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import connections
from django.http import HttpRequest, HttpResponse, JsonResponse

from mainstem import parts
from mainstem.blocking import Chats, Mainstem, ModelRun, Runs

import times


def model(run: ModelRun) -> Iterator[str]:
    """Returns three tokens, and obeys the file with the number of its attempt."""
    folder = Path(parts.text_of(run.messages[0]))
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
            raise ConnectionError("the model has failed")
        for i in range(3, 10**9 if order.read_text() == "run on" else 30):
            time.sleep(0.02)
            yield f"{attempt}.{i}"
    finally:
        (folder / f"{attempt}.ended").touch()


def send(name: str) -> None:
    sent.append(name)
    tasks.take_run.delay(name)


def deliver_again(_: HttpRequest) -> HttpResponse:
    for name in sent.copy():
        tasks.take_run.delay(name)
    return HttpResponse()


def user_from_database(request: HttpRequest, user_of: Any = app.user_of) -> str:
    """Opens a connection, as a real login does."""
    connections["default"].ensure_connection()
    databases.append(connections["default"])
    return user_of(request)


def count_connections(_: HttpRequest) -> HttpResponse:
    return JsonResponse({"used": len(databases), "open": sum(bool(one.connection) for one in databases)})


databases: list[Any] = []
sent: list[str] = []
# These limits outlast each stall of a busy machine.
times.reset()
times.change(keep_alive=0.3, poll_max=3600)
mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=120)
tasks.chats = Chats(mainstem, poll_seconds=3600)
tasks.runs = Runs(tasks.chats, model, folder="runs/chat/", job=send, deadline_seconds=3600)

import views  # noqa: E402 It takes the objects above from tasks.py.
import wsgi  # noqa: E402

views.user_of = user_from_database
settings.DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": Path.home() / "database"}}
wsgi.urlpatterns += [urls.path("again", deliver_again), urls.path("connections", count_connections)]
application, asgi, celery = wsgi.application, get_asgi_application(), tasks.celery
