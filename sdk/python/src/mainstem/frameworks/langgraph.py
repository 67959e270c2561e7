"""Runs a graph of LangGraph whose state has `messages`.

The chat has the history, so each answer gets a new thread. A checkpointer keeps the thread while the user decides on an
interrupt.
"""

import json
import secrets
from collections.abc import AsyncGenerator, Collection, Iterator, Mapping, Sequence
from contextlib import aclosing
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command, Interrupt, StateSnapshot

from .. import ModelRun, parts
from .._chats.log import Json, present
from .._chats.prompts import arguments_of, denial_of, is_call, name_of, prompt_of, result_of, steps_of
from .._messages import encode
from ..errors import InvalidRequestError
from ._retries import earlier_results, output_of

__all__ = ["messages_of", "steering", "stream"]

_RUN_KEY = "mainstem_run"
# The page sees an interrupt without a tool call as a call of this name. No model gets it.
_INTERRUPT_TOOL = "interrupt"
_POSTPONED_TEXT = "The call waits for the approval of another one."


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[BaseMessage]:
    """Returns messages of a chat as those of LangChain."""
    converted: list[BaseMessage] = []
    for message in prompt_of([dict(one) for one in messages]):
        if message["role"] == "assistant":
            for i, step in enumerate(steps_of(message)):
                converted += _of_step(step, f"{message['id']}-step-{i}")
        else:
            kind = HumanMessage if message["role"] == "user" else SystemMessage
            converted.append(kind(_content_of(message["parts"]), id=message["id"]))
    return converted


async def steering(state: Any, config: RunnableConfig) -> dict[str, list[BaseMessage]]:
    """A node that adds the questions which have arrived during the answer. Put it before the node of the model."""
    run: ModelRun | None = config.get("configurable", {}).get(_RUN_KEY)
    return {"messages": messages_of(await run.steering()) if run else []}


async def stream(
    graph: Pregel,
    run: ModelRun,
    *,
    state: Mapping[str, Any] | None = None,
    config: RunnableConfig | None = None,
    nodes: Collection[str] | None = None,
    **options: Any,
) -> AsyncGenerator[parts.AnswerPart, None]:
    """Runs a graph for `format="parts"`.

    Args:
        state: The other fields of the input.
        nodes: The nodes whose models write the answer. Default: all, except for "tools" and the graphs within it.
        options: Further arguments of `astream`, such as `context`.
    """
    history, decisions = messages_of(run.messages), parts.decisions_of(run.messages)
    thread = _details_of(decisions[0])["thread"] if decisions else secrets.token_hex(8)
    own = {"thread_id": f"{run.name}/{thread}", _RUN_KEY: run}
    config = {**(config or {}), "configurable": {**(config or {}).get("configurable", {}), **own}}
    answer = _Answer(run.messages, history, nodes)
    # The checkpoints lack a result from a subgraph or with durability="exit", and are gone after the end of the graph.
    _, earlier = await earlier_results(run)
    results = {event["toolCallId"]: output_of(event) for event in earlier}
    for part in answer.restore(results):
        yield part
    has_saver = isinstance(graph.checkpointer, BaseCheckpointSaver)
    steps = await _steps_since_interrupt(graph, config, decisions) if decisions and has_saver else []
    if decisions and not steps:
        raise InvalidRequestError(
            "The graph lacks the interrupt. Unless an earlier attempt has finished the graph, "
            "give it a checkpointer that all servers share."
        )

    remaining = [decision for decision in decisions if decision.call.id not in results]
    for part in (*answer.begin(remaining), *answer.repeat(steps, decisions)):
        yield part
    input = Command(resume=_responses_of(decisions)) if decisions else {**(state or {}), "messages": history}
    events = graph.astream(input, config, stream_mode=["messages", "updates"], subgraphs=True, version="v1", **options)
    async with aclosing(events):
        async for namespace, mode, data in events:
            for part in (
                answer.of_message(namespace, *data) if mode == "messages" else answer.of_update(namespace, data)
            ):
                yield part
    if answer.interrupts and not has_saver:
        raise InvalidRequestError("The graph has an interrupt. Compile it with a checkpointer.")
    for part in answer.ask(thread):
        yield part
    if has_saver and not answer.interrupts:
        await graph.checkpointer.adelete_thread(own["thread_id"])


# Returns the checkpoint with the interrupt, and those that an earlier attempt of a job has added, the oldest first.
async def _steps_since_interrupt(
    graph: Pregel, config: RunnableConfig, decisions: list[parts.Decision]
) -> list[StateSnapshot]:
    ids, steps = _responses_of(decisions).keys(), []
    async with aclosing(graph.aget_state_history(config)) as history:
        async for step in history:
            steps.append(step)
            if any(interrupt.id in ids for interrupt in step.interrupts):
                return steps[::-1]
    return []


class _Answer:
    """Turns the events of one run into parts. A node can return a message again, and each counts only once."""

    def __init__(
        self, messages: Sequence[Mapping[str, Any]], history: list[BaseMessage], nodes: Collection[str] | None
    ) -> None:
        self.interrupts: dict[str, Interrupt] = {}
        self._nodes = nodes
        self._earlier = {message.id for message in history}
        calls: list[Any] = [part for part in messages[-1]["parts"] if is_call(part)] if messages else []
        self._call_ids = {call["toolCallId"] for call in calls}
        self._open = {
            call["toolCallId"]: parts.ToolCall(call["toolCallId"], name_of(call), call.get("input"))
            for call in calls
            if result_of(call) in (None, _POSTPONED_TEXT)
        }

    def restore(self, results: Json) -> Iterator[parts.AnswerPart]:
        for id, output in results.items():
            self._open.pop(id, None)
            yield parts.ToolResult(id, output)

    def begin(self, decisions: list[parts.Decision]) -> Iterator[parts.AnswerPart]:
        for decision in decisions:
            id = decision.call.id
            if not decision.is_approved or decision.call.name == _INTERRUPT_TOOL:
                self._open.pop(id, None)
                yield parts.ToolResult(id, True) if decision.is_approved else parts.ToolDenied(id)

    def repeat(self, steps: list[StateSnapshot], decisions: list[parts.Decision]) -> Iterator[parts.AnswerPart]:
        """Returns what an earlier attempt has added to the answer. The graph continues after these tasks."""
        self._earlier |= {message.id for step in steps[:1] for message in _messages_in(step.values)}
        resumed, call_ids = _responses_of(decisions), {decision.call.id for decision in decisions}
        # The other tasks of the first step had finished before the approval, so the answer has their parts.
        tasks = [task for step in steps[:1] for task in step.tasks if any(one.id in resumed for one in task.interrupts)]
        self._earlier |= {message.id for task in tasks for message in _until_call(task.result, call_ids)}
        self._earlier.discard(None)
        for task in (*tasks, *(task for step in steps[1:] for task in step.tasks)):
            for message in _messages_in(task.result):
                yield from self.of_message((), message, {"langgraph_node": task.name})
            yield from self.of_update((), {task.name: task.result})

    def of_message(self, namespace: tuple[str, ...], message: object, metadata: Json) -> Iterator[parts.AnswerPart]:
        if isinstance(message, AIMessage) and message.id not in self._earlier:
            for block in message.content_blocks if self._is_shown(namespace, metadata.get("langgraph_node")) else ():
                if block["type"] == "text":
                    yield block["text"]
                elif block["type"] == "reasoning":
                    yield parts.Reasoning(block.get("reasoning", ""))

    # A model can also call a tool to give a node structured output. So a call counts only if it enters the state.
    def of_update(self, namespace: tuple[str, ...], update: Json) -> Iterator[parts.AnswerPart]:
        self.interrupts |= {interrupt.id: interrupt for interrupt in update.get("__interrupt__", ())}
        for node, writes in update.items():
            for message in _messages_in(writes):
                if message.id not in self._earlier:
                    yield from self._of_state(message, self._is_shown(namespace, node))

    def ask(self, thread: str) -> Iterator[parts.AnswerPart]:
        """Returns the approval requests for the interrupts. Each has what the next run needs to resume its own."""
        unnamed = []
        for interrupt in self.interrupts.values():
            ids = self._calls_in(interrupt.value)
            unnamed += [] if ids else [interrupt]
            for i, id in enumerate(ids):
                del self._open[id]
                position = [i, len(ids)] if "action_requests" in interrupt.value else None
                yield parts.ApprovalRequest(id, _details(thread, [interrupt], position))
        if unnamed and not self._open:
            for interrupt in unnamed:
                call = parts.ToolCall(secrets.token_hex(8), _INTERRUPT_TOOL, _json_of(interrupt.value))
                yield from (call, parts.ApprovalRequest(call.id, _details(thread, [interrupt])))
        # Without a result or a request, a call would be left to the page.
        for id in self._open if self.interrupts else ():
            yield (
                parts.ApprovalRequest(id, _details(thread, unnamed))
                if unnamed
                else parts.ToolError(id, _POSTPONED_TEXT)
            )

    def _of_state(self, message: BaseMessage, is_shown: bool) -> Iterator[parts.AnswerPart]:
        if isinstance(message, ToolMessage) and (id := message.tool_call_id) in self._open:
            del self._open[id]
            is_error = message.status == "error"
            yield parts.ToolError(id, str(message.text)) if is_error else parts.ToolResult(id, message.content)
        for call in message.tool_calls if isinstance(message, AIMessage) and is_shown else ():
            if call["id"] and call["id"] not in self._call_ids:
                self._call_ids.add(call["id"])
                self._open[call["id"]] = parts.ToolCall(call["id"], call["name"], call["args"])
                yield self._open[call["id"]]

    def _is_shown(self, namespace: tuple[str, ...], node: object) -> bool:
        path = [*(name.partition(":")[0] for name in namespace), node]
        return "tools" not in path if self._nodes is None else node in self._nodes

    # Returns the IDs of the open calls that the value of an interrupt names.
    def _calls_in(self, value: object) -> list[str]:
        if not isinstance(value, dict):
            return []
        if "action_requests" not in value:
            return [id for id in self._open if id == value.get("tool_call_id")]
        # This is the form of LangChain's HumanInTheLoopMiddleware.
        ids: list[str] = []
        for action in value["action_requests"]:
            same = (call for call in self._open.values() if (call.name, call.input) == (action["name"], action["args"]))
            ids += [call.id for call in same if call.id not in ids][:1]
        if len(ids) < len(value["action_requests"]):
            raise InvalidRequestError("An interrupt concerns a call that the answer lacks. Add its node to nodes.")
        return ids


def _details(thread: str, interrupts: list[Interrupt], position: list[int] | None = None) -> Json:
    value = _json_of(interrupts[0].value) if len(interrupts) == 1 and not position else None
    return present(
        {"thread": thread, "interrupts": [one.id for one in interrupts], "position": position, "value": value}
    )


def _details_of(decision: parts.Decision) -> Json:
    if not (isinstance(decision.details, dict) and "thread" in decision.details):
        raise InvalidRequestError("The approval is not from a graph. Ask again.")
    return decision.details


# Returns the value for each interrupt. That of `interrupt()` is a bool, because a denial must not be true.
def _responses_of(decisions: list[parts.Decision]) -> Json:
    responses: Json = {}
    for decision in decisions:
        details = _details_of(decision)
        for id in details["interrupts"]:
            if "position" not in details:
                responses[id] = responses.get(id, True) and decision.is_approved
                continue
            index, count = details["position"]
            rejection = {"type": "reject", "message": denial_of(decision.reason)}
            listed = responses.setdefault(id, {"decisions": [rejection] * count})["decisions"]
            listed[index] = {"type": "approve"} if decision.is_approved else rejection
    return responses


def _json_of(value: object) -> object:
    try:
        return json.loads(encode(value))
    except InvalidRequestError:
        return None


def _messages_in(writes: object) -> Iterator[BaseMessage]:
    if isinstance(writes, BaseMessage):
        yield writes
    elif isinstance(writes, dict):
        yield from _messages_in(writes.get("messages"))
    elif isinstance(writes, list | tuple):
        for one in writes:
            yield from _messages_in(one)


# A subgraph also returns the messages that it had before its interrupt. They end with the call that the user has seen.
def _until_call(writes: object, call_ids: set[str]) -> list[BaseMessage]:
    messages = [*_messages_in(writes)]
    for i, message in enumerate(messages):
        if isinstance(message, AIMessage) and any(call["id"] in call_ids for call in message.tool_calls):
            return messages[: i + 1]
    return []


def _of_step(step: list[Json], id: str) -> Iterator[BaseMessage]:
    text = "".join(part.get("text", "") for part in step if part["type"] == "text")
    calls = [part for part in step if is_call(part) and name_of(part) != _INTERRUPT_TOOL]
    if text or calls:
        tool_calls = [{"id": call["toolCallId"], "name": name_of(call), "args": arguments_of(call)} for call in calls]
        yield AIMessage(text, id=id, tool_calls=tool_calls)
    for call in calls:
        if (content := result_of(call)) is not None:
            status = "success" if call["state"] == "output-available" else "error"
            call_id = call["toolCallId"]
            yield ToolMessage(content, id=f"{id}-{call_id}", tool_call_id=call_id, name=name_of(call), status=status)


def _content_of(all_parts: list[Json]) -> str | list[Any]:
    blocks = []
    for part in all_parts:
        if part["type"] == "text":
            blocks.append({"type": "text", "text": part.get("text", "")})
        elif part["type"] == "file":
            media_type, url = str(part.get("mediaType")), str(part.get("url"))
            kind, (prefix, _, data) = media_type.partition("/")[0], url.partition(";base64,")
            source = {"base64": data} if prefix.startswith("data:") and data else {"url": url}
            name = present({"filename": part.get("filename")})
            kind = kind if kind in ("image", "audio", "video") else "file"
            blocks.append({"type": kind, **source, "mime_type": media_type, "extras": name})
    return blocks[0]["text"] if [block["type"] for block in blocks] == ["text"] else blocks
