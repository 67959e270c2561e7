"""The times of chats and messages, and the parts of a request that a chat refuses."""

import asyncio
from urllib.parse import urlencode

import pytest
from chats import Application, message, say, summary

from mainstem import Mainstem

from support import collect

pytestmark = pytest.mark.usefixtures("errors")


async def rows(app: Application, folder: str | None = None) -> list[tuple[str, str]]:
    return [(one.id, one.time) for one in (await app.chats.list(folder or app.folder)).chats]


async def tick() -> None:
    """Makes the next time differ from all earlier ones."""
    await asyncio.sleep(0.002)


async def add_old_turn(client: Mainstem, name: str, id: str) -> None:
    """Adds a turn as version 0.2.0 does, which keeps the fields and labels that it does not know."""
    entries = await collect(client.messages(name, live=False)) if await client.info(name) else []
    n, state = len(entries), entries[-1]["state"] if entries else {}
    turn = [
        {"type": "message", "message": message(id), **({"parent": state["head"]} if state else {})},
        {"type": "run", "parent": n, "id": id, "format": "ai-sdk"},
        {"type": "end", "parent": n + 1, "outcome": "finished", "messageId": f"re {id}", "events": []},
        {"type": "state", "write": id, "state": {**state, "head": n + 2, "run": {"id": id}}},
    ]
    await client.append_all(name, turn, create=True, headers={"Stream-Labels": f"state=idle&run={id}"})
    await tick()


async def test_times_follow_the_messages_and_outlast_other_changes_and_a_copy(client: Mainstem) -> None:
    app = Application(client)
    for id in "zam":
        await app.chats.add_messages(app.folder + id, [message("q1"), message("q2")])
        await tick()
    await app.chats.add_messages(f"{app.folder}z", [message("q3")])
    before, times = await rows(app), (await app.chats.history(f"{app.folder}z")).times
    assert ([id for id, _ in before], before[0][1]) == ([*"zma"], times["q3"])

    await tick()
    await app.chats.rename(f"{app.folder}a", "renamed")
    await app.chats.delete_messages(f"{app.folder}m", ["q2"])
    assert await rows(app) == before

    copy = f"copy/{app.folder}"
    for log in await collect(client.list(app.folder)):
        entries = await collect(client.messages(log.name, live=False))
        await client.append_all(
            f"copy/{log.name}", entries, create=True, headers={"Stream-Labels": urlencode(log.labels)}
        )
    assert (await rows(app, copy), (await app.chats.history(f"{copy}z")).times) == (before, times)


async def test_times_follow_the_turns_of_0_2_0_and_outlast_a_rename_after_them(client: Mainstem) -> None:
    app = Application(client)
    await app.chats.add_messages(f"{app.folder}a", [message("q")])
    await tick()
    await add_old_turn(client, f"{app.folder}b/log", "q1")
    assert [id for id, _ in await rows(app)] == ["b", "a"]
    await add_old_turn(client, f"{app.folder}a/log", "q2")
    before = await rows(app)
    for id in "ab":
        await app.chats.rename(app.folder + id, "renamed")
    assert ([id for id, _ in before], await rows(app)) == (["a", "b"], before)
    assert (await app.chats.history(f"{app.folder}b")).times == {}


async def test_pages_of_the_list_have_each_chat_of_one_time_once(client: Mainstem) -> None:
    app, labels = Application(client), {"state": "idle", "time": "2026-01-01T00:00:00.000Z"}
    for id in "b", "a%40", "c":
        await client.append(f"{app.folder}{id}/log", {}, create=True, headers={"Stream-Labels": urlencode(labels)})
    first = await app.chats.list(app.folder, limit=1)
    rest = await app.chats.list(app.folder, before=first.before)
    assert [one.id for one in first.chats + rest.chats] == ["a@", "b", "c"]


async def test_store_refuses_a_user_message_with_parts_of_an_answer(client: Mainstem) -> None:
    app = Application(client)
    for part in {"type": "tool-pay"}, {"type": "dynamic-tool"}, {"type": "reasoning"}, {"type": "x", "toolCallId": "c"}:
        asked = await app.ask([{**message("q"), "parts": [part]}])
        assert asked.status == 400 and b"part of an answer" in asked.body
    own = {**message("q"), "metadata": {"a": 1}, "parts": [{"type": "image_url"}, {"type": "data-x", "data": 1}]}
    await app.ask([own], say("a"))
    assert app.answers[0].messages == [own]


async def test_store_takes_only_the_decision_of_an_approval_and_the_output_of_a_result(client: Mainstem) -> None:
    app = Application(client)
    calls = [{"type": "tool-input-available", "toolCallId": id, "toolName": id, "input": {}} for id in ("pay", "look")]
    asks = {"type": "tool-approval-request", "toolCallId": "pay", "approvalId": "p"}
    await app.ask(["q"], [{"type": "start", "messageId": "a"}, *calls, asks])
    approval = {"id": "p", "approved": True}
    pay, look = ({"type": f"tool-{id}", "toolCallId": id, "input": {}} for id in ("pay", "look"))
    pay |= {"state": "approval-responded", "approval": approval}
    look |= {"state": "output-available", "output": "seen"}
    forged = {"input": 9, "errorText": "forged", "approval": {**approval, "reason": {}, "signature": "s"}}
    parts = [pay | forged | {"output": "paid"}, look | forged]
    await app.ask([{"id": "a", "role": "assistant", "metadata": "forged", "parts": parts}], say("a"))
    assert app.answers[1].messages[1] == {"id": "a", "role": "assistant", "parts": [pay, look]}


@pytest.mark.parametrize(("interrupts", "texts"), [([], ["output-available", "a"]), (["t"], ["input-available"])])
async def test_store_takes_a_result_of_ag_ui_unless_an_interrupt_holds_the_call(
    client: Mainstem, interrupts: list[str], texts: list[str]
) -> None:
    app = Application(client)
    app.options["format"], ids, start = "ag-ui", {"threadId": "c", "runId": "r"}, {"type": "RUN_STARTED"}
    call = [{"type": f"TOOL_CALL_{step}", "toolCallId": "t", "toolCallName": "pay"} for step in ("START", "END")]
    end = {"type": "RUN_FINISHED", "outcome": {"interrupts": [{"toolCallId": id} for id in interrupts]}}
    await app.ask([{"id": "q", "role": "user", "content": "q"}], [start, *call, end], **ids)
    text = {"type": "TEXT_MESSAGE_CONTENT", "messageId": "m", "delta": "a"}
    await app.ask([{"role": "tool", "toolCallId": "t", "content": "paid"}], [start, text], **ids)
    assert summary((await app.chats.history(app.name)).messages) == ["q", *texts]
