"""The file parts that refer to a file of their chat. The log has a reference, and a tab a URL of its application."""

import re
from collections.abc import Callable, Iterable

from .fields import Json

# The parameter of the routes for files. An application can have one of its own with the name `file`.
FILE_PARAMETER = "mainstem-file"
# The types of the parts and chunks that have the URL of a file.
FILE_TYPES = ("file", "reasoning-file")
_FILE_URL = re.compile(r"mainstem-file:([0-9a-f]{64})|(?!data:)[^#]*[?&]mainstem-file=([0-9a-f]{64})")


def reference_of(hash: str) -> str:
    return f"mainstem-file:{hash}"


def hash_of(url: object) -> str | None:
    """Returns the hash in a reference or in a URL of `show_files`, and None for all other URLs."""
    match = _FILE_URL.fullmatch(url) if isinstance(url, str) else None
    return match[1] or match[2] if match else None


def show_files(message: Json, stream_url: str) -> Json:
    """Returns the message with URLs that a tab can load. `stream_url` is `API/ID/stream`, and can have a query."""
    start = f"{stream_url}{'&' if '?' in stream_url else '?'}{FILE_PARAMETER}="
    return replace_files(message, lambda part, hash: {**part, "url": start + hash})


def refer_to_files(message: Json) -> Json:
    """Returns the message with the references that the log has."""
    return replace_files(message, lambda part, hash: {**part, "url": reference_of(hash)})


def files_of(messages: Iterable[Json]) -> list[tuple[Json, str]]:
    """Returns the parts that refer to a file of the chat, each with its hash, in their order."""
    files = []

    def note(part: Json, hash: str) -> Json:
        files.append((part, hash))
        return part

    for message in messages:
        replace_files(message, note)
    return files


def replace_files(message: Json, replace: Callable[[Json, str], Json], *, is_nested: bool = False) -> Json:
    """Replaces the parts that refer to a file, also in steering messages."""
    parts = []
    for part in message["parts"]:
        kind = part.get("type") if isinstance(part, dict) else None
        if kind == "steering-message" and not is_nested and isinstance(part.get("parts"), list):
            parts.append(replace_files(part, replace, is_nested=True))
        elif kind in FILE_TYPES and (hash := hash_of(part.get("url"))):
            parts.append(replace(part, hash))
        else:
            parts.append(part)
    return {**message, "parts": parts}
