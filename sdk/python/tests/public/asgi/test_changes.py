"""What a tab gets after its position, beyond the cases of sdk/chat-scenarios.json."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from calls import Call
from chats import Application, message, say, summary
from followers import applied, patch, poll
from workers import eventually

from mainstem import InvalidRequestError, Mainstem, NotFoundError

import times

WILL = {"type": "error", "errorText": "The answer is incomplete, because its writer has failed. Ask again."}

pytestmark = pytest.mark.usefixtures("errors")


def regenerated_log(turns: int) -> list[dict[str, Any]]:
    """Returns a log in which each answer has a second version."""
    log: list[dict[str, Any]] = []
    for i in range(turns):
        n = len(log)
        log += [
            {"type": "message", "message": message(f"q{i}"), **({"parent": n - 2} if n else {})},
            {"type": "message", "message": message(f"old{i}"), "parent": n},
            {"type": "branch", "leaf": n + 1, "opens": n, **({"previous": n - 3} if n else {})},
            {"type": "message", "message": message(f"a{i}"), "parent": n},
            {"type": "state", "write": f"w{i}", "state": {"head": n + 3, "branches": n + 2}},
        ]
    return log


async def test_long_chat_with_many_versions_needs_few_reads(client: Mainstem, monkeypatch: pytest.MonkeyPatch) -> None:
    app, log, reads, read = Application(client), regenerated_log(1000), [], Mainstem.page
    for i in range(0, len(log), 60):
        await client.append_all(f"{app.name}/log", log[i : i + 60], create=True)

    async def counted(work: Any) -> tuple[Any, int]:
        reads.clear()
        return await work, len(reads)

    monkeypatch.setattr(Mainstem, "page", lambda *args, **options: reads.append(1) or read(*args, **options))
    page, for_page = await counted(poll(app.worker()))
    old, for_old = await counted(app.chats.history(app.name, before="498"))
    await app.chats.add_messages(app.name, [message("q")])
    view, for_changes = await counted(poll(app.worker(), page["position"]))
    assert (len(page["versions"]), len(old.versions), summary(view["messages"])) == (25, 25, ["q"])
    assert (for_page, for_changes, for_old < 30) == (1, 2, True)
    assert await counted(poll(app.worker(), view["position"])) == (None, 1)
    await app.chats.open_branch(app.name, old.versions["a99"]["branches"][0])
    assert await app.texts(limit=1) == ["q99", "old99"]


async def test_changes_show_the_end_of_a_dead_writer(client: Mainstem) -> None:
    app = Application(client)
    run = [
        {"type": "branch", "leaf": 3, "opens": 0, "previous": 2},
        {"type": "run", "parent": 0, "id": "r", "format": "ai-sdk"},
        {"type": "state", "write": "w", "state": {"head": 6, "branches": 5, "run": {"id": "r", "entry": 6}}},
    ]
    await client.append_all(f"{app.name}/log", regenerated_log(1) + run, create=True)
    await client.append_all(f"{app.name}/answers/r", say("x" * 100_000), create=True)
    page = await poll(app.worker())
    assert (page["answerId"], await poll(app.worker(), page["position"])) == ("r", None)
    await client.stop(f"{app.name}/answers/r", WILL)
    view = await poll(app.worker(), page["position"])
    assert (view["keep"], view["outcomes"], view["versions"]["r"]["index"]) == ("q0", {"q0": None, "r": "lost"}, 2)

    async def has_end() -> bool:
        return (await client.info(f"{app.name}/log")).next_index > 8

    await eventually(has_end)


async def test_foreign_and_old_positions_get_a_whole_page(client: Mainstem) -> None:
    app = Application(client)
    await app.chats.add_messages(app.name, map(message, ["q1", "a1"]))
    deleted = (await poll(app.worker()))["position"]
    await app.chats.delete(app.name)
    assert ((await poll(app.worker(), deleted))["messages"], await poll(app.worker(), "none")) == ([], None)
    await app.chats.add_messages(app.name, map(message, ["q2", "a2"]))
    released, whole = await poll(app.worker(), changes=""), await poll(app.worker())
    for after in deleted, released["position"], "1~~i~x", "99~w~r~x", "~":
        assert await poll(app.worker(), after) == whole
    await app.chats.add_messages(app.name, [message(f"q{i}") for i in range(3, 40)])
    assert await poll(app.worker(), whole["position"]) == await poll(app.worker())


async def test_poll_seconds_limits_each_wait(client: Mainstem) -> None:
    app = Application(client, poll_seconds=0.05)
    await app.chats.add_messages(app.name, [message("q")])
    for path in "/chat/c/stream", "/chat":
        assert await poll(app.worker(), (await poll(app.worker(), path=path))["position"], path, wait=999) is None
        assert (await Call(app.worker(), f"GET {path}?after=&wait=-1")).status == 400
    for seconds in 0, 26, "9", True:
        with pytest.raises(InvalidRequestError, match="poll_seconds"):
            app.worker(poll_seconds=seconds)


async def test_list_names_the_unchanged_chats_by_their_index(client: Mainstem) -> None:
    app, view = Application(client), {"position": ""}

    async def changed() -> list[Any] | None:
        response = await poll(app.worker(), view["position"], "/chat", limit=3)
        view.update(response or {})
        return response and [one if isinstance(one, int) else one["id"] for one in response["chats"]]

    # Chats with the same time are sorted by their IDs.
    for id in "dcba":
        await app.chats.add_messages(app.folder + id, [message("q")])
    assert (await changed(), await changed()) == (["a", "b", "c"], None)
    await app.chats.set_metadata(f"{app.folder}b", {"pinned": True})
    assert await changed() == [0, "b", 2]
    await app.chats.delete(f"{app.folder}a")
    assert await changed() == [1, 2, "d"]


async def test_metadata_of_many_messages_is_kept_and_sent_once(client: Mainstem) -> None:
    app, ids = Application(client), [f"a{i}" for i in range(40)]
    with pytest.raises(NotFoundError):
        await app.chats.set_metadata(app.name, {"a": 1})
    await app.chats.add_messages(app.name, map(message, ids))
    page = await poll(app.worker())
    for id in ids:
        await app.chats.set_metadata(app.name, {"model": id}, message_id=id)
        view = await poll(app.worker(), page["position"])
        assert (view["messages"], view["messageMetadata"]) == ([], {id: {"model": id}})
        page = applied(page, view)
    assert page == await poll(app.worker())
    for value in 1, True:
        await app.chats.set_metadata(app.name, {"a": value})
    assert json.dumps((await app.chats.history(app.name)).metadata) == '{"a": true}'
    for values in {"a": float("nan")}, {"a": object()}, [1], None:
        with pytest.raises(InvalidRequestError):
            await app.chats.set_metadata(app.name, values)


async def test_metadata_has_a_limit_for_the_whole_chat(client: Mainstem) -> None:
    app, rows = Application(client), [{"id": f"m{i}", "at": 0, "values": {"a": "x" * 1000}} for i in range(1020)]
    state = {"type": "state", "write": "w", "state": {"head": 0, "messageMetadata": 1}}
    await app.load({"log": [{"type": "message", "message": message("q")}, {"type": "metadata", "rows": rows}, state]})
    with pytest.raises(InvalidRequestError, match="Remove some"):
        await app.chats.set_metadata(app.name, {"a": 1}, message_id="q")
    await app.chats.set_metadata(app.name, {"a": None}, message_id="m0")


async def open_call(client: Mainstem) -> Callable[[str], Awaitable[int]]:
    """Returns a function that claims an open call for a tab."""
    app, call = Application(client), {"type": "tool-look", "toolCallId": "t", "state": "input-available", "input": {}}
    await app.chats.add_messages(app.name, [message("q"), {**message("a"), "parts": [call]}])
    return lambda page: patch(app.worker(), {"claim": "t", "page": page})


async def test_claim_goes_to_one_tab_which_can_renew_it(client: Mainstem) -> None:
    times.change(claim=3600)
    claim, pages = await open_call(client), ["a", "A", "b", "B", "c" * 64]
    statuses = await asyncio.gather(*map(claim, pages))
    assert (sorted(statuses), await asyncio.gather(*map(claim, pages))) == ([204, 409, 409, 409, 409], statuses)


async def test_claim_expires_while_another_tab_asks(client: Mainstem) -> None:
    times.change(claim=1)
    claim = await open_call(client)
    assert await claim("gone") == 204

    async def has_taken_over() -> bool:
        return await claim("other") == 204

    await eventually(has_taken_over)
