"""What each framework needs for a run that continues: the order of storage, and the calls that run again.

The frameworks differ in which IDs of calls they accept. The OpenAI Agents SDK fails an answer that repeats an ID. With
LangGraph, only the calls within one response of the LLM need different IDs. With AG-UI, all calls of an answer do,
because the chat keeps only one call for each ID.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Iterable
from contextlib import aclosing
from typing import Any, TypeVar

from .. import ModelRun
from .._chats.format.fields import Json
from .._chats.format.prompts import is_call
from ..errors import InvalidRequestError

T = TypeVar("T")


class Gate:
    """Holds back an agent that runs in a task of its own. A run stores a call or result before it takes more events."""

    def __init__(self, run: ModelRun, *, always: bool = False) -> None:
        """Without `always`, it holds back only the agent of a run that continues."""
        self._is_needed = always or run.continues
        # It is set while the run has all events of the agent, and waits for the next one.
        self._is_idle = asyncio.Event()

    async def watch(self, events: AsyncIterator[T]) -> AsyncGenerator[T, None]:
        async with aclosing(events):  # type: ignore[type-var]
            self._is_idle.set()
            async for event in events:
                self._is_idle.clear()
                yield event
                self._is_idle.set()

    async def catch_up(self) -> None:
        """Waits until the store has the calls and results that the agent has sent."""
        if self._is_needed:
            # The last event has scheduled the reader, which then clears the flag.
            await asyncio.sleep(0)
            while not self._is_idle.is_set():
                await self._is_idle.wait()


async def stored(run: ModelRun, call_ids: Iterable[str]) -> None:
    """Waits until these calls may start. The run then expects a result for each, also for an interrupted one."""
    for id in [*call_ids]:
        await run.wait_for_call(id)


def repeated_ids(run: ModelRun, idempotent: Collection[str]) -> list[str]:
    """Returns the IDs of the interrupted calls that may run again, or that have never started."""
    if isinstance(idempotent, str) or not all(isinstance(name, str) for name in idempotent):
        raise InvalidRequestError('idempotent is no list of names. Pass those of the tools: idempotent=["search"].')
    return [call.id for call in run.interrupted if call.name in idempotent or call.id in run._call.unstarted]


def is_of_answer(run: ModelRun, message: Any) -> bool:
    """Reports whether a message is the answer of the run, or one of the pieces into which steering divides it."""
    return bool(message["id"] == run.message_id or message["id"].startswith(f"{run.message_id}-"))


def calls_of_answer(run: ModelRun) -> dict[str, Any]:
    """Returns the last call with each ID, in the order of the answer."""
    all_parts: list[Any] = [part for one in run.messages if is_of_answer(run, one) for part in one["parts"]]
    return {part["toolCallId"]: part for part in all_parts if is_call(part)}


def without(messages: list[Any], calls: list[Json]) -> list[Any]:
    return [{**one, "parts": [p for p in one["parts"] if all(p is not call for call in calls)]} for one in messages]


async def reopen(run: ModelRun, ids: list[str]) -> list[Any]:
    """Returns the messages of a run with these interrupted calls at their end, as they were before they started.

    A call keeps its approval, and gets none: the attempt can have ended before the request for one was stored.
    """
    if not ids:
        return run.messages
    calls = [*map(calls_of_answer(run).__getitem__, ids)]
    messages = without(run.messages, calls)
    await stored(run, ids)
    last, is_approved = messages[-1], any("approval" in call for call in calls)
    # A framework runs either all calls of a response, or those with a decision.
    if last["role"] != "assistant" or (not is_approved and any(map(is_call, last["parts"][-1:]))):
        messages.append({"id": f"{run.message_id}-repeated", "role": "assistant", "parts": []})
    for call in calls:
        state = "approval-responded" if "approval" in call else "input-available"
        messages[-1]["parts"].append({**{key: call[key] for key in call if key != "errorText"}, "state": state})
    return messages
