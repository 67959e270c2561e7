"""The history, the list, and the user messages that meet a running answer."""

import asyncio
import json
import logging
from contextlib import aclosing
from typing import Any

import pytest
from calls import Call
from chats import SCENARIOS, Application, chunks_in, message, say, summary
from jobs import reserve
from workers import eventually

from mainstem import InvalidRequestError, Mainstem, NotFoundError

import times
from support import Connect, Proxy, expire

pytestmark = pytest.mark.usefixtures("errors")


@pytest.fixture
def app(connect: Connect) -> Application:
    return Application(connect())


def unfinished(text: str, *rest: object) -> list[object]:
    return [*say(text)[:2], *(rest or [asyncio.Event()])]


@pytest.mark.parametrize("title", SCENARIOS)
async def test_scenario(client: Mainstem, title: str) -> None:
    scenario = SCENARIOS[title]
    app = Application(client, **scenario.get("options", {}))
    await app.load(scenario)
    for step in scenario["steps"]:
        await app.run_step(step)
        await app.check_step(step)


async def test_history_tells_stopped_failed_and_lost_answers_apart(app: Application, errors: list[Any]) -> None:
    asked = app.ask(["q1"], unfinished("stopped"))
    await app.until_stored("stopped")
    answer = app.answers[0]
    assert (answer.name, answer.answer_id) == (app.name, asked.headers["mainstem-answer"])
    assert (await app.chats.stop(answer.name, answer.answer_id), chunks_in((await asked).body)[-1]) == (
        True,
        {"type": "abort"},
    )
    await app.ask(["q2"], unfinished("failed", RuntimeError()))
    assert isinstance(errors.pop().exc_info[1], RuntimeError)

    # A stop that names an earlier answer spares this one.
    asked = app.ask(["q3"], unfinished("next"))
    await app.until_stored("next")
    assert not await app.chats.stop(app.name, answer.answer_id)
    assert (await app.chats.history(app.name)).answer_id == app.answers[2].answer_id
    job = await reserve(app.chats, app.name, message("q4"))
    await asked
    await app.client.append_all(f"{app.name}/answers/{job}", say("lost"))
    await expire(app.client, f"{app.name}/answers/{job}")

    async def has_failed() -> bool:
        return (await app.chats.list(app.folder)).chats[0].state == "failed"

    await eventually(has_failed)
    reasons = [(await app.client.info(f"{app.name}/answers/{one.answer_id}")).close_reason for one in app.answers[:2]]
    assert reasons == ["request", "lease_expired"]
    history = await app.chats.history(app.name)
    assert summary(history.messages) == ["q1", "stopped", "q2", "failed", "q3", "next", "q4", "lost"]
    assert [history.outcomes[one["id"]] for one in history.messages[1::2]] == ["stopped", "failed", "stopped", "lost"]


@pytest.mark.parametrize(("has_left", "text"), [(False, "ab"), (True, "a")])
async def test_history_has_what_tabs_have_shown_of_a_stopped_answer(
    app: Application, has_left: bool, text: str
) -> None:
    # The worker learns of the stop only from the refusal of its next event.
    times.change(heartbeat=900, writer_pause=900)
    asked = app.ask(["q"], unfinished("a", gate := asyncio.Event(), say("b")[1], asyncio.Event()))
    await app.until_stored("'a'")
    if has_left:
        asked.left.set()
    await app.chats.stop(app.name)
    gate.set()
    await asked
    assert await app.texts() == ["q", text]


async def test_waiting_user_message_gets_keep_alives_while_the_model_thinks(connect: Connect) -> None:
    times.change(keep_alive=0.01)
    app = Application(connect(), overlap="wait")
    worker = app.worker()
    first = app.ask(["q1"], [gate := asyncio.Event(), *say("a1")], worker)
    await eventually(lambda: first.status)
    second = app.ask(["q2"], say("a2"), worker)
    await eventually(lambda: second.body.count(b": keep-alive") > 1)
    gate.set()
    await asyncio.gather(first, second)
    assert await app.texts() == ["q1", "a1", "q2", "a2"]


async def test_silent_route_fails(connect: Connect, errors: list[logging.LogRecord]) -> None:
    app = Application(connect(), silence_seconds=0.05)
    asked = await app.ask(["q"], [asyncio.Event()])
    assert (
        "has sent nothing" in errors.pop().getMessage() and "has sent nothing" in chunks_in(asked.body)[-1]["errorText"]
    )
    assert list((await app.chats.history(app.name)).outcomes.values()) == ["failed"]


async def test_user_message_waits_for_the_running_answer(client: Mainstem) -> None:
    app = Application(client, overlap="wait")
    first = app.ask(["q1"], unfinished("a1", gate := asyncio.Event()))
    await app.until_stored("a1")
    second = app.ask(["q1", "q2"], say("a2"))

    async def waits() -> bool:
        return summary((await app.chats.history(app.name)).waiting) == ["q2"]

    await eventually(waits)
    assert len(app.answers) == 1
    gate.set()
    assert b"abort" not in (await first).body + (await second).body
    assert summary(app.answers[1].messages) == ["q1", "a1", "q2"]
    assert await app.texts() == ["q1", "a1", "q2", "a2"]


async def test_user_message_steers_the_running_answer_or_follows_it(client: Mainstem) -> None:
    app = Application(client, overlap="steer")
    first = app.ask(["q1"], [*say("a1"), "steer", *say("more")])
    await app.until_stored("a1")
    assert chunks_in((await app.ask(["q2"])).body) == []
    await first
    assert await app.texts() == ["q1", "a1 (q2) more"]

    # This model takes no user messages, and is stopped.
    first = app.ask(["q3"], unfinished("a3"))
    await app.until_stored("a3")
    second = app.ask(["q4"], say("a4"))

    async def waits() -> bool:
        return bool((await app.chats.history(app.name)).waiting)

    await eventually(waits)
    await Call(app.worker(), "DELETE /chat/c/stream")
    await asyncio.gather(first, second)
    assert (await app.texts())[2:] == ["q3", "a3", "q4", "a4"]


@pytest.mark.parametrize("gains_part", [False, True])
async def test_approval_waits_for_the_running_answer(app: Application, gains_part: bool) -> None:
    calls = [{"type": "tool-input-available", "toolCallId": id, "toolName": id, "input": {}} for id in ("look", "pay")]
    asks = {"type": "tool-approval-request", "toolCallId": "pay", "approvalId": "p"}
    seen, paid = ({"type": "tool-output-available", "toolCallId": id, "output": 1} for id in ("look", "pay"))
    start, gate = {"type": "start", "messageId": "a"}, asyncio.Event()
    first = app.ask(["q"], [start, *calls, asks, gate, seen, *say("more") * gains_part])
    await app.until_stored("approvalId")
    look, pay = ({"type": f"tool-{id}", "toolCallId": id, "state": "input-available"} for id in ("look", "pay"))
    pay |= {"state": "approval-responded", "approval": {"id": "p", "approved": True}}
    body, worker = ["q", {"id": "a", "role": "assistant", "parts": [look, pay]}], app.worker()
    clicks = [app.ask(body, [paid], worker) for _ in "ab"]
    await eventually(lambda: first.task.done() or list(times.runs_of(worker.chats).values()) == [True] * 2)
    gate.set()
    assert b"abort" not in (await first).body
    assert sorted([b"has changed" in (await click).body for click in clicks]) == [gains_part, True]
    assert [summary(run.messages) for run in app.answers[1:]] == [["q", "output-available approval-responded"]] * (
        not gains_part
    )
    last = "approval-requested more" if gains_part else "output-available"
    assert await app.texts() == ["q", f"output-available {last}"]


async def test_deletions_store_each_id_only_a_few_times(app: Application) -> None:
    ids = [f"q{i}" for i in range(641)]
    await app.chats.add_messages(app.name, map(message, ids))
    for i in range(0, 640, 20):
        await app.chats.delete_messages(app.name, ids[i : i + 20])
    log = [entry async for entry in app.client.messages(f"{app.name}/log", live=False)]
    chain, number = 0, log[-1]["state"]["deleted"]
    while number is not None:
        chain, number = chain + 1, log[number].get("previous")
    assert sum(len(entry.get("ids", ())) for entry in log) <= 640 * 6 and chain <= 6
    assert await app.texts() == ["q640"]


async def test_racing_user_messages_are_neither_lost_nor_doubled(client: Mainstem) -> None:
    times.change(precedence=0.05)
    app = Application(client, overlap="wait")
    await asyncio.gather(*(app.ask([f"q{i}"], say("a")) for i in range(8)))
    texts = await app.texts()
    assert sorted(text for text in texts if text != "a") == [f"q{i}" for i in range(8)]
    assert (texts[-1], texts.count("a")) == ("a", len(app.answers))


async def test_history_of_ag_ui_has_the_results_of_the_tab(app: Application) -> None:
    app.options["format"], ids = "ag-ui", {"threadId": "c", "runId": "r"}
    call = [
        {"type": f"TOOL_CALL_{step}", "toolCallId": "t", "toolCallName": "look", "delta": "[1]"}
        for step in ("START", "ARGS", "END")
    ]
    text = [{"type": "TEXT_MESSAGE_CONTENT", "messageId": "m", "delta": one} for one in "ab"]
    question = {"id": "q", "role": "user", "content": "q"}
    await app.ask([question], [{"type": "RUN_STARTED"}, *call], **ids)
    await app.ask(
        [question, {"role": "tool", "toolCallId": "t", "content": "seen"}], [{"type": "RUN_STARTED"}, *text], **ids
    )
    messages = (await app.chats.history(app.name)).messages
    assert summary(messages) == ["q", "output-available", "ab"]
    assert (messages[1]["parts"][0]["input"], messages[1]["parts"][0]["output"]) == ([1], "seen")


async def test_long_chat_has_pages_also_after_an_import_has_joined_its_appends(app: Application) -> None:
    long = '😀"x' * 100_000
    messages = [*(message(f"q{i}") for i in range(300)), message(f"q={long}")]
    await asyncio.gather(*(app.chats.add_messages(app.name, messages) for _ in "ab"))
    await app.client.append_all(
        f"{app.folder}copy/log", [one async for one in app.client.messages(f"{app.name}/log", live=False)], create=True
    )
    for id in "c", "copy":
        app.name = app.folder + id
        await app.chats.add_messages(app.name, [message("a")])
        texts, before = [], None
        while before or not texts:
            page = await app.chats.history(app.name, before=before, limit=70)
            texts, before = summary(page.messages) + texts, page.before
        assert texts == [*summary(messages), "a"]


async def test_route_that_needs_the_history_is_not_called_without_it(
    app: Application, proxy: Proxy, connect: Connect, errors: list[logging.LogRecord]
) -> None:
    proxy.respond(503)
    asked = await app.ask(["q"], [], app.worker(mainstem=connect(proxy.url, retry_seconds=0)))
    assert (asked.status, app.answers, len(errors)) == (503, [], 1)
    errors.clear()


async def test_lost_responses_double_no_message(app: Application, proxy: Proxy, connect: Connect) -> None:
    proxy.lose_responses()
    worker = app.worker(mainstem=connect(proxy.url))
    for i in "12":
        await app.ask([f"q{i}"], say(f"a{i}"), worker)
    assert (await app.texts(), await app.chats.branches(app.name)) == (["q1", "a1", "q2", "a2"], [])


async def test_deletion_leaves_nothing_of_a_running_answer(app: Application) -> None:

    asked = app.ask(["q"], unfinished("a"))
    await eventually(lambda: app.client.info(f"{app.name}/log"))
    assert (await Call(app.worker(), "DELETE /chat?id=c")).status == 204
    await asked
    assert [one.name async for one in app.client.list(f"{app.name}/")] == []


async def test_list_has_titles_states_and_pages(connect: Connect, proxy: Proxy) -> None:
    app = Application(connect(proxy.url))
    await app.chats.add_messages(f"{app.folder}a%2F%40", [message("q= Hello\n  world " + "é" * 200)])
    await asyncio.sleep(0.01)
    asked = app.ask(["q1"], unfinished("a"))
    await app.until_stored("'a'")
    count = len(proxy.requests)
    first = await app.chats.list(app.folder, limit=1)
    second = await app.chats.list(app.folder, before=first.before, limit=1)
    rows = [(one.id, one.title, one.state) for one in first.chats + second.chats]
    assert (rows, second.before) == ([("c", "q1", "running"), ("a/@", "Hello world " + "é" * 122, "idle")], None)
    assert not any("/log?" in request.raw_path for request in proxy.requests[count:])

    view = json.loads((await Call(app.worker(), "GET /chat")).body)
    changed = Call(app.worker(), f"GET /chat?after={view['position']}")
    assert (await Call(app.worker(), "PATCH /chat?id=c", body={"title": "<b>"})).status == 204
    assert json.loads((await changed).body)["chats"][0]["title"] == "<b>"
    async with aclosing(app.chats.follow(app.folder)) as lists:
        assert (await anext(lists)).chats[0].state == "running"
        await app.chats.stop(app.name)
        assert (await anext(lists)).chats[0].state == "idle"
    await asked


@pytest.mark.parametrize(
    ("line", "body", "status", "remedy"),
    [
        ("POST /chat", {"id": "c"}, 400, b"JSON with messages"),
        ("POST /chat", {"id": "c", "messages": [7]}, 400, b"Give it the role"),
        ("POST /chat", {"id": "c", "messages": [{"role": "system", "content": "q"}]}, 400, b"Use user or assistant"),
        ("GET /chat?limit=0", None, 400, b"at least 1"),
        ("GET /chat?before=x", None, 400, b"that list has returned"),
        ("GET /chat/c/stream?answer=a&from=-1", None, 400, b"Pass the number"),
        ("PATCH /chat?id=c", {"title": " "}, 400, b"1 to 256 bytes"),
        ("PATCH /chat?id=c", {"title": "a"}, 404, b"does not exist"),
    ],
)
async def test_bad_request_names_the_remedy(app: Application, line: str, body: Any, status: int, remedy: bytes) -> None:
    call = await Call(app.worker(), line, body=body)
    assert call.status == status and remedy in call.body


async def test_bad_calls_name_the_remedy(app: Application) -> None:
    for option in {"file_urls": None}, {"max_context_bytes": None}, {"history_ttl_seconds": 0}:
        with pytest.raises(InvalidRequestError, match=f"^{next(iter(option))} is "):
            app.worker(**option)
    with pytest.raises(NotFoundError):
        await app.chats.rename(app.name, "a")
