"""Bodies, routes, buffers and the versions of ASGI. The tests call the middleware as a server does."""

import asyncio
import gzip
import itertools
import re
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import web
from calls import SSE, Call, ask, numbers, streaming, wrap
from fastapi import FastAPI
from fastapi.sse import EventSourceResponse
from starlette.background import BackgroundTask
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.middleware.cors import CORSMiddleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.responses import JSONResponse, StreamingResponse
from workers import Model, chat_app, eventually

from mainstem import InvalidRequestError, Mainstem
from mainstem.asgi import Resumable, stoppable

import times
from cluster import Cluster
from support import Connect, Proxy

pytestmark = pytest.mark.usefixtures("errors")


async def test_events_get_ids_and_nothing_else(client: Mainstem) -> None:
    long = "data: " + "€" * 70_000
    chunks = [b"\ni", b"d: own\r\ndata: \xe2\x82", b"\xac\r\n\r", b"\n: ping\n\n", f"{long}\n\ndata: rest".encode()]
    app = wrap(GZipMiddleware(streaming(chunks), exclude_content_types=()), client)
    asked = await ask(app)
    run = re.findall(r"id: (a\.\w+)\.1\n", asked.body.decode())[0]
    rest = f"{long}\nid: {run}.2\n\ndata: rest"
    assert asked.body.decode() == f"data: €\nid: {run}.1\n\n: ping\n{rest}"
    resumed = await Call(app, "GET /chat/a/stream", {"last-event-id": f"{run}.1"})
    assert resumed.body.decode() == rest
    assert resumed.headers["content-type"] == asked.headers["content-type"]
    assert (asked.headers["set-cookie"], resumed.headers.get("set-cookie")) == ("session=1", None)
    assert (resumed.headers["cache-control"], resumed.headers["x-content-type-options"]) == ("no-store", "nosniff")


async def test_outer_middlewares_serve_resumed_answers(client: Mainstem) -> None:
    app = wrap(streaming([body := b'{"a":1}\n' * 100], "application/x-ndjson"), client)
    app = BaseHTTPMiddleware(app, dispatch=lambda request, call_next: call_next(request))
    app = CORSMiddleware(GZipMiddleware(app), allow_origins=["http://page"])
    headers = {"answer-id": "a", "accept-encoding": "gzip", "origin": "http://page"}
    for call in await Call(app, "POST /chat", headers), await Call(app, "GET /chat/a/stream", headers):
        assert (gzip.decompress(call.body), call.headers["access-control-allow-origin"]) == (body, "http://page")


@pytest.mark.parametrize("count", [0, 2])
async def test_failed_generator_of_fastapi_is_not_complete(client: Mainstem, count: int) -> None:
    api, model = FastAPI(), Model(allowed=count)

    @api.post("/chat", response_class=EventSourceResponse)
    async def chat() -> AsyncIterator[str]:
        async for token in model.tokens():
            yield token

    asked = ask(app := wrap(api, client), query_string=b"")
    await eventually(lambda: asked.status and len(numbers(asked.body)) == count)
    model.error = RuntimeError("failed")
    with pytest.raises(Exception, match="TaskGroup"):
        await asked
    assert b"event: incomplete" in asked.body
    assert (await Call(app, "GET /chat/a/stream")).body == asked.body


async def test_ag_ui_gets_no_second_error(client: Mainstem) -> None:
    events = [b'data: {"type":"RUN_STARTED"}\n\n', b'data: {"type":"RUN_ERROR","message":"own"}\n\n']
    app = wrap(streaming([*events, RuntimeError("failed")]), client)
    with pytest.raises(RuntimeError, match="failed"):
        await (asked := ask(app))
    run = re.findall(r"id: (a\.\w+)\.1\n", asked.body.decode())[0]
    assert asked.body.decode().endswith(f'"own"}}\nid: {run}.2\n\nid: {run}.end\n\n')
    resumed = await Call(app, "GET /chat/a/stream", {"last-event-id": f"{run}.2"})
    assert resumed.body.decode() == f"id: {run}.end\n\n"


@pytest.mark.parametrize(
    ("media_type", "chunks"),
    [
        ("application/x-ndjson", [b'{"a":"\xe2\x82', b'\xac"}\n', b"", b'{"b":1}\n']),
        ("audio/mpeg", [bytes(range(256)) * 300, b"\xed\xa0\xbd\xed\xb8\x80"]),
        (SSE, [b"Plain text", b" with\n\nid: parts"]),
        (SSE, [b"\n\n", b"id", b"eas\r\n\r\nof a model"]),
        (SSE, [b"\n", b"data"]),
    ],
)
async def test_other_bodies_pass_unchanged(client: Mainstem, media_type: str, chunks: list[bytes]) -> None:
    app = wrap(streaming(chunks, media_type), client)
    for call in await ask(app), await Call(app, "GET /chat/a/stream"):
        assert (call.body, call.is_complete) == (b"".join(chunks), True)


@pytest.mark.parametrize("part", [b"It is\nid: ", b"data: a\n\n"])
async def test_keep_alives_wait_for_an_event_after_plain_text(client: Mainstem, part: bytes) -> None:
    times.change(middleware_keep_alive=0.001)
    steps = asyncio.Semaphore(0)

    async def body() -> AsyncIterator[bytes]:
        for _ in range(2):
            await steps.acquire()
            yield part

    responses = [streaming([b"It is."]), StreamingResponse(body(), media_type=SSE)]
    await ask(app := wrap(lambda *request: responses.pop(0)(*request), client))
    calls = [ask(app)]
    await eventually(lambda: calls[0].status)
    calls.append(Call(app, "GET /chat/a/stream"))
    await eventually(lambda: calls[1].status)
    await asyncio.sleep(0.02)
    assert [call.body for call in calls] == [b"", b""]
    steps.release()
    has_events = part.startswith(b"data:")
    await eventually(lambda: all((b": keep-alive" if has_events else part) in call.body for call in calls))
    await asyncio.sleep(0.02)
    steps.release()
    for call in calls:
        await call
        assert call.body.count(b"data: a\nid: ") == 2 if has_events else call.body == part * 2


@pytest.mark.parametrize(
    ("earlier", "headers"),
    [
        ([], {}),
        ([("/other", b"text")], {}),
        ([("/chat", b"data: a\n\n"), ("/chat", b"text")], {}),
        ([("/chat", b"text")], {"accept": SSE}),
    ],
)
async def test_keep_alives_precede_the_first_event(
    client: Mainstem, earlier: list[tuple[str, bytes]], headers: dict[str, str]
) -> None:
    times.change(middleware_keep_alive=0.001)
    gate = asyncio.Event()

    async def body() -> AsyncIterator[bytes]:
        await gate.wait()
        yield b"data: a\n\n"

    responses = [*(streaming([part]) for _, part in earlier), StreamingResponse(body(), media_type=SSE)]
    app = wrap(lambda *request: responses.pop(0)(*request), client, paths=["/{name}"])
    for path, _ in earlier:
        await Call(app, f"POST {path}")
    call = Call(app, "POST /chat", headers)
    await eventually(lambda: b": keep-alive" in call.body)
    gate.set()
    await call


@pytest.mark.parametrize("line", ["GET /chat/a/stream", "GET /chat/a/stream?after=", "GET /chat"])
async def test_tab_that_leaves_before_its_response_raises_nothing(cluster: Cluster, line: str) -> None:
    is_asked = asyncio.Event()

    async def token() -> None:
        is_asked.set()
        await asyncio.Future()

    async with Mainstem(cluster.urls, token=token) as stalled:
        app = BaseHTTPMiddleware(wrap(None, stalled, history=True), lambda request, call_next: call_next(request))
        call = Call(app, line)
        await is_asked.wait()
        call.left.set()
        assert (await call).status == 499


async def test_compressed_events_pass_unchanged(client: Mainstem) -> None:
    response = streaming([body := gzip.compress(b"data: a\n\n")])
    response.headers["Content-Encoding"] = "gzip"
    app = wrap(response, client)
    for call in await ask(app), await Call(app, "GET /chat/a/stream"):
        assert (call.body, call.headers["content-encoding"]) == (body, "gzip")


async def test_failed_body_without_events_does_not_end_normally(client: Mainstem) -> None:
    app = wrap(streaming([b"half", RuntimeError("failed")], "text/plain"), client)
    with pytest.raises(RuntimeError, match="failed"):
        await (asked := ask(app))
    for call in asked, await Call(app, "GET /chat/a/stream"):
        assert (call.body, call.is_complete) == (b"half", False)


@pytest.mark.parametrize("how", ["2.3", "2.4", "cancel"])
async def test_handler_outlives_its_client(proxy: Proxy, connect: Connect, how: str) -> None:
    # The reader sees the end first, as on a busy machine.
    async def confirm_the_end_late(request: web.BaseRequest) -> web.StreamResponse:
        if "Stream-Closed" not in request.headers:
            return await proxy.forward(request)
        async with await proxy.send(request) as response:
            await asyncio.sleep(0.2)
            return web.Response(status=response.status, headers=response.headers, body=await response.read())

    proxy.handle = confirm_the_end_late
    app = wrap(chat_app(model := Model(allowed=2)), connect(proxy.url))
    asked = ask(app, spec="2.3" if how == "2.3" else "2.4")
    await eventually(lambda: numbers(asked.body) == [0, 1])
    asked.left.set()
    if how == "cancel":
        asked.task.cancel()
    resumed = Call(app, "GET /chat/a/stream")
    await eventually(lambda: resumed.body)
    model.finish()
    assert numbers((await resumed).body) == list(range(10))
    await asyncio.wait([asked.task])
    assert asked.task.cancelled() if how == "cancel" else not asked.task.exception()
    await eventually(lambda: (model.runs, model.background_tasks) == (["complete"], 1))


async def test_stop_ends_a_handler_that_ignores_it(client: Mainstem) -> None:
    async def endless(_: Any, __: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", SSE.encode())]})
        while True:
            await send({"type": "http.response.body", "body": b"data: a\n\n", "more_body": True})
            await asyncio.sleep(0.01)

    times.change(stop=0.05)
    asked = ask(app := wrap(endless, client))
    await eventually(lambda: asked.body)
    await Call(app, "DELETE /chat/a/stream")
    assert re.search(rb"event: stopped\ndata: {}\nid: \S+\n\n$", (await asked).body)


@pytest.mark.parametrize("spec", ["2.3", "2.4"])
async def test_stop_during_a_burst_cancels_the_generator_as_a_disconnect_does(client: Mainstem, spec: str) -> None:
    times.change(burst=900)

    async def observe(is_wrapped: bool) -> list[str]:
        notes, stops = [], []

        async def events() -> AsyncIterator[bytes]:
            try:
                stops.append(Call(app, "DELETE /chat/a/stream")) if is_wrapped else asked.left.set()
                for _ in range(50):
                    yield b"data: a\n\n"
                await asyncio.Future()
            except BaseException as error:
                notes.append(type(error).__name__)
                raise

        async def save() -> None:
            notes.append("background task")

        response = StreamingResponse(events(), media_type=SSE, background=BackgroundTask(save))
        app = wrap(response, client) if is_wrapped else response
        asked = ask(app, spec=spec if is_wrapped else "2.3")
        await asked
        await asyncio.gather(*stops)
        return notes

    assert await observe(True) == await observe(False) == ["CancelledError", "background task"]


async def test_stop_ends_a_generator_that_never_waits(client: Mainstem) -> None:
    times.change(stop=900)
    # Only the disconnect ends the generator before its last chunk.
    chunks = itertools.repeat(b"data: a\n\n", 20_000_000)
    asked = ask(app := wrap(streaming(chunks), client))
    while not asked.body:  # noqa: ASYNC110
        await asyncio.sleep(0)
    await Call(app, "DELETE /chat/a/stream")
    assert b"event: stopped" in (await asked).body and next(chunks, None)


@pytest.mark.parametrize("last", ["background task", "store"])
@pytest.mark.usefixtures("unlogged")
async def test_stopped_request_lasts_until_its_work_is_done(cluster: Cluster, client: Mainstem, last: str) -> None:
    """A server waits only for its requests at a shutdown, and a serverless host freezes the process after them."""
    times.change(end=0, local_run=0.1)
    gates = {"background task": asyncio.Event(), "store": asyncio.Event()}
    events = (f"data: {token}\n\n" async for token in Model(allowed=1).tokens())
    response = StreamingResponse(events, media_type=SSE, background=BackgroundTask(gates["background task"].wait))

    async def token() -> str:
        await gates["store"].wait()
        return cluster.api_key

    owner = uuid.uuid4().hex
    async with Mainstem(cluster.urls, token=token, retry_seconds=900) as store:
        asked = ask(app := wrap(response, store, owner=lambda _: owner))
        await eventually(lambda: asked.body)
        await Call(app, "DELETE /chat/a/stream")
        await eventually(lambda: asked.is_complete)
        for name, gate in gates.items():
            if name != last:
                gate.set()
        if last != "store":
            await Call(wrap(None, client, owner=lambda _: owner), "GET /chat/a/stream")
        assert not (await asyncio.wait([asked.task], timeout=0.2))[0]
        gates[last].set()
        await asked
    assert (await Call(wrap(None, client, owner=lambda _: owner), "GET /chat/a/stream")).body == asked.body


async def test_stoppable_passes_values_and_errors() -> None:
    model = Model(allowed=2)
    model.error = RuntimeError("failed")
    tokens = stoppable(model.tokens())
    assert [await anext(tokens), await anext(tokens)] == ["<0>", "<1>"]
    with pytest.raises(RuntimeError, match="failed"):
        await anext(tokens)

    model.finish()
    await anext(tokens := stoppable(model.tokens()))
    await tokens.aclose()
    await eventually(lambda: model.runs == ["interrupted", "interrupted"])


async def test_other_responses_and_routes_are_not_stored(client: Mainstem) -> None:
    owner = uuid.uuid4().hex
    rejected = streaming([b"data: no\n\n"])
    rejected.status_code = 401
    for line, response in [
        ("POST /chat", JSONResponse("a")),
        ("POST /chat", rejected),
        ("PUT /chat", streaming([b"data: a\n\n"])),
        ("POST /chats", streaming([b"data: a\n\n"])),
        ("POST /chat/a/stream", streaming([b"data: a\n\n"])),
        ("GET /chat/a", streaming([b"data: a\n\n"])),
    ]:
        call = await Call(wrap(response, client, owner=lambda _: owner), line)
        assert (call.status, call.is_complete) == (response.status_code, True)
        assert "answer-id" not in call.headers and b"id:" not in call.body
    assert not [entry async for entry in client.list(f"answers/{owner}/")]


async def test_each_path_has_its_own_answers(client: Mainstem) -> None:
    async def echo(scope: Any, receive: Any, send: Any) -> None:
        await streaming([scope["path"].encode()], "text/plain")(scope, receive, send)

    app = wrap(echo, client, paths=["/", "/agents/{name}/run/"])
    paths = ["/api/", "/api/agents/ä%/run", "/api/agents/../run/"]
    for path in paths:
        await Call(app, f"POST {path}", {"answer-id": "a"}, root_path="/api")
    for path in paths:
        assert (await Call(app, f"GET {path.rstrip('/')}/a/stream", root_path="/api")).body.decode() == path


@pytest.mark.parametrize(
    ("line", "headers", "remedy"),
    [
        ("POST /chat", {"answer-id": "../a"}, b"Use 1 to 128 letters"),
        ("POST /chat", {"answer-id": "a" * 129}, b"Use 1 to 128 letters"),
        ("GET /chat/a/stream", {"last-event-id": "7"}, b"Send the ID"),
        ("GET /chat/a/stream", {"last-event-id": "b.00000000.1"}, b"Send the ID"),
    ],
)
async def test_bad_request_names_the_remedy(
    client: Mainstem, line: str, headers: dict[str, str], remedy: bytes
) -> None:
    call = await Call(wrap(None, client), line, headers)
    assert call.status == 400 and remedy in call.body


async def test_long_path_is_no_failure_of_the_store(client: Mainstem) -> None:
    call = await Call(wrap(None, client, paths=["/{agent}"]), f"GET /{'a' * 2000}/a/stream")
    assert call.status == 414 and b"Use shorter IDs" in call.body


@pytest.mark.parametrize(
    "option",
    [
        {"mainstem": "http://127.0.0.1"},
        {"paths": "/chat"},
        {"paths": []},
        {"paths": ["chat"]},
        {"owner": "alice"},
        {"prefix": "answers"},
        {"ttl_seconds": 0.5},
        {"lease_seconds": 0},
    ],
)
def test_bad_option_is_named(cluster: Cluster, option: dict[str, Any]) -> None:
    with pytest.raises(InvalidRequestError, match=f"^{next(iter(option))} is "):
        Resumable(None, **{"mainstem": Mainstem(cluster.urls), "paths": ["/chat"]} | option)
