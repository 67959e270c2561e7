"""Builds the `message_history` of Pydantic AI from its own messages, and converts the steps that have none.

The own messages of a step are its response, and the requests that follow it. A request has a reference in place of
each part that belongs to a result, because the results are stored as they arrive. A result has no `content` if
that equals the output of its call. An edit of the history can precede a response.

The result of a denied call says that the user has denied it. The user's reason alone would read like a result of the
tool. The next turn gets the finished steps of a failed answer, because their tools have run.

If a crash cuts a step, a call of this step that is hidden from the browser gets the error for an unknown outcome.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from pydantic_ai import ModelMessage, ModelRequest, ModelResponse, ToolCallPart, ToolReturnPart

from ..._chats.format.fields import Json
from ..._chats.format.results import OPEN_STATES, tools_of
from ..._chats.run.taken import INTERRUPTED_TEXT
from .._content import text_of
from .._loop import Step
from .edits import edited
from .stored import load, load_parts

Convert = Callable[[list[Json]], list[ModelMessage]]

FINAL_RESULT = "Final result processed."


@dataclass
class History:
    messages: list[ModelMessage] = field(default_factory=list)
    of_run: list[ModelMessage] = field(default_factory=list)
    """The messages that the earlier attempts of the run have added."""
    unplaced: list[Any] = field(default_factory=list)
    """The parts at the end that no stored request has."""
    results: dict[str, list[Any]] = field(default_factory=dict)
    """For each call of the last step, the parts for which a reference can stand."""


def can_load(step: Step) -> bool:
    """Raises an error if this version of Pydantic AI rejects the own messages of a step."""
    for stored in step.own or ():
        for message in stored["messages"] if stored["kind"] == "edit" else [stored]:
            if isinstance(message, dict):
                load({**message, "parts": [part for part in message["parts"] if isinstance(part, dict)]})
    _results_of(step)
    return True


def is_as_shown(step: Step) -> bool:
    """Reports whether Pydantic AI has kept the text that the browser shows, and has not edited the history."""
    own = step.own or []
    parts = [part for stored in own if stored["kind"] == "response" for part in stored["parts"]]
    text = "".join(part["content"] for part in parts if part["part_kind"] == "text")
    return text == text_of(step.message["parts"]) and all(stored["kind"] != "edit" for stored in own)


def has_secret(stored: Json) -> bool:
    """The browser gets no metadata, no edit, and of a request only the outputs of its calls."""
    if stored.get("kind") == "edit":
        return any(isinstance(one, dict) for one in stored["messages"])
    parts = [part for part in stored["parts"] if isinstance(part, dict)]
    unshown = parts[1:] if stored.get("is_shown") else parts
    has_content = any(part["content"] != FINAL_RESULT for part in unshown if "content" in part)
    return (has_content and stored.get("kind") != "response") or any(one.get("metadata") for one in (stored, *parts))


def history_of(
    first: Sequence[ModelMessage], steps: list[Step], convert: Convert, reopened: list[str], decided: list[str]
) -> History:
    """The calls `reopened` and `decided` of the last response have no result. It omits each other open call."""
    history, foreign = History([*first]), list[Json]()
    steps = _with_open_calls(steps, reopened)
    for step, following in zip(steps, [*steps[1:], None], strict=False):
        if step.own is None:
            foreign.append(step.message)
            if following and following.own is None and following.is_of_run == step.is_of_run:
                continue
            added, foreign = convert(foreign), []
            history.unplaced, history.results = [], {}
        else:
            added = _messages_of(step, history, convert, () if following else [*reopened, *decided])
        history.messages += added
        history.of_run += added if step.is_of_run else ()
    return history


def in_order_of_calls(parts: Sequence[Any], response: ModelResponse) -> list[Any]:
    """Sorts the parts of a request as Pydantic AI does: the results first, in the order of their calls."""
    places = {call.tool_call_id: i for i, call in enumerate(response.tool_calls)}
    return sorted(parts, key=lambda part: places.get(getattr(part, "tool_call_id", ""), len(places)))


def _messages_of(step: Step, history: History, convert: Convert, open_ids: Collection[str]) -> list[ModelMessage]:
    calls = {call["toolCallId"]: call for call in tools_of(step.message) if not call.get("providerExecuted")}
    results = {id: parts for id, parts in _results_of(step).items() if id in calls}
    for id, call in calls.items():
        if id not in results and call.get("state") not in OPEN_STATES:
            converted = convert([{**step.message, "parts": [call]}])
            results[id] = [part for one in converted if isinstance(one, ModelRequest) for part in one.parts]
    history.results, left = results, {(id, i): part for id in calls for i, part in enumerate(results.get(id, ()))}
    messages: list[ModelMessage] = []

    # Each call needs a result before the next response.
    def complete() -> None:
        index = max((i for i, one in enumerate(messages) if isinstance(one, ModelResponse)), default=-1)
        if not isinstance(response := messages[index] if messages else None, ModelResponse):
            return
        parts = [*left.values()]
        left.clear()
        answered = _answered([*parts, *(part for one in messages[index + 1 :] for part in one.parts)])
        lacking = [call for call in response.tool_calls if call.tool_call_id not in {*answered, *open_ids}]
        # The answer has no trace of a hidden call, so it can have started.
        parts += [_unknown(call) for call in lacking if call.tool_call_id not in calls]
        omitted = [call for call in lacking if call.tool_call_id in calls]
        messages[index] = replace(response, parts=[part for part in response.parts if part not in omitted])
        history.unplaced = in_order_of_calls(parts, response)
        messages.extend([ModelRequest(history.unplaced)] if parts else ())

    for stored in step.own or ():
        if stored["kind"] == "edit":
            complete()
            history.of_run += messages if step.is_of_run else ()
            history.messages = edited([*history.messages, *messages], stored)
            messages.clear()
            continue
        if stored["kind"] == "response":
            complete()
            messages.append(load(stored))
            continue
        parts = [
            left.pop(tuple(one), None) if isinstance(one, list) else load_parts([one])[0] for one in stored["parts"]
        ]
        request = load({**stored, "parts": []})
        messages += [replace(request, parts=[part for part in parts if part])] if any(parts) else []
    complete()
    return messages


def _results_of(step: Step) -> dict[str, list[Any]]:
    calls, results = {call["toolCallId"]: call for call in tools_of(step.message)}, {}
    for id, [stored] in step.results.items():
        first, *rest = stored["parts"]
        results[id] = load_parts([{"content": calls[id].get("output"), **first}, *rest])
    return results


def _answered(parts: list[Any]) -> set[str]:
    return {part.tool_call_id for part in parts if part.part_kind in ("tool-return", "retry-prompt")}


def _unknown(call: ToolCallPart) -> ToolReturnPart:
    return ToolReturnPart(call.tool_name, INTERRUPTED_TEXT, call.tool_call_id, outcome="failed")


# Returns the steps with these interrupted calls as they were before they started. Their step becomes the last one.
# A call keeps its approval, and gets none: the attempt can have ended before the request for one was stored.
def _with_open_calls(steps: list[Step], ids: Collection[str]) -> list[Step]:
    for index in reversed(range(len(steps) if ids else 0)):
        step = steps[index]
        if not (calls := {call["toolCallId"]: call for call in tools_of(step.message) if call["toolCallId"] in ids}):
            continue
        parts = [_reopened(one) if id(one) in map(id, calls.values()) else one for one in step.message["parts"]]
        return [*steps[:index], *steps[index + 1 :], replace(step, message={**step.message, "parts": parts})]
    return steps


def _reopened(call: Json) -> Json:
    state = "approval-responded" if "approval" in call else "input-available"
    return {**{key: call[key] for key in call if key != "errorText"}, "state": state}
