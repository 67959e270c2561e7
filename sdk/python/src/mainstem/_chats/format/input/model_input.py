"""What a model gets of the values that a browser has sent.

It applies to each prompt, because a chat can have messages that no check has seen: those of an earlier release, of
other options, or of a browser that supplies the context.
"""

import json
import re
from collections.abc import Collection, Iterator
from typing import Any

from ..fields import Json, type_of
from ..file_parts import FILE_TYPES
from .file_urls import is_permitted_url
from .user_message import TABLE, Flaw, read_part, well_formed

FileUrls = Collection[str] | None

NO_TEXT = "[The message has no text.]"
_NOTES = {
    "unpermitted": "[A file is omitted, because its source is not permitted.]",
    "empty": "[A file is omitted, because it is empty.]",
}
_BINARY_TYPE = "application/octet-stream"
# The values by which the AI SDK and Pydantic AI know a file in the output of a tool.
_NAMES_REFERENCE = re.compile("(image-)?file-(id|reference)|uploaded-file")
_NAMES_URL = re.compile("(file|image|audio|video|document)-url")


def permitted_message(message: Json, file_urls: FileUrls) -> Json:
    """Returns a message whose files and user messages, also those that have steered it, fit the table."""
    if message["role"] == "user":
        return {**message, "parts": _user_parts(message["parts"], file_urls)}
    return {**message, "parts": [_part_of_answer(part, file_urls) for part in message["parts"]]}


def with_permitted_results(message: Json, file_urls: FileUrls) -> Json:
    """Returns a message whose tool results name no file that a user message could not name."""
    parts = [_result_of(part, file_urls) if "toolCallId" in part else part for part in message["parts"]]
    return {**message, "parts": parts}


def permitted_steps(steps: list[Json], file_urls: FileUrls) -> list[Json]:
    """The same for the entries of a message. The results of the server's own tools are in its events, and stay."""

    def permitted(step: Json) -> Json:
        if step["type"] == "message":
            return {**step, "message": with_permitted_results(step["message"], file_urls)}
        if step["type"] == "results":
            return {**step, "results": [_result_of(result, file_urls) for result in step["results"]]}
        return step

    return [*map(permitted, steps)]


def with_content(parts: list[Json]) -> list[Json]:
    """Returns the parts of a user message for a converter that reads only the texts and files of the AI SDK."""
    known = [part for part in parts if part["type"] != "file" or "url" in part]
    has_content = any(part["type"] in ("text", "file") for part in known)
    return known if has_content else [*known, {"type": "text", "text": NO_TEXT}]


def _user_parts(given: list[Any], file_urls: FileUrls) -> list[Json]:
    def permitted() -> Iterator[Json]:
        for one in filter(type_of, given):
            part = read_part(one, file_urls, is_strict=False)
            if isinstance(part, Flaw):
                yield from [] if part.kind == "invalid" else [_note_of(part.kind)]
            elif part and part["type"] == "file" and "url" in part:
                yield _with_media_type(part)
            elif part and (part["type"] != "text" or part["text"].strip(" \t\r\n")):
                yield part

    parts = [*permitted()]
    # Providers reject a message without content, and an empty text.
    has_content = any(not part["type"].startswith("data-") for part in parts)
    return parts if has_content else [*parts, {"type": "text", "text": NO_TEXT}]


# Converters take the type from the part or from its data URL, so both need one.
def _with_media_type(part: Json) -> Json:
    url, of_url = part["url"], re.match("data:([^;]*)", part["url"])
    media_type = part.get("mediaType") or (of_url and of_url[1]) or _BINARY_TYPE
    if of_url and not of_url[1]:
        safe = re.match(r"[\w.+-]+/[\w.+-]+", media_type, re.ASCII)
        url = f"data:{safe[0] if safe else _BINARY_TYPE}{url.removeprefix('data:')}"
    return {**part, "mediaType": media_type, "url": url}


def _part_of_answer(part: Json, file_urls: FileUrls) -> Json:
    if part["type"] == "steering-message" and isinstance(part.get("parts"), list):
        return {**part, "parts": _user_parts(part["parts"], file_urls)}
    if part["type"] not in FILE_TYPES:
        return part
    # The metadata of such a file has signatures, which its provider needs.
    file = {field: value for field, value in part.items() if field != "providerReference"}
    return file if _is_permitted(part.get("url"), file_urls) else _note_of("unpermitted")


def _is_permitted(url: object, file_urls: FileUrls) -> bool:
    return isinstance(url, str) and (url.startswith("data:") or is_permitted_url(url, file_urls))


def _result_of(result: Json, file_urls: FileUrls) -> Json:
    changed: Json = {key: _output_of(result[key], file_urls) for key in ("output", "errorText") if key in result}
    if isinstance(approval := result.get("approval"), dict) and isinstance(approval.get("reason"), str):
        changed["approval"] = {**approval, "reason": well_formed(approval["reason"])}
    return result | changed


# AG-UI has each output as a text, and Pydantic AI parses the JSON in it.
def _output_of(output: object, file_urls: FileUrls) -> object:
    if not isinstance(output, str) or not re.match(r"\s*[\[{]", output):
        return _value_of(output, file_urls, 0)
    try:
        parsed = json.loads(output)
    except ValueError:
        return well_formed(output)
    except RecursionError:
        return "null"
    permitted = _value_of(parsed, file_urls, 0)
    if permitted == parsed:
        return well_formed(output)
    return json.dumps(permitted, ensure_ascii=False, separators=(",", ":"))


def _value_of(value: object, file_urls: FileUrls, depth: int) -> object:
    if isinstance(value, str):
        return well_formed(value)
    if not isinstance(value, dict | list):
        return value
    if depth >= TABLE["limits"]["depth"]:
        return None
    if isinstance(value, list):
        return [_value_of(one, file_urls, depth + 1) for one in value]
    names = [name for name in (value.get("type"), value.get("kind")) if isinstance(name, str)]
    has_url = any(map(_NAMES_URL.fullmatch, names)) and "url" in value
    source = value["data"] if value.get("type") == "file" and isinstance(value.get("data"), dict) else {}
    is_reference = any(map(_NAMES_REFERENCE.fullmatch, names)) or source.get("type") == "reference"
    if is_reference or (has_url and not _is_permitted(value["url"], file_urls)):
        return _note_of("unpermitted")
    if source.get("type") == "url" and not _is_permitted(source.get("url"), file_urls):
        return _note_of("unpermitted")
    entries = ((key, one) for key, one in value.items() if not has_url or key != "force_download")
    return {well_formed(str(key)): _value_of(one, file_urls, depth + 1) for key, one in entries}


def _note_of(kind: str) -> Json:
    return {"type": "text", "text": _NOTES[kind]}
