"""The middleware `Resumable`."""

import asyncio
import json
import re
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
from calls import SSE, Call, numbers, streaming
from fastapi import FastAPI, HTTPException
from fastapi.sse import EventSourceResponse
from starlette.responses import Response
from workers import Model, chat_app, eventually

from mainstem import Mainstem, WriterFailedError
from mainstem.asgi import Resumable

import times
from support import Connect, Proxy, send_to_node

RESUME, STOP = "GET /chat/a/stream", "DELETE /chat/a/stream"
AI_SDK = {"x-vercel-ai-ui-message-stream": "v1"}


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
    await client.append(f"{name}/ada/a/response", data, create=True, content_type="application/octet-stream")
    tab = Call(wrap(), RESUME)
    await eventually(lambda: tab.body)
    await send_to_node("POST", client.url(f"{name}/ada/a/response"), {"Stream-Lease": "1"})
    assert re.findall(rb'"type":"(\w+)"', (await tab).body) == [b"start", b"error"]
    assert (await Call(wrap(), RESUME)).status == 204


async def test_sender_gets_its_answer_during_an_outage(wrap: Any, proxy: Proxy, connect: Connect) -> None:
    times.change(impatient=0.1)
    proxy.respond(503)
    app = wrap(chat_app(Model(10)), mainstem=connect(proxy.url, retry_seconds=0.1))
    assert numbers((await ask(app)).body) == [*range(10)]
    assert [(await Call(app, line)).status for line in (RESUME, STOP)] == [503, 503]
