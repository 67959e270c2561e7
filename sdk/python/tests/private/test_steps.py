"""Each test delays, omits or calls one step within a chat."""

import asyncio
import json
import signal
import uuid
from typing import Any

import pytest
from calls import Call, ask, numbers, wrap
from chats import Application, message, summary
from test_answer import Site
from test_jobs import Page, chats, history_of
from test_user_messages import BROWSER, RESUME, jwt, with_default_owner
from workers import Model, chat_app, eventually

from mainstem import (
    Chats,
    Mainstem,
)
from mainstem._chats.format.request import ChatRequest
from mainstem._chats.run.turn import Turn
from mainstem.asgi import _readers
from mainstem.asgi._turn import RouteTurn

from support import Connect
from support import Model as Source

__all__ = ["chats"]


pytestmark = pytest.mark.usefixtures("errors")


@pytest.mark.parametrize("announcing_seconds", [0, 0.3])
async def test_late_response_does_not_replace_a_newer_one(
    client: Mainstem, monkeypatch: pytest.MonkeyPatch, announcing_seconds: float
) -> None:
    model, gates, announce = Model(allowed=1), [], RouteTurn.announce

    async def announce_late(turn: RouteTurn, log: Any) -> Any:
        await asyncio.sleep(announcing_seconds)
        return await announce(turn, log)

    monkeypatch.setattr(RouteTurn, "announce", announce_late)

    async def prepares(scope: Any, receive: Any, send: Any) -> None:
        gates.append(asyncio.Event())
        await gates[-1].wait()
        await chat_app(model)(scope, receive, send)

    first = ask(app := wrap(prepares, client))
    await eventually(lambda: gates)
    second = ask(app)
    await eventually(lambda: len(gates) == 2)
    gates[1].set()
    await eventually(lambda: second.body)
    gates[0].set()
    assert b"event: stopped" in (await first).body
    model.finish()
    assert numbers((await second).body) == list(range(10))
    assert (await Call(app, "GET /chat/a/stream")).body == second.body


@pytest.mark.parametrize("history", [False, True])
async def test_browser_with_a_token_keeps_what_its_cookie_owns(
    client: Mainstem, monkeypatch: pytest.MonkeyPatch, history: bool
) -> None:
    app = with_default_owner(client, history=history)
    headers = BROWSER | jwt(sub="ada") | {"cookie": f"mainstem-owner={'0' * 32}"}
    with monkeypatch.context() as release:
        release.setattr("mainstem.asgi._owner._names_user", lambda _: False)
        await Call(
            app, "POST /chat", headers | {"answer-id": "a"}, body={"messages": [{"role": "user", "content": "Hi"}]}
        )
    assert numbers((await Call(app, RESUME, headers)).body) == [1]
    if history:
        assert [chat["id"] for chat in json.loads((await Call(app, "GET /chat", headers)).body)["chats"]] == ["a"]


async def test_answer_that_nobody_reads_is_stopped(client: Mainstem, monkeypatch: pytest.MonkeyPatch) -> None:
    """The worker looks for signs only when the test allows it, so that no stall of the machine can stop the answer."""
    looks, info = asyncio.Semaphore(0), client.info
    count = 0

    async def held_info(name: str) -> Any:
        nonlocal count
        if name.endswith(".read"):
            await looks.acquire()
            count += 1
        return await info(name)

    async def has_sign_after(index: int) -> bool:
        return bool((found := await info(name)) and found.next_index > index)

    monkeypatch.setattr(client, "info", held_info)
    monkeypatch.setattr(_readers, "_SIGNS", 2)
    model, owner = Model(allowed=1), uuid.uuid4().hex
    name = f"answers/{owner}/%2Fchat/a.read"
    first, second = (wrap(chat_app(model), client, owner=lambda _: owner, unread_seconds=1) for _ in "ab")
    asked = ask(first)
    await eventually(lambda: info(name.replace(".read", "/log")))
    tab = Call(second, RESUME)
    await eventually(lambda: asked.body and tab.body)
    asked.left.set()
    for i in range(3):
        index = found.next_index if (found := await info(name)) else 0
        await eventually(lambda index=index: has_sign_after(index))
        looks.release()
        await eventually(lambda i=i: count > i)
    assert model.runs == ["running"]
    tab.left.set()
    for _ in range(9):
        looks.release()
    await asked
    assert model.runs == ["interrupted"] and b"event: stopped" in (await Call(second, RESUME)).body


@pytest.mark.parametrize("path", ["/c/stream", "/"])
async def test_shutdown_reaches_the_handler_of_any_server(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    site, signals = Site(connect()), []
    # Only the shutdown can end this wait.
    monkeypatch.setattr("mainstem._chats.routes.resume.page_or_changes", lambda *_: asyncio.Event().wait())
    monkeypatch.setattr("mainstem._chats.routes.serve._list", lambda *_: asyncio.Event().wait())
    previous = signal.signal(signal.SIGTERM, of_server := lambda number, _: signals.append(number))
    try:
        poll = site.serve(f"GET {path}?after=1")
        await eventually(lambda: signal.getsignal(signal.SIGTERM) is not of_server)
        signal.raise_signal(signal.SIGTERM)
        assert ((await poll).status, signals) == (204, [signal.SIGTERM])
    finally:
        signal.signal(signal.SIGTERM, previous)


NOTE = {**message("note"), "role": "system"}


def turns(start: int, end: int) -> list[str]:
    return [id for i in range(start, end) for id in (f"q{i}", f"a{i}")]


@pytest.mark.parametrize(
    ("stored", "sent", "starts"),
    [(60, None, [27, 25, 0]), (30, 5, [5, 3, 0]), (25, 0, [0, 0, 0]), (2, None, [0, 0, 0])],
)
async def test_model_can_load_older_messages(
    client: Mainstem, stored: int, sent: int | None, starts: list[int]
) -> None:
    app = Application(client)
    await app.chats.add_messages(app.name, [NOTE, *map(message, turns(0, stored))])
    messages = [*map(message, turns(stored if sent is None else sent, stored)), message("q")]
    request = ChatRequest(messages, context="store" if sent is None else None)
    turn = Turn(Chats(client, context="page")._chat(app.name), request, "ai-sdk")
    assert await turn.enter() == "running"
    seen = [(summary(turn.prompt), turn.has_older)]
    for limit in 2, 1000:
        await turn.load_older(limit)
        seen.append((summary(turn.prompt), turn.has_older))
    # The messages of a page get the note only as the oldest of all messages.
    notes = [["note"] if sent is None or (i > 0 and start == 0) else [] for i, start in enumerate(starts)]
    want = zip(notes, starts, strict=True)
    assert seen == [([*note, *turns(start, stored), "q"], start > 0 or not note) for note, start in want]


async def test_a_reader_can_record_the_last_failure(chats: Chats, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mainstem._chats.jobs.job.Job.record_end", lambda _: asyncio.sleep(0))
    id = await chats.reserve(name, "q")
    with pytest.raises(RuntimeError):
        await chats.write(name, id, Source("a", error=RuntimeError()), is_last=True)
    page = await Page().read(await chats.response(name, id))
    assert (page.values, page.names) == (['"a"'], ["incomplete"])
    assert await history_of(chats, name) == (["q", "a"], ["failed"])
