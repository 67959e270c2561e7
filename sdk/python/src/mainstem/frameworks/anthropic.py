"""Converts a chat for a plain client of Anthropic. It needs no package."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .._chats.format.fields import Json
from .._chats.format.input.readable import IMAGE_TYPES, PDF
from .._chats.format.prompts import arguments_of, inline_data_of, result_of, result_parts_of
from .._chats.format.results import name_of
from ._content import blocks_of, calls_of, pieces_of, text_of
from ._signatures import reasoning_of

__all__ = ["prompt_of"]


def prompt_of(messages: Sequence[Mapping[str, Any]]) -> tuple[str, list[Any]]:
    """Returns `system` and `messages` for the Messages API.

    `system` has the texts of the chat's system messages, and can be empty.

    ```python
    from mainstem.frameworks.anthropic import prompt_of

    system, messages = prompt_of(run.messages)
    ```

    With extended thinking, Claude must get its signed thinking blocks back with its calls. Store them with the first
    call of each response, as a list of dicts. This is a whole loop for `format="parts"`. `OPTIONS` has your `model`,
    `max_tokens`, `thinking` and `tools`, and `run_tool` returns a text:

    ```python
    async def model(run):
        system, messages = prompt_of(run.messages)
        while True:
            response = await client.messages.create(
                system=system, messages=messages, **OPTIONS)
            run.finish_reason = response.stop_reason
            blocks = [block.to_dict() for block in response.content]
            yield "".join(block["text"] for block in blocks if block["type"] == "text")
            calls = [block for block in blocks if block["type"] == "tool_use"]
            if not calls or response.stop_reason == "max_tokens":
                return
            thinking = [block for block in blocks if block["type"].endswith("thinking")]
            for call in calls:
                metadata = {"anthropic": {"reasoning": thinking}} if thinking else None
                thinking = []
                yield parts.ToolCall(call["id"], call["name"], call["input"], metadata)
            results = []
            for call in calls:
                text = await run_tool(call["name"], call["input"])
                yield parts.ToolResult(call["id"], text)
                results.append(
                    {"type": "tool_result", "tool_use_id": call["id"], "content": text})
            messages.append({"role": "assistant", "content": blocks})
            messages.append({"role": "user", "content": results})
    ```
    """
    pieces = [*pieces_of(messages)]
    ids = _ids_of([call for _, parts in pieces for call in calls_of(parts)])
    converted: list[Json] = []

    def add(role: str, blocks: list[Json]) -> None:
        if converted and converted[-1]["role"] == role:
            converted[-1]["content"] += blocks
        elif blocks:
            converted.append({"role": role, "content": blocks})

    for role, parts in pieces:
        if role == "user":
            add(role, blocks_of(parts, "text", _file_of))
        elif role == "assistant":
            calls = [{**call, "toolCallId": next(ids)} for call in calls_of(parts)]
            if said := [*blocks_of(parts, "text", _file_of), *map(_call_of, calls)]:
                add(role, [*_thinking_of(parts), *said])
            add("user", [_result_of(call) for call in calls if result_of(call) is not None])
    return "\n\n".join(text_of(parts) for role, parts in pieces if role == "system"), converted


# The API requires distinct IDs of few characters. Those of other providers can have neither property.
def _ids_of(calls: list[Json]) -> Iterator[str]:
    used: set[str] = set()
    for i, call in enumerate(calls):
        id = re.sub(r"[^\w-]", "_", call["toolCallId"], flags=re.ASCII)
        while not id or id in used:
            id += f"_{i}"
        used.add(id)
        yield id


# Only reasoning with its signature may return. The AI SDK has it in the part, and a loop in Python in the first call.
def _thinking_of(step: list[Json]) -> Iterator[Json]:
    yield from reasoning_of(step, "anthropic") or ()
    for part in step:
        metadata = (part.get("providerMetadata") or {}).get("anthropic") or {} if part["type"] == "reasoning" else {}
        if metadata.get("signature"):
            yield {"type": "thinking", "thinking": part.get("text", ""), "signature": metadata["signature"]}
        elif metadata.get("redactedData"):
            yield {"type": "redacted_thinking", "data": metadata["redactedData"]}


def _call_of(call: Json) -> Json:
    return {"type": "tool_use", "id": call["toolCallId"], "name": name_of(call), "input": arguments_of(call)}


def _result_of(call: Json) -> Json:
    parts = result_parts_of(call)
    block = {"type": "tool_result", "tool_use_id": call["toolCallId"]}
    if content := blocks_of(parts, "text", _file_of) if parts else str(result_of(call)).strip() and result_of(call):
        block["content"] = content
    return {**block, "is_error": True} if call["state"] != "output-available" and content else block


def _file_of(file: Json) -> Json | None:
    media_type, data = file.get("mediaType"), inline_data_of(file)
    if media_type not in (*IMAGE_TYPES, PDF):
        return None
    source = {"type": "base64", "media_type": media_type, "data": data} if data else {"type": "url", "url": file["url"]}
    return {"type": "document" if media_type == PDF else "image", "source": source}
