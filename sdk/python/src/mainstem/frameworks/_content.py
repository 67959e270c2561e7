"""What the converters for providers share: the texts and files of a message, and the responses of an answer."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from .._chats.format.fields import Json
from .._chats.format.input.readable import content_of, text_of_file
from .._chats.format.messages import settle_earlier_tools
from .._chats.format.prompts import is_call, prompt_of, steps_of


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
            blocks.append(block or {"type": text_type, "text": text_of_file(part)})
        elif part["type"] == "text" and part.get("text", "").strip():
            blocks.append({"type": text_type, "text": part["text"]})
    return blocks
