"""Runs an agent of Pydantic AI through the framework's own adapters."""

import json
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from typing import Any

from pydantic import TypeAdapter, ValidationError
from pydantic_ai import AgentRunResultEvent, ModelMessage, ModelRequest
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.messages import sanitize_messages
from pydantic_ai.ui import UIAdapter
from pydantic_ai.ui.vercel_ai import VercelAIAdapter
from pydantic_ai.ui.vercel_ai.request_types import SubmitMessage, UIMessage, UIMessagePart

from .. import ModelRun
from .._chats.format.fields import Json
from .._chats.format.input.readable import content_of
from .._chats.format.prompts import denial_of, inline_data_of, prompt_of, result_parts_of
from .._chats.format.seams import seam_of
from .._chats.routes import ag_ui
from .._chats.routes.ag_ui import is_ag_ui
from .._messages import encode
from ..errors import InvalidRequestError
from ._attempts import is_of_answer, reopen, repeated_ids
from ._loop import Loop, join_steps
from ._pydantic_ai.edits import without_edits
from ._pydantic_ai.history import can_load, has_secret, history_of, is_as_shown
from ._pydantic_ai.steps import Steps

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
    """Runs an agent of Pydantic AI for `format="ai-sdk"`, through the framework's `VercelAIAdapter`.

    Further keyword arguments, such as `deps` or `model_settings`, go to the adapter's `run_stream_native`, and so to
    the run of the agent.

    ```python
    def model(run):
        return pydantic_ai.stream(agent, run, deps=run.data["user"])
    ```

    What a history processor changes lasts until the end of its answer, so the processor gets the whole chat in each
    turn. A later attempt lacks this change if it makes the history longer.

    In a [run that continues](#runs-that-continue), a `usage` that you pass counts only the current attempt, so you
    can bill it in each one. The usage limits cover all attempts.

    Args:
        idempotent: The names of the tools that are safe to run twice. The next attempt repeats an
            [interrupted call](chat-behaviour.md#interrupted-tools) of such a tool with the same ID.
            [Agents in a run that continues](#agents-in-a-run-that-continues) has the limits.
    """

    def adapter_of(messages: list[Any]) -> UIAdapter:
        input = SubmitMessage(id=run.name, messages=_ui_messages(messages))
        return VercelAIAdapter(agent, input, sdk_version=_SDK_VERSION)

    return _stream(adapter_of, run, idempotent, options)


def stream_ag_ui(
    agent: AbstractAgent[Any, Any], run: ModelRun, *, idempotent: Collection[str] = (), **options: Any
) -> AsyncGenerator[Any, None]:
    """The same as `pydantic_ai.stream`, for `format="ag-ui"`.

    The agent also gets the tools and the state that the browser has sent.

    ```python
    def model(run):
        return pydantic_ai.stream_ag_ui(agent, run)
    ```

    A browser responds to the *interrupts* of AG-UI, such as approval requests, in the field `resume` of its next
    request. Each interrupt accepts one response. The browser gets `RUN_ERROR` with the code `interrupts`, and the
    chat does not change, if a request:

    - has responses only for interrupts that are not open;
    - lacks the response to an open interrupt, or a field that its `responseSchema` requires;
    - resolves an interrupt after its `expiresAt`;
    - approves a call, and also has a new user message.

    After a reload, the browser finds the open interrupts in the last message of the history. Each is either the
    `approval.id` of a call, or a part with the type `data-interrupt`.

    When an attempt of a [run that continues](#runs-that-continue) ends, the response breaks, or ends with
    `RUN_ERROR` and the code `continued`. The client must then reconnect with a POST to `API/ID/stream`, and gets
    the answer from its start. Each attempt begins with the `state` of the request.

    Args:
        idempotent: As in [`pydantic_ai.stream`](#pydantic_aistream).
    """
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

    return _stream(adapter_of, run, idempotent, options)


def _stream(
    adapter_of: Callable[[list[Any]], UIAdapter], run: ModelRun, idempotent: Collection[str], options: dict[str, Any]
) -> AsyncGenerator[Any, None]:
    loop = Loop(run, "pydantic-ai", has_secret, starts_tools=True)
    return loop.watch(_events_of(adapter_of, run, loop, repeated_ids(run, idempotent), options))


async def _events_of(
    adapter_of: Callable[[list[Any]], UIAdapter],
    run: ModelRun,
    loop: Loop,
    repeated: list[str],
    options: dict[str, Any],
) -> AsyncGenerator[Any, None]:
    # The adapter would take its own messages for those of a browser, so it gets none.
    adapter, errors = adapter_of([]), list[Exception]()
    steps, options = await _continue(adapter_of, run, loop, repeated, options)
    steps.steer = lambda messages: adapter.sanitize_messages(messages_of(messages))
    steps.value_of_result = partial(_result_of, adapter)
    options["capabilities"] = [*(options.get("capabilities") or ()), *steps.hooks()]
    native, announced = steps.events(adapter.run_stream_native(**options)), {*repeated}
    async with aclosing(adapter.transform_stream(_noting_end(native, run, errors))) as events:
        async for event in events:
            id, is_call = getattr(event, "tool_call_id", ""), event.type == "tool-input-available"
            # The answer has a repeated or an announced call already. A later call can have the same ID.
            is_known = is_call and id in announced
            announced.add(id) if is_call and steps.is_announcing else announced.discard(id)
            if event.type in ("tool-output-available", "TOOL_CALL_RESULT"):
                steps.last_output = (id, event.output if hasattr(event, "output") else event.content)
            # The adapter turns an exception into events for the tab. A job needs it for its retry.
            if not (errors or is_known):
                yield event
    if errors:
        raise errors[0]


# Returns the options with the history, the decisions and the usage so far.
async def _continue(
    adapter_of: Callable[[list[Any]], UIAdapter],
    run: ModelRun,
    loop: Loop,
    repeated: list[str],
    options: dict[str, Any],
) -> tuple[Steps, dict[str, Any]]:
    stored_steps = await loop.history(can_take=can_load)
    # A history processor can count on the whole chat in each turn, without its own earlier changes.
    stored_steps = [step if is_of_answer(run, step.message) else without_edits(step) for step in stored_steps]
    stored_steps = join_steps(stored_steps, is_as_shown)
    decisions = options.get("deferred_tool_results") or adapter_of(await reopen(run, repeated)).deferred_tool_results
    decided = [*decisions.approvals, *decisions.calls] if decisions else []

    def convert(messages: list[Json]) -> list[ModelMessage]:
        return _checked(adapter_of(messages), [*repeated, *decided])

    first = options.get("message_history") or []
    steps = Steps(run, loop, history_of(first, stored_steps, convert, repeated, decided), stored_steps)
    # The system prompts of the agent replace those at the beginning of the first request.
    history = [*([] if first else [ModelRequest([])]), *steps.messages_for(repeated, decided)]
    return steps, steps.with_usage({**options, "message_history": history, "deferred_tool_results": decisions})


# A browser can have named a file in its message, or in the result of its tool. It stores no system note or reasoning.
def _checked(adapter: UIAdapter, open_ids: list[str]) -> list[ModelMessage]:
    messages = [replace(one, metadata=_without_reserved(one.metadata)) for one in adapter.messages]
    return [*sanitize_messages(messages, max_authority="operator", resolved_tool_call_ids=open_ids)]


# The adapter notes the ID of each message there, and `sanitize_messages` would warn of it.
def _without_reserved(metadata: Json | None) -> Json | None:
    return {key: value for key, value in (metadata or {}).items() if key != "__pydantic_ai__"} or None


def _result_of(adapter: UIAdapter, call_id: str, output: object) -> Json:
    if isinstance(adapter, VercelAIAdapter):
        return {"type": "tool-output-available", "toolCallId": call_id, "output": output}
    content = output if isinstance(output, str) else json.dumps(output)
    return {"type": "TOOL_CALL_RESULT", "messageId": f"{call_id}-result", "toolCallId": call_id, "content": content}


async def _noting_end(events: AsyncIterator[Any], run: ModelRun, errors: list[Exception]) -> AsyncGenerator[Any, None]:
    try:
        async with aclosing(events):  # type: ignore[type-var]
            async for event in events:
                if isinstance(event, AgentRunResultEvent):
                    run.finish_reason = event.result.response.finish_reason
                yield event
    except Exception as error:
        errors.append(error)
        raise


# Pydantic AI rejects the fields and parts that it does not know, such as those of a later version of the AI SDK.
def _ui_messages(messages: Sequence[Mapping[str, Any]]) -> list[UIMessage]:
    converted = []
    for message in _with_decisions_apart([*map(_without_item_ids, prompt_of([dict(one) for one in messages]))]):
        parts = []
        is_user = message["role"] == "user"
        for part in [{**one, "state": None} for one in content_of(message["parts"])] if is_user else message["parts"]:
            with suppress(ValidationError):
                parts.append(_PART.validate_python(_with_files(_with_denial(part, "approval")), extra="ignore"))
        converted.append(
            UIMessage(id=message["id"], role=message["role"], metadata=message.get("metadata"), parts=parts)
        )
    return converted


# The Responses API accepts reasoning only together with the item that followed it, which a joined text has replaced.
def _without_item_ids(message: Json) -> Json:
    parts = message["parts"]
    reasoning = (part.get("providerMetadata") for part in parts if part["type"] == "reasoning")
    if "joined" not in map(seam_of, parts) or not any(b'"id":"rs_' in encode(one) for one in reasoning):
        return message
    plain = dict.fromkeys(("providerMetadata", "callProviderMetadata"))
    return {**message, "parts": [part | plain for part in parts if part["type"] != "reasoning"]}


# Pydantic AI knows only its own form of a file in a result, and would give a model any other as a text.
def _with_files(part: Json) -> Json:
    content = result_parts_of(part)
    if not content or (not isinstance(part["output"], str) and b'"kind":"binary"' in encode(part["output"])):
        return part
    output = [
        one.get("text", {"kind": "binary", "data": inline_data_of(one), "media_type": one.get("mediaType")})
        for one in content
    ]
    return {**part, "output": output}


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
