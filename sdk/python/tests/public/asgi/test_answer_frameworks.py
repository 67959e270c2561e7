"""The same chat in each framework, with real connections."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from types import SimpleNamespace
from typing import Annotated, Any

import aiohttp
import django
import flask
import pytest
from asgiref.sync import sync_to_async
from chats import message, summary
from django import db, urls
from django.conf import settings
from django.core.handlers.asgi import ASGIHandler
from django.core.handlers.wsgi import WSGIHandler
from django.test import Client, override_settings
from django.utils.asyncio import async_unsafe
from fastapi import Body, FastAPI, Request
from starlette.middleware.gzip import GZipMiddleware
from werkzeug.serving import make_server
from workers import Reading, Worker, eventually

from mainstem import Chats, InvalidRequestError, Mainstem, ModelRun, Runs, blocking

import times
from cluster import Cluster

METHODS = ["GET", "PATCH", "DELETE"]
urlpatterns: list[Any] = []


class Views:
    """The views return the result of the client, which is a coroutine or a response."""

    def __init__(self, chats: Any, folder: str) -> None:
        self.chats, self.folder, self.name = chats, folder, f"{folder}c"
        self.is_async = isinstance(chats, Chats)
        self.ends: list[bool] = []

    def ask(self, body: Any) -> Any:
        return self.chats.answer(self.name, body, self.async_model if self.is_async else self.model)

    def serve(self, request: Any, rest: str) -> Any:
        if rest == "list":
            return self.chats.serve_list(self.folder, request)
        return self.chats.serve(self.name, request)

    def model(self, run: blocking.ModelRun) -> Iterator[str]:
        yield "<0>"
        self.ends.append(run.wait_for_stop())

    async def async_model(self, run: ModelRun) -> AsyncIterator[str]:
        try:
            yield "<0>"
            await asyncio.Event().wait()
        finally:
            # The ORM of Django uses this function, and the request has ended.
            self.ends.append(await sync_to_async(lambda: run.is_stopped)())


def fastapi_app(views: Views) -> FastAPI:
    app = FastAPI()
    # Older versions of Starlette exclude no type.
    app.add_middleware(GZipMiddleware, exclude_content_types=())

    def ask(body: Annotated[dict[str, Any], Body()]) -> Any:
        return views.ask(body)

    def serve(request: Request, rest: str) -> Any:
        return views.serve(request, rest)

    async def async_ask(body: Annotated[dict[str, Any], Body()]) -> Any:
        return await views.ask(body)

    async def async_serve(request: Request, rest: str) -> Any:
        return await views.serve(request, rest)

    app.post("/")(async_ask if views.is_async else ask)
    app.api_route("/{rest}", methods=METHODS)(async_serve if views.is_async else serve)
    return app


def flask_app(views: Views) -> flask.Flask:
    app = flask.Flask(__name__)
    app.add_url_rule("/", "ask", lambda: views.ask(flask.request.json), methods=["POST"])
    app.add_url_rule("/<rest>", "serve", lambda rest: views.serve(flask.request, rest), methods=METHODS)
    return app


def route_django(views: Views) -> None:
    def view(request: Any, rest: str = "") -> Any:
        return views.serve(request, rest) if rest else views.ask(request.body)

    async def async_view(request: Any, rest: str = "") -> Any:
        return await view(request, rest)

    urlpatterns[:] = [urls.path(route, async_view if views.is_async else view) for route in ("", "<rest>")]
    urls.clear_url_caches()


@pytest.fixture
def django_settings() -> Iterator[None]:
    if not settings.configured:
        settings.configure(LOGGING_CONFIG=None)
        django.setup()
    with override_settings(
        ROOT_URLCONF=__name__, MIDDLEWARE=["django.middleware.gzip.GZipMiddleware"], ALLOWED_HOSTS=["127.0.0.1"]
    ):
        yield


async def start(stack: AsyncExitStack, framework: str, views: Views) -> str:
    route_django(views)
    if framework in ("fastapi", "django-asgi"):
        worker = Worker(fastapi_app(views) if framework == "fastapi" else ASGIHandler())
        stack.push_async_callback(lambda: worker.task)
        stack.callback(setattr, worker, "should_exit", True)
        return worker.url
    server = make_server("127.0.0.1", 0, flask_app(views) if framework == "flask" else WSGIHandler(), threaded=True)
    server.daemon_threads = False
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    for end in thread.join, server.shutdown:
        stack.push_async_callback(asyncio.to_thread, end)
    return f"http://127.0.0.1:{server.port}"


@pytest.mark.usefixtures("errors", "django_settings")
@pytest.mark.parametrize(
    ("framework", "is_async"),
    [
        ("fastapi", True),
        ("fastapi", False),
        ("django-asgi", True),
        ("django-asgi", False),
        ("django-wsgi", False),
        ("flask", False),
    ],
)
async def test_chat(
    cluster: Cluster, client: Mainstem, name: str, monkeypatch: pytest.MonkeyPatch, framework: str, is_async: bool
) -> None:
    times.change(keep_alive=0.05)
    closes = []
    connection = SimpleNamespace(
        in_atomic_block=False,
        close=lambda: closes.append(1),
        close_if_unusable_or_obsolete=lambda: None,
        queries_log=[],
    )
    monkeypatch.setattr(db.connections, "all", lambda **_: [connection])
    options = {"lease_seconds": 3600}
    async with AsyncExitStack() as stack:
        other = blocking.Mainstem(cluster.urls, token=cluster.api_key)
        stack.push_async_callback(asyncio.to_thread, other.close)
        views = Views(Chats(client, **options) if is_async else blocking.Chats(other, **options), f"{name}/")
        url = await start(stack, framework, views)
        session = await stack.enter_async_context(aiohttp.ClientSession(url, timeout=aiohttp.ClientTimeout()))

        assert (await session.post("/", json={})).status == 400
        asked = await Reading(await session.post("/", json={"messages": [message("q")]})).until(0)
        assert bool(closes) == framework.startswith("django")
        asked.leave()
        page = await (await session.get("/stream?after=")).json()
        assert (summary(page["messages"]), page["answerId"]) == (["q"], asked.response.headers["Mainstem-Answer"])
        reloaded = await Reading(await session.get("/stream")).until(0)
        assert (await session.delete("/stream")).status == 204
        await reloaded.until_text("abort")
        await eventually(lambda: views.ends == [True])

        assert (await session.patch("/list?id=c", json={"title": "Trip"})).status == 204
        assert [chat["title"] for chat in (await (await session.get("/list")).json())["chats"]] == ["Trip"]
        reloaded.leave()
        for live in asked, reloaded:
            assert live.response.headers["Content-Encoding"] == "identity"
            assert "no-transform" in live.response.headers["Cache-Control"]


@pytest.mark.usefixtures("django_settings")
async def test_async_client_under_wsgi_names_the_remedy(client: Mainstem, name: str) -> None:
    route_django(Views(Chats(client), f"{name}/"))
    with pytest.raises(InvalidRequestError, match=r"Use mainstem\.blocking\.Chats"):
        await asyncio.to_thread(Client(headers={"host": "127.0.0.1"}).get, "/stream")


def test_model_has_the_application_of_flask(cluster: Cluster, name: str) -> None:
    with blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=90) as client:
        chats, app = blocking.Chats(client, lease_seconds=3600), flask.Flask("shop")
        with app.test_request_context():
            response = chats.answer(name, "q", lambda _: [flask.current_app.name])
        assert b'"delta":"shop"' in response.get_data()


@pytest.mark.usefixtures("errors", "django_settings")
@pytest.mark.parametrize("is_async", [True, False])
async def test_later_attempt_returns_its_connections_to_django(
    cluster: Cluster, client: Mainstem, name: str, monkeypatch: pytest.MonkeyPatch, is_async: bool
) -> None:
    queried, closed = [], []
    connection = SimpleNamespace(in_atomic_block=False, close=lambda: closed.append(threading.current_thread()))
    monkeypatch.setattr(db.connections, "all", lambda **_: [connection])

    @async_unsafe
    def query() -> str:
        queried.append(threading.current_thread())
        return "a"

    def model(_: blocking.ModelRun) -> Iterator[str]:
        yield query()

    async def async_model(_: ModelRun) -> AsyncIterator[str]:
        yield await sync_to_async(query)()

    chats = Chats(client, lease_seconds=3600)
    options: dict[str, Any] = {"folder": f"{name}-runs/", "format": "text", "deadline_seconds": 7200}
    await (old := Runs(chats, async_model, **options)).hand_over()
    await chats.answer(name, "q", old)
    await old.idle()
    if is_async:
        async with Runs(chats, async_model, **options) as runs:
            await eventually(lambda: closed)
            await runs.idle()
    else:
        other = blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120)
        blocking_runs = blocking.Runs(blocking.Chats(other, lease_seconds=3600), model, **options)
        await asyncio.to_thread(blocking_runs.start)
        await eventually(lambda: closed)
        for end in blocking_runs.idle, blocking_runs.hand_over, other.close:
            await asyncio.to_thread(end)
    assert (summary((await chats.history(name)).messages), closed[:1]) == (["q", "a"], queried)
