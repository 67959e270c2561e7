"""Runs an agent of Pydantic AI through the framework's own adapters."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_ai import DeferredToolResults, ModelMessage, RunContext, ToolCallPart
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.capabilities import Hooks
from pydantic_ai.ui import UIAdapter
from pydantic_ai.ui.vercel_ai import VercelAIAdapter
from pydantic_ai.ui.vercel_ai.request_types import SubmitMessage, UIMessage, UIMessagePart

from .. import ModelRun, parts
from .._chats.format.fields import Json
from .._chats.format.input.model_input import with_content
from .._chats.format.prompts import denial_of, prompt_of
from .._chats.routes import ag_ui
from .._chats.routes.ag_ui import is_ag_ui
from .._messages import encode
from ..errors import InvalidRequestError
from ._attempts import Gate, reopen, repeated_ids

__all__ = ["messages_of", "stream", "stream_ag_ui"]

_PART: TypeAdapter[UIMessagePart] = TypeAdapter(UIMessagePart)
# The adapter sends approvals from this version of the AI SDK on.
_SDK_VERSION = 6


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[ModelMessage]:
    """Returns messages of a chat as the argument `message_history`."""
    converted: list[ModelMessage] = VercelAIAdapter.load_messages(_ui_messages(messages))
    return converted


def stream(
    agent: AbstractAgent[Any, Any], run: ModelRun, *, idempotent: Collection[str] = (), **options: Any
) -> AsyncGenerator[Any, None]:
    """Runs an agent for `format="ai-sdk"`.

    Args:
        idempotent: The names of the tools whose interrupted calls run again, with the same `tool_call_id`.
        options: Further arguments of the adapter's `run_stream_native`, such as `deps`.
    """

    def adapter_of(messages: list[Any]) -> UIAdapter:
        input = SubmitMessage(id=run.name, messages=_ui_messages(messages))
        return VercelAIAdapter(agent, input, sdk_version=_SDK_VERSION)

    return _events_of(adapter_of, run, repeated_ids(run, idempotent), options)


def stream_ag_ui(
    agent: AbstractAgent[Any, Any], run: ModelRun, *, idempotent: Collection[str] = (), **options: Any
) -> AsyncGenerator[Any, None]:
    """Like `stream`, for `format="ag-ui"`. The agent also gets the tools and the state of the browser."""
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    if not is_ag_ui(run.body):
        raise InvalidRequestError("run.body is not an input of AG-UI. Pass the body of the request, or use stream.")

    def adapter_of(messages: list[Any]) -> UIAdapter:
        # Only a call that the log has with a decision may run.
        decided = [part["approval"].get("id") for one in messages[-1:] for part in one["parts"] if _is_decided(part)]
        entries = run.body["resume"] if isinstance(run.body.get("resume"), list) else []
        resume = [_with_denial(entry, "payload") for entry in entries if entry["interruptId"] in decided]
        input = {**run.body, "messages": ag_ui.messages_of(messages), "resume": resume or None}
        return AGUIAdapter(agent, AGUIAdapter.build_run_input(encode(input)))

    return _events_of(adapter_of, run, repeated_ids(run, idempotent), options)


async def _events_of(
    adapter_of: Callable[[list[Any]], UIAdapter], run: ModelRun, repeated: list[str], options: dict[str, Any]
) -> AsyncGenerator[Any, None]:
    messages = await reopen(run, repeated)
    adapter = adapter_of(messages)
    if repeated and not parts.decisions_of(messages):
        # The adapter removes open calls from its own messages. As results of the run, they would count as approved.
        known = DeferredToolResults(approvals=dict.fromkeys(repeated, True))
        history = adapter.sanitize_messages(adapter.messages, deferred_tool_results=known)
        adapter = adapter_of([])
        options = {**options, "message_history": [*(options.get("message_history") or ()), *history]}
    gate, errors = Gate(run), list[Exception]()
    capabilities = [*(options.get("capabilities") or ()), _hooks_of(adapter, run, gate)]
    native = gate.watch(adapter.run_stream_native(**{**options, "capabilities": capabilities}))
    async with aclosing(adapter.transform_stream(_noting_errors(native, errors))) as events:
        async for event in events:
            id = getattr(event, "tool_call_id", "")
            # The answer has a repeated call already. A later call can have the same ID.
            is_known = id in repeated and event.type == "tool-input-available"
            repeated = [one for one in repeated if one != id]
            # The adapter turns an exception into events for the tab. A job needs it for its retry.
            if not (errors or is_known):
                yield event
    if errors:
        raise errors[0]


def _hooks_of(adapter: UIAdapter, run: ModelRun, gate: Gate) -> Hooks[Any]:
    async def begin_step(context: RunContext[Any], request: Any) -> Any:
        await gate.catch_up()
        for message in adapter.sanitize_messages(messages_of(await run.steering())):
            context.enqueue(*message.parts)
        return request

    # This waits for no ID, because the answer lacks the calls that the agent hides and those that a tool makes.
    async def begin_tool(_: RunContext[Any], *, call: ToolCallPart, tool_def: object, args: Any) -> Any:
        await gate.catch_up()
        return args

    hooks: Hooks[Any] = Hooks()
    hooks.on.before_model_request(begin_step)
    hooks.on.before_tool_execute(begin_tool)
    return hooks


async def _noting_errors(events: AsyncIterator[Any], errors: list[Exception]) -> AsyncGenerator[Any, None]:
    try:
        async with aclosing(events):  # type: ignore[type-var]
            async for event in events:
                yield event
    except Exception as error:
        errors.append(error)
        raise


# Pydantic AI rejects the fields and parts that it does not know, such as those of a later version of the AI SDK.
def _ui_messages(messages: Sequence[Mapping[str, Any]]) -> list[UIMessage]:
    converted = []
    for message in _with_decisions_apart(prompt_of([dict(one) for one in messages])):
        parts = []
        for part in with_content(message["parts"]) if message["role"] == "user" else message["parts"]:
            with suppress(ValidationError):
                parts.append(_PART.validate_python(_with_denial(part, "approval"), extra="ignore"))
        converted.append(
            UIMessage(id=message["id"], role=message["role"], metadata=message.get("metadata"), parts=parts)
        )
    return converted


# Pydantic AI ignores a decision if its message has a result with the same ID, even that of an earlier step.
def _with_decisions_apart(messages: list[Json]) -> list[Json]:
    all_parts = messages[-1]["parts"] if messages else []
    decided = [part.get("toolCallId") for part in all_parts if _is_decided(part)]
    same = [i for i, part in enumerate(all_parts) if part.get("toolCallId") in decided and not _is_decided(part)]
    starts = [i for i, part in enumerate(all_parts) if same and i > same[-1] and part["type"] == "step-start"]
    if not starts:
        return messages
    earlier = {"id": f"{messages[-1]['id']}-earlier", "role": "assistant", "parts": all_parts[: starts[0]]}
    return [*messages[:-1], earlier, {**messages[-1], "parts": all_parts[starts[0] :]}]


# Pydantic AI gives a model only the reason, which would read like the result of the tool.
def _with_denial(fields: Json, key: str) -> Json:
    decision = fields.get(key)
    if not (isinstance(decision, dict) and decision.get("approved") is False):
        return fields
    return {**fields, key: {**decision, "reason": denial_of(decision.get("reason"))}}


def _is_decided(part: Mapping[str, Any]) -> bool:
    return part.get("state") == "approval-responded" and "approval" in part
