"""One application twice, alone and with the middleware, for test_servers.py. It prints all that it can observe.

The header Answer-Id selects the application: "alone-NAME" or "wrapped-NAME".
"""

import asyncio
import json
import logging
import os
import threading
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from contextvars import ContextVar
from typing import Any

import django
import sse_starlette
import uvicorn
from a2wsgi import WSGIMiddleware
from django import http, urls
from django.conf import settings
from django.core.handlers.asgi import ASGIHandler
from fastapi import BackgroundTasks, Depends, FastAPI, HTTPException, Request
from fastapi.responses import StreamingResponse
from fastapi.sse import EventSourceResponse

from mainstem import Mainstem
from mainstem.asgi import Resumable

import times

SSE = "text/event-stream"
request_id = ContextVar("request_id", default="")
tenant = ContextVar("tenant", default="")
notes = os.open(os.environ["NOTES"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)


def note(*observation: Any, of: Any = None) -> None:
    os.write(notes, json.dumps([of or request_id.get(), *observation]).encode() + b"\n")


def may_go_on(request: str) -> bool:
    """The test creates this file when its client is ready for the end of the answer."""
    return os.path.exists(f"{os.environ['NOTES']}.{request}")


async def words(then: Any) -> Any:
    """Returns three words, and then ends, fails or waits."""
    try:
        for i in range(0 if then == "fails at once" else 3):
            await asyncio.sleep(0.01)
            yield f"<{i}>"
        while then == "fails" and not may_go_on(request_id.get()):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        await asyncio.sleep(3600 if then == "waits" else 0.05)
        if then.startswith("fails"):
            raise RuntimeError("the model has failed")
    except BaseException as error:
        note("model", type(error).__name__)
        raise


async def events(then: Any) -> Any:
    async for word in words(then):
        yield f"data: {word}\n\n"


def wsgi(environ: Any, start_response: Any) -> Any:
    """Is longer than the queue of a2wsgi, and lasts longer than the time in which a handler must notice a stop."""
    start_response("200 OK", [("Content-Type", SSE)])
    for i in range(60):
        time.sleep(0.05)
        yield b"data: <%d>\n\n" % i
        while i == 2 and not may_go_on(environ["HTTP_ANSWER_ID"]):
            time.sleep(0.02)
    note("generator", "ended")


async def django_view(request: Any) -> Any:
    return http.StreamingHttpResponse(events(request.GET["then"]), content_type=SSE)


urlpatterns = [urls.path("chat", django_view)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], LOGGING_CONFIG=None)
django.setup()


async def current_user(request: Request) -> Any:
    if request.headers.get("x-user") == "expired":
        raise HTTPException(401, "Sign in again.", {"WWW-Authenticate": "Bearer"})
    return "ada"


async def session() -> Any:
    try:
        yield
    finally:
        note("dependency", "returned")


@asynccontextmanager
async def lifespan(_: Any) -> Any:
    yield
    await asyncio.sleep(0.5)
    note("closed", of="database")


def outer(app: Any) -> Any:
    """A middleware that limits bodies and durations, and notes what passes it."""

    async def call(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] != "http" or scope["method"] != "POST":
            return await app(scope, receive, send)
        headers, asgi = dict(scope["headers"]), dict(scope["asgi"])

        async def limited() -> Any:
            message = await receive()
            if b"too long" in message.get("body", b""):
                raise HTTPException(413)
            return message

        async def watched(message: Any) -> None:
            if message["type"] == "http.response.start":
                # The function `owner` refuses a user before a route is selected.
                route = b"x-user" in headers or getattr(scope.get("route"), "path", None)
                note("outer", "start", message["status"], tenant.get(), route)
            await send(message)

        async def cancel_after_the_words() -> None:
            await has_words.wait()
            task.cancel()

        async def counted(message: Any) -> None:
            if b"<2>" in message.get("body", b""):
                has_words.set()
            await watched(message)

        task, has_words = asyncio.current_task(), asyncio.Event()
        cancelling = asyncio.create_task(cancel_after_the_words()) if b"x-timeout" in headers else None
        outcome = "returned"
        try:
            await app(scope, limited, counted)
        except BaseException as error:
            outcome = type(error).__name__
            if not cancelling:
                raise
        finally:
            note("outer", "end", outcome, dict(scope["headers"]) == headers, scope["asgi"] == asgi)
        return None

    return call


def build(is_wrapped: Any) -> Any:
    app = FastAPI(lifespan=lifespan, dependencies=[Depends(current_user)])

    @app.post("/starlette", dependencies=[Depends(session)])
    async def starlette(request: Request, background: BackgroundTasks, then: str) -> Any:
        tenant.set("acme")
        await request.body()
        if then == "refuses":
            await asyncio.sleep(0.1)
            raise HTTPException(429, "Wait a minute.")
        if then == "crashes":
            raise RuntimeError("the route has failed")
        background.add_task(note, "background task")
        return StreamingResponse(events(then), media_type=SSE)

    @app.post("/fastapi", response_class=EventSourceResponse)
    async def fastapi(then: str) -> AsyncIterator[str]:
        async for word in words(then):
            yield word

    @app.post("/sse-starlette")
    async def sse(then: str) -> Any:
        return sse_starlette.EventSourceResponse(words(then))

    app.mount("/wsgi", WSGIMiddleware(wsgi))
    app.mount("/django", ASGIHandler())
    if is_wrapped:
        app.add_middleware(
            Resumable,
            mainstem=Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=120),
            paths=["/starlette", "/fastapi", "/sse-starlette", "/wsgi/chat", "/django/chat"],
            owner=lambda scope: current_user(Request(scope)),
            prefix=os.environ["PREFIX"],
            lease_seconds=int(os.environ["LEASE_SECONDS"]),
        )
    app.add_middleware(outer)
    return app


class Log(logging.Handler):
    def emit(self, record: Any) -> None:
        # Hypercorn writes to the socket of a client that has left.
        if request_id.get() and "socket.send()" not in record.getMessage():
            note("log", record.name, record.levelname, record.exc_info and record.exc_info[0].__name__)


times.reset()
apps = {"alone": build(False), "wrapped": build(True)}
has_handlers = threading.Event()
ending_requests: set[str] = set()


async def shutdown(server: Any, *arguments: Any, original: Any = uvicorn.Server.shutdown, **options: Any) -> None:
    """sse-starlette ends its answers at a shutdown of uvicorn. The graceful timeout must not overtake it."""
    while ending_requests:  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    await original(server, *arguments, **options)


uvicorn.Server.shutdown = shutdown


async def app(scope: Any, receive: Any, send: Any) -> None:
    if not has_handlers.is_set():
        has_handlers.set()
        for name in "", "uvicorn", "hypercorn.error":
            logging.getLogger(name).addHandler(Log(logging.WARNING))
    name = dict(scope.get("headers", ())).get(b"answer-id", b"").decode()
    request_id.set(name)
    if scope.get("path") == "/sse-starlette":
        ending_requests.add(name)
    try:
        await apps[name.partition("-")[0] or "wrapped"](scope, receive, send)
    finally:
        ending_requests.discard(name)
