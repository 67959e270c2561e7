"""Turns the events of a graph into the parts of an answer, and decisions into the responses to its interrupts.

A tool whose `interrupt` returns False does not learn the user's reason. Later turns get this reason in place of the
text that the tool has returned. If a crash interrupts a tool after its denial, the LLM gets the denial as an error. The
tool can have acted on the denial, so it does not run again.
"""

import json
import secrets
from collections.abc import Collection, Iterator, Sequence
from typing import Any, TypeAlias

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langgraph.types import Command, Interrupt, PregelTask, StateSnapshot

from .. import ModelRun, parts
from .._chats.format.fields import Json, present
from .._chats.format.prompts import denial_of, is_call, result_of
from .._chats.format.results import name_of
from .._messages import encode
from ..errors import InvalidRequestError
from ._langgraph_nodes import TOOLS_NODE, Path
from ._signatures import signed

# The tab sees an interrupt without a tool call as a call of this name. No model gets it.
INTERRUPT_TOOL = "interrupt"
POSTPONED_TEXT = "The call waits for the approval of another one."
# Under this key of `additional_kwargs`, LangChain's model for Gemini has the thought signature of each call.
SIGNATURES = "__gemini_function_call_thought_signatures__"
# The name of the data part for a call whose tool has reached its interrupt.
_WAITING = "langgraph-waiting"

Value: TypeAlias = parts.AnswerPart | AIMessage | ToolMessage
"""A part, or the message for which the parts before it stand."""


class Answer:
    """Turns the events of one run into parts. A node can return a message again, and each counts only once."""

    def __init__(self, run: ModelRun, nodes: Collection[str] | None) -> None:
        self.interrupts: dict[str, Interrupt] = {}
        self.earlier: set[str | None] = set()
        """The IDs of the messages that the chat has already."""
        calls: list[Any] = [part for message in run.messages[-1:] for part in message["parts"] if is_call(part)]
        self.call_ids = {call["toolCallId"] for call in calls}
        self.open = {call["toolCallId"]: call_of(call) for call in calls if result_of(call) in (None, POSTPONED_TEXT)}
        """The calls without a result."""
        self.expected: set[str] = set()
        """The calls of an earlier attempt or run for which the graph is to return a result."""
        self.has_held_denial = False
        """The next attempt would drop a denial, and give it to the graph again."""
        self._run = run
        self._nodes = nodes
        self._continues = run.continues
        # For each response of a model, whether its calls are still to come.
        self._is_new: dict[str | None, bool] = {None: False}
        self._early: dict[str, parts.AnswerPart] = {}

    def begin(self, decisions: list[parts.Decision]) -> Iterator[parts.AnswerPart]:
        for decision in decisions:
            id = decision.call.id
            if not decision.is_approved or decision.call.name == INTERRUPT_TOOL:
                self.open.pop(id, None)
                yield parts.ToolResult(id, True) if decision.is_approved else parts.ToolDenied(id)

    def repeat(self, steps: list[StateSnapshot], decisions: list[parts.Decision]) -> Iterator[Value]:
        """Returns what an earlier attempt has added to the answer. The graph continues after these tasks."""
        self.earlier |= {message.id for step in steps[:1] for message in messages_in(step.values)}
        resumed, call_ids = responses_of(decisions), {decision.call.id for decision in decisions}
        # The other tasks of the first step had finished before the approval, so the answer has their parts.
        tasks = [task for step in steps[:1] for task in step.tasks if any(one.id in resumed for one in task.interrupts)]
        self.earlier |= {message.id for task in tasks for message in _until_call(task.result, call_ids)}
        self.earlier.discard(None)
        yield from self.of_tasks((), [*tasks, *(task for step in steps[1:] for task in step.tasks)])

    def of_tasks(self, namespace: Path, tasks: Sequence[PregelTask]) -> Iterator[Value]:
        for task in tasks:
            for message in messages_in(task.result):
                yield from self.of_message(namespace, message, {"langgraph_node": task.name})
            yield from self.of_update(namespace, {task.name: task.result})
            self.earlier |= {message.id for message in messages_in(task.result) if message.id}

    def of_early_result(self, output: object) -> Iterator[parts.AnswerPart]:
        for message in messages_in(output):
            if isinstance(message, ToolMessage) and message.tool_call_id in self.open:
                del self.open[message.tool_call_id]
                self._early[message.tool_call_id] = _result_of(message)
                yield _result_of(message)

    def of_message(self, namespace: Path, message: object, metadata: Json) -> Iterator[parts.AnswerPart]:
        if isinstance(message, AIMessage) and message.id not in self.earlier:
            self._is_new.setdefault(message.id, True)
            if not self._is_shown(namespace, metadata.get("langgraph_node")):
                return
            # A node need not return the model's message. Further output of a model cancels an earlier reason.
            if (reason := _finish_reason_of(message)) or (message.content and message.response_metadata):
                self._run.finish_reason = reason
            for block in message.content_blocks:
                if block["type"] == "text":
                    yield block["text"]
                elif block["type"] == "reasoning":
                    yield parts.Reasoning(block.get("reasoning", ""))

    # A model can also call a tool to give a node structured output. So a call counts only if it enters the state.
    def of_update(self, namespace: Path, update: Json) -> Iterator[Value]:
        self.interrupts |= {interrupt.id: interrupt for interrupt in update.get("__interrupt__", ())}
        yield from self._note_waiting(update.get("__interrupt__", ()))
        for node, writes in update.items():
            for message in messages_in(writes):
                if isinstance(message, ToolMessage) and message.id not in self.earlier:
                    yield from self._of_result(message)
                    yield from [message] if message.tool_call_id in self.call_ids else ()
                    # A subgraph returns it again, and then another call can have the ID.
                    self.earlier |= {message.id} - {None}
                elif isinstance(message, AIMessage) and message.id not in self.earlier:
                    yield from self.of_calls(message, namespace, node)
                    if self._is_shown(namespace, node):
                        yield message

    def ask(self, thread: str) -> Iterator[parts.AnswerPart]:
        """Returns the approval requests for the interrupts. Each has what the next run needs to resume its own."""
        unnamed = []
        for interrupt in self.interrupts.values():
            ids = self._calls_in(interrupt.value)
            unnamed += [] if ids else [interrupt]
            for i, id in enumerate(ids):
                del self.open[id]
                position = [i, len(ids)] if "action_requests" in interrupt.value else None
                yield parts.ApprovalRequest(id, _details(thread, [interrupt], position))
        if unnamed and not self.open:
            for interrupt in unnamed:
                call = parts.ToolCall(secrets.token_hex(8), INTERRUPT_TOOL, json_of(interrupt.value))
                yield from (call, parts.ApprovalRequest(call.id, _details(thread, [interrupt])))
        # Without a result or a request, a call would be left to the browser.
        for id in self.open if self.interrupts else ():
            yield (
                parts.ApprovalRequest(id, _details(thread, unnamed)) if unnamed else parts.ToolError(id, POSTPONED_TEXT)
            )

    def _of_result(self, message: ToolMessage) -> Iterator[parts.AnswerPart]:
        id, result = message.tool_call_id, _result_of(message)
        if self.open.pop(id, None) or self._early.pop(id, result) != result:
            yield result

    def of_calls(self, message: AIMessage, namespace: Path, node: str) -> Iterator[parts.AnswerPart]:
        # A later attempt can then give the call to the graph in the place of this node.
        own: Json = {"node": _path_of(namespace, node)} if self._continues else {}
        # Some providers use the same IDs in each response.
        if self._is_new.get(message.id):
            self.call_ids -= {call["id"] for call in message.tool_calls} - self.open.keys()
        self._is_new[message.id] = False
        calls = message.tool_calls if self._is_shown(namespace, node) else []
        ids = [call["id"] for call in calls if call["id"]]
        # The stream would lack one of the calls, so a later attempt could run it again.
        if self._continues and len({*ids}) < len(ids):
            remedy = "Let the node of the model give each call an ID of its own."
            raise InvalidRequestError(f"The model has used one ID for two calls of one response. {remedy}")
        for call in calls:
            if (id := call["id"]) and id not in self.call_ids:
                self.call_ids.add(id)
                fields = own | present({"reasoning": reasoning_in(message) if id == ids[0] else None})
                signature = message.additional_kwargs.get(SIGNATURES, {}).get(id)
                metadata = present({"langgraph": fields or None}) | signed(signature)
                self.open[id] = parts.ToolCall(id, call["name"], call["args"], metadata or None)
                yield self.open[id]

    # The requests for approvals follow the other tools of the step. If the attempt ends before, the next one asks.
    def _note_waiting(self, interrupts: Sequence[Interrupt]) -> Iterator[parts.AnswerPart]:
        ids = [one.value.get("tool_call_id") for one in interrupts if isinstance(one.value, dict)]
        decided = [decision.call.id for decision in self._run._call.decisions]
        for id in self.open if self._continues and len(self.open) > len(self.interrupts) else ():
            if id in ids and id not in decided:
                yield parts.Data(_WAITING, [self._run.answer_id, self._run.attempt], id)

    def _is_shown(self, namespace: Path, node: object) -> bool:
        return TOOLS_NODE not in _path_of(namespace, node) if self._nodes is None else node in self._nodes

    # Returns the IDs of the open calls that the value of an interrupt names.
    def _calls_in(self, value: object) -> list[str]:
        if not isinstance(value, dict):
            return []
        if "action_requests" not in value:
            return [id for id in self.open if id == value.get("tool_call_id")]
        # This is the form of LangChain's HumanInTheLoopMiddleware.
        ids: list[str] = []
        for action in value["action_requests"]:
            same = (call for call in self.open.values() if (call.name, call.input) == (action["name"], action["args"]))
            ids += [call.id for call in same if call.id not in ids][:1]
        if len(ids) < len(value["action_requests"]):
            raise InvalidRequestError("An interrupt concerns a call that the answer lacks. Add its node to nodes.")
        return ids


def waiting_ids(run: ModelRun) -> list[str]:
    """Returns the interrupted calls that only waited for their approval in the previous attempt."""
    notes = [part for message in run.messages for part in message["parts"] if part["type"] == f"data-{_WAITING}"]
    ids = [note.get("id") for note in notes if note.get("data") == [run.answer_id, run.attempt - 1]]
    return [call.id for call in run.interrupted if call.id in ids]


# Returns the signed and the redacted reasoning as standard blocks. Only their provider gets them back.
def reasoning_in(message: AIMessage) -> Any:
    def is_signed(block: Any) -> bool:
        if block["type"] == "non_standard":
            return bool(block["value"].get("type") == "redacted_thinking")
        return block["type"] == "reasoning" and "signature" in block.get("extras", {})

    blocks = [*filter(is_signed, message.content_blocks)]
    return json_of({"provider": message.response_metadata.get("model_provider"), "blocks": blocks}) if blocks else None


def call_of(part: Json) -> parts.ToolCall:
    return parts.ToolCall(part["toolCallId"], name_of(part), part.get("input"))


def node_of(part: Json) -> Path:
    """Returns the node that has made a stored call. It is empty if the run of this call could not continue."""
    try:
        return tuple(map(str, part["callProviderMetadata"]["langgraph"]["node"]))
    except (LookupError, TypeError):
        return ()


# Each model of LangChain has the field of its provider.
def _finish_reason_of(message: AIMessage) -> str | None:
    fields = {**(message.response_metadata.get("incomplete_details") or {}), **message.response_metadata}
    names = "reason", "finish_reason", "stop_reason", "stopReason", "done_reason"
    return next(filter(None, map(fields.get, names)), None)


def _path_of(namespace: Path, node: object) -> list[object]:
    return [*(name.partition(":")[0] for name in namespace), node]


def _result_of(message: ToolMessage) -> parts.AnswerPart:
    id = message.tool_call_id
    return (
        parts.ToolError(id, str(message.text)) if message.status == "error" else parts.ToolResult(id, message.content)
    )


def _details(thread: str, interrupts: list[Interrupt], position: list[int] | None = None) -> Json:
    value = json_of(interrupts[0].value) if len(interrupts) == 1 and not position else None
    return present(
        {"thread": thread, "interrupts": [one.id for one in interrupts], "position": position, "value": value}
    )


def details_of(decision: parts.Decision) -> Json:
    if not (isinstance(decision.details, dict) and "thread" in decision.details):
        raise InvalidRequestError("The approval is not from a graph. Ask again.")
    return decision.details


# Returns the value for each interrupt. That of `interrupt()` is a bool, because a denial must not be true.
def responses_of(decisions: list[parts.Decision]) -> Json:
    responses: Json = {}
    for decision in decisions:
        details = details_of(decision)
        for id in details["interrupts"]:
            if "position" not in details:
                responses[id] = responses.get(id, True) and decision.is_approved
                continue
            index, count = details["position"]
            rejection = {"type": "reject", "message": denial_of(decision.reason)}
            listed = responses.setdefault(id, {"decisions": [rejection] * count})["decisions"]
            listed[index] = {"type": "approve"} if decision.is_approved else rejection
    return responses


def json_of(value: object) -> object:
    try:
        return json.loads(encode(value))
    except InvalidRequestError:
        return None


def messages_in(writes: object) -> Iterator[BaseMessage]:
    if isinstance(writes, BaseMessage):
        yield writes
    elif isinstance(writes, dict | Command):
        yield from messages_in(writes.get("messages") if isinstance(writes, dict) else writes.update)
    elif isinstance(writes, list | tuple):
        for one in writes:
            yield from messages_in(one)


# A subgraph also returns the messages that it had before its interrupt. They end with the call that the user has seen.
def _until_call(writes: object, call_ids: set[str]) -> list[BaseMessage]:
    messages = [*messages_in(writes)]
    for i, message in enumerate(messages):
        if isinstance(message, AIMessage) and any(call["id"] in call_ids for call in message.tool_calls):
            return messages[: i + 1]
    return []
