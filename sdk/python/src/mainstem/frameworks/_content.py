"""What the converters for providers share: the texts and files of a message, and the responses of an answer."""

import base64
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from .._chats.format.fields import Json
from .._chats.format.input.charsets import titled_text
from .._chats.format.input.readable import content_of, unreadable_text
from .._chats.format.messages import settle_earlier_tools
from .._chats.format.prompts import inline_data_of, is_call, prompt_of, steps_of

IMAGE_TYPES = ("image/png", "image/jpeg", "image/gif", "image/webp")
PDF = "application/pdf"
# Browsers give the last two types to Markdown and to CSV.
_TEXT_TYPES = re.compile(r"text/|application/(json|xml|(x-)?csv|octet-stream|vnd\.ms-excel)")
# Pydantic AI gives these to some models of OpenAI as text.
_STRUCTURED_TEXT = re.compile(r"application/(x-)?(xml|yaml|toml)|.*\+(json|xml|yaml)")
# What a provider takes through Pydantic AI, besides images and PDFs.
_FURTHER_TYPES = {
    "anthropic": ("text/plain",),
    "openai": ("text/", "audio/", "application/json", "application/msword", "application/vnd."),
}


def pieces_of(messages: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, list[Json]]]:
    """Returns the role and the parts of each message. An answer has a piece for each response of its model."""
    for message in prompt_of(settle_earlier_tools([dict(one) for one in messages])):
        if message["role"] == "assistant":
            yield from (("assistant", step) for step in steps_of(message))
        else:
            yield message["role"], content_of(message["parts"])


def text_of(parts: list[Json]) -> str:
    return "".join(part.get("text", "") for part in parts if part["type"] == "text")


def calls_of(parts: list[Json]) -> list[Json]:
    return [*filter(is_call, parts)]


def blocks_of(parts: list[Json], text_type: str, block_of: Callable[[Json], Json | None]) -> list[Json]:
    """`block_of` converts a file that the provider takes. Another one would fail each later request of the chat."""
    blocks = []
    for part in parts:
        if part["type"] == "file":
            # A provider cannot load a file by a key of the application.
            block = block_of(part) if re.match(r"[\w+.-]+:", str(part.get("url"))) else None
            blocks.append(block or {"type": text_type, "text": _text_of_file(part)})
        elif part["type"] == "text" and part.get("text", "").strip():
            blocks.append({"type": text_type, "text": part["text"]})
    return blocks


def with_readable_files(message: Json, provider: str) -> Json:
    """Turns the files of a user message that a known provider would reject into texts. It leaves those with a URL."""

    def readable(part: Json) -> Json:
        if part["type"] != "file" or not inline_data_of(part):
            return part
        [part] = content_of([part])
        data = str(inline_data_of(part))
        media_type = part["url"].removeprefix("data:").partition(";")[0]
        if _STRUCTURED_TEXT.fullmatch(media_type):
            part, media_type = {**part, "filename": part.get("filename") or media_type}, "text/plain"
        elif media_type.startswith(_FURTHER_TYPES[provider]) or media_type in (*IMAGE_TYPES, PDF):
            with suppress(ValueError):
                # The framework decodes a text, and knows only UTF-8.
                if not media_type.startswith(("text/", "application/json")) or base64.b64decode(data).decode():
                    return part
        return {"type": "text", "text": _text_of_file({**part, "mediaType": media_type})}

    if message["role"] != "user" or provider not in _FURTHER_TYPES:
        return message
    return {**message, "parts": [*map(readable, message["parts"])]}


def _text_of_file(file: Json) -> str:
    media_type, data = str(file.get("mediaType")), inline_data_of(file)
    if data and _TEXT_TYPES.match(media_type):
        with suppress(ValueError):
            return titled_text(file.get("filename") or media_type, base64.b64decode(data)) or unreadable_text(file)
    return unreadable_text(file)
