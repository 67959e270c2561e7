"""Turns stored messages into those that a model gets."""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from .fields import Json, present, type_of
from .formats import json_or_text
from .messages import deny_earlier_approvals, omit_empty_steps
from .results import OPEN_STATES, with_unknown_outcomes
from .seams import join_seams, without_superseded

DENIED_TEXT = "The user has denied this call."
# What a response of a model can have before its calls.
_BEFORE_CALLS = ("step-start", "text", "reasoning")
# The fields in which the providers, the frameworks and MCP have a file in the output of a tool.
_DATA_FIELDS = ("base64", "data", "blob", "url", "image_url", "file_data", "source", "file", "resource")
_TYPE_FIELDS = ("mediaType", "media_type", "mimeType", "mime_type")
_DATA_URL = re.compile(r"data:([\w.+-]+/[\w.+-]+);base64,", re.ASCII)
# Pydantic AI uses the alphabet for URLs.
_BASE64 = re.compile(r"[\w+/-]+={0,2}", re.ASCII)
_DEPTH_MAX = 8


def prompt_of(messages: list[Json]) -> list[Json]:
    """Gives each earlier call a result, and turns each user message that has steered an answer into a message."""
    messages = [with_unknown_outcomes(without_superseded(join_seams(message))) for message in messages]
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


def result_parts_of(call: Json) -> list[Json] | None:
    """Returns a result that contains files as texts and files, or else None. As a text, a file would fill the prompt.

    It takes only the files whose data is in the result, so a provider never fetches a URL that a browser has named.
    """
    output = call.get("output") if call.get("state") == "output-available" else None
    output = json_or_text(output) if isinstance(output, str) and output[:1] in ("[", "{") else output
    files: list[Json] = []

    def without_files(value: Any, depth: int) -> Any:
        if file := _file_of(value):
            files.append(file)
            return f"[File {len(files)}]"
        if isinstance(value, list) and depth < _DEPTH_MAX:
            return [without_files(one, depth + 1) for one in value]
        if isinstance(value, dict) and depth < _DEPTH_MAX:
            return {key: without_files(one, depth + 1) for key, one in value.items()}
        return value

    blocks = [_file_of(one) or _text_of(one) for one in (output if isinstance(output, list) else [output])]
    if all(blocks):
        parts = [block for block in blocks if block]
        return parts if any(part["type"] == "file" for part in parts) else None
    rest = without_files(output, 0)
    return [{"type": "text", "text": json.dumps(rest, ensure_ascii=False)}, *files] if files else None


def inline_data_of(file: Json) -> str | None:
    """Returns the Base64 of a file that has a data URL."""
    prefix, _, data = str(file.get("url")).partition(";base64,")
    return data if prefix.startswith("data:") and data else None


def denial_of(reason: str | None) -> str:
    return f"{DENIED_TEXT} {reason}" if reason else DENIED_TEXT


def _text_of(value: Any) -> Json | None:
    text = value.get("text") if type_of(value) in ("text", "input_text") else value
    return {"type": "text", "text": text} if isinstance(text, str) else None


# A block has a `type` or a `kind`. In any other object, the further fields are for the model, so only data is a file.
def _file_of(value: Any, media_type: object = None, depth: int = 0) -> Json | None:
    if isinstance(value, str):
        if url := _DATA_URL.match(value):
            media_type, value = url[1], value[url.end() :]
        prefix = f"data:{media_type};base64,"
        if not (_DATA_URL.fullmatch(prefix) and len(value) % 4 == 0 and _BASE64.fullmatch(value)):
            return None
        return {"type": "file", "mediaType": media_type, "url": prefix + value.replace("-", "+").replace("_", "/")}
    if not isinstance(value, dict) or depth > 2:
        return None
    media_type = next((value[field] for field in _TYPE_FIELDS if field in value), media_type)
    if not (depth or {"type", "kind"} & value.keys() or value.keys() <= {*_DATA_FIELDS, *_TYPE_FIELDS, "filename"}):
        return None
    for field in _DATA_FIELDS if value.get("type") != "text" else ():
        if file := _file_of(value.get(field), media_type, depth + 1):
            return {**file, **present({"filename": value.get("filename")})}
    return None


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
