"""The middleware `Resumable`."""

import asyncio
import gzip
import json
import re
import uuid
from collections.abc import AsyncIterator
from typing import Any

import link
import pytest
from calls import SSE, Call, numbers, streaming
from fastapi import FastAPI, HTTPException
from fastapi.sse import EventSourceResponse
from starlette.applications import Starlette
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.responses import Response, StreamingResponse
from starlette.routing import Mount
from workers import Model, Worker, chat_app, eventually

from mainstem import InvalidRequestError, Mainstem, WriterFailedError
from mainstem.asgi import Resumable

import times
from support import Connect, Proxy, send_to_node

RESUME, STOP = "GET /chat/a/stream", "DELETE /chat/a/stream"
AI_SDK = {"x-vercel-ai-ui-message-stream": "v1"}
# These events exceed the buffer for a sender.
LARGE = [b"data: <%d> %b\n\n" % (i, b"x" * 500_000) for i in range(24)]


@pytest.fixture
def wrap(client: Mainstem, name: str) -> Any:
    """Each call returns another worker. The header `user` stands for a login."""
    options = {"mainstem": client, "paths": ["/chat"], "prefix": f"{name}/{{owner}}/", "lease_seconds": 3600}
    options["owner"] = lambda scope: dict(scope["headers"]).get(b"user", b"ada").decode()
    return lambda app=None, **more: Resumable(app, **options | more)


def ask(app: Any, **options: Any) -> Call:
    return Call(app, "POST /chat", {"answer-id": "a"}, **options)


def last_of(call: Call) -> dict[str, str]:
    return {"last-event-id": re.findall(r"^id: (.*)", call.body.decode(), re.MULTILINE)[-1]}


async def with_tokens(call: Call, count: int) -> Call:
    await eventually(lambda: len(numbers(call.body)) == count)
    return call


@pytest.mark.parametrize("spec", ["2.3", "2.4"])
async def test_answer_outlives_its_connection(wrap: Any, spec: str) -> None:
    model = Model(3)
    asked = await with_tokens(ask(wrap(chat_app(model)), spec=spec), 3)
    last = last_of(asked)
    asked.left.set()
    asked.task.cancel()
    whole, rest, repeated = Call(wrap(), RESUME), Call(wrap(), RESUME, last), Call(wrap(), "POST /chat", last)
    await with_tokens(whole, 3)
    model.finish()
    assert [numbers((await one).body) for one in (whole, rest, repeated)] == [[*range(10)], *[[*range(3, 10)]] * 2]
    assert (await Call(wrap(), RESUME, last_of(rest))).status == 204
    await eventually(lambda: (model.runs, model.background_tasks) == (["complete"], 1))


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_stop_or_next_request_ends_the_route(wrap: Any, is_replaced: bool) -> None:
    model = Model(2)
    asked = await with_tokens(ask(wrap(chat_app(model)), spec="2.4"), 2)
    tab = await with_tokens(Call(wrap(), RESUME), 2)
    last = last_of(tab)
    if is_replaced:
        await Call(wrap(streaming([b"data: <7>\n\n"])), "POST /chat", body={"id": "a", "messages": []})
        assert numbers((await Call(wrap(), RESUME)).body) == [7]
        assert (await Call(wrap(), RESUME, last)).status == 404
    else:
        assert [(await Call(wrap(), STOP)).headers["answer-stopped"] for _ in "12"] == ["true", "false"]
    assert (await asked).body == (await tab).body and b"event: stopped" in tab.body
    assert (model.runs, model.background_tasks) == (["interrupted"], 1)


async def test_answer_that_another_client_closes_is_stopped(wrap: Any, client: Mainstem, name: str) -> None:
    model = Model(2)
    asked = await with_tokens(ask(wrap(chat_app(model))), 2)
    tab = await with_tokens(Call(wrap(), RESUME), 2)
    await send_to_node("POST", client.url(f"{name}/ada/%2Fchat/a/response"), {"Stream-Closed": "true"})
    assert b"event: stopped" in (await tab).body
    assert (await asked).body == (await Call(wrap(), RESUME)).body == tab.body


@pytest.mark.parametrize("is_replacing", [False, True])
async def test_response_waits_for_two_requests(wrap: Any, proxy: Proxy, connect: Connect, is_replacing: bool) -> None:
    waited_for = []
    if is_replacing:
        await ask(wrap(streaming([b"data: <7>\n\n"]), mainstem=connect()))

    async def handle(request: Any) -> Any:
        if not asked.status:
            waited_for.append(request.method)
        return await proxy.forward(request)

    proxy.handle = handle
    asked = ask(wrap(streaming([b"data: <0>\n\n"]), mainstem=connect(proxy.url)))
    assert numbers((await asked).body) == [0] and waited_for == ["DELETE", "PUT"]
    assert (await Call(wrap(mainstem=connect()), RESUME)).body == asked.body


async def test_answer_is_stored_once_if_responses_are_lost(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    proxy.lose_responses()
    asked = await ask(wrap(chat_app(Model(10)), mainstem=connect(proxy.url)))
    assert numbers(asked.body) == [*range(10)]
    assert (await Call(wrap(mainstem=connect()), RESUME)).body == asked.body


async def test_answer_does_not_join_a_stream_that_overtakes_it(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    model, others = Model(1), []

    async def handle(request: Any) -> Any:
        if request.method == "PUT" and not others:
            others.append(await with_tokens(ask(wrap(chat_app(model), mainstem=connect())), 1))
        return await proxy.forward(request)

    proxy.handle = handle
    asked = await ask(wrap(streaming([b"data: <7>\n\n"]), mainstem=connect(proxy.url)))
    assert (await Call(wrap(mainstem=connect()), RESUME)).body == asked.body and numbers(asked.body) == [7]
    assert b"event: stopped" in (await others[0]).body


async def test_only_the_owner_reaches_an_answer(wrap: Any, client: Mainstem) -> None:
    with pytest.raises(TypeError, match="owner"):
        Resumable(None, mainstem=client, paths=["/chat"])
    model = Model(1)
    asked = await with_tokens(ask(wrap(chat_app(model))), 1)
    for user, status in ("bob", 204), ("", 403), ("ada/../ada", 204):
        assert [(await Call(wrap(), line, {"user": user})).status for line in (RESUME, STOP)] == [status] * 2

    def refuse(_: object) -> None:
        raise HTTPException(401)

    assert [(await Call(wrap(owner=owner), RESUME)).status for owner in (refuse, lambda _: False)] == [401, 403]
    # A request that the route refuses replaces nothing.
    assert (await ask(wrap(Response("No.", 429)))).status == 429
    model.finish()
    assert numbers((await asked).body) == [*range(10)]


@pytest.mark.parametrize("kind", ["application/octet-stream", SSE])
async def test_body_without_events_keeps_its_bytes(wrap: Any, kind: str) -> None:
    parts = [b"one\n\n", b"\xff\x00\r\n", b"x" * 3_000_000]
    asked, tab = await ask(wrap(streaming(parts, kind))), await Call(wrap(), RESUME)
    assert asked.body == tab.body == b"".join(parts)
    assert "set-cookie" in asked.headers and "set-cookie" not in tab.headers
    await asyncio.gather(ask(wrap(streaming([b"one", ValueError()], kind))).task, return_exceptions=True)
    with pytest.raises(WriterFailedError):
        await Call(wrap(), RESUME)


async def test_events_can_be_split_anywhere(wrap: Any) -> None:
    text = b" <0>\r\n\r\n: ping\r\n\r\nevent: a\r\ndata: <1>\r\n\r\n"
    asked = await ask(wrap(streaming([b"data:", *(bytes([byte]) for byte in text)])))
    assert asked.body == (await Call(wrap(), RESUME)).body and asked.body.count(b"\nid: a.") == 2


async def test_failed_generator_does_not_look_finished(wrap: Any) -> None:
    app = FastAPI()

    @app.post("/chat", response_class=EventSourceResponse)
    async def chat() -> AsyncIterator[str]:
        yield "<0>"
        await eventually(lambda: asked.body)
        raise ValueError

    asked = ask(wrap(app))
    await asyncio.gather(asked.task, return_exceptions=True)
    assert b"event: incomplete" in (await Call(wrap(), RESUME)).body


async def test_lost_worker_fails_the_answer(wrap: Any, client: Mainstem, name: str) -> None:
    head = {"run": uuid.uuid4().hex, "headers": {"content-type": SSE, **AI_SDK}}
    data = json.dumps(head).encode() + b'\ndata: {"type":"start"}\n\ndata: {"ty'
    await client.append(f"{name}/ada/%2Fchat/a/response", data, create=True, content_type="application/octet-stream")
    tab = Call(wrap(), RESUME)
    await eventually(lambda: tab.body)
    await send_to_node("POST", client.url(f"{name}/ada/%2Fchat/a/response"), {"Stream-Lease": "1"})
    assert re.findall(rb'"type":"(\w+)"', (await tab).body) == [b"start", b"error"]
    assert (await Call(wrap(), RESUME)).status == 204


async def test_sender_gets_its_answer_during_an_outage(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    times.change(impatient=0.1)
    proxy.respond(503)
    app = wrap(chat_app(Model(10)), mainstem=connect(proxy.url, retry_seconds=0.1))
    assert numbers((await ask(app)).body) == [*range(10)]
    assert [(await Call(app, line)).status for line in (RESUME, STOP)] == [503, 503]


async def test_cut_link_does_not_hold_up_the_route(wrap: Any) -> None:
    model = Model(1, length=3000)

    async def events() -> AsyncIterator[str]:
        async for token in model.tokens():
            yield f"data: {token} {'x' * 200}\n\n"

    with link.linked() as (server, client), server.socket() as listener, client.socket() as phone:
        listener.bind((link.SERVER, 0))
        listener.listen()
        worker = Worker(wrap(StreamingResponse(events(), media_type=SSE)), listener)
        try:
            await asyncio.to_thread(phone.connect, listener.getsockname())
            phone.sendall(b"POST /chat HTTP/1.1\r\nHost: app\r\nAnswer-Id: a\r\nContent-Length: 0\r\n\r\n")
            assert b" 200 " in await asyncio.to_thread(phone.recv, 100)
            client.ip("link set dev link0 down")
            model.finish()
            await eventually(lambda: model.runs == ["complete"])
            assert numbers((await Call(wrap(), RESUME)).body) == [*range(3000)]
            # The server is still waiting for the phone, so no buffer has hidden the cut.
            assert any(one.transport.get_write_buffer_size() for one in worker.server_state.connections)
        finally:
            for connection in worker.server_state.connections.copy():
                connection.transport.abort()
            worker.should_exit = True
            await worker.task


@pytest.mark.parametrize("is_replaced", [False, True])
async def test_sender_that_falls_behind_gets_the_rest_from_the_store(wrap: Any, is_replaced: bool) -> None:
    asked = ask(wrap(streaming(LARGE)))
    asked.reads.clear()
    await eventually(lambda: asked.status)
    tab = await Call(wrap(), RESUME)
    assert numbers(tab.body) == [*range(24)]
    if is_replaced:
        await ask(wrap(streaming([b"data: <99>\n\n" * 2_000])))
    asked.reads.set()
    got = numbers((await asked).body)
    if is_replaced:  # The sender has only what the buffer has held.
        assert got == [*range(len(got))] and len(got) < 12 and b"event: stopped" in asked.body
    else:
        assert asked.body == tab.body and asked.is_complete


@pytest.mark.parametrize("returns_in_time", [False, True])
async def test_full_buffer_without_the_store(wrap: Any, proxy: Proxy, connect: Connect, returns_in_time: bool) -> None:
    times.change(slow_client=0, retry=100 if returns_in_time else 0)
    proxy.respond(507)
    chunks = iter(LARGE)
    asked = ask(wrap(streaming(chunks), mainstem=connect(proxy.url)))
    asked.reads.clear()
    await eventually(lambda: chunks.__length_hint__() < (14 if returns_in_time else 1))
    asked.reads.set()
    got = numbers((await asked).body)
    assert got == [*range(len(got))]
    assert (len(got) == 24, b"event: incomplete" in asked.body) == (returns_in_time, not returns_in_time)


@pytest.mark.parametrize("how", ["stop", "shutdown"])
async def test_silent_sender_does_not_keep_the_route_from_ending(wrap: Any, how: str) -> None:
    model = Model(3)
    asked = ask(wrap(chat_app(model)))
    asked.reads.clear()
    await eventually(lambda: asked.status)
    tab = await with_tokens(Call(wrap(), RESUME), 3)
    times.change(end=0.05)
    if how == "stop":
        await Call(wrap(), STOP)
        await eventually(lambda: model.background_tasks)
    asked.task.cancel("shutdown")
    await asyncio.wait([asked.task])
    assert model.runs == ["interrupted"]
    assert (b"event: stopped" if how == "stop" else b"event: incomplete") in (await tab).body


@pytest.mark.parametrize("folder", ["", "{owner}/answers/"])
async def test_each_path_has_its_own_answers(wrap: Any, name: str, folder: str) -> None:
    async def echo(scope: Any, receive: Any, send: Any) -> None:
        await streaming([scope["path"].encode()], "text/plain")(scope, receive, send)

    apps = [wrap(echo, paths=["/", "/chat", "/agents/{name}/run/"], prefix=f"{name}/{folder}") for _ in "12"]
    app = Starlette(routes=[Mount("/api/v2", apps[0]), Mount("/api", apps[1])])
    paths = ["/api/", "/api/chat", "/api/v2/chat", "/api/agents/ä%/run", "/api/agents/../run/"]
    paths += ["/api/agents/{owner}/run", "/api/agents/ada/run"]
    for path in paths:
        await Call(app, f"POST {path}", {"answer-id": "a"})
    for path in paths:
        assert (await Call(app, f"GET {path.rstrip('/')}/a/stream")).body.decode() == path
    # The prefix of a proxy is no part of the name.
    await ask(wrap(echo))
    assert (await Call(wrap(), "GET /proxy/chat/a/stream", root_path="/proxy")).body == b"/chat"


async def test_slow_stop_spares_the_next_answer(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    model, calls = Model(1), []

    async def handle(request: Any) -> Any:
        if request.method == "POST":
            calls.append(await with_tokens(ask(wrap(chat_app(model), mainstem=connect())), 1))
        return await proxy.forward(request)

    proxy.handle = handle
    first = await with_tokens(ask(wrap(chat_app(model), mainstem=connect())), 1)
    assert (await Call(wrap(mainstem=connect(proxy.url)), STOP)).status == 204
    await first
    model.finish()
    assert numbers((await calls[0]).body) == [*range(10)]


async def test_slow_client_learns_of_a_stop_after_the_next_answer_has_begun(wrap: Any) -> None:
    asked = await with_tokens(ask(wrap(chat_app(Model(2)))), 2)
    await with_tokens(Call(wrap(), RESUME), 2)
    await Call(wrap(), STOP)
    await asked

    async def slow(scope: Any, receive: Any, send: Any) -> None:
        async def send_after_the_next_answer(message: Any) -> None:
            if message.get("more_body"):
                await ask(wrap(streaming([b"data: <7>\n\n"])))
            await send(message)

        await wrap()(scope, receive, send_after_the_next_answer)

    resumed = await Call(slow, RESUME)
    assert numbers(resumed.body) == [0, 1] and b"event: stopped" in resumed.body


async def test_events_get_ids_that_can_resume_them(wrap: Any) -> None:
    asked = await ask(wrap(streaming([b"\ni", b"d: own\r\ndata: <0>\n\n", b"id: own\n\n"])))
    assert last_of(asked)["last-event-id"].endswith(".1")
    assert asked.body == (await Call(wrap(), RESUME)).body
    refused = await Call(wrap(), RESUME, {"last-event-id": "own"})
    assert refused.status == 400 and b"Send the ID" in refused.body


@pytest.mark.parametrize("parts", [[b"Plain", b"\n\nid: 1"], [b"\n\n", b"id", b"eas\r\n\r\n"], [b"\n", b"data"]])
async def test_text_that_resembles_events_keeps_its_bytes(wrap: Any, parts: list[bytes]) -> None:
    for call in await ask(wrap(streaming(parts))), await Call(wrap(), RESUME):
        assert (call.body, call.is_complete) == (b"".join(parts), True)


async def test_failure_of_the_route_reaches_the_server(wrap: Any) -> None:
    with pytest.raises(RuntimeError, match="own"):
        await (asked := ask(wrap(streaming([b"half", RuntimeError("own")], "text/plain"))))
    assert (asked.body, asked.is_complete) == (b"half", False)


async def test_ag_ui_gets_no_second_error(wrap: Any) -> None:
    events = [b'data: {"type":', b'"RUN_STARTED"}\n\n', b'data: {"type":"RUN_ERROR","message":"own"}\n\n']
    for count in 2, 3:
        with pytest.raises(RuntimeError):
            await (asked := ask(wrap(streaming([*events[:count], RuntimeError()]))))
        assert asked.body.count(b"RUN_ERROR") == 1 and last_of(asked)["last-event-id"].endswith(".end")
        assert (await Call(wrap(), RESUME)).body == asked.body


async def test_keep_alives_precede_the_first_event(wrap: Any) -> None:
    times.change(middleware_keep_alive=0.01)
    model = Model()
    asked = Call(wrap(chat_app(model)), "POST /chat", {"answer-id": "a", "accept": SSE})
    await eventually(lambda: b": keep-alive" in asked.body)
    tab = Call(wrap(), RESUME)
    await eventually(lambda: b": keep-alive" in tab.body)
    model.finish()
    assert numbers((await asked).body) == numbers((await tab).body) == [*range(10)]


async def test_outer_middlewares_serve_resumed_answers(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    def outer(app: Any) -> Any:
        return GZipMiddleware(BaseHTTPMiddleware(app, lambda request, call_next: call_next(request)))

    app = outer(wrap(streaming([body := b'{"a":1}\n' * 100], "application/x-ndjson"), mainstem=connect()))
    for line in "POST /chat", RESUME:
        assert gzip.decompress((await Call(app, line, {"answer-id": "a", "accept-encoding": "gzip"})).body) == body
    gate = proxy.hold()
    leaving = Call(outer(wrap(mainstem=connect(proxy.url))), RESUME)
    leaving.left.set()
    assert (await leaving).status == 499
    gate.set()


async def test_other_responses_and_routes_are_not_stored(wrap: Any, client: Mainstem, name: str) -> None:
    lines = "PUT /chat", "POST /chats", "POST /chat/a/stream", "GET /chat/a"
    for line, response in ("POST /chat", Response("a")), *((line, streaming([b"data: a\n\n"])) for line in lines):
        call = await Call(wrap(response), line)
        assert call.is_complete and "answer-id" not in call.headers and b"id:" not in call.body
    assert not [entry async for entry in client.list(f"{name}/")]


async def test_bad_input_is_named(wrap: Any) -> None:
    for id in "../a", "a" * 129:
        call = await Call(wrap(), "POST /chat", {"answer-id": id})
        assert call.status == 400 and b"Use 1 to 128 letters" in call.body
    for method in "GET", "DELETE":
        assert (await Call(wrap(paths=["/{agent}"]), f"{method} /{'a' * 2000}/a/stream")).status == 414
    for option, value in ("mainstem", "url"), ("paths", "/chat"), ("owner", "ada"), ("prefix", "a"), ("ttl_seconds", 0):
        with pytest.raises(InvalidRequestError, match=f"^{option} "):
            wrap(**{option: value})
