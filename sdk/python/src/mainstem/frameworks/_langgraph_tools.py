"""Follows the tools of a graph, and lets no finished one run again.

A task can have several calls. LangGraph stores a task only as a whole, and resumes it from its beginning. So at an
interrupt, the thread gets a note with the outputs of the finished calls. LangGraph finds the responses to interrupts,
the subgraphs and the inner tasks of a task by their positions. So the note also says how many these calls have used.
"""

import asyncio
import threading
from collections.abc import Collection, Iterable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any
from uuid import UUID, uuid4

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig, RunnableLambda
from langgraph.config import get_config, get_stream_writer
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel
from langgraph.types import Command

from .. import _times
from .._chats.format.fields import Json
from .._chats.format.prompts import result_of
from ._langgraph_answer import POSTPONED_TEXT
from ._langgraph_messages import result_message_of, without_outcome
from ._langgraph_nodes import TOOLS_NODE, Node, call_ids_of, calls_in, path_of, replaced, tool_nodes_of

_NOTES = "mainstem_tasks"
_SCRATCHPAD = "__pregel_scratchpad"
_TASK = "langgraph_checkpoint_ns"


@dataclass(frozen=True)
class EarlyResult:
    """The output of a tool whose task has further calls. That of an only call can still be changed by a middleware."""

    output: object


@dataclass
class _Call:
    id: str
    task: str
    is_in_thread: bool = False
    future: Future[object] = field(default_factory=Future)
    """Its result is None unless the tool has returned."""
    has_tasks: bool = False
    is_sent: bool = False

    @property
    def output(self) -> object:
        return self.future.result() if self.future.done() else None

    def end(self, output: object = None) -> None:
        if not self.future.done():
            self.future.set_result(output)


class Tools(BaseCallbackHandler):
    run_inline = True

    def __init__(self, graph: Pregel, *, sends_early: bool) -> None:
        self._nodes = tool_nodes_of(graph)
        self._sends_early = sends_early
        self._thread_id = threading.get_ident()
        self._last: dict[str, _Call] = {}
        self._runs: dict[UUID | None, _Call] = {}
        # The call or else the task to which each chain belongs.
        self._owners: dict[UUID | None, _Call | str] = {}
        self._scratchpads: dict[str, Any] = {}
        # The IDs of the calls of each task for tools, and whether its node is a `ToolNode`.
        self._tasks: dict[str, tuple[list[str], bool]] = {}
        self._interrupted: set[str] = set()
        self._notes: dict[str, Json] = {}

    def forget(self, call_id: str) -> None:
        """A later call can have the same ID."""
        self._last.pop(call_id, None)

    async def at_stop(self, call_ids: Iterable[str]) -> dict[str, object]:
        """Returns the output of each of these calls that has started. A stop cannot cancel a tool in a thread."""
        calls = [self._last[id] for id in call_ids if id in self._last]
        if waits := [asyncio.wrap_future(call.future) for call in calls if call.is_in_thread]:
            await asyncio.wait(waits, timeout=_times.LATE_RESULT_SECONDS)
        return {call.id: call.output for call in calls}

    async def at_interrupt(self, saver: Any, config: RunnableConfig, values: list[Any]) -> list[Command[Any]]:
        """Waits for the other tools of the interrupted tasks, which LangGraph leaves running. Returns their outputs."""
        while waits := [one.future for one in self._calls_of(self._interrupted) if not one.future.done()]:
            await asyncio.wait([*map(asyncio.wrap_future, waits)])
        before, commands = {**self._notes}, []
        named = [value.get("tool_call_id") for value in values if isinstance(value, dict)]
        for task in [task for task in self._scratchpads if task in self._interrupted]:
            calls, pad = self._calls_of({task}), self._scratchpads.pop(task)
            note = {"outputs": {}, "used": [0, 0, 0], **self._notes.get(task, {})}
            finished = [call for call in calls if call.output is not None and call.id not in named]
            have_finished = {call in finished for call in calls if call.has_tasks}
            # An interrupt can also concern the output of a tool. The node must then run again to get the response.
            ids, is_tool_node = self._tasks[task]
            rest = {*ids} - {*note["outputs"], *(call.id for call in finished)}
            concerns_rest = any(is_tool_node or id in named for id in rest)
            # Such a call needs its old positions, so all must stay as they are if a finished one has some too.
            note["keeps_order"] = note.get("keeps_order") or False in have_finished
            if finished and concerns_rest and len(have_finished) < 2:
                inner = [pad.subgraph_counter(), pad.call_counter()] if True in have_finished else note["used"][1:]
                outputs = {call.id: _commands_of(call.output) for call in finished}
                commands += [command for some in outputs.values() for command in some]
                stored = {id: [[one.update, one.goto, one.graph] for one in some] for id, some in outputs.items()}
                note |= {"outputs": note["outputs"] | stored, "used": [len(pad.resume), *inner]}
            if note["outputs"] or note["keeps_order"]:
                self._notes[task] = note
        self._runs.clear()
        if self._notes != before and (latest := await saver.aget_tuple(config)):
            id = f"{_NOTES}-{len(latest.pending_writes):09}"
            await saver.aput_writes(latest.config, [(_NOTES, self._notes)], id)
        return commands

    async def skipping(
        self, graph: Pregel, config: RunnableConfig, calls: Json, ends: Json, decided: Collection[str]
    ) -> Pregel:
        """Returns a graph that resumes without the finished calls. `calls` are those of the answer, by their IDs.

        `ends` has the calls that an earlier attempt has ended. The user has just decided on the calls in `decided`.
        """
        latest = await graph.checkpointer.aget_tuple(config)
        notes = {id: value for id, channel, value in (latest.pending_writes if latest else ()) if channel == _NOTES}
        self._notes = {**notes[max(notes)]} if notes else {}

        async def run(node: Node, input: Any, config: RunnableConfig) -> Any:
            if not ends and call_ids_of(input) is None:
                return await node.ainvoke(input, config)
            (given, input_with), task = calls_in(input), config["metadata"][_TASK]
            ids, note = [call["id"] for call in given], self._notes.get(task, {})
            pad = self._scratchpads[task] = config["configurable"][_SCRATCHPAD]
            outputs, used = note.get("outputs", {}), note.get("used", [0, 0, 0])
            others = {id: calls[id] for id in ids if id in calls and id not in outputs}
            ended = {id: ends[id] for id in others if id in ends}
            # It is unknown which responses an approved call has taken. Another call must not get them.
            if any("approval" in call for call in ended.values()):
                ended = {id: without_outcome(call) for id, call in others.items()} | ended
            elif pad.resume and not note and isinstance(node, ToolNode):
                earlier = {id: call for id, call in others.items() if id not in decided}
                ended |= _ended_in_0_4_0(earlier, len(pad.resume))
                used = [len(pad.resume) - 1, 0, 0] if any("approval" in one for one in ended.values()) else used
            done = [Command(update=update, goto=goto, graph=of) for id in outputs for update, goto, of in outputs[id]]
            done += _commands_of([*map(result_message_of, ended.values())])
            rest = [call for call in given if call["id"] not in outputs and call["id"] not in ended]
            for counter, count in zip(
                (pad.interrupt_counter, pad.subgraph_counter, pad.call_counter), used, strict=True
            ):
                for _ in range(count):
                    counter()
            # The response goes to the call that reaches its interrupt first. So the decided call begins alone.
            first = [call for call in rest if call["id"] in decided]
            if (
                len(rest) > len(first) == 1
                and pad.resume
                and isinstance(node, ToolNode)
                and not note.get("keeps_order")
            ):
                output = await node.ainvoke(input_with(first), config)
                self._replace_output(_Call(first[0]["id"], task), output)
                done, rest = [*done, *_commands_of(output)], [call for call in rest if call not in first]
            if not done:
                return await node.ainvoke(input, config)
            return _joined(done + _commands_of(await node.ainvoke(input_with(rest), config) if rest else []), ids)

        return replaced(graph, {path: RunnableLambda(partial(run, one)) for path, one in tool_nodes_of(graph).items()})

    def on_chain_start(
        self, _: Any, input: Any, *, run_id: UUID, parent_run_id: UUID | None = None, **fields: Any
    ) -> None:
        task = (fields.get("metadata") or {}).get(_TASK, "")
        if task not in self._tasks and (node := self._nodes.get(path_of(fields.get("metadata")))):
            self._tasks[task] = call_ids_of(input) or [], isinstance(node, ToolNode)
        owner = self._runs.get(parent_run_id) or self._owners.get(parent_run_id)
        self._owners[run_id] = owner if isinstance(owner, _Call) else task
        if isinstance(owner, _Call):
            owner.has_tasks |= task != owner.task

    def on_chain_end(self, _: object, *, run_id: UUID, **__: Any) -> None:
        self._owners.pop(run_id, None)

    def on_chain_error(self, _: BaseException, *, run_id: UUID, **__: Any) -> None:
        if isinstance(task := self._owners.pop(run_id, None), str) and task in self._tasks:
            self._interrupted.add(task)

    def on_tool_start(self, *_: Any, run_id: UUID, metadata: Json | None = None, **fields: Any) -> None:
        if not (metadata and (id := fields.get("tool_call_id"))) or TOOLS_NODE in path_of(metadata)[:-1]:
            return
        call = _Call(id, metadata.get(_TASK, ""), is_in_thread=threading.get_ident() != self._thread_id)
        self._last[id] = self._runs[run_id] = call
        # Python 3.10 has no configuration in an async tool, and so no interrupts.
        with suppress(RuntimeError, KeyError):
            self._scratchpads[call.task] = get_config()["configurable"][_SCRATCHPAD]
        # A cancelled tool reports no error.
        if not call.is_in_thread and (running := asyncio.current_task()):
            running.add_done_callback(lambda _: call.end())
        self._send_early(call.task)

    def on_tool_end(self, output: object, *, run_id: UUID, **_: Any) -> None:
        if call := self._runs.get(run_id):
            call.end(output)
            self._send_early(call.task)

    def on_tool_error(self, _: BaseException, *, run_id: UUID, **__: Any) -> None:
        self.on_tool_end(None, run_id=run_id)

    # A middleware or a handler of errors can have run a tool again, or have changed its output.
    def _calls_of(self, tasks: Collection[str]) -> list[_Call]:
        return [*{(call.task, call.id): call for call in [*self._runs.values()] if call.task in tasks}.values()]

    def _replace_output(self, call: _Call, output: object) -> None:
        earlier = next((one for one in self._calls_of({call.task}) if one.id == call.id), call)
        self._runs[uuid4()] = call = replace(earlier, future=Future())
        call.end(output)

    def _send_early(self, task: str) -> None:
        calls = self._calls_of({task}) if self._sends_early else []
        for call in calls if len(calls) > 1 else ():
            if call.output is not None and not call.is_sent:
                call.is_sent = True
                get_stream_writer()(EarlyResult(call.output))


# That version has left no notes. Each response but the last one has gone to a call on which the user has decided.
def _ended_in_0_4_0(calls: Json, responses: int) -> Json:
    ended = {id: without_outcome(call) for id, call in calls.items() if "approval" in call and responses > 1}
    return ended | {id: call for id, call in calls.items() if result_of(call) not in (None, POSTPONED_TEXT)}


def _commands_of(output: Any) -> list[Command[Any]]:
    items = [one for one in (output if isinstance(output, list) else [output]) if one is not None]
    items = [{"messages": [one]} if isinstance(one, BaseMessage) else one for one in items]
    return [one if isinstance(one, Command) else Command(update=one) for one in items]


# Returns the output of a node, with the results in the order of their calls.
def _joined(commands: list[Command[Any]], ids: list[str]) -> Any:
    messages, others = [], []
    for one in commands:
        if not one.graph and isinstance(one.update, dict) and isinstance(one.update.get("messages"), list):
            messages += one.update["messages"]
            one = replace(one, update={key: value for key, value in one.update.items() if key != "messages"})
        others += [one] if one.update or one.goto else []
    places = {id: i for i, id in enumerate(ids)}
    messages.sort(key=lambda one: places.get(getattr(one, "tool_call_id", ""), len(ids)))
    return [Command(update={"messages": messages}), *others] if others else {"messages": messages}
