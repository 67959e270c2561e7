"""Bad messages and events, damaged logs, and a store that is down."""

import asyncio
import json
import logging
from typing import Any

import pytest
from aiohttp import web
from calls import Call
from chats import Application, message, say, summary
from jobs import reserve

from mainstem import Chats, Mainstem, MainstemError, UnavailableError

import times
from support import Connect, Proxy, trim

APPROVAL = {"type": "tool-x", "toolCallId": "t", "state": "approval-responded", "approval": {"approved": True}}


pytestmark = pytest.mark.usefixtures("errors")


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
    job = await reserve(app.chats, app.name, "q1")
    await client.append_all(
        f"{app.name}/answers/{job}", [*events, {"type": "finish"}], headers={"Stream-Closed": "true"}
    )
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
    app = Application(client)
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
    chats = Chats(client)
    await reserve(chats, name, "q1")
    await chats.add_messages(name, ["removed"])
    earliest = (await client.info(f"{name}/log")).offset
    await chats.add_messages(name, ["note"])
    await trim(client, f"{name}/log", earliest)
    assert not await chats.stop(name, "other")
    await reserve(chats, name, "q2")
    assert summary((await chats.history(name)).messages) == ["note", "q2"]


async def test_view_does_not_wait_for_a_store_that_is_down(proxy: Proxy, connect: Connect, name: str) -> None:
    chats = Chats(connect(proxy.url, retry_seconds=None))
    await chats.history(name)
    times.change(retry=3600, impatient=0.1)
    proxy.respond(503)
    calls = chats.history(name), chats.list("tests/"), chats.rename(name, "a"), chats.delete(name)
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


async def test_model_gets_a_passed_approval_as_denied(client: Mainstem) -> None:
    asked = {**APPROVAL, "state": "approval-requested", "approval": {"id": "p"}}
    declined = {**APPROVAL, "toolCallId": "u", "approval": {"id": "r", "approved": False, "reason": "No."}}
    app, earlier = Application(client), [message("q1"), {**message("a1"), "parts": [asked, declined]}]
    await app.chats.add_messages(app.name, earlier)
    await app.ask([*earlier, "q2"], say("a2"))
    assert [(part["state"], part["approval"]) for part in app.answers[0].messages[1]["parts"]] == [
        ("output-denied", {"id": "p", "approved": False, "reason": "The user has not responded."}),
        ("output-denied", declined["approval"]),
    ]
    assert await app.texts() == ["q1", "approval-requested approval-responded", "q2", "a2"]


@pytest.mark.parametrize(
    ("fields", "status"),
    [({}, 409), ({"approval": {"approved": True}}, 409), ({"state": "approval-requested", "approval": None}, 200)],
)
async def test_chat_goes_on_after_an_incomplete_tool_call(
    client: Mainstem, fields: dict[str, Any], status: int
) -> None:
    app, call = Application(client), {"type": "tool-x", "toolCallId": "t", **fields}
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
            async with source:
                headers = {key: value for key, value in source.headers.items() if key != "Transfer-Encoding"}
                response = {"status": source.status, "headers": headers, "body": await source.read()}
            # A page before a position has no-store, which this cache ignores.
            is_page = source.status == 200 and "before=index" in request.raw_path
            if is_page or "max-age" in headers.get("Cache-Control", ""):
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
    stream = f"{app.name}/answers/{app.answers[0].answer_id}"
    earliest = (await client.info(stream)).offset
    await trim(client, stream, earliest)
    gate.set()
    await asked
    assert (await Call(app.worker(), "GET /chat/c/stream")).status == 204
    assert (
        await Call(app.worker(), "GET /chat/c/stream", {"last-event-id": f"c.{app.answers[0].answer_id}.1"})
    ).status == 404
    assert await app.texts() == ["q", "a b"]
