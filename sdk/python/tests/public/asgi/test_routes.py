"""Each framework responds as sdk/chat-routes.json specifies. sdk/chat-routes.md explains this file."""

import asyncio
import json
import re
import threading
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from typing import Any
from urllib.parse import quote

import aiohttp
import django
import flask
import pytest
from aiohttp import web
from django import urls
from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler
from django.test import override_settings
from fastapi import FastAPI, Request
from jobs import reserve
from pydantic import BaseModel
from starlette.convertors import PathConvertor, register_url_convertor
from werkzeug.routing import BaseConverter
from werkzeug.serving import make_server
from workers import Worker
from yarl import URL

from mainstem import Chats, Mainstem, Runs, blocking, path

import times
from cluster import ROOT, Cluster
from support import Proxy

ROUTES = json.loads((ROOT / "sdk" / "chat-routes.json").read_text())
CASES = {name: case for name, case in ROUTES["cases"].items() if case.get("only") != "javascript"}
METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"]
OPTIONS: dict[str, Any] = {"page_tools": [], "max_file_bytes": 1000, "lease_seconds": 3600}
OPTIONS |= {"max_body_bytes": 256 * 1024, "max_context_bytes": 200_000}
urlpatterns: list[Any] = []


def model(_: object) -> Iterator[str]:
    yield "a"


async def async_model(_: object) -> AsyncIterator[str]:
    yield "a"


class Backend:
    """The routes of the guides. The first segment of the path is the user, who can have a store that fails."""

    def __init__(self, client: Mainstem, session: aiohttp.ClientSession, proxy: Proxy) -> None:
        self.client, self.session, self.proxy = client, session, proxy
        self.url = ""
        self.chats: dict[bool, Any] = {}
        self.failures: dict[str, dict[str, Any]] = {}
        self.jobs: list[str] = []
        self.loop = asyncio.get_running_loop()
        proxy.handle = self.fail

    async def fail(self, request: web.BaseRequest) -> web.StreamResponse:
        seen = request.raw_path.encode() + (await request.read() if request.method != "GET" else b"")
        failure = next(one for user, one in self.failures.items() if user.encode() in seen)
        if request.method == "GET" and not failure.get("reads"):
            return await self.proxy.forward(request)
        return web.json_response({"reason": failure.get("reason")}, status=failure["status"])

    def route(self, user: str, request: Any, id: str | None) -> Any:
        chats, folder = self.chats[user in self.failures], f"{user}/"
        if id is not None:
            return chats.serve(folder, request)
        if request.method != "POST":
            return chats.serve_list(folder, request)
        if "job" in request.headers:
            kind = Runs if isinstance(chats, Chats) else blocking.Runs
            runs = kind(chats, model, folder=f"runs/{uuid.uuid4().hex}/", job=self.send_job, deadline_seconds=7200)
            return chats.answer(folder, request, runs)
        return chats.answer(folder, request, async_model if isinstance(chats, Chats) else model)

    def send_job(self, name: str) -> None:
        self.jobs.append(name)
        worker = Runs(Chats(self.client), async_model, folder=name.rpartition("/")[0] + "/", job=print)
        asyncio.run_coroutine_threadsafe(worker.take(name), self.loop).result()

    async def prepare(self, store: dict[str, Any]) -> str:
        """Returns a new user whose chats have this state."""
        user, chats = uuid.uuid4().hex, Chats(self.client)
        if store.get("messages"):
            await chats.add_messages(f"{user}/c", ROUTES["messages"])
        if "log" in store:
            await self.client.append_all(f"{user}/c/log", store["log"], create=True)
        if store.get("isBlocked"):
            await self.client.delete_prefix(f"{user}/", block_seconds=3600)
        if store.get("isAnswering"):
            await reserve(chats, f"{user}/c", "q")
        if "fails" in store:
            self.failures[user] = store["fails"]
        return user

    async def send(self, user: str, case: dict[str, Any]) -> tuple[aiohttp.ClientResponse, str]:
        method, url = expand(case["request"]).replace("API", f"{self.url}/{user}").split(" ")
        body = case.get("body")
        if "ask" in case:
            body = {key: value for key, value in (ROUTES["ask"] | case["ask"]).items() if value is not None}
        text = case.get("text", "" if body is None else json.dumps(body))
        headers = {"Content-Type": "application/json", **case.get("headers", {})}
        data = bytes.fromhex(case["hex"]) if "hex" in case else expand(text).encode()
        sending = self.session.request(method, URL(url, encoded=True), data=data, headers=headers)
        async with sending as response:
            return response, (await response.read()).decode(errors="replace")


def expand(text: str) -> str:
    return re.sub(r"<(\d+) (.)>", lambda match: match[2] * int(match[1]), text)


def fastapi_app(backend: Backend) -> FastAPI:
    app = FastAPI()
    register_url_convertor("any", type("AnyText", (PathConvertor,), {"regex": "(?s:.+)"})())

    @app.api_route("/{user}", methods=METHODS)
    @app.api_route("/{user}/{id:any}/stream", methods=METHODS)
    async def route(user: str, request: Request) -> Any:
        return await backend.route(user, request, request.path_params.get("id"))

    return app


def flask_app(backend: Backend) -> flask.Flask:
    app = flask.Flask(__name__)
    converter = type("AnyText", (BaseConverter,), {"regex": "(?s:.+)", "part_isolating": False})
    app.url_map.converters["any_text"] = converter

    @app.route("/<user>", methods=METHODS)
    @app.route("/<user>/<any_text:id>/stream", methods=METHODS)
    def route(user: str, id: str | None = None) -> Any:
        return backend.route(user, flask.request, id)

    return app


def django_app(backend: Backend, stack: AsyncExitStack) -> WSGIHandler:
    def route(request: Any, user: str, id: str | None = None) -> Any:
        return backend.route(user, request, id)

    if not settings.configured:
        settings.configure(LOGGING_CONFIG=None)
        django.setup()
    urlpatterns[:] = [urls.path("<user>", route), urls.re_path(r"^(?P<user>\w+)/(?P<id>[\s\S]+)/stream\Z", route)]
    stack.enter_context(override_settings(ROOT_URLCONF=__name__, MIDDLEWARE=[], ALLOWED_HOSTS=["127.0.0.1"]))
    return WSGIHandler()


@pytest.fixture(params=["fastapi", "django", "flask"])
async def backend(
    request: pytest.FixtureRequest, cluster: Cluster, client: Mainstem, end_of_runs: Any
) -> AsyncIterator[Backend]:
    async with AsyncExitStack() as stack:
        proxy = await stack.enter_async_context(Proxy(cluster.urls[0]))
        session = await stack.enter_async_context(aiohttp.ClientSession(timeout=aiohttp.ClientTimeout()))
        backend = Backend(client, session, proxy)
        for fails, url, seconds in (False, cluster.urls, 120), (True, proxy.url, 0):
            options: dict[str, Any] = {"token": cluster.api_key, "retry_seconds": seconds}
            if request.param == "fastapi":
                backend.chats[fails] = Chats(await stack.enter_async_context(Mainstem(url, **options)), **OPTIONS)
            else:
                other = blocking.Mainstem(url, **options)
                stack.push_async_callback(asyncio.to_thread, other.close)
                backend.chats[fails] = blocking.Chats(other, **OPTIONS)
        if request.param == "fastapi":
            worker = Worker(fastapi_app(backend))
            stack.push_async_callback(end_of_runs)
            stack.push_async_callback(lambda: worker.task)
            stack.callback(setattr, worker, "should_exit", True)
            backend.url = worker.url
        else:
            app = flask_app(backend) if request.param == "flask" else django_app(backend, stack)
            server = make_server("127.0.0.1", 0, app, threaded=True)
            server.daemon_threads = False
            thread = threading.Thread(target=server.serve_forever, args=(0.01,))
            thread.start()
            for end in thread.join, server.shutdown:
                stack.push_async_callback(asyncio.to_thread, end)
            backend.url = f"http://127.0.0.1:{server.port}"
        yield backend


async def test_cases(backend: Backend) -> None:
    times.change(known_run=0.05)
    wrong, limit = {}, asyncio.Semaphore(8)

    async def check(name: str, case: dict[str, Any]) -> None:
        async with limit:
            response, text = await backend.send(await backend.prepare(ROUTES["stores"][case["store"]]), case)
        status = case.get("status") or ROUTES["reasons"][case["reason"]]["status"]
        reason = response.headers.get("Mainstem-Reason")
        if (response.status, reason) != (status, case.get("reason")) or case.get("says", "") not in text:
            wrong[name] = f"{response.status} {reason} {text[:200]}"

    await asyncio.gather(*(check(name, case) for name, case in CASES.items()))
    assert not wrong, json.dumps(wrong, indent=1)


@pytest.mark.parametrize("backend", ["fastapi"], indirect=True)
async def test_names_the_account_of_its_folder_and_accepts_it(backend: Backend) -> None:
    chats, account = backend.chats[False], ROUTES["account"]["is"]
    folder = path("users/{}/chats/", ROUTES["account"]["user"])

    async def get(name: str, url: str, given: str) -> tuple[int, str | None]:
        query = f"after=&mainstem-account={given}".encode()
        scope = {"type": "http", "method": "GET", "path": url, "query_string": query, "headers": []}
        request = Request(scope | {"path_params": {"id": "c"}}, asyncio.Queue[Any]().get)
        response = await (chats.serve if url.endswith("stream") else chats.serve_list)(name, request)
        return response.status_code, json.loads(response.body).get("account") if response.status_code == 200 else None

    for name, url in (folder, "/api"), (folder, "/api/c/stream"), (f"{folder}c", "/api/c/stream"):
        results = [await get(name, url, given) for given in ("", account, "other")]
        assert results == [(200, account), (200, None), (403, None)], (name, url)
    # Each chat has its own folder here, so the folder does not stand for the user.
    assert await get(f"{folder}c/chat", "/api/c/stream", "other") == (200, None)

    async def model(_: object) -> AsyncIterator[str]:
        yield "a"

    refused = await chats.answer(f"{folder}c", ROUTES["ask"] | {"mainstem": {"account": "other"}}, model)
    assert refused.status_code == 403


async def test_each_id_has_its_own_chat(backend: Backend) -> None:
    user = await backend.prepare({})

    async def check(id: str) -> None:
        url = f"API/{quote(id, safe='')}/stream"
        _, uploaded = await backend.send(user, {"request": f"PUT {url}?mainstem-file", "text": id})
        part = {"type": "file", "mediaType": "text/plain", **json.loads(uploaded)}
        ask = {"id": id, "messages": [{"id": "q", "role": "user", "parts": [part]}]}
        await backend.send(user, {"request": "POST API", "ask": ask})
        assert (await backend.send(user, {"request": f"GET {url}"}))[0].status == 200, id
        _, page = await backend.send(user, {"request": f"GET {url}?after="})
        shown = json.loads(page)["messages"][0]["parts"][0]["url"]
        # A browser would resolve the segments of an ID whose slashes are not escaped.
        assert shown.startswith(url.replace("API", f"/{user}"))
        assert (await backend.send(user, {"request": f"GET {backend.url}{shown}"}))[1] == id

    await asyncio.gather(*map(check, ROUTES["ids"]))
    _, listed = await backend.send(user, {"request": "GET API"})
    assert sorted(chat["id"] for chat in json.loads(listed)["chats"]) == sorted(ROUTES["ids"])


async def test_download_has_its_name_and_its_charset(backend: Backend) -> None:
    async def check(download: dict[str, Any]) -> None:
        user, url = await backend.prepare({}), "API/c/stream?mainstem-file"
        upload = {"request": f"PUT {url}", "text": "x", "headers": {"Content-Type": download["type"]}}
        part = {"type": "file", "mediaType": "text/plain", **json.loads((await backend.send(user, upload))[1])}
        part |= {field: download[field] for field in download.keys() & {"filename"}}
        ask = {"messages": [{"id": "q", "role": "user", "parts": [part]}]}
        await backend.send(user, {"request": "POST API", "ask": ask})
        response, _ = await backend.send(user, {"request": f"GET {url}={part['url'].split(':')[1]}"})
        for header, value in download["responds"].items():
            assert response.headers[header] == expand(value)

    await asyncio.gather(*map(check, ROUTES["downloads"]))


@pytest.mark.parametrize("backend", ["django"], indirect=True)
async def test_job_gets_no_body_that_it_cannot_store(backend: Backend) -> None:
    user, job = await backend.prepare({}), {"request": "POST API", "headers": {"job": "1"}}
    start = json.dumps(ROUTES["ask"] | {"mainstem": None})[:-1]
    for field in "seen", "trigger", "messageId", "own":
        for value in "<700 [><700 ]>", "[1e999]":
            response, text = await backend.send(user, {**job, "text": f'{start}, "{field}": {value}}}'})
            assert response.status == 400, (field, value, text)
    assert (await backend.send(user, {**job, "ask": {"id": "a/b"}}))[0].status == 200
    assert len(backend.jobs) == 1


@pytest.mark.parametrize("backend", ["fastapi"], indirect=True)
async def test_deep_body_in_a_model_of_pydantic_is_refused(backend: Backend) -> None:
    class Body(BaseModel, extra="allow"):
        id: str

    body = Body.model_validate(ROUTES["ask"] | {"mainstem": None, "own": json.loads("[" * 400 + "]" * 400)})
    assert (await backend.chats[False].answer("folder/c", body, async_model)).status_code == 400
