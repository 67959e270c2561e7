"""Runs examples/database as docs/guides/database.md shows, also with a server that dies during its answer."""

import asyncio
import json
import re
import sqlite3
import uuid
from collections.abc import AsyncIterator
from contextlib import closing, suppress
from typing import Annotated, Any

import pytest
from calls import Call
from chats import message, summary
from fastapi import Depends, FastAPI, Request
from test_files import send
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, path

from cluster import ROOT
from manual import blocks_of
from support import files_of_tasks

pytestmark = pytest.mark.tier("release")


class Database(sqlite3.Connection):
    """With `crashes`, the receiver ends after its next new row."""

    crashes, count = False, 0

    def commit(self) -> None:
        super().commit()
        is_new, self.count = self.total_changes > self.count, self.total_changes
        if is_new and self.crashes:
            self.crashes = False
            raise RuntimeError("crash")


async def test_each_finished_turn_reaches_the_database_once(client: Mainstem, monkeypatch: pytest.MonkeyPatch) -> None:
    guide, users = (ROOT / "docs" / "guides" / "database.md").read_text(), uuid.uuid4().hex
    db, app, chats = sqlite3.connect(":memory:", factory=Database), FastAPI(), Chats(client, lease_seconds=3600)
    [deletes] = re.findall(r"```sql\n(.*?)```", guide, re.DOTALL)
    db.executescript((ROOT / "examples/database/schema.sql").read_text())
    monkeypatch.syspath_prepend(ROOT / "examples/database")
    user = "a/ä:@%41"
    names: dict[str, Any] = {"app": app, "mainstem": client, "chats": chats, "db": db, "Request": Request}
    names["User"] = Annotated[str, Depends(lambda: user)]
    names["path"] = lambda template, *ids: path(template.replace("users", users), *ids)
    code = "".join(blocks_of("docs/guides/database.md"))
    exec(re.sub(r'(consume\(\s*")', rf"\g<1>{users}", code.replace('"users/*', f'"{users}/*')), names)

    # A user message has the ID of an answer that is already copied, and a chat has an ID that PostgreSQL refuses.
    odd = f"{users}/odd/chats/c"
    for name in odd, f"{odd}%00":
        await chats.add_messages(name, [message("q"), message("a")])
        await names["turns"].copy_chat(name)
    await chats.add_messages(odd, [message(f"{kind}{i}") for i in range(60) for kind in "qa"])
    await chats.add_messages(odd, [{**message("a"), "role": "user"}, message("z")])
    await names["turns"].copy_chat(odd)
    assert db.execute("DELETE FROM turns").rowcount == 62

    # The user can continue an answer that was cut at the limit of tokens, until another message follows.
    async def cut(run: ModelRun) -> AsyncIterator[str]:
        run.finish_reason = "length"
        yield "part"

    await Call(await chats.answer(f"{odd}ut", "q", cut), "POST /chat")
    for count in 0, 1:
        await names["turns"].copy_chat(f"{odd}ut")
        assert db.execute("DELETE FROM turns").rowcount == count
        await chats.add_messages(f"{odd}ut", [message(f"q{count}")])
    earlier_changes = db.total_changes
    await client.delete_prefix(f"{users}/odd/")

    async def ask(chat: str, question: Any, text: str, gate: asyncio.Event | None = None) -> None:
        async def model(_: ModelRun) -> AsyncIterator[str]:
            await (gate.wait() if gate else asyncio.sleep(0))
            yield text
            assert text != "fails"

        await Call(await chats.answer(chat, question, model), "POST /chat")

    async def copied(count: int) -> None:
        await eventually(lambda: db.total_changes - earlier_changes >= count)

    name = path("{}/{}/chats/{}", users, user, "b/ü")
    await ask(name, "zero", "fails")
    await chats.add_messages(name, [message(f"{kind}{i}") for i in range(30) for kind in "qa"])
    await chats.add_messages(name, [{**message("note"), "role": "assistant"}])
    await ask(name, message("q=one"), "first")
    await ask(name, {"id": "c", "messages": [message("q=edit")], "messageId": "q"}, "second")
    db.crashes = True
    consumers = asyncio.create_task(names["copy_turns"]())
    try:
        await copied(32)

        # This server dies after the last token: the log never gets the end.
        last_token = asyncio.Event()
        monkeypatch.setattr("mainstem._chats.run.turn._add_own_end", lambda *_: asyncio.sleep(0))
        dying = asyncio.create_task(ask(name, "last", "word", last_token))
        await eventually(lambda: _is_answering(chats, name))
        await chats.add_messages(f"{name}2", [message("q"), message("a")])
        await copied(33)
        last_token.set()
        await dying
        await copied(34)
    finally:
        consumers.cancel()
        with suppress(asyncio.CancelledError):
            await consumers
    assert not [file for file in files_of_tasks() if file.name == "_client.py"], "a consumer has not stopped yet"

    # The user is erased between the read of the history and the insert.
    folder, history = path("{}/{}/", users, "user:42"), chats.history

    async def read_and_erase(*args: Any, **options: Any) -> Any:
        page = await history(*args, **options)
        await client.delete_prefix(folder)
        db.execute(deletes.splitlines()[1], ["user:42"])
        return page

    await chats.add_messages(f"{folder}chats/c", [message("q"), message("a=secret")])
    monkeypatch.setattr(chats, "history", read_and_erase)
    await names["turns"].copy_chat(f"{folder}chats/c")

    with closing(db):
        rows = [summary([*map(json.loads, row)]) for row in db.execute("SELECT user_message, answer FROM turns")]
        assert (await send(app, "DELETE /api/chat?id=b%2F%C3%BC", b"", {})).status == 204
        assert (await chats.answer(name, "stale", lambda _: pytest.fail())).status_code == 409
        assert db.execute("SELECT user_id, chat_id FROM turns").fetchall() == [(user, "b/ü2")]
        assert db.execute(deletes.splitlines()[0], [user, "b/ü2"]).rowcount == 1
    turns = [["one", "first"], ["edit", "second"], ["q", "a"], ["last", "word"]]
    assert sorted(rows) == sorted(turns + [[f"q{i}", f"a{i}"] for i in range(30)])


async def _is_answering(chats: Chats, name: str) -> bool:
    return bool((await chats.history(name)).answer_id)
