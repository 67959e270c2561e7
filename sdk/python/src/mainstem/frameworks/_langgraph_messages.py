"""Turns the messages of a chat into those of LangChain."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langchain_core.tools.base import TOOL_MESSAGE_BLOCK_TYPES

from .._chats.format.fields import Json, present, type_of
from .._chats.format.input.readable import content_of
from .._chats.format.prompts import arguments_of, is_call, prompt_of, result_of, result_parts_of, steps_of
from .._chats.format.results import name_of
from ._langgraph_answer import INTERRUPT_TOOL, SIGNATURES
from ._signatures import reasoning_of, signature_of


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[BaseMessage]:
    """Returns messages of a chat as those of LangChain."""
    converted: list[BaseMessage] = []
    for message in prompt_of([dict(one) for one in messages]):
        if message["role"] == "assistant":
            for i, step in enumerate(steps_of(message)):
                converted += _of_step(step, f"{message['id']}-step-{i}")
        else:
            kind = HumanMessage if message["role"] == "user" else SystemMessage
            converted.append(kind(_content_of(message["parts"]), id=message["id"]))
    return converted


def response_of(text: str, calls: list[Json], id: str) -> AIMessage:
    tool_calls = [{"id": call["toolCallId"], "name": name_of(call), "args": arguments_of(call)} for call in calls]
    signatures = present({call["toolCallId"]: signature_of(call) for call in calls})
    fields = {"id": id, "tool_calls": tool_calls, "additional_kwargs": present({SIGNATURES: signatures or None})}
    return signed_response_of(text, reasoning_of(calls, "langgraph"), **fields)


def signed_response_of(text: str, reasoning: Any, **fields: Any) -> AIMessage:
    if not reasoning:
        return AIMessage(text, **fields)
    blocks = [*reasoning["blocks"], *([{"type": "text", "text": text}] if text else [])]
    origin = present({"output_version": "v1", "model_provider": reasoning["provider"]})
    return AIMessage(blocks, response_metadata=origin, **fields)


def result_message_of(call: Json, id: str | None = None) -> ToolMessage:
    status = "success" if call["state"] == "output-available" else "error"
    content = blocks_or_text(call.get("output")) if status == "success" else result_of(call)
    return ToolMessage(content, id=id, tool_call_id=call["toolCallId"], name=name_of(call), status=status)


def blocks_or_text(output: Any) -> str | list[Any]:
    """Returns the output of a tool as LangChain gives it to a model. Blocks, such as images, stay blocks."""
    if isinstance(output, list) and output and all(type_of(block) in TOOL_MESSAGE_BLOCK_TYPES for block in output):
        return output
    return str(result_of({"state": "output-available", "output": output}))


def _of_step(step: list[Json], id: str) -> Iterator[BaseMessage]:
    text = "".join(part.get("text", "") for part in step if part["type"] == "text")
    calls = [part for part in step if is_call(part) and name_of(part) != INTERRUPT_TOOL]
    if text or calls:
        yield response_of(text, calls, id)
    for call in calls:
        if result_of(call) is not None:
            message = result_message_of(call, f"{id}-{call['toolCallId']}")
            # The files of another framework must not become a text.
            message.content = _content_of(files) if (files := result_parts_of(call)) else message.content
            yield message


def _content_of(all_parts: list[Json]) -> str | list[Any]:
    blocks = []
    for part in content_of(all_parts):
        if part["type"] == "text":
            blocks.append({"type": "text", "text": part.get("text", "")})
        elif part["type"] == "file":
            media_type, url = str(part.get("mediaType")), str(part.get("url"))
            kind, (prefix, _, data) = media_type.partition("/")[0], url.partition(";base64,")
            source = {"base64": data} if prefix.startswith("data:") and data else {"url": url}
            name = present({"filename": part.get("filename")})
            kind = kind if kind in ("image", "audio", "video") else "file"
            blocks.append({"type": kind, **source, "mime_type": media_type, "extras": name})
    return blocks[0]["text"] if [block["type"] for block in blocks] == ["text"] else blocks
