"""Decides where a graph starts. The chat says what has happened, and a checkpoint can be ahead of it or behind it.

1. The thread has the last call of the answer: the graph resumes. The answer gets the messages that it lacks, and the
   nodes for tools return the results that the thread lacks.
2. Otherwise, the graph begins at START with the messages of the chat. If calls must still run, the node that has made
   them returns them again. So they take their usual way, also through a node that asks for an approval.

A thread is also unusable if the answer has two calls with the same ID, or if the previous server had version 0.3.0 and
no shared checkpointer. A node that chooses its successor with a `Command` cannot pass a repeated call on, so the LLM
then gets the error for an unknown outcome.

A resumed graph differs from one that never stops in these details:

- `remaining_steps`, the recursion limit of a subgraph, and untracked fields other than counters begin anew. No
  checkpoint has them.
- After a crash, a call can have an unknown outcome although its tool has not begun. All calls of a node count as
  started when the node starts.
- If the calls of a step share one task, a crash keeps the content of the finished results, but not their `Command`.
  LangGraph stores a task only as a whole.
"""

import secrets
from collections.abc import AsyncIterator, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command, PregelTask, StateSnapshot

from .. import ModelRun, parts
from .._chats.format.fields import Json
from .._chats.format.prompts import result_of
from .._chats.run.taken import INTERRUPTED_TEXT
from ..errors import InvalidRequestError
from ._attempts import calls_of_answer, is_of_answer, stored, without
from ._langgraph_answer import (
    INTERRUPT_TOOL,
    POSTPONED_TEXT,
    Answer,
    Value,
    call_of,
    messages_in,
    node_of,
    responses_of,
)
from ._langgraph_history import History
from ._langgraph_messages import messages_of, response_of, without_outcome
from ._langgraph_nodes import Path, nodes_of, tool_nodes_of, with_response
from ._langgraph_state import STEP_OF_FIELDS

_PAGE_STEPS = 8


@dataclass
class Start:
    graph: Pregel
    input: Any
    first_values: list[Value]
    repeated: list[Json] = field(default_factory=list)
    """The calls that a node returns again."""
    responses: list[AIMessage] = field(default_factory=list)
    """It is empty once this node has returned them."""
    last_step: int | None = None
    """Where the recursion limit ends, which LangGraph would count from this attempt."""
    ends: Json = field(default_factory=dict)
    """The calls that lack a result in the thread and must not run."""
    decided: Collection[str] = ()


class Starter:
    def __init__(
        self,
        graph: Pregel,
        config: RunnableConfig,
        run: ModelRun,
        answer: Answer,
        history: History,
        repeated: list[str],
    ) -> None:
        self._graph = graph
        self._config = config
        self._run = run
        self._answer = answer
        self._history = history
        self._repeated = repeated
        self._limit: int | None = {**(graph.config or {}), **config}.get("recursion_limit")
        self._calls = calls_of_answer(run)
        self._decisions = run._call.decisions
        # The decisions that no earlier attempt has carried out.
        self._pending = parts.decisions_of(run.messages)
        # Version 0.3.0 does not note the start of such a call. It can follow the first decision.
        is_new = len(self._pending) == len(self._decisions)
        # Without a decision, the run continues an answer whose earlier run can have started its calls.
        is_new &= bool(self._decisions) or not run._call.run.turn.continued
        waiting = [id for id, call in self._calls.items() if result_of(call) == POSTPONED_TEXT]
        self.postponed = [id for id in waiting if is_new or id in run._call.held]
        """The calls that have waited for the approval of another one, and have not started since."""
        refused = [one.call for one in self._pending if run.continues and not one.is_approved]
        self.denied = [call.id for call in refused if call.name != INTERRUPT_TOOL]
        """The calls whose tools are still to get their denial."""

    async def start(self, state: Mapping[str, Any], counters: Json) -> Start:
        """`counters` are values of this run that the thread lacks."""
        run, saver = self._run, self._graph.checkpointer
        is_later = run.continues and run.attempt > 1
        known = self._history.with_joined(self._history.messages)
        self._answer.earlier |= {message.id for message in [*messages_of(run.messages), *known]}
        if isinstance(saver, BaseCheckpointSaver) and (self._decisions or is_later):
            steps = await self._steps()
            start = steps and (await self._continue(steps) if is_later else self._resume(steps))
            if start:
                if counters:
                    start.input = replace(start.input or Command(), update=counters)
                self._history.forget_results(self._answer.open)
                return start
        start = await self._begin(state)
        if self._decisions or is_later:
            await self._delete_thread()
        return start

    async def _delete_thread(self) -> None:
        if isinstance(saver := self._graph.checkpointer, BaseCheckpointSaver):
            await saver.adelete_thread(self._config["configurable"]["thread_id"])

    async def without_repetition(self, start: Start) -> Start | None:
        """A node that chooses its successor with a `Command` has no edge, so the graph ends after its response."""
        answer, ids = self._answer, [call["toolCallId"] for call in start.repeated]
        if not ids or start.responses or answer.interrupts or not all(id in answer.open for id in ids):
            return None
        if parts.decisions_of(self._run.messages):
            raise InvalidRequestError("The graph lacks the interrupt. Give it a checkpointer that all servers share.")
        answer.open = {}
        # The thread has the repeated response, so the model would get its calls twice.
        await self._delete_thread()
        await self._history.load(self._run.messages)
        input = {**start.input, "messages": self._history.input()}
        return Start(self._graph, input, [parts.ToolError(id, INTERRUPTED_TEXT) for id in ids])

    # Returns the checkpoints that can have news for the answer, the oldest first. After an approval, none is older than
    # the interrupt.
    async def _steps(self) -> list[StateSnapshot]:
        ids = responses_of(self._decisions).keys()
        decided = {decision.call.id for decision in self._decisions}
        needs_interrupt = bool(ids) and bool(self._limit or decided & {*_call_ids_in(self._last_known)})
        needs_interrupt |= bool(ids) and not (self._run.continues and self._last_known)
        steps = await self._last_steps(self._config, ids, is_short=not needs_interrupt)
        has_interrupt = any(interrupt.id in ids for step in steps[:1] for interrupt in step.interrupts)
        # In an earlier attempt, the node has taken its decision and has reached its next interrupt.
        is_pseudo = all(one.call.name == INTERRUPT_TOOL for one in self._decisions)
        if needs_interrupt and not has_interrupt and is_pseudo and self._run.continues and not self._pending:
            return [step for step in steps[-1:] if step.interrupts]
        return steps if has_interrupt or not needs_interrupt else []

    # Each checkpoint has all messages, so those of a long answer would take long to read.
    async def _last_steps(
        self, config: RunnableConfig, interrupt_ids: Collection[str] = (), *, is_short: bool = True
    ) -> list[StateSnapshot]:
        steps, older = [], 0
        async for step in self._steps_backwards(config):
            steps.append(step)
            older += is_short and self._count_known([*messages_in(step.values)]) is None
            if older == 2 or any(interrupt.id in interrupt_ids for interrupt in step.interrupts):
                break
        return steps[::-1]

    # Without a limit, LangGraph reads all checkpoints before it returns the first one.
    async def _steps_backwards(self, config: RunnableConfig) -> AsyncIterator[StateSnapshot]:
        before = None
        while page := [one async for one in self._graph.aget_state_history(config, before=before, limit=_PAGE_STEPS)]:
            for step in (one for one in page if one.metadata["step"] != STEP_OF_FIELDS):
                yield step
            before = page[-1].config

    def _resume(self, steps: list[StateSnapshot], open_ids: Collection[str] | None = None) -> Start:
        # LangGraph would give a response that a node has taken already to the next interrupt of this node.
        responses = {id: one for id, one in responses_of(self._decisions).items() if open_ids is None or id in open_ids}
        input = Command(resume=responses) if responses else None
        first_values = [*self._answer.begin(self._pending), *self._answer.repeat(steps, self._decisions)]
        # LangGraph counts from the checkpoint before the input, or from that of the interrupt.
        first = steps[0].metadata["step"] + 2 if self._decisions else 0
        decided = [one.call.id for one in self._decisions]
        return Start(self._graph, input, first_values, last_step=self._limit and first + self._limit, decided=decided)

    async def _continue(self, steps: list[StateSnapshot]) -> Start | None:
        levels = [*_levels_of(await self._graph.aget_state(self._config, subgraphs=True))]
        # In a thread of version 0.3.0, the earlier turns have the IDs of converted messages.
        converted = messages_of([one for one in self._run.messages if not is_of_answer(self._run, one)])
        before = {one.id for one in [*converted, *self._history.with_joined(self._history.before)]}
        messages = [one for _, level in levels for one in messages_in(level.values) if one.id not in before]
        count = self._count_known(messages)
        self._repeated = [*self._repeated, *self._unasked_ids([task for _, level in levels for task in level.tasks])]
        ends = self._ends(messages)
        places = {path[:-1] for path in tool_nodes_of(self._graph)}
        # Only a node for tools can skip a call. The innermost graph with the call is the one that runs it.
        holders = {id: path for path, level in levels for id in _call_ids_in(level.values) if id in ends}
        if count is None or not places >= {*holders.values()} or self._has_repeated_ids(messages):
            return None
        # A node of another kind can have run the tool, and would run it again.
        waiting = {(*path, task.name) for path, level in levels for task in level.tasks if task.result is None}
        if any(call.id in ends for call in self._run.interrupted) and not waiting & tool_nodes_of(self._graph).keys():
            return None

        answer = self._answer
        await self._expect([self._calls[call.id] for call in self._run.interrupted])
        answer.call_ids |= self._calls.keys()
        first_values = [*self._missing_calls(messages[:count])]
        answer.earlier |= {message.id for message in messages[:count]}
        start = self._resume(steps, _interrupt_ids_in(levels[0][1]))
        start.first_values[:0] = first_values
        for path, level in levels[1:]:
            thread = {key: level.config["configurable"][key] for key in ("thread_id", "checkpoint_ns")}
            history = await self._last_steps({"configurable": thread})
            start.first_values += answer.of_tasks(path, [task for step in history for task in step.tasks])
        start.ends = ends
        return start

    # Returns the interrupted calls whose tools have stopped at an interrupt that the user has not seen.
    def _unasked_ids(self, tasks: list[PregelTask]) -> list[str]:
        values = [one.value for task in tasks for one in task.interrupts]
        ids = [value.get("tool_call_id") for value in values if isinstance(value, dict)]
        return [call.id for call in self._run.interrupted if call.id in ids and "approval" not in self._calls[call.id]]

    # Then an ID does not tell how far the thread has come. A subgraph also has the messages of its parent.
    def _has_repeated_ids(self, messages: list[BaseMessage]) -> bool:
        of_thread = _call_ids_in([*{one.id or id(one): one for one in messages}.values()])
        of_chat = _call_ids_in(messages_of([one for one in self._run.messages if is_of_answer(self._run, one)]))
        return any(len({*ids}) < len(ids) for ids in (of_thread, of_chat))

    async def _expect(self, calls: list[Json]) -> None:
        expected = {call["toolCallId"]: call_of(call) for call in calls}
        await stored(self._run, [id for id in expected if id not in self.postponed])
        self._answer.open |= expected
        self._answer.expected |= expected.keys()

    @cached_property
    def _last_known(self) -> BaseMessage | None:
        pieces = [i for i, one in enumerate(self._run.messages) if is_of_answer(self._run, one)]
        own = messages_of(self._run.messages[pieces[0] :]) if pieces else []
        return next((one for one in reversed(own) if isinstance(one, HumanMessage) or _call_ids_in(one)), None)

    # Returns the number of messages up to the last call or user message of the answer, or None if they lack it.
    def _count_known(self, messages: list[BaseMessage]) -> int | None:
        if not (last := self._last_known):
            return 0
        ids = _call_ids_in(last)[-1:]
        found = [i for i, one in enumerate(messages) if ({*ids} & {*_call_ids_in(one)} if ids else one.id == last.id)]
        return found[-1] + 1 if found else None

    # Returns the calls that lack a result in the thread and must not run, each with its result.
    def _ends(self, messages: list[BaseMessage]) -> dict[str, Json]:
        finished = {message.tool_call_id for message in messages if isinstance(message, ToolMessage)}
        ends: dict[str, Json] = {}
        for id in ({*_call_ids_in(messages)} & self._calls.keys()) - finished - {*self._repeated}:
            call = self._calls[id]
            if result_of(call) == POSTPONED_TEXT:
                ends |= {} if id in self.postponed else {id: without_outcome(call)}
            elif result_of(call) is not None:
                ends[id] = call
        return ends

    # The attempt can have ended between two calls of one response.
    def _missing_calls(self, known: list[BaseMessage]) -> Iterator[parts.AnswerPart]:
        for message in known[-1:]:
            ids = [id for id in _call_ids_in(message) if id in self._calls]
            *namespace, node = (node_of(self._calls[ids[0]]) if ids else ()) or [""]
            if node and isinstance(message, AIMessage):
                yield from self._answer.of_calls(message, tuple(namespace), node)

    async def _begin(self, state: Mapping[str, Any]) -> Start:
        run, nodes = self._run, nodes_of(self._graph)
        approved = [self._calls[one.call.id] for one in self._pending if one.is_approved]
        is_pseudo = any(one.call.name == INTERRUPT_TOOL for one in self._decisions)
        if self._decisions and (is_pseudo or not run.continues or any(node_of(one) not in nodes for one in approved)):
            raise InvalidRequestError("The graph lacks the interrupt. Give it a checkpointer that all servers share.")
        ids = {*(call["toolCallId"] for call in approved), *self._repeated, *self.postponed}
        calls = [call for id, call in self._calls.items() if id in ids and node_of(call) in nodes]
        # One node returns one response.
        calls = [call for call in calls if node_of(call) == node_of(calls[0])]
        unknown = [id for id, call in self._calls.items() if result_of(call) == POSTPONED_TEXT and id not in ids]
        if calls or unknown or self._pending:
            await self._history.load([_settled(message, unknown) for message in without(run.messages, calls)])
        history = self._history.input()
        first_values: list[Value] = [*self._answer.begin(self._pending)]
        first_values += [parts.ToolError(id, INTERRUPTED_TEXT) for id in unknown]
        self._answer.open = {id: call for id, call in self._answer.open.items() if id not in unknown}
        start = Start(self._graph, {**state, "messages": history}, first_values, calls)
        if calls:
            self._answer.open = {}
            await self._expect(calls)
            has_text = isinstance(history[-1], AIMessage) and not history[-1].tool_calls
            start.responses = [response_of(history.pop().text if has_text else "", calls, secrets.token_hex(8))]
            start.graph = with_response(self._graph, node_of(calls[0]), start.responses)
            self._answer.earlier.add(start.responses[0].id)
        self._answer.earlier |= {message.id for message in history}
        return start


# Returns the state of the graph and of each subgraph that has begun, with the names of the nodes that lead to it.
def _levels_of(state: StateSnapshot, path: Path = ()) -> Iterator[tuple[Path, StateSnapshot]]:
    yield path, state
    for task in state.tasks:
        if isinstance(task.state, StateSnapshot) and task.state.metadata and task.result is None:
            yield from _levels_of(task.state, (*path, task.name))


# A task still has the earlier interrupts of its subgraph while this is running.
def _interrupt_ids_in(state: StateSnapshot) -> set[str]:
    ids: set[str] = set()
    for task in state.tasks:
        inner = _interrupt_ids_in(task.state) if isinstance(task.state, StateSnapshot) else set()
        ids |= inner or {interrupt.id for interrupt in task.interrupts}
    return ids


def _call_ids_in(writes: object) -> list[str]:
    return [str(call["id"]) for one in messages_in(writes) if isinstance(one, AIMessage) for call in one.tool_calls]


def _settled(message: Json, unknown_ids: list[str]) -> Json:
    def settle(part: Json) -> Json:
        is_unknown = part.get("toolCallId") in unknown_ids and result_of(part) == POSTPONED_TEXT
        return without_outcome(part) if is_unknown or part.get("state") == "approval-responded" else part

    return {**message, "parts": [*map(settle, message["parts"])]}
