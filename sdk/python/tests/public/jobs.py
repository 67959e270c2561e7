"""Stores a user message and runs its model in two separate steps, through `Runs` with a queue."""

import asyncio
import uuid
from typing import Any

from mainstem import Chats, MainstemError, Runs, blocking

# The folder of each reserved answer, and the names that its queue has got.
_JOBS: dict[str, tuple[str, list[str]]] = {}


async def reserve(chats: Chats, name: str, question: object, **options: Any) -> str:
    """Returns the ID of the answer. A refusal becomes an error with its status and reason."""
    folder, queue = f"runs/{uuid.uuid4().hex}/", list[str]()
    runs = Runs(chats, print, folder=folder, job=queue.append, deadline_seconds=7200)
    response = await chats.answer(name, question, runs, **options)
    await runs.hand_over()
    if reason := response.headers.get("mainstem-reason"):
        raise MainstemError(reason, status=getattr(response, "status_code", None) or response.status, reason=reason)
    _JOBS[response.headers["mainstem-answer"]] = folder, queue
    return response.headers["mainstem-answer"]


async def write(chats: Chats, name: str, id: str, model: Any) -> str | None:
    """Makes one attempt, and returns the outcome that the history has for the last answer."""
    folder, queue = _JOBS[id]
    runs = Runs(chats, model, folder=folder, job=queue.append, deadline_seconds=7200, model_retry_seconds=0)
    await runs.take(queue[-1])
    history = await chats.history(name)
    return history.outcomes.get(history.messages[-1]["id"], "finished") if not history.answer_id else None


async def outlast(chats: Chats, name: str, id: str, model: Any) -> list[int]:
    """Makes attempts until the answer has finished, and returns the number of attempts of each answer with several."""
    async with Runs(chats, model, folder=_JOBS[id][0], deadline_seconds=7200):
        while (history := await chats.history(name)).answer_id:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
    assert history.outcomes == {}
    return list(history.attempts.values())


def retried(model: Any) -> Any:
    """Returns a model whose lost connections count as those of its provider. A run retries no other node of a graph."""

    async def wrapped(run: Any) -> Any:
        try:
            async for value in model(run):
                yield value
        except ConnectionError as error:
            raise ConnectionError(str(error)) from None

    return wrapped


def queued(chats: Chats, model: Any, tasks: list[asyncio.Task[None]]) -> Runs:
    """Returns runs whose queue starts a task for each attempt at once."""

    async def send(name: str) -> None:
        tasks.append(asyncio.create_task(runs.take(name)))

    runs = Runs(chats, model, folder=f"runs/{uuid.uuid4().hex}/", job=send, deadline_seconds=7200)
    return runs


def work(chats: blocking.Chats, name: str, question: object, model: Any, **options: Any) -> None:
    """Does both with the blocking classes."""
    queue: list[str] = []
    runs = blocking.Runs(chats, model, folder=f"runs/{uuid.uuid4().hex}/", job=queue.append, deadline_seconds=7200)
    chats.answer(name, question, runs, **options).close()
    runs.take(queue[0])
