"""Refused user messages, bad messages and events, damaged logs, and a store that is down."""

import asyncio
import json
import logging
from typing import Any

import pytest
from aiohttp import web
from calls import Call
from chats import Application, message, say, summary
from starlette.responses import JSONResponse
from workers import eventually

from mainstem import Chats, Mainstem, MainstemError, UnavailableError

import times
from support import Connect, Proxy, trim

REFUSAL = JSONResponse("No.", 429)
APPROVAL = {"type": "tool-x", "toolCallId": "t", "state": "approval-responded", "approval": {"approved": True}}


pytestmark = pytest.mark.usefixtures("errors")


@pytest.mark.parametrize("options", [{"context": "store"}, {"context": "store", "overlap": "wait"}])
@pytest.mark.parametrize("refused", ["q2", "q1=edited"])
async def test_no_model_gets_a_refused_user_message(client: Mainstem, options: dict[str, str], refused: str) -> None:
    app = Application(client, **options)
    await app.ask(["q1"], say("a1"))
    assert (await app.ask([refused], REFUSAL)).status == 429
    assert [(one.title, one.state) for one in (await app.chats.list(app.folder)).chats] == [("q1", "idle")]
    await app.ask(["q3"], say("a3"))
    assert summary(app.answers[-1].messages) == ["q1", "a1", "q3"]
    assert not await app.chats.branches(app.name)


async def test_refusal_after_a_wait_keeps_the_earlier_messages(client: Mainstem) -> None:
    app = Application(client, overlap="wait")
    first = app.ask(["q1"], [*say("a1"), gate := asyncio.Event()])
    await app.until_stored("a1")
    await app.chats.add_messages(app.name, ["note"])
    second = app.ask(["q2"], REFUSAL)

    async def waits() -> bool:
        return len((await app.chats.history(app.name)).waiting) == 2

    await eventually(waits)
    gate.set()
    await asyncio.gather(first, second)
    assert await app.texts() == ["q1", "a1", "note"]
    await app.ask(["q2"], say("a2"))
    assert await app.texts() == ["q1", "a1", "note", "q2", "a2"]


@pytest.mark.parametrize(
    ("overlap", "last"),
    [
        ("wait", "q"),
        ("replace", {**message("a"), "parts": [APPROVAL]}),
        ("replace", {**message("q"), "parts": [APPROVAL]}),
    ],
)
async def test_refused_visitor_leaves_no_history(client: Mainstem, overlap: str, last: Any) -> None:
    app = Application(client, overlap=overlap)
    assert (await app.ask([last], REFUSAL)).status == 429
    assert not await client.info(f"{app.name}/log")


@pytest.mark.parametrize("count", [1, 2])
async def test_slowly_refused_visitor_leaves_no_history(client: Mainstem, count: int) -> None:
    app, gate = Application(client), asyncio.Event()

    async def refuse(*arguments: Any) -> None:
        await gate.wait()
        await REFUSAL(*arguments)

    async def are_announced() -> bool:
        info = await client.info(f"{app.name}/log")
        return bool(info and info.next_index == count)

    calls = [app.ask([f"q{i}"], refuse) for i in range(count)]
    await eventually(are_announced)
    gate.set()
    assert [(await call).status for call in calls] == [429] * count
    assert not await client.info(f"{app.name}/log")


@pytest.mark.parametrize("context", ["page", "store"])
async def test_slow_refusal_keeps_the_message_of_another_request(
    connect: Connect, context: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    app, gate, other = Application(connect(), context=context), asyncio.Event(), connect()
    page = other.page

    async def refuse(*arguments: Any) -> None:
        await gate.wait()
        await REFUSAL(*arguments)

    async def is_announced() -> bool:
        return bool(await app.client.info(f"{app.name}/log"))

    # The log goes between the read and the append of the second request.
    async def read_before_refusal(*arguments: Any, **options: Any) -> Any:
        result = await page(*arguments, **options)
        gate.set()
        await refused
        return result

    refused = app.ask(["q1"], refuse)
    await eventually(is_announced)
    monkeypatch.setattr(other, "page", read_before_refusal)
    await app.ask(["q2"], say("a2"), app.worker(mainstem=other))
    assert await app.texts() == ["q2", "a2"]


@pytest.mark.parametrize("fields", [{"id": "x" * 1025}, {"metadata": json.loads("[" * 600 + "]" * 600)}])
async def test_message_that_would_damage_the_chat_is_refused(client: Mainstem, fields: dict[str, Any]) -> None:
    asked = await Application(client).ask(["q", {**message("a"), **fields}], say("a"))
    assert asked.status == 400 and b"at most 1024 characters" in asked.body


@pytest.mark.parametrize(
    "events",
    [
        [{"type": "start", "messageId": {"id": 1}}],
        [{"type": "steering-message", "id": [1], "parts": [{"type": "text", "text": "x"}]}],
        [{"type": "data-x", "approval": 5}, {"type": "tool-approval-response", "approvalId": "x"}],
    ],
)
async def test_chat_goes_on_after_invalid_events(client: Mainstem, events: list[Any]) -> None:
    app = Application(client)
    await app.ask(["q1"], events)
    await app.ask(["q2"], say("a2"))
    assert (await app.texts())[2:] == ["q2", "a2"]


@pytest.mark.parametrize(
    "entries",
    [
        [5],
        [{"type": "state"}],
        [{"type": "state", "state": {"head": "x"}}],
        [{"type": "message"}, {"type": "state", "state": {"head": 0}}],
    ],
)
async def test_damaged_chat_hides_no_other(
    client: Mainstem, entries: list[Any], errors: list[logging.LogRecord]
) -> None:
    app = Application(client)
    await app.chats.add_messages(f"{app.folder}good", ["q"])
    await client.append_all(f"{app.name}/log", entries, create=True)
    assert {one.id: one.state for one in (await app.chats.list(app.folder)).chats} == {"c": "failed", "good": "idle"}
    with pytest.raises(MainstemError, match="Delete the chat"):
        await app.texts()
    assert (await Call(app.worker(), "GET /chat/c/stream?after=")).status == 500
    assert (await Call(app.worker(), "DELETE /chat?id=c")).status == 204
    assert (await app.texts(), len(errors)) == ([], 2)
    errors.clear()


async def test_chat_begins_after_what_a_retention_has_removed(client: Mainstem) -> None:
    app = Application(client, context="store")
    for question in "q1", "q1=edited":
        await app.ask([question], say("a1"))
    await app.chats.delete_messages(app.name, ["q0"])
    removed = await client.page(f"{app.name}/log")
    await app.ask(["q2"], say("a2"))
    cursor = (await app.chats.history(app.name, limit=1)).before
    await trim(client, f"{app.name}/log", removed.offset)
    assert (await app.texts(), await app.texts(before=cursor)) == (["q2", "a2"], [])
    await app.ask(["q3"], say("a3"))
    assert (await app.texts(), await app.chats.branches(app.name)) == (["q2", "a2", "q3", "a3"], [])


async def test_chat_goes_on_without_the_start_of_its_run(client: Mainstem, name: str) -> None:
    chats = Chats(client, deadline_seconds=3600)
    await chats.reserve(name, "q1")
    await chats.add_messages(name, ["removed"])
    earliest = (await client.info(f"{name}/log")).offset
    await chats.add_messages(name, ["note"])
    await trim(client, f"{name}/log", earliest)
    assert not await chats.stop(name, "other")
    await chats.reserve(name, "q2")
    assert summary((await chats.history(name)).messages) == ["note", "q2"]


async def test_view_does_not_wait_for_a_store_that_is_down(proxy: Proxy, connect: Connect, name: str) -> None:
    chats = Chats(connect(proxy.url, retry_seconds=None))
    await chats.history(name)
    times.change(retry=3600, impatient=0.1)
    proxy.respond(503)
    calls = chats.reserve(name), chats.history(name), chats.list("tests/"), chats.rename(name, "a"), chats.delete(name)
    results = await asyncio.wait_for(asyncio.gather(*calls, return_exceptions=True), 60)
    assert [type(result) for result in results] == [UnavailableError] * len(calls)


@pytest.mark.parametrize(
    ("status", "reason", "text"), [(413, "QUOTA_EXCEEDED", b"quota"), (507, "INSUFFICIENT_STORAGE", b"no room")]
)
async def test_response_names_a_full_store(
    proxy: Proxy, connect: Connect, errors: list[logging.LogRecord], status: int, reason: str, text: bytes
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.method != "GET":
            return web.json_response({"reason": reason}, status=status)
        return await proxy.forward(request)

    app = Application(connect(proxy.url), overlap="wait")
    await app.chats.add_messages(app.name, ["q1"])
    proxy.handle = handle
    for call in await app.ask(["q2"]), await Call(app.worker(), "PATCH /chat?id=c", body={"title": "t"}):
        assert call.status == status and text in call.body
    assert len(errors) == 2
    errors.clear()


@pytest.mark.parametrize("context", ["page", "store"])
async def test_model_gets_a_passed_approval_as_denied(client: Mainstem, context: str) -> None:
    asked = {**APPROVAL, "state": "approval-requested", "approval": {"id": "p"}}
    declined = {**APPROVAL, "toolCallId": "u", "approval": {"id": "r", "approved": False, "reason": "No."}}
    app, earlier = Application(client, context=context), [message("q1"), {**message("a1"), "parts": [asked, declined]}]
    await app.chats.add_messages(app.name, earlier)
    await app.ask([*earlier, "q2"], say("a2"))
    assert [(part["state"], part["approval"]) for part in app.answers[0].messages[1]["parts"]] == [
        ("output-denied", {"id": "p", "approved": False, "reason": "The user has not responded."}),
        ("output-denied", declined["approval"]),
    ]
    assert context == "page" or app.bodies[0]["messages"] == app.answers[0].messages
    assert await app.texts() == ["q1", "approval-requested approval-responded", "q2", "a2"]


@pytest.mark.parametrize(
    ("fields", "status"),
    [({}, 409), ({"approval": {"approved": True}}, 409), ({"state": "approval-requested", "approval": None}, 200)],
)
async def test_chat_goes_on_after_an_incomplete_tool_call(
    client: Mainstem, fields: dict[str, Any], status: int
) -> None:
    app, call = Application(client, context="store"), {"type": "tool-x", "toolCallId": "t", **fields}
    await app.chats.add_messages(app.name, [{**message("a1"), "parts": [call]}])
    assert (await app.ask([{**message("a1"), "parts": [APPROVAL]}], say("a1"))).status == status
    app.scripts.clear()
    await app.ask(["q2"], say("a2"))
    assert (await app.texts())[1:] == ["q2", "a2"]


async def test_cache_shows_nothing_of_a_deleted_chat(proxy: Proxy, connect: Connect, name: str) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.method != "GET":
            return await proxy.forward(request)
        if not (response := cache.get(request.raw_path)):
            source = await proxy.send(request)
            # The redirect of a position has no-store, so only a cache that follows it can keep the page.
            if source.status == 307:
                source.release()
                source = await proxy.send(
                    request.clone(rel_url=request.path + "?" + source.headers["Location"].partition("?")[2])
                )
            async with source:
                headers = {key: value for key, value in source.headers.items() if key != "Transfer-Encoding"}
                response = {"status": source.status, "headers": headers, "body": await source.read()}
            if "max-age" in headers.get("Cache-Control", ""):
                cache[request.raw_path] = response
        return web.Response(**response)

    cache: dict[str, Any] = {}
    proxy.handle, chats = handle, Chats(connect(proxy.url))
    for text in "deleted", "new":
        await chats.delete(name)
        await chats.add_messages(name, [message(f"q{i}={text}") for i in range(200)])
        assert summary((await chats.history(name, before="1")).messages) == [text, text]
    assert any("before=index" in path for path in cache)


async def test_answer_without_its_beginning_is_not_resumed(client: Mainstem) -> None:
    app = Application(client)
    asked = app.ask(["q"], [*say("a"), gate := asyncio.Event(), *say("b")])
    await app.until_stored("text-end")
    stream = f"{app.name}/answers/{app.answers[0].id}"
    earliest = (await client.info(stream)).offset
    await trim(client, stream, earliest)
    gate.set()
    await asked
    assert (await Call(app.worker(), "GET /chat/c/stream")).status == 204
    assert (await Call(app.worker(), "GET /chat", {"last-event-id": f"c.{app.answers[0].id}.1"})).status == 404
    assert await app.texts() == ["q", "a b"]
