"""Runs a graph of LangGraph whose state has `messages`.

The chat has the history, so each answer gets a new thread. A checkpointer keeps the thread while the user decides on an
interrupt, and for the next attempt of a run that continues.
"""

import secrets
from collections.abc import AsyncGenerator, Collection, Mapping
from contextlib import aclosing, closing
from functools import partial
from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command

from .. import ModelRun, parts
from .._chats.attempts.steps import INTERRUPTED_TEXT
from ..errors import InvalidRequestError
from ._attempts import repeated_ids
from ._langgraph_answer import Answer, call_of, details_of, responses_of, waiting_ids
from ._langgraph_messages import messages_of
from ._langgraph_order import EarlyResult, EarlyResults, Permit, SubgraphGate
from ._langgraph_start import Start, Starter

__all__ = ["messages_of", "steering", "stream"]

_RUN_KEY = "mainstem_run"


async def steering(state: Any, config: RunnableConfig) -> dict[str, list[BaseMessage]]:
    """A node that adds the user messages which have arrived during the answer. Put it before the node of the model."""
    run: ModelRun | None = config.get("configurable", {}).get(_RUN_KEY)
    messages = await run.steering() if run else []
    # Otherwise a checkpoint could have a message that the next attempt takes a second time.
    if run and messages and run.continues:
        await run.save()
    return {"messages": messages_of(messages)}


async def stream(
    graph: Pregel,
    run: ModelRun,
    *,
    state: Mapping[str, Any] | None = None,
    config: RunnableConfig | None = None,
    nodes: Collection[str] | None = None,
    idempotent: Collection[str] = (),
    **options: Any,
) -> AsyncGenerator[parts.AnswerPart, None]:
    """Runs a graph for `format="parts"`.

    Args:
        state: The other fields of the input.
        nodes: The nodes whose models write the answer. Default: all, except for "tools" and the graphs within it.
        idempotent: The names of the tools whose interrupted calls run again, with the same `tool_call_id`.
        options: Further arguments of `astream`, such as `context`.
    """
    decisions, answer = run._call.decisions, Answer(run, nodes)
    # The retry of a job that does not continue must not find the thread of an earlier attempt.
    new_thread = run.answer_id if run.continues else secrets.token_hex(8)
    thread = details_of(decisions[0])["thread"] if decisions else new_thread
    own = {"thread_id": f"{run.name}/{thread}", _RUN_KEY: run}
    config = {**(config or {}), "configurable": {**(config or {}).get("configurable", {}), **own}}
    has_saver = isinstance(graph.checkpointer, BaseCheckpointSaver)
    if has_saver and run.continues:
        # A tool must not start before the thread has the step in front of it.
        options["durability"] = "sync"

    repeated = [*dict.fromkeys([*repeated_ids(run, idempotent), *waiting_ids(run)])]
    start: Start | None = await Starter(graph, config, run, answer, repeated).start(state or {})
    while start:
        async with aclosing(_parts_of(start, config, run, answer, options)) as values:
            async for value in values:
                yield value
        if answer.interrupts and not has_saver:
            raise InvalidRequestError("The graph has an interrupt. Compile it with a checkpointer.")
        requests = [*answer.ask(thread)]
        start = _with_approvals(start, requests, answer) or _without_repetition(start, graph, run, answer)
    for request in requests:
        yield request
    # The graph has taken another way. Without a result, such a call would be left to the browser.
    for id in () if answer.interrupts else [id for id in answer.open if id in answer.expected]:
        yield parts.ToolError(id, INTERRUPTED_TEXT)
    if has_saver and not answer.interrupts:
        await run._call.when_finished(partial(graph.checkpointer.adelete_thread, own["thread_id"]))


async def _parts_of(
    start: Start, config: RunnableConfig, run: ModelRun, answer: Answer, options: dict[str, Any]
) -> AsyncGenerator[parts.AnswerPart, None]:
    for part in start.first_parts:
        yield part
    gate, modes = SubgraphGate(), ["messages", "updates"]
    if run.continues:
        config, modes = merge_configs(config, {"callbacks": [gate, EarlyResults()]}), [*modes, "custom"]
    events = start.graph.astream(start.input, config, stream_mode=modes, subgraphs=True, version="v1", **options)
    async with aclosing(events):
        with closing(gate):
            async for namespace, mode, data in events:
                if mode == "messages":
                    values = answer.of_message(namespace, *data)
                elif mode == "updates":
                    values = answer.of_update(namespace, data)
                else:
                    values = answer.of_early_result(data.output if isinstance(data, EarlyResult) else None)
                for part in values:
                    yield part
                    # The next attempt needs the note that a call only waits.
                    if isinstance(part, parts.Data):
                        await run.save()
                # The run has stored each earlier call and result before it has asked for the next part.
                if isinstance(data, Permit) and data.set_running_or_notify_cancel():
                    data.set_result(None)


# A new thread asks again for the approvals of the repeated calls, on which the user has decided already.
def _with_approvals(start: Start, requests: list[parts.AnswerPart], answer: Answer) -> Start | None:
    def value_of(details: Any) -> object:
        return details.get("value") if isinstance(details, dict) else None

    approved = {call["toolCallId"]: call for call in start.repeated if call.get("approval", {}).get("approved")}
    decisions = []
    for request in requests:
        call = approved.get(request.call_id) if isinstance(request, parts.ApprovalRequest) else None
        details = getattr(request, "details", None)
        if not call or value_of(details) != value_of(call["approval"].get("descriptor")):
            return None
        decisions.append(parts.Decision(call_of(call), True, details=details))
    if not decisions:
        return None
    answer.interrupts = {}
    answer.open |= {decision.call.id: decision.call for decision in decisions}
    return Start(start.graph, Command(resume=responses_of(decisions)), [])


# A node that chooses its successor with a `Command` has no edge, so the graph ends after the repeated response.
def _without_repetition(start: Start, graph: Pregel, run: ModelRun, answer: Answer) -> Start | None:
    ids = [call["toolCallId"] for call in start.repeated]
    if not ids or start.responses or answer.interrupts or not all(id in answer.open for id in ids):
        return None
    if parts.decisions_of(run.messages):
        raise InvalidRequestError("The graph lacks the interrupt. Give it a checkpointer that all servers share.")
    answer.open = {}
    errors: list[parts.AnswerPart] = [parts.ToolError(id, INTERRUPTED_TEXT) for id in ids]
    return Start(graph, {**start.input, "messages": messages_of(run.messages)}, errors)
