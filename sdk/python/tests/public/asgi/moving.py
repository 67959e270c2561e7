"""The applications with `Runs` of test_shutdown.py. Only a hand-over ends their model."""

import asyncio
import os
import signal
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import mainstem
from mainstem import blocking, parts

import times

NAME, NOTES = os.environ["CHAT"], Path(os.environ["NOTES"])
times.reset()
times.change(keep_alive=0.1, runs_signal=3600)  # The end of a step notices the shutdown by itself.


def tool() -> parts.ToolResult:
    (NOTES / "tool").touch()
    while not (NOTES / "result").exists():
        time.sleep(0.02)
    return parts.ToolResult("c", "receipt")


def blocking_model(run: blocking.ModelRun) -> Iterator[Any]:
    yield parts.ToolCall("c", "pay", {})
    yield tool()
    run.wait_for_stop()


async def async_model(run: mainstem.ModelRun) -> AsyncIterator[Any]:
    yield parts.ToolCall("c", "pay", {})
    yield await asyncio.to_thread(tool)
    await asyncio.Event().wait()


def runs_of(package: Any, model: Any) -> tuple[Any, Any]:
    client = package.Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=90)
    chats, limits = package.Chats(client, lease_seconds=3600), {"grace_seconds": 3600, "deadline_seconds": 7200}
    # The test continues the run, and not the worker that replaces the first one.
    folder = f"{NAME}-other/" if (NOTES / "tool").exists() else f"{NAME}-runs/"
    return chats, package.Runs(chats, model, folder=folder, format="parts", **limits)


def starlette(model: Any = async_model, *, has_handler: bool = False) -> Any:
    from starlette.applications import Starlette
    from starlette.routing import Route

    chats, runs = runs_of(mainstem, model)

    async def respond(request: Any) -> Any:
        return await (chats.answer(NAME, "q", runs) if request.method == "POST" else chats.serve(NAME, request))

    @asynccontextmanager
    async def lifespan(_: object) -> AsyncIterator[None]:
        if has_handler:
            of_server = signal.signal(signal.SIGTERM, lambda *arguments: of_server(*arguments))
        async with runs:
            yield

    return Starlette(routes=[Route("/", respond, methods=["GET", "POST"])], lifespan=lifespan)


def with_blocking_model() -> Any:
    return starlette(blocking_model)


def flask() -> Any:
    from flask import Flask, request

    app, (chats, runs) = Flask(__name__), runs_of(blocking, blocking_model)
    runs.start()
    app.post("/", endpoint="ask")(lambda: chats.answer(NAME, "q", runs))
    app.get("/", endpoint="serve")(lambda: chats.serve(NAME, request))
    return app


def django(*, is_async: bool = False) -> Any:
    from django import urls
    from django.conf import settings
    from django.core import asgi, wsgi

    def view(request: Any) -> Any:
        return chats.answer(NAME, "q", runs) if request.method == "POST" else chats.serve(NAME, request)

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"])
    urlpatterns.append(urls.path("", view))
    application = asgi.get_asgi_application() if is_async else wsgi.get_wsgi_application()
    chats, runs = runs_of(blocking, blocking_model)
    runs.start()
    return application


def django_with_asgi() -> Any:
    return django(is_async=True)


def with_own_handler() -> Any:
    return starlette(has_handler=True)


urlpatterns: list[Any] = []
