"""The chats and jobs that releases have stored open whole, and can be continued, also those of the JavaScript package.

RECORD=COMMIT writes the sample of this version. sdk/js/test/released/sample.ts describes its form.
"""

import asyncio
import json
import os
import uuid
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aiohttp
import pytest
from chats import Application, say, summary

from mainstem import Chats, Mainstem

from cluster import ROOT, Cluster
from support import Model, values_of

SAMPLES = Path(__file__).with_name("released") / "chats"
# Only the JavaScript package reads the chats of 0ad1fcd.
FILES = [
    *sorted(SAMPLES.glob("*.json")),
    *sorted(path for path in (ROOT / "sdk/js/test/released").glob("*.json") if path.stem != "0ad1fcd"),
]


def answer(id: str) -> list[Any]:
    return [{"type": "start", "messageId": id}, *say(f"{id} ä 😀"), {"type": "finish"}]


async def show(chats: Chats, folder: str, id: str) -> dict[str, Any]:
    """Returns what an application gets for a chat. It reads the history in pages of two turns."""
    page = await chats.history(folder + id, limit=2)
    messages = page.messages
    while page.before:
        page = await chats.history(folder + id, before=page.before, limit=2)
        messages = page.messages + messages
    branches = [await chats.history(folder + id, branch=one.id) for one in await chats.branches(folder + id)]
    row = next(one for one in (await chats.list(folder)).chats if one.id == id)
    return {
        "messages": messages,
        "branches": [branch.messages for branch in branches],
        "listed": {"title": row.title, "state": row.state},
        "outcomes": (await chats.history(folder + id)).outcomes,
    }


async def events_of(chats: Chats, chat: str, id: str, last: str | None = None) -> str:
    """Returns the response for a job without its keep-alives, which depend on the time."""
    parts = [part.decode() async for part in await chats.response(chat, id, last)]
    return "".join(part for part in parts if not part.endswith(": keep-alive\n"))


async def store_chats(app: Application) -> None:
    history: list[str] = []
    for i in 1, 2, 3, 4, 5:
        await app.ask([*history, f"q{i}"], answer(f"a{i}"), id="plain")
        history += [f"q{i}", f"a{i}"]
    await app.ask(["q1"], answer("a1"), id="edited")
    await app.ask(["q1", "a1", "q2"], answer("a2"), id="edited")
    await app.ask(["q1", "a1", "q2"], answer("a3"), id="edited", trigger="regenerate-message")
    await app.ask(["q1", "a1", "q2=edited"], answer("a4"), id="edited", messageId="q2")
    await app.chats.delete_messages(app.folder + "edited", ["a1"])
    await app.chats.rename(app.folder + "edited", "Café")
    call = {"type": "tool-input-available", "toolCallId": "c", "toolName": "pay", "input": {"sum": 1.5}}
    approval = {"type": "tool-approval-request", "approvalId": "a", "toolCallId": "c"}
    await app.ask(["q"], [{"type": "start", "messageId": "a"}, call, approval, {"type": "finish"}], id="approval")
    await app.ask(["q"], [*answer("a")[:3], {"type": "error", "errorText": "The model failed."}], id="failed")
    app.headers = {}
    await app.ask(["q"], [{"text": "one "}, {"text": "two"}], id="events")
    content = {"type": "TEXT_MESSAGE_CONTENT", "messageId": "m", "delta": "hello"}
    await app.ask(["q"], [{"type": "RUN_STARTED"}, content, {"type": "RUN_FINISHED"}], id="ag-ui")


async def store_jobs(chats: Chats, folder: str) -> dict[str, str]:
    """Returns the ID of the job of each chat. Those of job-queued and job-interrupted wait for an attempt."""
    kinds = "complete", "repeated", "failed", "stopped", "queued", "interrupted"
    jobs = {f"job-{kind}": await chats.reserve(f"{folder}job-{kind}", "q") for kind in kinds}
    for id in "job-repeated", "job-failed", "job-interrupted":
        with pytest.raises(RuntimeError):
            await chats.write(folder + id, jobs[id], Model("half", error=RuntimeError()), is_last=id == "job-failed")
    for id in "job-complete", "job-repeated":
        await chats.write(folder + id, jobs[id], values_of("one ", "ä\n\n", {"text": "three"}))
    await chats.stop(folder + "job-stopped")
    return jobs


if os.environ.get("RECORD"):

    async def test_record(client: Mainstem) -> None:
        app, chats = Application(client), Chats(client, deadline_seconds=3600)
        await store_chats(app)
        jobs, sample = await store_jobs(chats, app.folder), {"streams": [], "chats": {}}
        ids = sorted(one.id for one in (await chats.list(app.folder)).chats)
        async for entry in client.list(app.folder):
            messages = [message async for message in client.messages(entry.name, live=False)]
            name = entry.name.removeprefix(app.folder)
            sample["streams"].append(
                {"name": name, "closed": entry.closed, "labels": entry.labels, "messages": messages}
            )
        for id in ids:
            running = id in ("job-queued", "job-interrupted")
            if running:
                await chats.stop(app.folder + id)
            shown = sample["chats"][id] = {"history": True, "running": running, **await show(chats, app.folder, id)}
            if id in jobs:
                shown["job"] = {"id": jobs[id], "events": await events_of(chats, app.folder + id, jobs[id])}
        text = (
            json.dumps(sample, ensure_ascii=False)
            .replace('{"name": ', '\n{"name": ')
            .replace(' {"history"', '\n{"history"')
        )
        await asyncio.to_thread((SAMPLES / f"{os.environ['RECORD']}.json").write_text, text + "\n")


def cases(*, has_job: bool = False) -> Any:
    samples = {f"{path.relative_to(ROOT).parts[1]}-{path.stem}": json.loads(path.read_text()) for path in FILES}
    return pytest.mark.parametrize(
        ("sample", "id"),
        [
            pytest.param(sample, id, id=f"{source}-{id}")
            for source, sample in samples.items()
            for id, chat in sample["chats"].items()
            if chat["history"] and ("job" in chat or not has_job)
        ],
    )


@pytest.fixture
async def app(cluster: Cluster, client: Mainstem, sample: Any, id: str) -> Application:
    """An application whose folder has the streams of one chat of a sample."""
    app = Application(client)
    async with aiohttp.ClientSession(headers={"Authorization": f"Bearer {cluster.api_key}"}) as session:
        for stream in (one for one in sample["streams"] if one["name"].startswith((f"{id}/", f"{id}."))):
            name, messages = app.folder + stream["name"], stream["messages"]
            await client.create(name, ttl_seconds=86_400, labels=stream["labels"])
            if messages and "job" in messages[0]:
                # A job is bound to its stream, and the copy is another stream.
                async with session.head(f"{cluster.urls[0]}/v1/stream/{quote(name)}") as response:
                    job = {**messages[0]["job"], "incarnation": response.headers["Stream-Incarnation"]}
                messages = [{**messages[0], "job": job}, *messages[1:]]
            await client.append_all(name, messages)
            if stream["closed"]:
                await client.stop(name)
    return app


@cases()
async def test_opens_and_continues_the_chat(app: Application, sample: Any, id: str) -> None:
    shown = sample["chats"][id]
    if shown["running"]:
        await app.chats.stop(app.folder + id)
    today = await show(app.chats, app.folder, id)
    assert today == {key: shown[key] for key in today}

    new = f"a{uuid.uuid4().hex}"
    await app.ask([*shown["messages"], "q-today"], answer(new), id=id)
    continued = (await show(app.chats, app.folder, id))["messages"]
    assert [one["id"] for one in continued] == [*(one["id"] for one in shown["messages"]), "q-today", new]


@cases(has_job=True)
async def test_reads_or_finishes_the_job(app: Application, sample: Any, id: str) -> None:
    shown, chat = sample["chats"][id], app.folder + id
    job, events = shown["job"]["id"], shown["job"]["events"]
    if shown["running"]:
        assert await app.chats.write(chat, job, values_of("today")) == "complete"
        assert summary((await app.chats.history(chat)).messages) == ["q", "today"]
        return
    assert await events_of(app.chats, chat, job) == events
    first, _, rest = events.partition("\n\n")
    assert await events_of(app.chats, chat, job, first.rpartition("id: ")[2]) == rest
    assert await app.chats.write(chat, job, values_of("late")) != "complete"
