"""Runs an agent of the OpenAI Agents SDK.

The SDK resumes an approval from a `RunState`, which has the application's context and so must not reach a browser. This
module builds that state from the chat instead: a model that repeats the stored calls runs for one turn.
"""

import inspect
import json
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Iterator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any

from agents import (
    Agent,
    Handoff,
    ItemHelpers,
    Model,
    RunConfig,
    RunHooks,
    RunItemStreamEvent,
    Runner,
    RunResultStreaming,
    StreamEvent,
    ToolCallOutputItem,
    TResponseInputItem,
)
from agents.run_config import CallModelData, ModelInputData
from openai.types.responses import Response, ResponseCompletedEvent, ResponseFunctionToolCall

from .. import ModelRun, parts
from .._chats.format.fields import Json, present
from .._chats.format.formats import json_or_text
from .._chats.format.input.model_input import with_content
from .._chats.format.prompts import arguments_of, denial_of, is_call, prompt_of, result_of, steps_of
from .._chats.format.results import OPEN_STATES, name_of
from ..errors import InvalidRequestError
from ._attempts import Gate, calls_of_answer, reopen, repeated_ids
from ._signatures import reasoning_of, signature_of, signed

__all__ = ["messages_of", "stream"]

_FRAMEWORK = "openai-agents"
_TEXT_EVENTS = ("response.output_text.delta", "response.refusal.delta")
_REASONING_EVENTS = ("response.reasoning_summary_text.delta", "response.reasoning_text.delta")


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[TResponseInputItem]:
    """Returns messages of a chat as the input of a run. It omits the calls without a result."""
    history = _History(messages)
    return history.for_model(history.items)


async def stream(
    agent: Agent[Any],
    run: ModelRun,
    *,
    idempotent: Collection[str] = (),
    run_config: RunConfig | None = None,
    **options: Any,
) -> AsyncGenerator[parts.AnswerPart, None]:
    """Runs an agent for `format="parts"`.

    Args:
        idempotent: The names of the tools whose interrupted calls run again, with the same `tool_call_id`.
        options: Further arguments of `Runner.run_streamed`, such as `context`.
    """
    if run.attempt > 1:
        agent = _agent_after(agent, [*calls_of_answer(run).values()])
    ids = [*dict.fromkeys([*repeated_ids(run, idempotent), *_unasked_ids(agent, run)])]
    history = _History(_without_results(run.messages, [*map(calls_of_answer(run).__getitem__, ids)]))
    messages = await reopen(run, ids)
    config, decisions = run_config or RunConfig(), parts.decisions_of(messages)
    calls = [part for part in messages[-1]["parts"] if is_call(part) and part.get("state") in OPEN_STATES]
    gate = Gate(run)
    answer = _Answer(gate, calls)
    hooks = options["hooks"] = _Hooks(options.get("hooks"), gate)
    input: Any = [*history.items]
    for decision in decisions:
        agent = _agent_of(agent, decision.details.get("agent") if isinstance(decision.details, dict) else agent.name)
        if not decision.is_approved:
            call = answer.open.pop(decision.call.id)
            input += [call, _output_of(decision.call.id, denial_of(decision.reason))]
            yield parts.ToolDenied(decision.call.id)

    if answer.open:
        repetition = _Repetition([*answer.open.values()])
        own = replace(config, model=repetition, call_model_input_filter=None)
        result = repetition.result = hooks.result = Runner.run_streamed(agent, input, run_config=own, **options)
        async with aclosing(answer.parts_of(result)) as values:
            async for value in values:
                yield value
        agent, input = result.last_agent, _resumed(result, decisions)
        # The state has the context, together with the approvals.
        options = {key: value for key, value in options.items() if key != "context" or isinstance(input, list)}

    steering = _Steering(run, history, gate, config.call_model_input_filter)
    config = replace(config, call_model_input_filter=steering.filter)
    result = hooks.result = Runner.run_streamed(agent, input, run_config=config, **options)
    async with aclosing(answer.parts_of(result)) as values:
        async for value in values:
            yield value
    for item in result.interruptions:
        if item.call_id not in answer.open:
            cause = (
                "An approval is neither for a function tool of the agent nor for one of an agent that it hands off to."
            )
            raise InvalidRequestError(f"{cause} Let the outer tool ask for it.")
        yield parts.ApprovalRequest(item.call_id, {"agent": item.agent.name})


class _History:
    """The SDK keeps only one call of each ID, and some providers use the same IDs in each turn.

    So the SDK gets the earlier calls with aliases. A model gets the original IDs, as far as they are distinct.
    """

    def __init__(self, messages: Sequence[Mapping[str, Any]]) -> None:
        self.items: list[Any] = []
        # The original ID for each alias.
        self._ids: dict[str, str] = {}
        # The calls of the last response that has any.
        self._last: list[str] = []
        for message in prompt_of([dict(one) for one in messages]):
            if message["role"] == "assistant":
                for step in ([*map(self._aliased, step)] for step in steps_of(message)):
                    self.items += _of_step(step)
                    self._last = [part["toolCallId"] for part in step if is_call(part)] or self._last
            else:
                self.items.append({"role": message["role"], "content": _content_of(message["parts"])})

    def for_model(self, items: list[Any]) -> list[Any]:
        items = self._joined(items)
        used, restored = {item.get("call_id") for item in items}, {}
        for alias, id in reversed(self._ids.items()):
            if id not in used:
                used.add(id)
                restored[alias] = id
        return [
            {**one, "call_id": restored[one["call_id"]]} if one.get("call_id") in restored else one for one in items
        ]

    # The SDK has added the open calls of a response after the results of the others.
    def _joined(self, items: list[Any]) -> list[Any]:
        start = next((i for i, item in enumerate(items) if item.get("call_id") in self._last), 0)
        end = start + 2 * len(self._last)
        if not all(item.get("call_id") in self._last for item in items[start:end]):
            return items
        step = sorted(items[start:end], key=lambda item: ("output" in item, self._last.index(item["call_id"])))
        return [*items[:start], *step, *items[end:]]

    def _aliased(self, part: Json) -> Json:
        if not is_call(part) or result_of(part) is None:
            return part
        alias = f"{part['toolCallId']}_h{len(self._ids)}"
        self._ids[alias] = part["toolCallId"]
        return {**part, "toolCallId": alias}


class _Hooks(RunHooks[Any]):
    """Keeps the agent in step with its answer, and calls the hooks of the application."""

    def __init__(self, own: RunHooks[Any] | None, gate: Gate) -> None:
        self.result: RunResultStreaming | None = None
        self._own = own
        self._gate = gate
        for name in dir(own):
            if name.startswith("on_") and name not in ("on_llm_end", "on_tool_end"):
                setattr(self, name, getattr(own, name))

    # The SDK has sent the calls of the response, and has started no tool and no handoff.
    async def on_llm_end(self, context: Any, agent: Any, response: Any) -> None:
        if self._own:
            await self._own.on_llm_end(context, agent, response)
        await self._gate.catch_up()

    # The SDK reports the results of parallel tools after the last one, so a stop or a crash would lose the others.
    async def on_tool_end(self, context: Any, agent: Any, tool: Any, result: object) -> None:
        # Only the queue of the SDK keeps a result behind its call. Without it, the result comes with the others.
        queue, call = getattr(self.result, "_event_queue", None), getattr(context, "tool_call", None)
        if queue and isinstance(call, ResponseFunctionToolCall):
            item = ToolCallOutputItem(agent, ItemHelpers.tool_call_output_item(call, result), result)
            queue.put_nowait(RunItemStreamEvent("tool_output", item))
        if self._own:
            await self._own.on_tool_end(context, agent, tool, result)


class _Answer:
    """Turns the events of the SDK into parts."""

    def __init__(self, gate: Gate, open_calls: list[Any]) -> None:
        self.open = {call["toolCallId"]: _call_of(call) for call in open_calls}
        """The calls without a result, as items."""
        self._gate = gate
        self._has_text = False
        # The items of the last response that no call has yet.
        self._reasoning: list[Json] = []
        # A result arrives twice, and a schema of its tool can have changed the second one.
        self._outputs: dict[str, object] = {}

    async def parts_of(self, result: RunResultStreaming) -> AsyncGenerator[parts.AnswerPart, None]:
        async with aclosing(self._gate.watch(result.stream_events())) as events:
            try:
                async for event in events:
                    for part in self._of_event(event):
                        yield part
            except BaseException:
                # The agent runs in a task of its own, and closing its events would wait for its end.
                result.cancel()
                raise

    def _of_event(self, event: StreamEvent) -> Iterator[parts.AnswerPart]:
        if event.type == "raw_response_event":
            yield from self._of_model(event.data)
        elif event.type == "run_item_stream_event":
            raw = event.item.raw_item
            item = raw if isinstance(raw, dict) else raw.model_dump()
            id = item.get("call_id", "")
            # OpenAI's own reasoning has no such data. Its API would refuse it without the item ID of its call.
            if item.get("type") == "reasoning" and item.get("provider_data"):
                self._reasoning.append(present(item))
            elif item.get("type") == "function_call" and id not in self.open:
                self.open[id] = item
                metadata = signed((item.get("provider_data") or {}).get("thought_signature"))
                if self._reasoning:
                    metadata[_FRAMEWORK], self._reasoning = {"reasoning": self._reasoning}, []
                yield parts.ToolCall(id, item["name"], json_or_text(item["arguments"] or "{}"), metadata or None)
            elif item.get("type") == "function_call_output":
                output = item["output"]
                if self.open.pop(id, None) or self._outputs.get(id, output) != output:
                    self._outputs[id] = output
                    yield parts.ToolResult(id, output)

    def _of_model(self, event: Any) -> Iterator[parts.AnswerPart]:
        if event.type in _TEXT_EVENTS:
            self._has_text = True
            yield event.delta
        elif event.type in _REASONING_EVENTS:
            yield parts.Reasoning(event.delta)
        elif event.type == "response.completed":
            had_text, self._has_text = self._has_text, False
            self._reasoning = []
            # Some models send only their whole response.
            for item in () if had_text else event.response.output:
                yield from (
                    (one.text for one in item.content if one.type == "output_text") if item.type == "message" else ()
                )


class _Repetition(Model):
    """Responds with stored calls, and ends its run after this turn."""

    def __init__(self, calls: list[Json]) -> None:
        self.result: RunResultStreaming | None = None
        self._calls = [ResponseFunctionToolCall(**call) for call in calls]

    async def get_response(self, *_: Any, **__: Any) -> Any:
        raise InvalidRequestError("An approved tool runs an agent without a model. Give this agent a run_config.")

    async def stream_response(self, *_: Any, **__: Any) -> AsyncIterator[Any]:
        assert self.result
        self.result.cancel("after_turn")
        response = Response.model_construct(id=None, output=self._calls, usage=None)
        yield ResponseCompletedEvent.model_construct(type="response.completed", response=response)


class _Steering:
    """Adds the user messages of a run to the input of its model. The SDK does not keep what a filter has added."""

    def __init__(self, run: ModelRun, history: _History, gate: Gate, next_filter: Any) -> None:
        self._run = run
        self._history = history
        self._gate = gate
        self._next_filter = next_filter
        # Each with the number of the items before it, the last one first.
        self._taken: list[tuple[int, list[TResponseInputItem]]] = []

    async def filter(self, data: CallModelData[Any]) -> ModelInputData:
        await self._gate.catch_up()
        items = self._history.for_model(data.model_data.input)
        if user_messages := messages_of(await self._run.steering()):
            self._taken.insert(0, (len(items), user_messages))
        for index, user_messages in self._taken:
            items[index:index] = user_messages
        steered = replace(data.model_data, input=items)
        result = self._next_filter(replace(data, model_data=steered)) if self._next_filter else steered
        return await result if inspect.isawaitable(result) else result


# Returns the input that continues a repetition. A tool that no longer asks for an approval has run within it.
def _resumed(result: RunResultStreaming, decisions: list[parts.Decision]) -> Any:
    if not result.interruptions:
        return result.to_input_list()
    state, approved = result.to_state(), [decision.call.id for decision in decisions if decision.is_approved]
    for item in state.get_interruptions():
        if item.call_id in approved:
            state.approve(item)
    return state


# The SDK asks for an approval only after the other tools of a step. Such a call cannot have run, so it asks again.
def _unasked_ids(agent: Agent[Any], run: ModelRun) -> list[str]:
    names = [tool.name for tool in agent.tools if getattr(tool, "needs_approval", None) is True]
    return [call.id for call in run.interrupted if call.name in names and not call.is_approved]


# Returns the agent to which the last handoff among these calls has led.
def _agent_after(first: Agent[Any], calls: list[Json]) -> Agent[Any]:
    handoffs = set()
    for one in (one for agent in _agents_from(first) for one in agent.handoffs):
        is_agent = isinstance(one, Agent)
        handoffs.add((Handoff.default_tool_name(one), one.name) if is_agent else (one.tool_name, one.agent_name))
    for call in reversed(calls):
        # Of several handoffs in one response, only the first has this result.
        result = json_or_text(result_of(call) or "")
        if isinstance(result, dict) and (name_of(call), str(result.get("assistant"))) in handoffs:
            return _agent_of(first, result["assistant"])
    return first


def _agent_of(first: Agent[Any], name: object) -> Agent[Any]:
    for agent in _agents_from(first):
        if agent.name == name:
            return agent
    raise InvalidRequestError(f"The answer continues at the agent {name!r}. Add it to the handoffs.")


def _agents_from(first: Agent[Any]) -> list[Agent[Any]]:
    agents = [first]
    for agent in agents:
        for handoff in agent.handoffs:
            reference = getattr(handoff, "_agent_ref", None)
            target = reference() if reference else handoff
            agents += [target] if isinstance(target, Agent) and all(target is not one for one in agents) else []
    return agents


def _without_results(messages: list[Any], calls: list[Json]) -> list[Json]:
    def opened(part: Json) -> Json:
        return {**part, "state": "input-available"} if any(part is call for call in calls) else part

    return [{**message, "parts": [*map(opened, message["parts"])]} for message in messages]


def _of_step(step: list[Json]) -> Iterator[Json]:
    yield from (reasoning := reasoning_of(step, _FRAMEWORK) or [])
    text = "".join(part.get("text", "") for part in step if part["type"] == "text")
    # At the short form of a message, the SDK drops the reasoning before it.
    if text and reasoning:
        content = [{"type": "output_text", "text": text, "annotations": []}]
        yield {"type": "message", "role": "assistant", "status": "completed", "content": content}
    elif text:
        yield {"role": "assistant", "content": text}
    results = [(part, result) for part in step if is_call(part) and (result := result_of(part)) is not None]
    yield from (_call_of(call) for call, _ in results)
    yield from (_output_of(call["toolCallId"], result) for call, result in results)


def _call_of(call: Json) -> Json:
    arguments = json.dumps(arguments_of(call), ensure_ascii=False)
    item = {"type": "function_call", "call_id": call["toolCallId"], "name": name_of(call), "arguments": arguments}
    return {**item, "provider_data": {"thought_signature": signature}} if (signature := signature_of(call)) else item


def _output_of(id: str, output: str) -> Json:
    return {"type": "function_call_output", "call_id": id, "output": output}


def _content_of(all_parts: list[Json]) -> str | list[Json]:
    content = []
    for part in with_content(all_parts):
        url = str(part.get("url"))
        if part["type"] == "text":
            content.append({"type": "input_text", "text": part.get("text", "")})
        elif part["type"] == "file" and str(part.get("mediaType")).startswith("image/"):
            content.append({"type": "input_image", "image_url": url, "detail": "auto"})
        elif part["type"] == "file" and url.startswith("data:"):
            content.append({"type": "input_file", "file_data": url, "filename": part.get("filename") or "file"})
        elif part["type"] == "file":
            content.append({"type": "input_file", "file_url": url})
    return content[0]["text"] if [part["type"] for part in content] == ["input_text"] else content
