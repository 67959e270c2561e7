"""Runs an agent of Pydantic AI through the framework's own adapters."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_ai import ModelMessage, RunContext
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.capabilities import Hooks
from pydantic_ai.ui import UIAdapter
from pydantic_ai.ui.vercel_ai import VercelAIAdapter
from pydantic_ai.ui.vercel_ai.request_types import SubmitMessage, UIMessage, UIMessagePart

from .. import ModelRun
from .._chats import ag_ui
from .._chats.events import is_ag_ui
from .._chats.log import Json
from .._chats.prompts import denial_of, prompt_of
from ..errors import InvalidRequestError
from ._retries import earlier_results

__all__ = ["messages_of", "stream", "stream_ag_ui"]

_PART: TypeAdapter[UIMessagePart] = TypeAdapter(UIMessagePart)
# The adapter sends approvals from this version of the AI SDK on.
_SDK_VERSION = 6


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[ModelMessage]:
    """Returns messages of a chat as the argument `message_history`."""
    converted: list[ModelMessage] = VercelAIAdapter.load_messages(_ui_messages(messages))
    return converted


def stream(agent: AbstractAgent[Any, Any], run: ModelRun, **options: Any) -> AsyncGenerator[Any, None]:
    """Runs an agent for `format="ai-sdk"`. The options, such as `deps`, go to `run_stream_native` of its adapter."""

    def adapter_of(messages: list[Any]) -> UIAdapter:
        input = SubmitMessage(id=run.name, messages=_ui_messages(messages))
        return VercelAIAdapter(agent, input, sdk_version=_SDK_VERSION)

    return _events_of(adapter_of, run, options)


def stream_ag_ui(agent: AbstractAgent[Any, Any], run: ModelRun, **options: Any) -> AsyncGenerator[Any, None]:
    """Like `stream`, for `format="ag-ui"`. The agent also gets the tools and the state of the page."""
    from ag_ui.core import RunAgentInput
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    if not is_ag_ui(run.body):
        raise InvalidRequestError("The question is no input of AG-UI. Pass the body of the request, or use stream.")

    def adapter_of(messages: list[Any]) -> UIAdapter:
        # Only a call that the log has with a decision may run.
        decided = [part["approval"].get("id") for part in messages[-1]["parts"] if _is_decided(part)]
        entries = run.body["resume"] if isinstance(run.body.get("resume"), list) else []
        resume = [_with_denial(entry, "payload") for entry in entries if entry["interruptId"] in decided]
        input = {**run.body, "messages": ag_ui.messages_of(messages), "resume": resume or None}
        return AGUIAdapter(agent, RunAgentInput.model_validate(input))

    return _events_of(adapter_of, run, options)


async def _events_of(
    adapter_of: Callable[[list[Any]], UIAdapter], run: ModelRun, options: dict[str, Any]
) -> AsyncGenerator[Any, None]:
    messages, results = await earlier_results(run)
    adapter = adapter_of(messages)
    hooks = Hooks()

    async def steer(context: RunContext[Any], request: Any) -> Any:
        for message in adapter.sanitize_messages(messages_of(await run.steering())):
            context.enqueue(*message.parts)
        return request

    hooks.on.before_model_request(steer)
    native = adapter.run_stream_native(**{**options, "capabilities": [*(options.get("capabilities") or ()), hooks]})
    errors: list[Exception] = []
    async with aclosing(adapter.transform_stream(_noting_errors(native, errors))) as events:
        async for event in events:
            # The adapter turns an exception into events for the page. A job needs it for its retry.
            if not errors:
                yield event
            # A run of AG-UI must begin with RUN_STARTED.
            while results:
                yield results.pop(0)
    if errors:
        raise errors[0]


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
    for message in prompt_of([dict(one) for one in messages]):
        parts = []
        for part in message["parts"]:
            with suppress(ValidationError):
                parts.append(_PART.validate_python(_with_denial(part, "approval"), extra="ignore"))
        converted.append(
            UIMessage(id=message["id"], role=message["role"], metadata=message.get("metadata"), parts=parts)
        )
    return converted


# Pydantic AI gives a model only the reason, which would read like the result of the tool.
def _with_denial(fields: Json, key: str) -> Json:
    decision = fields.get(key)
    if not (isinstance(decision, dict) and decision.get("approved") is False):
        return fields
    return {**fields, key: {**decision, "reason": denial_of(decision.get("reason"))}}


def _is_decided(part: Mapping[str, Any]) -> bool:
    return part.get("state") == "approval-responded" and "approval" in part
