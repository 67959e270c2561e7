"""The interrupts of AG-UI at the middleware, with a route that sends scripted events."""

import asyncio
from typing import Any

import pytest
from calls import Call
from chats import Application, chunks_in

from mainstem import Mainstem

QUESTION = {"id": "q", "role": "user", "content": "q"}
SCHEMA = {"properties": {"approved": {}, "editedArgs": {}}, "required": ["approved"]}
STARTED, FINISHED = {"type": "RUN_STARTED"}, {"type": "RUN_FINISHED"}


def interrupted(*interrupts: dict[str, Any]) -> list[Any]:
    ids = [one["toolCallId"] for one in interrupts if "toolCallId" in one]
    calls = [{"type": "TOOL_CALL_CHUNK", "toolCallId": id, "toolCallName": "pay", "delta": '{"n":1}'} for id in ids]
    return [STARTED, *calls, {**FINISHED, "outcome": {"type": "interrupt", "interrupts": interrupts}}]


def approval(id: str, **fields: Any) -> dict[str, Any]:
    return {"id": id, "reason": "tool_call", "toolCallId": f"call-{id}", "responseSchema": SCHEMA, **fields}


def entry(id: str, **payload: Any) -> dict[str, Any]:
    return {"interruptId": id, "status": "resolved", "payload": payload}


def result(id: str) -> dict[str, Any]:
    return {"type": "TOOL_CALL_RESULT", "toolCallId": f"call-{id}", "content": "done"}


def run(app: Application, script: list[Any] | None, messages: list[Any] | None = None, **fields: Any) -> Call:
    return app.ask(messages or [QUESTION], script, threadId="c", runId="r", **fields)


async def parts_of(app: Application) -> list[Any]:
    _, answer = (await app.chats.history(app.name)).messages
    return answer["parts"]


@pytest.fixture
def app(client: Mainstem) -> Application:
    return Application(client, format="ag-ui")


async def test_refuses_a_resume_that_the_agent_could_not_use_and_keeps_the_interrupts(app: Application) -> None:
    await run(app, interrupted(approval("a"), approval("b", expiresAt="2001-01-01T00:00:00Z")))
    cancelled, before = {"interruptId": "b", "status": "cancelled"}, await parts_of(app)
    for resume in [
        [entry("a", approved=True)],
        [entry("a", approved=True), entry("b", approved=True)],
        [entry("a", approved="no"), cancelled],
        [entry("other", approved=True)],
    ]:
        assert [event["code"] for event in chunks_in((await run(app, None, resume=resume)).body)] == ["interrupts"]
    resume = [entry("a", approved=True, editedArgs={"n": 2}), cancelled]
    new = await run(app, None, [QUESTION, {**QUESTION, "id": "new"}], resume=resume)
    assert chunks_in(new.body)[0]["code"] == "interrupts"
    for invalid in [1], [{"interruptId": "a", "status": "maybe"}], [cancelled, cancelled]:
        assert (await run(app, None, resume=invalid)).status == 400
    assert (len(app.answers), await parts_of(app)) == (1, before)

    await run(app, [STARTED, result("a"), result("b"), FINISHED], resume=[*resume, entry("other", approved=True)])
    calls = [(call["state"], call["input"], call["approval"]) for call in await parts_of(app)]
    assert calls == [
        ("output-available", {"n": 2}, {"id": "a", "approved": True}),
        ("output-denied", {"n": 1}, {"id": "b", "approved": False}),
    ]


async def test_interrupt_without_a_call_takes_one_response(app: Application) -> None:
    form = {"id": "form", "reason": "input_required", "message": "Which year?"}
    await run(app, interrupted(form))
    assert await parts_of(app) == [{"type": "data-interrupt", "id": "form", "data": form}]
    text = {"type": "TEXT_MESSAGE_CONTENT", "messageId": "m", "delta": "Filed."}
    await run(app, [STARTED, text, FINISHED], resume=[entry("form", year=2026)])
    await run(app, None, resume=[entry("form", year=2026)])
    assert (await app.texts(), len(app.answers)) == (["q", "Filed."], 2)


async def test_resume_that_overtakes_the_end_of_its_run_waits_for_it(app: Application) -> None:
    gate = asyncio.Event()
    *calls, end = interrupted(approval("a"))
    asked = run(app, [*calls, gate, end])
    await app.until_stored("call-a")
    resumed = run(app, [STARTED, result("a"), FINISHED], resume=[entry("a", approved=True)])
    gate.set()
    await asked, await resumed
    assert await app.texts() == ["q", "output-available"]


async def test_request_that_ends_with_an_answer_continues_it(app: Application) -> None:
    def say(id: str) -> list[Any]:
        return [STARTED, {"type": "TEXT_MESSAGE_CONTENT", "messageId": id, "delta": id}, FINISHED]

    await run(app, say("one"))
    own = [QUESTION, {"id": "of-the-page", "role": "assistant", "content": "one"}]
    assert chunks_in((await run(app, say("two"), own)).body)[-1] == FINISHED
    assert await app.texts() == ["q", "one two"]


async def test_cancelled_run_is_stopped(app: Application) -> None:
    await run(app, [STARTED, {**FINISHED, "outcome": {"type": "cancelled"}}])
    assert (await app.chats.history(app.name)).outcomes == {"q": "stopped"}
