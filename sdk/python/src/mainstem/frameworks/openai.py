"""Converts a chat for a plain client of OpenAI, or of a provider with the same API. It needs no package."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .._chats.format.fields import Json
from .._chats.format.input.readable import IMAGE_TYPES, PDF
from .._chats.format.prompts import arguments_of, inline_data_of, result_of, result_parts_of
from .._chats.format.results import name_of
from ._content import blocks_of, calls_of, pieces_of, text_of
from ._signatures import signature_of

__all__ = ["input_of", "messages_of"]


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[Any]:
    """Returns `messages` for Chat Completions, which many other providers also serve.

    A result can have only text there, so the files of a tool follow it in a user message.

    ```python
    from mainstem.frameworks.openai import messages_of

    await client.chat.completions.create(model="gpt-5", messages=messages_of(run.messages))
    ```
    """
    converted: list[Json] = []
    for role, parts in pieces_of(messages):
        if role == "assistant":
            converted += _messages_of_step(parts)
        else:
            content = _short(blocks_of(parts, "text", _chat_file_of if role == "user" else lambda _: None))
            converted.append({"role": role, "content": content})
    return converted


def input_of(messages: Sequence[Mapping[str, Any]]) -> list[Any]:
    """Returns `input` for the Responses API. It has no reasoning items.

    ```python
    from mainstem.frameworks.openai import input_of

    await client.responses.create(model="gpt-5", input=input_of(run.messages))
    ```
    """
    items: list[Json] = []
    for role, parts in pieces_of(messages):
        if role == "assistant":
            items += [{"role": role, "content": text}] if (text := text_of(parts)) else []
            items += map(call_item_of, calls_of(parts))
            items += filter(None, map(result_item_of, calls_of(parts)))
        else:
            items.append({"role": role, "content": _short(blocks_of(parts, "input_text", _input_file_of))})
    return items


def call_item_of(call: Json) -> Json:
    return {"type": "function_call", "call_id": call["toolCallId"], **_function_of(call)}


def result_item_of(call: Json) -> Json | None:
    parts = result_parts_of(call)
    output = blocks_of(parts, "input_text", _output_file_of) if parts else result_of(call)
    # The Agents SDK has this order, and a model reads it in the transcript of a handoff.
    return None if output is None else {"call_id": call["toolCallId"], "output": output, "type": "function_call_output"}


# A result has only text, so its files follow in a user message. No such message may precede the result of an open call.
def _messages_of_step(step: list[Json]) -> Iterator[Json]:
    text, calls = text_of(step), calls_of(step)
    if text or calls:
        yield {
            "role": "assistant",
            "content": text or None,
            **({"tool_calls": [*map(_call_of, calls)]} if calls else {}),
        }
    files: list[Json] = []
    is_whole = all(result_of(call) is not None for call in calls)
    for call in calls:
        id, parts = call["toolCallId"], result_parts_of(call) or []
        blocks = blocks_of(parts, "text", _chat_file_of if is_whole else lambda _: None)
        texts = [block.get("text", "[The next user message has this file.]") for block in blocks]
        if own := [block for block in blocks if block["type"] != "text"]:
            files += [{"type": "text", "text": f"The files in the result of the call {id}:"}, *own]
        if (content := "\n".join(texts) or result_of(call)) is not None:
            yield {"role": "tool", "tool_call_id": id, "content": content}
    if files:
        yield {"role": "user", "content": files}


def _call_of(call: Json) -> Json:
    fields = {"id": call["toolCallId"], "type": "function", "function": _function_of(call)}
    signature = signature_of(call)
    return {**fields, "extra_content": {"google": {"thought_signature": signature}}} if signature else fields


def _function_of(call: Json) -> Json:
    return {"name": name_of(call), "arguments": json.dumps(arguments_of(call), ensure_ascii=False)}


def _chat_file_of(file: Json) -> Json | None:
    if file.get("mediaType") in IMAGE_TYPES:
        return {"type": "image_url", "image_url": {"url": file["url"]}}
    is_pdf = file.get("mediaType") == PDF and inline_data_of(file)
    return {"type": "file", "file": _inline_pdf_of(file)} if is_pdf else None


def _input_file_of(file: Json) -> Json | None:
    block = _output_file_of(file)
    return {**block, "detail": "auto"} if block and block["type"] == "input_image" else block


def _output_file_of(file: Json) -> Json | None:
    if file.get("mediaType") in IMAGE_TYPES:
        return {"type": "input_image", "image_url": file["url"]}
    if file.get("mediaType") != PDF:
        return None
    return {"type": "input_file", **(_inline_pdf_of(file) if inline_data_of(file) else {"file_url": file["url"]})}


def _inline_pdf_of(file: Json) -> Json:
    return {"file_data": file["url"], "filename": file.get("filename") or "file.pdf"}


def _short(blocks: list[Json]) -> str | list[Json]:
    return blocks[0]["text"] if len(blocks) == 1 and "text" in blocks[0] else blocks or ""
