"""Runs a graph of LangGraph whose state has `messages`.

The chat has the history, so each answer gets a new thread. A checkpointer keeps the thread while the user decides on an
interrupt, and for the next attempt of a run that continues. Unless the graph has a shared one, this is `Thread`.
"""

from collections.abc import AsyncGenerator, Collection, Mapping
from contextlib import aclosing, closing
from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.channels import LastValue
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command

from .. import ModelRun, parts
from .._chats.format.prompts import result_of
from .._chats.run.taken import INTERRUPTED_TEXT
from ..errors import InvalidRequestError
from ._attempts import calls_of_answer, repeated_ids
from ._langgraph_answer import POSTPONED_TEXT, Answer, Value, call_of, details_of, responses_of, waiting_ids
from ._langgraph_history import History, copies_of, has_secret
from ._langgraph_messages import messages_of
from ._langgraph_start import Start, Starter
from ._langgraph_state import State
from ._langgraph_steps import Permit, Steps
from ._langgraph_thread import Thread, remove_superseded, temporary_saver
from ._langgraph_tools import EarlyResult, Tools
from ._loop import Loop

__all__ = ["messages_of", "steering", "stream"]

_RUN_KEY = "mainstem_run"


async def steering(state: Any, config: RunnableConfig) -> dict[str, list[BaseMessage]]:
    """A node that adds the user messages with `overlap="steer"` that have arrived during the answer.

    Put it before the node that calls the LLM.

    [The guide](guides/frameworks.md#langgraph) has a whole graph.
    """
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
    keep_state: bool = True,
    **options: Any,
) -> AsyncGenerator[parts.AnswerPart, None]:
    """Runs a compiled graph of LangGraph for `format="parts"`.

    The state of the graph must have the field `messages`. Further keyword arguments, such as `context`, go to
    `astream`.

    Each answer runs in a new [thread](#where-a-graph-continues), so that the user can edit the chat. The thread
    begins with [the whole state](#the-state-of-a-graph) that the previous answer has left, as with one thread for the
    whole chat. The chat stores this state, so it counts towards its quota.

    An interrupt of the graph becomes an approval request. The value that you pass to `interrupt` selects what the
    user decides on:

    - For a dict with `tool_call_id`, the user decides on this call. `interrupt` returns `True` or `False`.
    - For a request of LangChain's `HumanInTheLoopMiddleware`, the user decides on each of its calls. The middleware
      gets `approve` or `reject`.
    - For any other value, the user decides on all calls that have no result yet. `interrupt` returns `True` if all
      are approved.
    - If there is no such call, the browser gets a call named `interrupt`, with the value as its input. No LLM gets
      this call.

    A tool whose `interrupt` returns `False` does not learn the user's reason.

    An interrupted node resumes from its beginning. Its code before the call of the LLM can therefore run twice.

    Args:
        state: The other fields of the graph's input.

            ```python
            langgraph.stream(graph, run, state={"language": "fr"})
            ```
        nodes: The nodes whose LLMs write the answer. By default, these are all nodes except `tools` and the graphs
            within it. Set it if a node, such as a router, calls an LLM whose text the user should not see.
        config: The configuration for the run of the graph. `stream` sets its `thread_id` itself.

            ```python
            langgraph.stream(graph, run, config={"recursion_limit": 100})
            ```
        keep_state: With `False`, each answer begins anew, with only the last messages of the chat. They keep their
            images and reasoning, and lack what a guardrail has taken back. Other fields, and the messages that a node
            adds for the model alone, last for one answer.
        idempotent: As in [`pydantic_ai.stream`](#pydantic_aistream).
    """
    # A field can have the position of a message.
    while keep_state and run.has_older:
        await run.load_older(limit=200)
    loop, kept = Loop(run, "langgraph", has_secret, starts_tools=True), State(graph, run, keeps_fields=keep_state)
    history = History(run, loop, has_saver=keep_state or bool(graph.checkpointer), keeps_hidden=keep_state)
    keeps_thread = graph.checkpointer is not False
    # The state enters a graph through a checkpoint. Without `keeps_thread`, the checkpoints last only for this attempt.
    graph = graph.copy({"checkpointer": temporary_saver()}) if keep_state and not graph.checkpointer else graph
    attempt = _Attempt(graph, run, loop, Answer(run, nodes), history, kept, config or {}, options, keeps_thread)
    async with aclosing(loop.watch(attempt.answer(state or {}, idempotent))) as watched:
        async for value in watched:
            yield value


class _Attempt:
    def __init__(
        self,
        graph: Pregel,
        run: ModelRun,
        loop: Loop,
        answer: Answer,
        history: History,
        kept: State,
        config: RunnableConfig,
        options: dict[str, Any],
        keeps_thread: bool,
    ) -> None:
        self._graph, self._run, self._loop, self._answer, self._options = graph, run, loop, answer, options
        self._history, self._kept, self._keeps_thread = history, kept, keeps_thread
        self._thread: Thread | None = None
        self._tools = Tools(graph, sends_early=run.continues)
        decisions = run._call.decisions
        self._id: str = details_of(decisions[0])["thread"] if decisions else run.answer_id
        own = {"thread_id": f"{run.name}/{self._id}", _RUN_KEY: run}
        self._config: RunnableConfig = {**config, "configurable": {**config.get("configurable", {}), **own}}

    async def answer(
        self, state: Mapping[str, Any], idempotent: Collection[str]
    ) -> AsyncGenerator[parts.AnswerPart, None]:
        run, answer, history = self._run, self._answer, self._history
        repeated = [*dict.fromkeys([*repeated_ids(run, idempotent), *waiting_ids(run)])]
        await history.load(run.messages)
        is_waiting = False
        try:
            await self._open_thread()
            starter = Starter(self._graph, self._config, run, answer, history, repeated)
            self._loop.expect_again([*starter.postponed, *starter.denied])
            answer.has_held_denial = bool(starter.denied)
            start: Start | None = await starter.start(state, self._thread.counters if self._thread else {})
            while start:
                if self._kept.keys and isinstance(start.input, dict):
                    await self._kept.restore(self._graph.checkpointer, self._config)
                async with aclosing(self._values_of(start)) as batches:
                    async for batch in batches:
                        async with aclosing(self._parts_of(batch)) as values:
                            async for value in values:
                                yield value
                requests = [*answer.ask(self._id)]
                start = _with_approvals(start, requests, answer) or await starter.without_repetition(start)
            if answer.interrupts and self._thread:
                await self._thread.flush(shares=True)
            # After a crash with only some of the requests, the other calls would get an error.
            self._loop.hold()
            for request in requests:
                yield request
            await self._loop.release()
            is_waiting = bool(answer.interrupts)
        finally:
            if self._thread and run._call.run.outcome:
                self._thread.remove_soon()
            elif self._thread and not is_waiting:
                await run._call.when_ended(self._thread.remove)
            if run._call.run.outcome == "stopped":
                await self._after_stop()
        if not answer.interrupts:
            # The graph has taken another way. Without a result, such a call would be left to the browser.
            for id in [id for id in answer.open if id in answer.expected]:
                yield parts.ToolError(id, INTERRUPTED_TEXT)
            await history.finish()
            await run._call.when_ended(self._delete_thread)

    @property
    def _has_saver(self) -> bool:
        return self._keeps_thread and isinstance(self._graph.checkpointer, BaseCheckpointSaver)

    async def _open_thread(self) -> None:
        run = self._run
        if self._keeps_thread and Thread.fits(self._graph, run):
            remove_superseded(run)
            before = copies_of(self._history.with_joined(self._history.before))
            thread = Thread(self._graph, run, self._id, before, is_limited=not self._kept.keys)
            if await thread.open(exists=bool(run._call.decisions) or (run.continues and run.attempt > 1)):
                self._thread, self._graph = thread, self._graph.copy({"checkpointer": thread})
        if self._has_saver and run.continues:
            # A tool must not start before the thread has the step in front of it.
            self._options["durability"] = "sync"

    async def _after_stop(self) -> None:
        for id, output in (await self._tools.at_stop(self._answer.open)).items():
            # The error replaces the result which says that a call waits for another one.
            results = [*self._answer.of_early_result(output)]
            is_postponed = result_of(calls_of_answer(self._run).get(id, {})) == POSTPONED_TEXT
            for result in results or [parts.ToolError(id, INTERRUPTED_TEXT)] * is_postponed:
                await self._loop.add_late(result)

    async def _delete_thread(self) -> None:
        if self._has_saver and self._run._call.run.outcome in (None, "finished"):
            await self._graph.checkpointer.adelete_thread(self._config["configurable"]["thread_id"])

    # Returns the values of each event of the graph.
    async def _values_of(self, start: Start) -> AsyncGenerator[list[Value], None]:
        graph, answer, config, modes = start.graph, self._answer, self._config, ["messages", "updates"]
        yield start.first_values
        # Without a reducer, the state has only what the last node has returned.
        has_reducer = not isinstance(graph.channels.get("messages"), LastValue | None)
        modes += ["values"] * (has_reducer or bool(self._kept.keys))
        steps = Steps(self._run, self._loop, answer, graph, start.last_step, self._thread)
        calls = calls_of_answer(self._run)
        if start.ends or (not isinstance(start.input, dict) and len(calls) > 1):
            graph = await self._tools.skipping(graph, config, calls, start.ends, start.decided)
        config = merge_configs(config, {"callbacks": [self._tools, self._history.models]})
        if self._run.continues:
            config, modes = merge_configs(config, {"callbacks": [steps]}), [*modes, "custom"]
        options = {"stream_mode": modes, "subgraphs": True, "version": "v1"}
        async with aclosing(graph.astream(start.input, config, **options, **self._options)) as events:
            with closing(steps):
                async for namespace, mode, data in events:
                    if mode == "messages":
                        yield [*answer.of_message(namespace, *data)]
                    elif mode == "updates":
                        if self._thread and not namespace:
                            self._thread.count(data)
                        yield [*answer.of_update(namespace, data)]
                    elif mode == "values":
                        if not namespace and isinstance(data, dict) and "__interrupt__" not in data:
                            await self._history.follow(data.get("messages") if has_reducer else None)
                            await self._kept.follow(data)
                    elif isinstance(data, EarlyResult):
                        yield [*answer.of_early_result(data.output)]
                    # The run has stored each earlier call and result before it has asked for the next part.
                    elif isinstance(data, Permit) and data.set_running_or_notify_cancel():
                        data.set_result(None)
        if answer.interrupts and not self._has_saver:
            raise InvalidRequestError("The graph has an interrupt. Compile it with a checkpointer.")
        if answer.interrupts:
            values = [interrupt.value for interrupt in answer.interrupts.values()]
            yield [*answer.of_early_result(await self._tools.at_interrupt(graph.checkpointer, self._config, values))]

    async def _parts_of(self, values: list[Value]) -> AsyncGenerator[parts.AnswerPart, None]:
        # The next attempt could not resume a thread that lacks a call of the chat.
        if self._thread and any(isinstance(one, parts.ToolCall | parts.ToolResult | parts.ToolError) for one in values):
            await self._thread.flush()
        waiting: list[parts.AnswerPart] = []
        for value in [*values, None]:
            if not isinstance(value, BaseMessage | None):
                waiting.append(value)
                continue
            item = value and self._history.item_of(value)
            if item and not any(isinstance(part, parts.Data) for part in waiting):
                self._loop.hold()
            for part in waiting:
                if isinstance(part, parts.ToolCall):
                    self._tools.forget(part.id)
                yield part
                # The next attempt needs the note that a call only waits.
                if isinstance(part, parts.Data):
                    await self._run.save()
            waiting = []
            if value:
                await self._history.keep(value, item)


# A new thread asks again for the approvals of the repeated calls, on which the user has decided already.
def _with_approvals(start: Start, requests: list[parts.AnswerPart], answer: Answer) -> Start | None:
    def value_of(details: Any) -> object:
        return details.get("value") if isinstance(details, dict) else None

    approved = {call["toolCallId"]: call for call in start.repeated if call.get("approval", {}).get("approved")}
    decisions = []
    postponed = [one for one in requests if isinstance(one, parts.ToolError) and one.text == POSTPONED_TEXT]
    for request in [one for one in requests if one not in postponed]:
        call = approved.get(request.call_id) if isinstance(request, parts.ApprovalRequest) else None
        details = getattr(request, "details", None)
        if not call or value_of(details) != value_of(call["approval"].get("descriptor")):
            return None
        decisions.append(parts.Decision(call_of(call), True, details=details))
    if not decisions:
        return None
    answer.interrupts = {}
    answer.open |= {decision.call.id: decision.call for decision in decisions}
    return Start(start.graph, Command(resume=responses_of(decisions)), [], decided=[one.call.id for one in decisions])
