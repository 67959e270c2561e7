"""Removes from the messages of a browser what would make a converter name a provider's file, fetch a URL, or throw.

It applies where they enter, so the messages of the server never pass it.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from ..fields import Json, type_of
from ..file_parts import FILE_TYPES
from .file_urls import FileUrls, is_permitted_url, permits_references
from .user_message import DEPTH_MAX, FlawError, read_part, well_formed, without

_OMITTED = {"type": "text", "text": "[A file is omitted, because its source is not permitted.]"}
_BINARY_TYPE = "application/octet-stream"
# The values by which the AI SDK and Pydantic AI know a file in the output of a tool.
_NAMES_REFERENCE = re.compile("(image-)?file-(id|reference)|uploaded-file")
_REFERENCE_FIELDS = {"fileId", "file_id", "providerReference"}
_NAMES_URL = re.compile("(file|image|audio|video|document)-url")


def permitted_message(message: Json, file_urls: FileUrls) -> Json:
    """Returns a message of a browser as a chat stores it."""
    if message["role"] == "user":
        return {**message, "parts": [*_user_parts(message["parts"], file_urls)]}
    return {**message, "parts": [_part_of_answer(part, file_urls) for part in message["parts"]]}


def permitted_result(result: Json, file_urls: FileUrls) -> Json:
    """Returns the result of a tool, or the response to an interrupt, without a file that is not permitted."""
    keys = ("output", "errorText", "payload")
    changed: Json = {key: _output_of(result[key], file_urls) for key in keys if key in result}
    if isinstance(approval := result.get("approval"), dict) and isinstance(approval.get("reason"), str):
        changed["approval"] = {**approval, "reason": well_formed(approval["reason"])}
    return result | changed


def _user_parts(given: list[Any], file_urls: FileUrls) -> Iterator[Json]:
    for one in filter(type_of, given):
        try:
            if part := read_part(one, file_urls):
                yield _with_media_type(part) if part["type"] == "file" and "url" in part else part
        except FlawError as flaw:
            yield from [] if flaw.args else [{**_OMITTED}]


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
        return {**part, "parts": [*_user_parts(part["parts"], file_urls)]}
    if part["type"] not in FILE_TYPES:
        return permitted_result(part, file_urls) if "toolCallId" in part else part
    # The metadata of such a file has signatures, which its provider needs.
    file = part if permits_references(file_urls) else without(part, ("providerReference",))
    return file if _is_permitted(part.get("url"), file_urls) else {**_OMITTED}


def _is_permitted(url: object, file_urls: FileUrls) -> bool:
    return isinstance(url, str) and (url.startswith("data:") or is_permitted_url(url, file_urls))


# Nobody can fetch a path. A converter makes a text of any other value, such as a list.
def _is_fetched(url: object, file_urls: FileUrls) -> bool:
    return not (isinstance(url, str) and url.startswith("/")) and not _is_permitted(url, file_urls)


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
    if depth >= DEPTH_MAX:
        return None
    if isinstance(value, list):
        return [_value_of(one, file_urls, depth + 1) for one in value]
    names = [name for name in (value.get("type"), value.get("kind")) if isinstance(name, str)]
    has_url = any(map(_NAMES_URL.fullmatch, names)) and "url" in value
    source = value["data"] if value.get("type") == "file" and isinstance(value.get("data"), dict) else {}
    is_reference = any(map(_NAMES_REFERENCE.fullmatch, names)) and _REFERENCE_FIELDS & value.keys()
    owner = value if has_url else source if source.get("type") == "url" else {}
    is_closed = (is_reference or source.get("type") == "reference") and not permits_references(file_urls)
    if is_closed or ("url" in owner and _is_fetched(owner["url"], file_urls)):
        return {**_OMITTED}
    entries = ((key, one) for key, one in value.items() if not has_url or key != "force_download")
    return {well_formed(str(key)): _value_of(one, file_urls, depth + 1) for key, one in entries}
