"""The chats and jobs that releases have stored open whole, and can be continued, also those of the JavaScript package.

RECORD=COMMIT writes the sample of this version. sdk/js/test/released/sample.ts describes its form.
"""

import asyncio
import base64
import json
import os
import re
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from calls import Call
from chats import Application, Worker, message, say
from samples import read_samples, read_streams, restore_streams, write_sample
from workers import eventually

from mainstem import AttemptStart, Chats, Mainstem, ModelRun, Runs

from cluster import ROOT, Cluster

DIRECTORY = Path(__file__).with_name("released") / "chats"
SAMPLES = read_samples(DIRECTORY, ROOT / "sdk/js/test/released")
del SAMPLES["js-0ad1fcd"]  # Only the JavaScript package reads these chats.
CALL = {"type": "tool-input-available", "toolCallId": "c", "toolName": "pay", "input": {"sum": 1.5}}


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
    files = {}
    for url in [part["url"] for one in messages for part in one["parts"] if part["type"] == "file"]:
        if file := await chats.read_file(folder + id, url):
            files[url] = f"data:{file.media_type};base64,{base64.b64encode(file.data).decode()}"
    whole = await chats.history(folder + id)
    fields = {key: getattr(whole, key) for key in ("times", "attempts", "versions", "metadata")}
    return {
        "messages": messages,
        "branches": [branch.messages for branch in branches],
        "listed": {"title": row.title, "state": row.state},
        "outcomes": whole.outcomes,
        "fields": fields | {"messageMetadata": whole.message_metadata},
        "files": files,
    }


async def continue_run(chats: Chats, folder: str, id: str) -> dict[str, Any]:
    """Finishes the open run of a chat, as another server does, and returns what its model has got."""
    got: dict[str, Any] = {}

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        got.update({key: getattr(run, key) for key in ("attempt", "data", "body", "messages")})
        got["interrupted"] = [call.id for call in run.interrupted]
        for event in [*say("continued"), {"type": "finish"}]:
            yield event

    def on_attempt(start: AttemptStart) -> None:
        got["cause"] = start.cause

    async with Runs(chats, model, folder=f"{folder}{id}.runs/", format="ai-sdk", on_attempt=on_attempt) as runs:
        await eventually(lambda: "attempt" in got)
        await runs.idle()
    return got


async def events_of(client: Mainstem, chat: str, id: str, last: str | None = None) -> str:
    """Returns the response for a job, with the IDs that it had."""
    folder, _, own = chat.rpartition("/")
    last = (last or f"job.{id}.0").replace("job.", f"{own}.", 1)
    call = await Call(Worker(f"{folder}/", None, mainstem=client), f"GET /chat/{own}/stream", {"last-event-id": last})
    return re.sub("id: .*\n: keep-alive\n", "", call.body.decode()).replace(f"id: {own}.", "id: job.")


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
    approval = {"type": "tool-approval-request", "approvalId": "a", "toolCallId": "c"}
    await app.ask(["q"], [{"type": "start", "messageId": "a"}, CALL, approval, {"type": "finish"}], id="approval")
    await app.ask(["q"], [*answer("a")[:3], {"type": "error", "errorText": "The model failed."}], id="failed")
    content = {"type": "TEXT_MESSAGE_CONTENT", "messageId": "m", "delta": "hello"}
    events = [{"type": "RUN_STARTED"}, content, {"type": "RUN_FINISHED"}]
    question = {"id": "q", "role": "user", "content": "q"}
    await app.ask([question], events, app.worker(format="ag-ui"), id="ag-ui", threadId="ag-ui", runId="r")


async def attach(chats: Chats, chat: str) -> dict[str, Any]:
    return await chats.add_file(chat, bytes(range(256)), "image/png", filename="plän.png")


async def store_files_and_metadata(chats: Chats, folder: str) -> None:
    """The user message of "files" has no text, and its model returns a file. No message refers to the last upload."""

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        table = {"type": "file", "mediaType": "text/csv", "url": "data:text/csv;base64,YSxi"}
        for event in [*answer("a")[:-1], table, {"type": "finish"}]:
            yield event

    async def has_answer() -> bool:
        return len((await chats.history(chat)).messages) == 2

    chat = folder + "files"
    question = {**message("q"), "parts": [await attach(chats, chat)]}
    body = {"id": "files", "messages": [question], "mainstem": {"answerId": uuid.uuid4().hex}}
    await chats.answer(chat, body, model, format="ai-sdk")
    await eventually(has_answer)
    await chats.add_file(chat, b"unused", "text/plain")
    await chats.add_messages(folder + "metadata", map(message, ["q", "a"]))
    await chats.set_metadata(folder + "metadata", {"pinned": True})
    await chats.set_metadata(folder + "metadata", {"rating": "ä"}, message_id="a")


async def store_runs(client: Mainstem, folder: str) -> Runs:
    """Leaves a continued run and two open ones. Returns the server whose second attempt at "crashed" is in a tool."""
    chats = Chats(client, lease_seconds=3600)

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        call = {**CALL, "toolCallId": f"c{run.attempt}"}
        paid = {"type": "tool-output-available", "toolCallId": "c1", "output": "paid"}
        for event in [{"type": "start"}, *say("first"), call, paid, *say("lost")] if run.attempt == 1 else [call]:
            yield event
        await asyncio.Event().wait()

    def server(id: str) -> Runs:
        return Runs(chats, model, folder=f"{folder}{id}.runs/", format="ai-sdk", deadline_seconds=7200)

    async def until_stored(id: str, text: str) -> None:
        async def is_stored() -> bool:
            run = (await chats.history(folder + id)).answer_id
            return bool(run) and text in str((await client.page(f"{folder}{id}/answers/{run}")).messages)

        await eventually(is_stored)

    async def has_one_lease() -> bool:
        return len([one async for one in client.list(f"{folder}crashed.runs/")]) == 1

    for id in "continued", "handed-over", "crashed":
        first, question = server(id), message("q")
        question["parts"].append(await attach(chats, folder + id))
        await chats.answer(folder + id, {"id": id, "messages": [question], "tone": "dry"}, first, data={"user": "ann"})
        await until_stored(id, "lost")
        await first.hand_over(grace_seconds=0)
    await continue_run(Chats(client), folder, "continued")
    await (second := server("crashed")).start()
    await until_stored("crashed", "'c2'")
    await eventually(has_one_lease)
    return second


if os.environ.get("RECORD"):

    async def test_record(cluster: Cluster, client: Mainstem) -> None:
        app, chats = Application(client), Chats(client)
        await store_chats(app)
        await store_files_and_metadata(chats, app.folder)
        server = await store_runs(client, app.folder)
        sample = {"streams": await read_streams(cluster, client, app.folder), "chats": {}}
        await server.hand_over(grace_seconds=0)
        # The hand-over has changed "crashed", so the open runs continue in a copy.
        await restore_streams(cluster, copy := Application(client).folder, sample["streams"])
        for id in sorted(one.id for one in (await chats.list(app.folder)).chats):
            shown = sample["chats"][id] = {"history": True, "running": False}
            if id in ("handed-over", "crashed"):
                shown["continuation"] = await continue_run(Chats(client, common_files=False), copy, id)
            shown |= await show(chats, copy if "continuation" in shown else app.folder, id)
        await write_sample(DIRECTORY, sample)


def cases(*, has_job: bool = False) -> Any:
    return pytest.mark.parametrize(
        ("sample", "id"),
        [
            pytest.param(sample, id, id=f"{source}-{id}")
            for source, sample in SAMPLES.items()
            for id, chat in sample["chats"].items()
            if chat["history"] and ("job" in chat or not has_job)
        ],
    )


@pytest.fixture
async def app(cluster: Cluster, client: Mainstem, sample: Any, id: str) -> Application:
    """An application whose folder has the streams of one chat of a sample."""
    app = Application(client)
    streams = [one for one in sample["streams"] if one["name"].startswith((f"{id}/", f"{id}."))]
    await restore_streams(cluster, app.folder, streams)
    return app


@cases()
async def test_opens_and_continues_the_chat(app: Application, sample: Any, id: str) -> None:
    shown = sample["chats"][id]
    if shown.get("running"):
        await app.chats.stop(app.folder + id)
    if "continuation" in shown:
        # The recorded images are arbitrary bytes, and the recording servers called the end of a pause a hand-over.
        want = shown["continuation"] | ({"cause": "retry"} if id == "paused" else {})
        assert await continue_run(Chats(app.client, common_files=False), app.folder, id) == want
    today = await show(app.chats, app.folder, id)
    keys = [key for key in today if key in shown or key not in ("fields", "files")]  # 0.2.0 had neither.
    # The history of the releases has left the text of an incomplete answer open.
    recorded = json.dumps({key: shown[key] for key in keys}).replace('"state": "streaming"', '"state": "done"')
    assert {key: today[key] for key in keys} == json.loads(recorded)

    new = f"a{uuid.uuid4().hex}"
    await app.ask([*shown["messages"], "q-today"], answer(new), id=id)
    continued = (await show(app.chats, app.folder, id))["messages"]
    assert [one["id"] for one in continued] == [*(one["id"] for one in shown["messages"]), "q-today", new]


@cases(has_job=True)
async def test_reads_the_job(app: Application, sample: Any, id: str) -> None:
    shown, chat = sample["chats"][id], app.folder + id
    # The route that recorded them added the last event itself.
    job, events = shown["job"]["id"], shown["job"]["events"].partition("event: complete\n")[0]
    if shown["running"]:
        await app.chats.stop(chat)
    assert await events_of(app.client, chat, job) == events
    first, _, rest = events.partition("\n\n")
    assert await events_of(app.client, chat, job, first.rpartition("id: ")[2]) == rest
