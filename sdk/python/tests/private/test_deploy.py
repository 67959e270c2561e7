"""During a deploy, a worker with the package of version 0.2.0 and one with today's serve one chat."""

import asyncio
import importlib
import io
import subprocess
import sys
import tarfile
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
from calls import Call
from chats import Application, chunks_in, say, summary
from workers import eventually

from mainstem import Mainstem
from mainstem.asgi import Resumable

from cluster import ROOT, Cluster

RELEASE = "76d0d314"

pytestmark = pytest.mark.usefixtures("errors")


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """The package of the release under another name, which its relative imports permit."""
    folder = tmp_path_factory.mktemp("released")
    command = ["git", "archive", "--prefix=mainstem_released/", f"{RELEASE}:sdk/python/src/mainstem"]
    with tarfile.open(fileobj=io.BytesIO(subprocess.check_output(command, cwd=ROOT))) as archive:
        for member in filter(tarfile.TarInfo.isfile, archive):
            (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
            (folder / member.name).write_bytes(archive.extractfile(member).read())
    sys.path.append(str(folder))
    importlib.import_module("mainstem_released.asgi")
    yield sys.modules["mainstem_released"]
    sys.path.remove(str(folder))


class Deploy(Application):
    """Each of the two workers is the old one in one run of a test."""

    def __init__(self, client: Mainstem, released: Any, old_client: Any, is_old_first: bool) -> None:
        super().__init__(client)
        self._released, self._old_client, self._is_old_first = released, old_client, is_old_first

    def first(self, **options: Any) -> Any:
        return self._worker(self._is_old_first, options)

    def second(self, **options: Any) -> Any:
        return self._worker(not self._is_old_first, options)

    async def texts(self, **options: Any) -> list[str]:
        texts = await super().texts(**options)
        assert summary((await self._released.Chats(self._old_client).history(self.name)).messages) == texts
        return texts

    def _worker(self, is_old: bool, options: dict[str, Any]) -> Any:
        kind, client = (self._released.asgi.Resumable, self._old_client) if is_old else (Resumable, self.client)
        return kind(self._route, mainstem=client, **self.options | options)

    async def _route(self, scope: Any, receive: Any, send: Any) -> None:
        self.answers.append(answer := scope["mainstem.answer"])
        script = self.scripts.pop(0)
        await (script if callable(script) else self.response(script, answer))(scope, receive, send)


@pytest.fixture(params=["old first", "new first"])
async def app(
    cluster: Cluster, client: Mainstem, released: Any, request: Any, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Deploy]:
    # The fixture `usual_times` does not reach this copy of the package.
    monkeypatch.setattr("mainstem_released._connection.IMPATIENT_SECONDS", 90)
    async with released.Mainstem(cluster.urls, token=cluster.api_key) as old_client:
        yield Deploy(client, released, old_client, request.param == "old first")


def answer(id: str, *rest: object) -> list[object]:
    return [{"type": "start", "messageId": id}, *say(id), *rest]


async def test_workers_continue_replace_resume_and_stop_each_other(app: Deploy) -> None:
    await app.ask(["q1"], answer("a1"), app.first())
    replaced = app.ask(["q1", "a1", "q2"], answer("a2", asyncio.Event()), app.second())
    await app.until_stored("text-end")
    stopped = app.ask(["q1", "a1", "q2", "a2", "q3"], answer("a3", asyncio.Event()), app.first())
    await replaced
    await app.until_stored("'a3'")
    tab = Call(app.second(), "GET /chat/c/stream")
    await eventually(lambda: b"text-end" in tab.body)
    assert (await Call(app.second(), "DELETE /chat/c/stream")).headers["answer-stopped"] == "true"
    assert [chunks_in((await call).body)[-1] for call in (replaced, stopped, tab)] == [{"type": "abort"}] * 3
    assert await app.texts() == ["q1", "a1", "q2", "a2", "q3", "a3"]
    assert (await app.chats.history(app.name)).outcomes == {"a2": "stopped", "a3": "stopped"}


@pytest.mark.parametrize(("overlap", "texts"), [("wait", ["q1", "a1", "q2", "a2"]), ("steer", ["q1", "a1 (q2)"])])
async def test_user_message_meets_the_answer_of_the_other_worker(app: Deploy, overlap: str, texts: list[str]) -> None:
    gate = asyncio.Event()
    first = app.ask(["q1"], answer("a1", gate, *["steer"] * (overlap == "steer")), app.first(overlap=overlap))
    await app.until_stored("text-end")
    second = app.ask(["q2"], answer("a2"), app.second(overlap=overlap))

    async def waits() -> bool:
        return bool((await app.chats.history(app.name)).waiting)

    await eventually(waits)
    gate.set()
    await asyncio.gather(first, second)
    assert await app.texts() == texts


async def test_slow_route_loses_no_user_message(app: Deploy) -> None:
    gate = asyncio.Event()

    async def slow(scope: Any, receive: Any, send: Any) -> None:
        await gate.wait()
        await app.response(answer("a1"), app.answers[0])(scope, receive, send)

    first = app.ask(["q1"], slow, app.first())
    await eventually(lambda: app.client.info(f"{app.name}/log"))
    await app.ask(["q2"], answer("a2"), app.second())
    gate.set()
    await first
    assert sorted(text for text in await app.texts() if text[0] == "q") == ["q1", "q2"]


async def test_stop_reaches_the_slow_route_of_the_other_worker(app: Deploy) -> None:
    async def slow(_: Any, receive: Any, __: Any) -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    asked = app.ask(["q"], slow, app.first())
    await eventually(lambda: app.client.info(f"{app.name}/log"))
    assert (await Call(app.second(), "DELETE /chat/c/stream")).headers["answer-stopped"] == "true"
    assert (await asked).status == 204


async def test_approval_at_both_workers_pays_once(app: Deploy) -> None:
    call = {"type": "tool-input-available", "toolCallId": "t", "toolName": "pay", "input": {}}
    asks = {"type": "tool-approval-request", "toolCallId": "t", "approvalId": "p"}
    await app.ask(["q"], [{"type": "start", "messageId": "a"}, call, asks], app.first())
    approved = {"toolCallId": "t", "state": "approval-responded", "approval": {"id": "p", "approved": True}}
    body = ["q", {"id": "a", "role": "assistant", "parts": [{"type": "tool-pay", **approved}]}]
    paid = [{"type": "tool-output-available", "toolCallId": "t", "output": 1}]
    clicks = await asyncio.gather(*(app.ask(body, paid, worker()) for worker in [app.first, app.second] * 2))
    assert (sorted(click.status for click in clicks), len(app.answers)) == ([200, 409, 409, 409], 2)
    assert await app.texts() == ["q", "output-available"]
