"""Records a further sample of chats, with pauses, a reservation, continued answers and stopped tools.

public/asgi/test_released_chats.py opens the sample. Run this file with the code of the release:

    RECORD=COMMIT-runs PYTHONPATH=tests/public:tests/public/asgi sdk/python/run.sh python tests/record_runs.py
"""

import asyncio
import re
from collections.abc import AsyncIterator
from typing import Any

from chats import message, say
from samples import read_streams, restore_streams, write_sample
from test_released_chats import CALL, DIRECTORY, continue_run, show
from test_run_faults import overloaded
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, Runs

from cluster import Cluster, shared_cluster

FOLDER = "sample/"
START = {"type": "start", "messageId": "a"}
PAID = {"type": "tool-output-available", "toolCallId": "c", "output": "paid"}


def model_of(*events: Any, waits: bool = False) -> Any:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        for event in events:
            yield event
        if waits:
            await asyncio.Event().wait()

    return model


async def outage(run: ModelRun) -> AsyncIterator[Any]:
    """The first pause ends by itself, and the second one lasts."""
    if run.attempt == 1:
        for event in START, {"type": "start-step"}, CALL, PAID, {"type": "finish-step"}:
            yield event
    raise overloaded(1 if run.attempt == 1 else 1000)


async def record(cluster: Cluster, client: Mainstem) -> None:
    chats = Chats(client, lease_seconds=3600)

    async def ask(id: str, model: Any, **fields: Any) -> None:
        options = {"data": {"user": "ann"}} if isinstance(model, Runs) else {"format": "ai-sdk"}
        await chats.answer(FOLDER + id, {"id": id, "messages": [message("q")], **fields}, model, **options)

    async def until(id: str, pattern: str | None) -> None:
        """Waits until the running answer matches, or without a pattern until it has ended."""

        async def is_reached() -> bool:
            run = (await chats.history(FOLDER + id)).answer_id
            if not (run and pattern):
                return not (run or pattern)
            return bool(re.search(pattern, str((await client.page(f"{FOLDER}{id}/answers/{run}")).messages)))

        await eventually(is_reached)

    def server(id: str, **options: Any) -> Runs:
        return Runs(chats, outage, folder=f"{FOLDER}{id}.runs/", format="ai-sdk", deadline_seconds=7200, **options)

    for id in "after-error", "resumed":  # The result of the tool follows the error.
        await ask(id, model_of(START, *say("half"), CALL, {"type": "error", "errorText": "The model failed."}, PAID))
        await until(id, None)
    again = {"messages": [{"id": "a", "role": "assistant", "parts": []}], "messageId": "a"}
    await ask("resumed", model_of(*say("whole"), {"type": "finish"}), **again, mainstem={"continues": True})
    await until("resumed", None)

    await ask("stopped-tool", model_of(START, CALL, waits=True))
    await until("stopped-tool", "'pay'")
    await chats.stop(FOLDER + "stopped-tool")
    await until("stopped-tool", None)

    async with server("paused", model_retry_seconds=3000) as pausing, server("reserved", max_runs=0) as full:
        await ask("paused", pausing)
        await ask("reserved", full)
        await until("paused", "'pause'.*'retry'.*'pause'")
        await asyncio.gather(pausing.idle(), full.idle())
        streams = await read_streams(cluster, client, FOLDER)

    await restore_streams(cluster, "copy/", streams)
    sample: dict[str, Any] = {"streams": streams, "chats": {}}
    for id in "after-error", "resumed", "stopped-tool", "paused", "reserved":
        shown = sample["chats"][id] = {"history": True}
        if id in ("paused", "reserved"):
            shown["continuation"] = await continue_run(Chats(client), "copy/", id)
        shown |= await show(chats, "copy/", id)
    await write_sample(DIRECTORY, sample)


async def main(cluster: Cluster) -> None:
    async with Mainstem(cluster.urls, token=cluster.api_key) as client:
        await record(cluster, client)


if __name__ == "__main__":
    asyncio.run(main(shared_cluster()))
