"""Runs the code of docs/older-interfaces.md."""

import asyncio
import re
import uuid
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest
from calls import SSE, Call
from celery import Celery
from chats import summary
from fastapi import FastAPI
from fastapi.responses import StreamingResponse
from workers import eventually

from mainstem import Chats, Mainstem, blocking, path

from cluster import Cluster
from manual import blocks_of

RESUMABLE, JOB = blocks_of("docs/older-interfaces.md")


async def test_one_line_resumes_an_unchanged_route(client: Mainstem) -> None:
    app = FastAPI()
    app.post("/chat")(lambda: StreamingResponse(iter(["data: Hi\n\n"]), media_type=SSE))
    exec(re.sub("mainstem = .*", "mainstem = client", RESUMABLE), {"app": app, "client": client})
    user = {"authorization": uuid.uuid4().hex}
    asked = await Call(app, "POST /chat", user)
    assert b"data: Hi" in (await Call(app, f"GET /chat/{asked.headers['answer-id']}/stream", user)).body


class Body(dict[str, Any]):
    """Stands for a request of Django, because `answer` also takes a parsed body."""

    user = SimpleNamespace(id=uuid.uuid4().hex)


@pytest.mark.parametrize(("failures", "text", "outcomes"), [(1, "call 2", []), (9, "call 4", ["failed"])])
async def test_retry_of_the_task_replaces_the_answer(
    client: Mainstem, cluster: Cluster, failures: int, text: str, outcomes: list[str]
) -> None:
    id, calls = uuid.uuid4().hex, []
    queue: list[tuple[str, str]] = []
    name = f"users/{Body.user.id}/chats/{id}"

    def model(run: blocking.ModelRun) -> Iterator[str]:
        calls.append(run)
        yield f"call {len(calls)}"
        if len(calls) <= failures:
            raise RuntimeError("The provider is down.")

    async def has_ended() -> bool:
        return not (await Chats(client).history(name)).answer_id

    with blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120) as store:
        # Celery shares the tasks of one name between its applications, so each test has its own module name.
        names: dict[str, Any] = {"__name__": id, "celery": Celery(set_as_current=False), "path": path, "model": model}
        names["chats"] = blocking.Chats(store, lease_seconds=3600, deadline_seconds=3600)
        exec(JOB, names)
        task = names["write_answer"]
        task.delay = lambda *arguments: queue.append(arguments)
        await asyncio.to_thread(names["ask"], Body(id=id, messages=[{"role": "user", "content": "Hi"}]))
        await asyncio.to_thread(task.apply, *queue)
        await eventually(has_ended)
    history = await Chats(client).history(name)
    assert (summary(history.messages), list(history.outcomes.values())) == (["Hi", text], outcomes)
