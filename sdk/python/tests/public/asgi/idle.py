"""The applications of test_shutdown.py. Only the shutdown can end their polls, and nothing ends their model."""

import asyncio
import functools
import os
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

from mainstem import Chats, Mainstem, blocking

import times

NAME, NOTES = os.environ["CHAT"], Path(os.environ["NOTES"])


def model(_: object) -> Iterator[str]:
    yield "<0>"
    threading.Event().wait()


@functools.cache
def chats_of(kind: Any, client: Any) -> Any:
    """The first request creates the object, as in the views of Django."""
    mainstem = client(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=90)
    return kind(mainstem, lease_seconds=3600, poll_seconds=3600)


def respond(request: Any, kinds: tuple[Any, Any] = (blocking.Chats, blocking.Mainstem)) -> Any:
    chats = chats_of(*kinds)
    if "Poll" in request.headers:
        (NOTES / "poll").touch()
    return chats.answer(NAME, "q", model) if request.method == "POST" else chats.serve(NAME, request)


def starlette(*, is_async: bool = False) -> Any:
    from sse_starlette import EventSourceResponse
    from starlette.applications import Starlette
    from starlette.routing import Route

    async def respond_async(request: Any) -> Any:
        return await respond(request, (Chats, Mainstem))

    async def ticks() -> AsyncIterator[str]:
        yield "<0>"
        await asyncio.Event().wait()

    chat = Route("/", respond_async if is_async else respond, methods=["GET", "POST", "DELETE"])
    return Starlette(routes=[chat, Route("/ticks", lambda _: EventSourceResponse(ticks()))])


async_starlette = functools.partial(starlette, is_async=True)


def django(*, is_async: bool = True) -> Any:
    from django import urls
    from django.conf import settings
    from django.core import asgi, wsgi

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"])
    urlpatterns.append(urls.path("", respond))
    return asgi.get_asgi_application() if is_async else wsgi.get_wsgi_application()


urlpatterns: list[Any] = []
times.reset()
times.change(cleanup=0.01, poll_max=3600)
