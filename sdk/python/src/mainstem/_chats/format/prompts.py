"""Turns stored messages into those that a model gets."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from .fields import Json, type_of
from .messages import deny_earlier_approvals, omit_empty_steps
from .results import OPEN_STATES

DENIED_TEXT = "The user has denied this call."
# What a response of a model can have before its calls.
_BEFORE_CALLS = ("step-start", "text", "reasoning")


def prompt_of(messages: list[Json]) -> list[Json]:
    """Gives each earlier call a result, and turns each user message that has steered an answer into a message."""
    return [piece for message in omit_empty_steps(deny_earlier_approvals(messages)) for piece in _split(message)]


def has_steering(messages: list[Json]) -> bool:
    return any(part["type"] == "steering-message" for message in messages for part in message["parts"])


def steps_of(message: Mapping[str, Any]) -> Iterator[list[Json]]:
    """Returns the parts of each response of the model in an answer. The results of its calls follow a response."""
    has_starts = any(part["type"] == "step-start" for part in message["parts"])
    step: list[Json] = []
    for part in message["parts"]:
        # AG-UI marks no steps.
        follows_call = part["type"] in ("text", "reasoning") and bool(step) and "toolCallId" in step[-1]
        if step and (part["type"] == "step-start" if has_starts else follows_call):
            yield step
            step = []
        if part["type"] in ("text", "reasoning") or is_call(part):
            step.append(part)
    if step:
        yield step


def is_call(part: Mapping[str, Any]) -> bool:
    """Reports whether a part is a complete call of a tool. Only its provider can read a call that it has run itself."""
    return "toolCallId" in part and part.get("state") != "input-streaming" and not part.get("providerExecuted")


def arguments_of(call: Json) -> Json:
    """Returns the input of a call. Providers reject any other value than an object."""
    return call["input"] if isinstance(call.get("input"), dict) else {}


def result_of(call: Json) -> str | None:
    """Returns the result of a call as a text, or None if the call is open."""
    if call.get("state") == "output-denied":
        return denial_of((call.get("approval") or {}).get("reason"))
    if call.get("state") == "output-error":
        return str(call.get("errorText"))
    if call.get("state") != "output-available":
        return None
    output = call.get("output")
    return output if isinstance(output, str) else json.dumps(output, ensure_ascii=False)


def denial_of(reason: str | None) -> str:
    return f"{DENIED_TEXT} {reason}" if reason else DENIED_TEXT


def _split(message: Json) -> list[Json]:
    user_messages = [part for part in message["parts"] if _is_user_message(part)]
    if message["role"] != "assistant" or not has_steering([message]):
        return [message]
    pieces: list[Json] = []
    for part in _with_open_calls_last(message["parts"]):
        if _is_user_message(part):
            pieces.append({"id": part["id"], "role": "user", "parts": part["parts"]})
        elif part["type"] != "steering-message" and not _repeats(part, user_messages):
            if not pieces or pieces[-1]["role"] == "user":
                pieces.append({"id": f"{message['id']}-{len(pieces)}", "role": "assistant", "parts": []})
            pieces[-1]["parts"].append(part)
    pieces = [piece for piece in pieces if any(part["type"] != "step-start" for part in piece["parts"])]
    # A run continues the last piece, so this one is the answer.
    for piece in [piece for piece in pieces if piece["role"] == "assistant"][-1:]:
        piece.update({**message, "parts": piece["parts"]})
    return pieces


# A tool can take a user message while another call of its step waits for an approval. Frameworks look for such a call
# only in the last message.
def _with_open_calls_last(parts: list[Json]) -> list[Json]:
    first = next((i for i, part in enumerate(parts) if part.get("state") in OPEN_STATES), None)
    if first is None:
        return parts
    while first and "toolCallId" in parts[first - 1]:
        first -= 1
    while first and parts[first]["type"] != "step-start" and parts[first - 1]["type"] in _BEFORE_CALLS:
        first -= 1
    return [*parts[:first], *sorted(parts[first:], key=lambda part: not _is_user_message(part))]


def _is_user_message(part: Json) -> bool:
    parts = part.get("parts") if part["type"] == "steering-message" else None
    return isinstance(part.get("id"), str) and isinstance(parts, list) and all(map(type_of, parts))


# Pydantic AI reports a user message that it has taken in a part of its own, and would give it to the model again.
def _repeats(part: Json, user_messages: list[Json]) -> bool:
    if part["type"] != "data-enqueued-messages":
        return False
    try:
        taken = {text for message in part["data"]["messages"] for text in _texts_of(message)}
    except (LookupError, TypeError):
        return False
    return taken <= {text for user_message in user_messages for text in _texts_of(user_message)}


def _texts_of(message: Json) -> list[str]:
    return [str(part.get("text")) for part in message["parts"] if type_of(part) == "text"]
