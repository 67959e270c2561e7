"""The requests and the messages of AG-UI."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ...errors import InvalidRequestError
from ..format.fields import Json, present
from ..format.input.readable import NO_TEXT, content_of
from ..format.prompts import inline_data_of, is_call, result_of, steps_of
from ..format.request import ChatRequest, Resume, message_of
from ..format.results import name_of

# The response to a request that the log refuses. A stream of AG-UI may begin with this event.
REFUSED_RESUME = {
    "type": "RUN_ERROR",
    "message": "The request does not fit the open interrupts of the chat, or they have their responses already. "
    "Reload the chat. Respond to each open interrupt in resume, and send an approval without a new user message.",
    "code": "interrupts",
}
_MEDIA = ("image", "audio", "video", "document")


def is_ag_ui(body: object) -> bool:
    """Reports whether the body of a request is the input of AG-UI."""
    return isinstance(body, dict) and "threadId" in body and "runId" in body


def request_of(messages: list[Any], resume: object) -> ChatRequest:
    """Returns what an input adds to its chat. The answers of its tab have other IDs and parts than the stored ones."""
    fields = [message for message in messages if isinstance(message, dict)]
    role = messages[-1].get("role") if messages and isinstance(messages[-1], dict) else None
    results = [_result_of(message) for message in fields if message.get("role") == "tool"]
    # An earlier draft of the protocol had an object here, which only the agent can read.
    entries = [*map(_entry_of, resume)] if isinstance(resume, list) else []
    if entries or role in ("assistant", "reasoning", "activity"):
        user_message = next((message_of(one) for one in reversed(fields) if one.get("role") == "user"), None)
        if len({entry["interruptId"] for entry in entries}) < len(entries):
            raise InvalidRequestError("resume has two entries for one interrupt. Send one for each.")
        return ChatRequest(results=results, resume=Resume(entries, user_message, role == "user"))
    return ChatRequest(results=results) if role == "tool" else ChatRequest([message_of(messages[-1])])


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[Json]:
    """Returns the messages of a prompt as those of AG-UI."""
    converted: list[Json] = []
    for message in messages:
        if message["role"] == "assistant":
            for i, step in enumerate(steps_of(message)):
                converted += _of_step(step, f"{message['id']}-step-{i}" if i else message["id"])
        else:
            converted.append({"id": message["id"], "role": message["role"], "content": _content_of(message["parts"])})
    return converted


def _entry_of(value: object) -> Json:
    if isinstance(value, dict) and isinstance(value.get("interruptId"), str):  # noqa: SIM102
        if value.get("status") in ("resolved", "cancelled"):
            return value
    raise InvalidRequestError('An entry of resume is invalid. Give it an interruptId, and "resolved" or "cancelled".')


def _result_of(message: Json) -> Json:
    return {"toolCallId": str(message.get("toolCallId")), "state": "output-available", "output": message.get("content")}


def _of_step(step: list[Json], id: str) -> Iterator[Json]:
    for i, part in enumerate(part for part in step if part["type"] == "reasoning"):
        secret = (part.get("providerMetadata") or {}).get("agUi", {}).get("encryptedValue")
        reasoning = {"id": f"{id}-reasoning-{i}", "role": "reasoning", "content": part.get("text", "")}
        yield present({**reasoning, "encryptedValue": secret})
    text, calls = "".join(part.get("text", "") for part in step if part["type"] == "text"), [*filter(is_call, step)]
    if text or calls:
        functions = [{"id": call["toolCallId"], "type": "function", "function": _function_of(call)} for call in calls]
        yield present({"id": id, "role": "assistant", "content": text or None, "toolCalls": functions or None})
    for call in calls:
        if (content := result_of(call)) is not None:
            result = {"id": f"{id}-{call['toolCallId']}", "role": "tool", "toolCallId": call["toolCallId"]}
            yield present({**result, "content": content, "error": call.get("errorText")})


def _function_of(call: Json) -> Json:
    input = call["input"] if isinstance(call.get("input"), dict | list) else {}
    return {"name": name_of(call), "arguments": json.dumps(input, ensure_ascii=False)}


def _content_of(parts: list[Json]) -> str | list[Json]:
    content = []
    for given in parts:
        [part] = content_of([given]) if given["type"] == "file" and "url" in given else [given]
        if part["type"] == "text" and part.get("text"):
            content.append({"type": "text", "text": part["text"]})
        elif _is_media(part):
            content.append(part)
        elif part["type"] == "file" and "url" in part:
            media_type, url = str(part.get("mediaType")), str(part.get("url"))
            kind, data = media_type.partition("/")[0], inline_data_of(part)
            source = {"type": "data", "value": data} if data else {"value": url}
            source = {"type": "url", **source, "mimeType": media_type}
            content.append({"type": kind if kind in _MEDIA else "document", "source": source})
    return content[0]["text"] if [part["type"] for part in content] == ["text"] else content or NO_TEXT


# The content of Anthropic and the parts of an application can have the same types, with other fields.
def _is_media(part: Json) -> bool:
    source = part.get("source")
    if part["type"] == "binary":
        texts = [part.get(field) for field in ("url", "data", "id", "filename")]
        is_valid = isinstance(part.get("mimeType"), str) and all(isinstance(one, str | None) for one in texts)
        return is_valid and any(texts[:3])
    if part["type"] not in _MEDIA or not isinstance(source, dict) or source.get("type") not in ("data", "url", "file"):
        return False
    has_type = isinstance(source.get("mimeType"), str if source["type"] == "data" else str | None)
    return has_type and isinstance(source.get("value"), str) and source["value"] != ""
