"""Follows the loop of an agent of Pydantic AI: it keeps the messages of each step, and gives the loop its position.

The agent runs in a task of its own. Each hook first waits until the run has all its events.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from contextlib import aclosing
from dataclasses import replace
from typing import Any

from pydantic_ai import (
    AgentRunResultEvent,
    CallToolsNode,
    FunctionToolCallEvent,
    ModelMessage,
    ModelRequest,
    ModelRequestNode,
    ModelResponse,
    RunContext,
    RunUsage,
    SystemPromptPart,
    ToolCallPart,
    ToolReturn,
    ToolReturnPart,
    UsageLimits,
    UserPromptNode,
    UserPromptPart,
)
from pydantic_ai.capabilities import CapabilityOrdering, Hooks
from pydantic_core import to_json

from ... import ModelRun, _times
from ..._chats.format.fields import Json
from .._attempts import Gate
from .._loop import Loop, Step
from .history import FINAL_RESULT, History, in_order_of_calls
from .processors import Processors
from .stored import dump, dump_parts

_RESULT_EVENTS = ("function_tool_result", "output_tool_result")
# The result of the output tool that ends the loop.
_LIMITS = ("request", "tool_calls", "input_tokens", "output_tokens", "total_tokens")


class _FinishedError(Exception):
    """An earlier attempt has stored the output of the agent."""


class Steps:
    def __init__(self, run: ModelRun, loop: Loop, history: History, steps: list[Step]) -> None:
        self.steer: Callable[[list[Any]], list[ModelMessage]] = lambda _: []
        """Converts the user messages that steer the answer."""
        self.value_of_result: Callable[[str, Any], object] = lambda *_: None
        """Returns the value of the adapter for the output of a call."""
        self.is_announcing = False
        """The next calls precede their own events, so that the store has all calls of a step before its first tool."""
        self.last_output: tuple[str, Any] | None = None
        """The last result that the adapter has yielded, with the ID of its call."""
        self._run, self._loop, self._history = run, loop, history
        self._gate = Gate(run, always=True)
        self._is_final = any(
            one[0].get("is_final") for step in steps[-1:] if step.is_of_run for one in step.results.values()
        )
        # The parts that need no keeping, by their identity.
        self._known = {id(part): part for message in history.messages for part in message.parts}
        for part in history.unplaced:
            del self._known[id(part)]
        self._results = history.results
        # The tools in threads that have outlasted a stop.
        self._late: list[asyncio.Task[Any]] = []
        # The response whose tools run, and whether it is kept.
        self._response: ModelResponse | None = None
        self._is_kept = True
        self._tools_of_browser: set[str] = set()
        # An event that only tells `events` of a whole response.
        self._signal: object = None
        # The whole last step, while the agent sees only its open calls.
        self._aside: list[ModelMessage] = []
        self._retries = _retries_of(history.of_run)
        self._processors = Processors(self._known)
        self._has_begun = False

    def messages_for(self, reopened: list[str], decided: list[str]) -> list[ModelMessage]:
        """Returns the history. Pydantic AI runs either all calls of the last response, or those with a decision."""
        messages = self._history.messages
        if not reopened:
            return messages
        index = _last_response(messages)
        self._aside = messages[index:]
        calls = [one for one in self._aside[0].tool_calls if one.tool_call_id in (*reopened, *decided)]
        return [*messages[:index], replace(self._aside[0], parts=calls)]

    def with_usage(self, options: dict[str, Any]) -> dict[str, Any]:
        """Returns the options with which the limits of the agent cover the earlier attempts."""
        used = RunUsage()
        for message in self._history.of_run:
            if isinstance(message, ModelResponse):
                used.requests += 1
                used.incr(message.usage)
            used.tool_calls += sum(getattr(one, "outcome", "") == "success" for one in _results_in(message))
        if not used.requests:
            return options
        if options.get("usage") is None:
            return {**options, "usage": used}
        # The application can bill its own object in each attempt.
        limits = options.get("usage_limits") or UsageLimits()
        spent = {f"{name}_limit": getattr(used, "requests" if name == "request" else name) for name in _LIMITS}
        rest = {name: max(0, limit - n) for name, n in spent.items() if (limit := getattr(limits, name)) is not None}
        return {**options, "usage_limits": replace(limits, **rest)}

    def hooks(self) -> list[Hooks[Any]]:
        hooks: Hooks[Any] = Hooks()
        hooks.on.before_node_run(self._before_node)
        hooks.on.before_model_request(self._before_model)
        hooks.on.run_event_stream(self._with_signal)
        hooks.on.tool_execute(self._execute)
        hooks.on.before_output_process(self._before_output)
        # Older versions of Pydantic AI lack this hook.
        if not hasattr(hooks.on, "process_history"):
            return [hooks]
        first: Hooks[Any] = Hooks(ordering=CapabilityOrdering(position="outermost"))
        first.on.process_history(self._before_processors)
        hooks.on.process_history(self._processors.after)
        return [first, hooks]

    async def events(self, native: Any) -> AsyncGenerator[Any, None]:
        """Returns the events of the agent. The run has all values for one event when it asks for the next one."""
        try:
            async with aclosing(self._gate.watch(native)) as events:
                async for event in events:
                    if event is self._signal:
                        async for call in self._announce():
                            yield call
                    elif getattr(event, "event_kind", "") in _RESULT_EVENTS:
                        self._loop.hold()
                        yield event
                        await self._keep_result(event)
                    else:
                        if isinstance(event, AgentRunResultEvent):
                            await self._keep_step(event.result.all_messages())
                        yield event
        except _FinishedError:
            return
        finally:
            if self._late:
                await asyncio.wait(self._late, timeout=_times.LATE_RESULT_SECONDS)
            for tool in self._late:
                tool.cancel()

    async def _announce(self) -> AsyncGenerator[Any, None]:
        assert self._response
        self._loop.hold()
        self.is_announcing = True
        for call in self._response.tool_calls:
            yield FunctionToolCallEvent(call, args_valid=True)
        self.is_announcing = False
        await self._keep_response()

    async def _before_node(self, context: RunContext[Any], *, node: Any) -> Any:
        if isinstance(node, UserPromptNode) and self._history.of_run:
            self._restore_position(node)
        elif isinstance(node, CallToolsNode):
            self._response = node.model_response
            self._is_kept = all(id(part) in self._known for part in self._response.parts) and bool(self._response.parts)
            if not self._is_kept and _is_cut(self._response):
                self._loop.report_cut()
            self._results = self._results if self._is_kept else {}
            if self._retries and context.tool_manager and context.tool_manager.ctx:
                context.tool_manager.ctx.retries.update(self._retries)
                self._retries = Counter()
        elif isinstance(node, ModelRequestNode) and self._aside:
            messages = self._whole([*context.messages, node.request])
            context.messages[:], node.request.parts = messages[:-1], messages[-1].parts
        return node

    # `RunContext` has only copies of these numbers, and a node gets their state.
    def _restore_position(self, node: Any) -> None:
        run, messages = node.run, self._history.of_run

        async def run_from_position(context: Any) -> Any:
            context.state.run_step = sum(isinstance(one, ModelResponse) for one in messages)
            context.state.output_retries_used = sum(p.part_kind == "retry-feedback" for m in messages for p in m.parts)
            return await run(context)

        node.run = run_from_position

    async def _begin_step(self, messages: list[ModelMessage]) -> None:
        await self._gate.catch_up()
        await self._keep_step(messages)
        if self._is_final:
            raise _FinishedError
        if not self._has_begun:
            await self._loop.next_step()

    # A hand-over precedes the processors, because a summary costs a call of a model.
    async def _before_processors(self, _: RunContext[Any], messages: list[ModelMessage]) -> list[ModelMessage]:
        self._has_begun = False
        await self._begin_step(messages)
        self._has_begun = True
        return self._processors.before(messages)

    async def _before_model(self, context: RunContext[Any], request: Any) -> Any:
        await self._begin_step(context.messages)
        tools = request.model_request_parameters.function_tools
        self._tools_of_browser = {tool.name for tool in tools if tool.kind == "external"}
        for message in self.steer(await self._run.steering()):
            self._known.update((id(part), part) for part in message.parts)
            context.enqueue(*message.parts)
        return request

    async def _with_signal(self, _: RunContext[Any], *, stream: AsyncIterable[Any]) -> AsyncGenerator[Any, None]:
        calls = self._response.tool_calls if self._response and not self._is_kept else []
        # A browser runs a tool at its call, so it gets the call only after the validation, if possible.
        if self._run.continues and any(call.tool_name not in self._tools_of_browser for call in calls):
            self._signal = FunctionToolCallEvent(calls[0])
            yield self._signal
        async for event in stream:
            yield event

    async def _start(self, call_id: str | None) -> None:
        await self._gate.catch_up()
        # A tool can make calls of its own.
        if self._response and any(call.tool_call_id == call_id for call in self._response.tool_calls):
            await self._loop.start_tool(str(call_id))

    async def _before_output(self, context: RunContext[Any], *, output_context: Any, output: Any) -> Any:
        if output_context.tool_call and not context.partial_output:
            await self._start(output_context.tool_call.tool_call_id)
        return output

    # A stop cancels the tool. One that goes on, as in a thread, can still have a result.
    async def _execute(self, context: RunContext[Any], *, call: ToolCallPart, args: Any, handler: Any, **_: Any) -> Any:
        await self._start(call.tool_call_id)
        tool = ((context.tool_manager and context.tool_manager.tools) or {}).get(call.tool_name)
        while hasattr(tool, "source_tool"):
            tool = tool.source_tool  # type: ignore[union-attr]
        if getattr(tool, "is_async", True):
            return await self._noting_late(call, handler(args))
        running = asyncio.ensure_future(self._noting_late(call, handler(args)))
        running.add_done_callback(lambda task: task.cancelled() or task.exception())
        try:
            return await asyncio.shield(running)
        finally:
            self._late.append(running) if self._run.is_stopped else running.cancel()

    async def _noting_late(self, call: ToolCallPart, work: Any) -> Any:
        result = await work
        if self._run.is_stopped:
            output = result.return_value if isinstance(result, ToolReturn) else result
            [part] = dump_parts([ToolReturnPart(call.tool_name, output, call.tool_call_id)])
            await self._loop.add_late(self.value_of_result(call.tool_call_id, part["content"]))
        return result

    async def _keep_response(self) -> None:
        if self._response and not self._is_kept:
            self._is_kept, response = True, self._response
            await self._loop.keep(lambda: [*self._processors.take_edit(), dump(response)])

    async def _keep_result(self, event: Any) -> None:
        content, id = getattr(event, "content", None), event.part.tool_call_id
        parts = [event.part, *([UserPromptPart(content)] if content else ())]
        is_final = event.event_kind == "output_tool_result" and event.part.content == FINAL_RESULT

        def messages() -> list[Json]:
            stored = dump_parts(parts)
            if self.last_output == (id, stored[0]["content"]):
                del stored[0]["content"]
            # AG-UI has the output only as a text.
            elif self.last_output == (id, to_json(stored[0]["content"]).decode()):
                return [{"parts": stored, "is_final": is_final, "is_shown": True}]
            return [{"parts": stored, "is_final": is_final}]

        if await self._loop.keep_result(id, messages):
            self._results[id] = parts

    # Keeps what follows the last response, except for the user messages.
    async def _keep_step(self, messages: list[ModelMessage]) -> None:
        await self._keep_response()
        self._response, messages = None, self._whole(messages)
        index = _last_response(messages)
        requests: list[ModelMessage] = []
        for message in messages[index + 1 :]:
            parts = [part for part in message.parts if id(part) not in self._known]
            # Each run adds the system prompts of the agent.
            parts = [part for part in parts if message is not messages[0] or not isinstance(part, SystemPromptPart)]
            self._known.update((id(part), part) for part in parts)
            if parts:
                requests.append(replace(message, parts=parts))
        if requests:
            await self._loop.keep(lambda: [*map(self._stored_request, requests)])

    def _stored_request(self, request: ModelMessage) -> Json:
        return {**dump(replace(request, parts=[])), "parts": [*map(self._stored, request.parts)]}

    def _stored(self, part: Any) -> Json | list[Any]:
        for id, parts in self._results.items():
            for i, known in enumerate(parts):
                if known is part or (type(known) is type(part) and replace(known, timestamp=part.timestamp) == part):
                    return [id, i]
        return dump_parts([part])[0]

    # Puts the rest of the last step back.
    def _whole(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        if not self._aside:
            return messages
        (response, *earlier), self._aside = self._aside, []
        assert isinstance(response, ModelResponse)
        index, unplaced = _last_response(messages), {*map(id, self._history.unplaced)}
        # The results of a converted step are all unplaced.
        placed = [one for one in earlier if self._results and not unplaced.issuperset(map(id, one.parts))]
        rest = [one for one in earlier if all(one is not other for other in placed)]
        parts = [part for one in [*rest, *messages[index + 1 :]] for part in one.parts]
        return [*messages[:index], response, *placed, ModelRequest(in_order_of_calls(parts, response))]


# Anthropic's API and the Responses API always say why a response ends. Some servers for Chat Completions never do.
def _is_cut(response: ModelResponse) -> bool:
    is_of_responses = (
        response.provider_name in ("openai", "azure") and str(response.provider_response_id)[:5] == "resp_"
    )
    has_reason = response.finish_reason or (response.provider_details or {}).get("finish_reason")
    return (is_of_responses or response.provider_name == "anthropic") and not has_reason


def _last_response(messages: list[ModelMessage]) -> int:
    return next((i for i in reversed(range(len(messages))) if isinstance(messages[i], ModelResponse)), -1)


def _results_in(message: ModelMessage) -> list[ToolReturnPart]:
    return [part for part in message.parts if isinstance(part, ToolReturnPart)]


# Returns for each tool in how many steps it has asked for a retry since its last success.
def _retries_of(messages: list[ModelMessage]) -> Counter[str]:
    retries = Counter[str]()
    for results in map(_results_in, messages):
        for part in (part for part in results if part.outcome == "success"):
            del retries[part.tool_name]
        retries.update({part.tool_name for part in results if part.outcome == "retried"})
    return retries
