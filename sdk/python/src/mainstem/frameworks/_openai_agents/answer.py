"""Turns one run of the OpenAI Agents SDK into parts, and stores its items. The SDK works in tasks of its own."""

import asyncio
import inspect
import json
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from contextlib import aclosing
from dataclasses import replace
from typing import Any

from agents import (
    Agent,
    Handoff,
    InputGuardrailTripwireTriggered,
    ItemHelpers,
    ModelBehaviorError,
    OutputGuardrailTripwireTriggered,
    RunConfig,
    RunHooks,
    Runner,
    RunResultStreaming,
)
from agents.run_config import CallModelData, ModelInputData
from pydantic_core import to_jsonable_python

from ... import ModelRun, _times, parts
from ..._chats.format.fields import Json, present
from ..._chats.format.formats import json_or_text
from ...errors import InvalidRequestError
from .._loop import Loop
from .._signatures import signed
from ..openai import result_item_of
from .history import (
    CALL,
    FRAMEWORK,
    RESULT,
    Response,
    for_model,
    message_item_of,
    origin_of,
    with_distinct_ids,
    without_contents,
)
from .running import RunningTools
from .truncation import marking_truncation

Parts = AsyncGenerator[parts.AnswerPart, None]

_TEXT_EVENTS = ("response.output_text.delta", "response.refusal.delta")
_REASONING_EVENTS = ("response.reasoning_summary_text.delta", "response.reasoning_text.delta")
_REFUSED = "A guardrail has refused this result."


class Answer(RunHooks[Any]):
    """The hooks hand their work to `parts_of` and wait for it, so the agent is never ahead of the store."""

    def __init__(self, run: ModelRun, loop: Loop, own: RunHooks[Any] | None, repeated: Response | None = None) -> None:
        """With `repeated`, the model only repeats calls of this response, and the run ends after their tools."""
        self.result: RunResultStreaming
        self.origins: dict[str, str] = {}
        """For the items of the history, as in `History.origins`."""
        self._origin = ""
        self._run = run
        self._loop = loop
        self._own = own
        self._is_repetition = repeated is not None
        # It has parts, work with its future, and None at the end.
        self._queue: asyncio.Queue[Any] = asyncio.Queue()
        self._response = repeated
        # A repetition changes these results only if a guardrail refuses them.
        self._settled = {*repeated.results} if repeated else set()
        self._output: list[Json] = []
        self._has_text = self._has_unkept_parts = self._is_incomplete = False
        self._is_stored = True
        self._source: Json = {}
        # The number of the items of the finished steps, and that of the last call of the model.
        self._count = self._turn = 0
        self._prompt: list[Any] = []
        # Each with the number of the items before it, the last one first. The SDK does not keep what a filter adds.
        self._steering: list[tuple[int, list[Json]]] = []
        self._unsent: dict[str, Json] = {}
        self._running = RunningTools()
        for name in dir(own):
            if name.startswith("on_") and name not in vars(Answer):
                setattr(self, name, getattr(own, name))

    async def parts_of(self, agent: Agent[Any], input: Any, config: RunConfig, options: Json) -> Parts:
        self._agent, self._next_filter = agent, config.call_model_input_filter
        self.config = replace(config, call_model_input_filter=self._filter)
        with marking_truncation():
            self.result = Runner.run_streamed(agent, input, run_config=self.config, **{**options, "hooks": self})
        reading = asyncio.create_task(self._read())
        reading.add_done_callback(lambda _: self._queue.put_nowait(None))
        try:
            while (job := await self._queue.get()) is not None:
                work, done = job
                async with aclosing(work):
                    async for part in work:
                        yield part
                if done and not done.done():
                    done.set_result(None)
        finally:
            await self._close(reading)
        error = reading.exception()
        # The SDK raises this error for a response that was cut. Later turns get its text from the chat.
        if isinstance(error, ModelBehaviorError) and self._is_incomplete:
            return
        async with aclosing(self._fail(error) if error else self._finish()) as rest:
            async for part in rest:
                yield part
        if error:
            raise error

    # The SDK has sent the items of the response, and has started no tool and no handoff.
    async def on_llm_end(self, context: Any, agent: Any, response: Any) -> None:
        if not self._is_repetition:
            if self._own:
                await self._own.on_llm_end(context, agent, response)
            await self._in_order(self._respond(agent))
            # With a custom model, only the number of tokens may show a cut.
            limit = agent.model_settings.resolve(self.config.model_settings).max_tokens
            if limit and response.usage.output_tokens >= limit:
                self._run.finish_reason = "length"

    async def on_tool_start(self, context: Any, agent: Any, tool: Any) -> None:
        if id := self._open_id(context):
            await self._loop.start_tool(id)
        # An agent within the tool inherits this configuration, and its steps are not those of the answer.
        if getattr(context, "run_config", None):
            context.run_config = replace(self.config, call_model_input_filter=self._next_filter)
        self._running.start(context, tool)
        if self._own:
            await self._own.on_tool_start(context, agent, tool)

    # The SDK reports the results of parallel tools after the last one, so a stop or a crash would lose the others.
    async def on_tool_end(self, context: Any, agent: Any, tool: Any, result: object) -> None:
        # The SDK turns the cancellation of a single tool into an error, but the outcome is unknown.
        if self._running.is_cancelled(context):
            return
        if id := self._open_id(context):
            self._unsent[id] = _json_of(ItemHelpers.tool_call_output_item(context.tool_call, result))
            self._queue.put_nowait((self._report(id), None))
        self._running.end(context)
        if self._own:
            await self._own.on_tool_end(context, agent, tool, result)

    def _open_id(self, context: Any) -> str | None:
        id = getattr(getattr(context, "tool_call", None), "call_id", None)
        return id if self._response and any(call["call_id"] == id for call in self._response.open_calls) else None

    async def _filter(self, data: CallModelData[Any]) -> ModelInputData:
        # The guardrail of a tool can run another agent with this filter.
        if data.agent is self.result.current_agent:
            self._turn += 1
            if self._is_repetition:
                self._prompt = data.model_data.input
                return data.model_data
            await self._in_order(self._go_on(data.agent, data.model_data.input))
            self._origin = origin_of(data.agent, self.config)
            items = for_model(with_distinct_ids(self._steered(data.model_data.input)), self.origins, self._origin)
            data = replace(data, model_data=replace(data.model_data, input=items))
        result = self._next_filter(data) if self._next_filter else data.model_data
        return await result if inspect.isawaitable(result) else result

    async def _in_order(self, work: Parts) -> None:
        # The last event of the SDK has scheduled `_read`.
        await asyncio.sleep(0)
        self._queue.put_nowait((work, done := asyncio.get_running_loop().create_future()))
        await done

    async def _read(self) -> None:
        async for event in self.result.stream_events():
            if event.type == "run_item_stream_event":
                self._output += _items_of([event.item])
            elif event.type == "raw_response_event" and not self._is_repetition:
                self._queue.put_nowait((self._say(event.data), None))
                if event.data.type == "response.completed":
                    self._output = []

    async def _close(self, reading: asyncio.Task[None]) -> None:
        try:
            if self._run.is_stopped and not reading.done():
                await self._running.stop(reading)
            for id, item in self._unsent.items():
                await self._loop.add_late(parts.ToolResult(id, item["output"]))
        finally:
            if not reading.done():
                self.result.cancel()
                reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)

    async def _say(self, event: Any) -> Parts:
        values: list[parts.AnswerPart] = []
        if event.type in _TEXT_EVENTS:
            self._has_text, values = True, [event.delta]
        elif event.type in _REASONING_EVENTS:
            values = [parts.Reasoning(event.delta)]
        elif event.type == "response.completed":
            self._run.finish_reason = getattr(getattr(event.response, "incomplete_details", None), "reason", None)
            # Some models send only their whole response.
            messages = [item for item in event.response.output if item.type == "message" and not self._has_text]
            values = [one.text for item in messages for one in item.content if one.type == "output_text"]
            self._has_text, self._is_stored = False, getattr(event.response, "store", None) is not False
        elif event.type == "response.incomplete":
            self._run.finish_reason = getattr(event.response.incomplete_details, "reason", None)
            self._is_incomplete = self._run.finish_reason == "max_output_tokens"
        for value in values:
            self._has_unkept_parts = True
            yield value

    async def _respond(self, agent: Agent[Any]) -> Parts:
        response = self._response = Response([*self._output])
        reasoning = [item for item in response.output if item.get("type") == "reasoning"]
        is_stored = self._is_stored and agent.model_settings.resolve(self.config.model_settings).store is not False
        is_reference = any(not (item.get("encrypted_content") or item.get("provider_data")) for item in reasoning)
        until = int(time.time()) + _times.PROVIDER_ITEM_SECONDS if is_stored else 0
        self._source = {"origin": self._origin, **({"until": until} if is_reference else {})}
        if not response.calls:
            return
        # The calls have the signatures too, for a release that reads no own messages.
        reasoning = [present(item) for item in reasoning if item.get("provider_data")]
        self._loop.hold()
        for call in response.calls:
            metadata = signed((call.get("provider_data") or {}).get("thought_signature"))
            if reasoning:
                metadata[FRAMEWORK], reasoning = {"reasoning": reasoning}, []
            yield parts.ToolCall(
                call["call_id"], call["name"], json_or_text(call["arguments"] or "{}"), metadata or None
            )
        await self._keep({"output": response.output, **self._source})
        # The SDK has no hook before the function of a handoff.
        names = [one.tool_name for one in agent.handoffs if isinstance(one, Handoff) and _can_have_effect(one)]
        for call in response.calls:
            if call["name"] in names:
                await self._loop.start_tool(call["call_id"])

    async def _report(self, id: str) -> Parts:
        item = self._unsent[id]
        self._loop.hold()
        async for part in self._results([item]):
            yield part
        assert self._response
        is_exact = self._response.results[id] == item
        self._response.results[id] = item
        await (self._loop.release() if is_exact else self._loop.keep_result(id, [item]))
        del self._unsent[id]

    # Yields the results that the answer lacks. A guardrail or a schema of its tool can also have changed one.
    async def _results(self, items: Iterable[Json]) -> Parts:
        response = self._response or Response([])
        ids = {call["call_id"] for call in response.calls} - self._settled
        for item in items:
            id, output = item.get("call_id", ""), item.get("output")
            if item.get("type") == RESULT and id in ids and response.results.get(id, {}).get("output") != output:
                part = {"toolCallId": id, "state": "output-available", "output": output}
                response.results[id] = result_item_of(part) or item
                yield parts.ToolResult(id, output)

    async def _go_on(self, agent: Agent[Any], prompt: list[Any]) -> Parts:
        if self._response:
            items = self._take_items()
            is_filtered = agent is not self._agent and _json_of(prompt) != _json_of([*self._prompt, *items])
            earlier = _json_of([*self._prompt, *items]) if is_filtered else []
            if is_filtered and self._steering:
                self._steering = [(len(prompt), [item for _, some in self._steering[::-1] for item in some])]
            end = {"input": without_contents(_json_of(self._steered(prompt)), earlier)} if is_filtered else {}
            async for part in self._end_step(agent, items, {**end, "goes_on": True}):
                yield part
            if not self._response.calls:
                await self._run.save()
        self._agent, self._prompt, self._response = agent, prompt, None
        await self._loop.next_step()
        if messages := await self._run.steering():
            self._steering.insert(0, (len(prompt), [*map(message_item_of, messages)]))

    async def _end_step(self, agent: Agent[Any], items: list[Json], end: Json) -> Parts:
        response = self._response
        assert response
        self._loop.hold()
        async for part in self._results(items):
            yield part
        # The filter of a handoff can remove its result.
        for call in response.open_calls if agent is not self._agent else ():
            result = {"type": RESULT, "call_id": call["call_id"], "output": json.dumps({"assistant": agent.name})}
            async for part in self._results([result]):
                yield part
        if not response.calls:
            end = {"output": items, **self._source, **end}
        elif not (self._is_repetition or response.open_calls or items == response.items()):
            end = {"kept": items, **end}
        response.end |= end
        await self._keep(end if self._run.continues else {key: end[key] for key in end if key != "goes_on"})

    async def _finish(self) -> Parts:
        result, items, end = self.result, self._take_items(), {}
        if self._is_repetition and result.last_agent is not self._agent:
            left, earlier = _json_of(result.to_input_list(mode="normalized")), _json_of([*self._prompt, *items])
            end = {"goes_on": True, **({"input": without_contents(left, earlier)} if left != earlier else {})}
        end |= {} if result.final_output is None or not self._run.continues else {"is_last": True}
        self._response = self._response or Response([])
        async for part in self._end_step(result.last_agent, items, end):
            yield part
        open_ids = [call["call_id"] for call in self._response.open_calls]
        if any(item.call_id not in open_ids for item in result.interruptions):
            cause = (
                "An approval is neither for a function tool of the agent nor for one of an agent that it hands off to."
            )
            raise InvalidRequestError(f"{cause} Let the outer tool ask for it.")
        # An attempt that finds one request ends the answer.
        self._loop.hold()
        for item in result.interruptions:
            yield parts.ApprovalRequest(item.call_id, {"agent": item.agent.name})
        await self._loop.release()

    # A session has no text of a step that has failed, and only the calls of an output that a guardrail has refused.
    async def _fail(self, error: BaseException) -> Parts:
        response, items = self._response, self._take_items()
        end: Json = {"output": []} if self._has_unkept_parts else {}
        if isinstance(error, InputGuardrailTripwireTriggered) and self._turn <= 1:
            end, items = {**end, "refused": "input"}, []
        elif isinstance(error, OutputGuardrailTripwireTriggered) and response and response.calls:
            note = next((item["output"] for item in items if item.get("type") == RESULT), None)
            items = [
                {"type": RESULT, "call_id": call["call_id"], "output": note or _REFUSED} for call in response.calls
            ]
            is_plain = note and all(item.get("type", "message") in ("message", CALL) for item in response.output)
            end = {"kept": [*response.calls, *items] if is_plain else [], "refused": "output"}
            self._settled = set()
        self._loop.hold()
        async for part in self._results(items):
            yield part
        await self._keep(end)

    async def _keep(self, entry: Json) -> None:
        self._has_unkept_parts = False
        await (self._loop.keep([entry]) if entry else self._loop.release())

    def _take_items(self) -> list[Json]:
        items, self._count = self.result.new_items[self._count :], len(self.result.new_items)
        return _items_of(items)

    def _steered(self, prompt: list[Any]) -> list[Json]:
        items = [*prompt]
        for index, messages in self._steering:
            items[index:index] = messages
        return items


# Only a closure of the SDK shows that a handoff has no `on_handoff`. Any other form counts as having one.
def _can_have_effect(handoff: Handoff[Any, Any]) -> bool:
    functions = [*filter(inspect.isfunction, getattr(handoff.on_invoke_handoff, "args", ()))]
    # In version 0.32 of the SDK, it is in a second closure.
    functions += filter(inspect.isfunction, [_nonlocals_of(one).get("invoke_callback") for one in functions])
    return not any(_nonlocals_of(one).get("on_handoff", True) is None for one in functions)


def _nonlocals_of(function: Callable[..., Any]) -> Mapping[str, Any]:
    return inspect.getclosurevars(function).nonlocals


def _items_of(run_items: Iterable[Any]) -> list[Json]:
    items = [one.to_input_item() for one in run_items if one.type != "tool_approval_item"]
    return [_json_of({key: item[key] for key in item if key != "status" or item[key]}) for item in items]


def _json_of(value: object) -> Any:
    return to_jsonable_python(value, fallback=str)
