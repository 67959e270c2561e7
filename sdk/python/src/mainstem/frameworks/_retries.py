"""Keeps the retry of a job from running an approved tool a second time."""

from typing import Any

from .. import ModelRun, parts
from .._chats.formats import type_of
from .._chats.log import Json
from .._chats.messages import with_results


async def earlier_results(run: ModelRun) -> tuple[list[Any], list[Json]]:
    """Returns the messages of a run with the results that earlier attempts have for its approved calls.

    It also returns the events of these results. The caller must yield them, because each attempt begins empty.
    """
    approved = {decision.call.id for decision in parts.decisions_of(run.messages) if decision.is_approved}
    if not (approved and run._call.has_attempts):
        return run.messages, []
    events = await run._call.for_model(_read_results(run, approved))
    results = [
        {"toolCallId": one["toolCallId"], "state": "output-available", "output": output_of(one), "approval": {}}
        for one in events
    ]
    return [*run.messages[:-1], with_results(dict(run.messages[-1]), results)], events


def output_of(event: Json) -> Any:
    return event.get("content" if type_of(event) == "TOOL_CALL_RESULT" else "output")


async def _read_results(run: ModelRun, ids: set[str]) -> list[Json]:
    chat = run._call.run.turn.chat
    results: dict[str, Json] = {}
    async for event in chat.mainstem.messages(chat.runs.name_of(run.answer_id), live=False):
        is_result = type_of(event) in ("tool-output-available", "TOOL_CALL_RESULT") and not event.get("preliminary")
        if is_result and event.get("toolCallId") in ids:
            # A later call can have the same ID.
            results.setdefault(event["toolCallId"], event)
    return [*results.values()]
