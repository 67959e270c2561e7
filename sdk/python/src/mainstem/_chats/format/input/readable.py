"""Replaces the content of user messages that a provider rejects. It would fail each later answer of the chat."""

import re

from ..fields import Json

NO_TEXT = "[The message has no text.]"
# The first bytes of images, in Base64.
_IMAGE_STARTS = {"png": "iVBORw", "jpeg": "/9j/", "gif": "R0lGOD", "webp": "UklGR", "heic": "AAAA.{2}Z0eXBoZW[lk]"}


def with_content(message: Json) -> Json:
    """Replaces only what no provider takes: an empty user message, and an empty image."""
    if message["role"] != "user":
        return message
    parts = [_unless_empty(part) for part in message["parts"]]
    return {**message, "parts": [_note_of(NO_TEXT)] if all(map(_is_blank, parts)) else parts}


def content_of(parts: list[Json]) -> list[Json]:
    """Returns the parts of a user message for a converter that reads only the texts, files and data of the AI SDK."""
    known = [
        _file_of(part) if part["type"] == "file" else part
        for part in map(_unless_empty, parts)
        if (part["type"] == "text" and part.get("text") != "")
        or (part["type"] == "file" and "url" in part)
        or part["type"].startswith("data-")
    ]
    data = [part for part in known if part["type"].startswith("data-")]
    return known if len(known) > len(data) + sum(map(_is_blank, known)) else [*data, _note_of(NO_TEXT)]


def unreadable_text(file: Json) -> str:
    return f"[A file of the type {file.get('mediaType')} is omitted, because the model cannot read it.]"


# A browser takes the type of an image from its name, and providers compare it with the bytes.
def _file_of(file: Json) -> Json:
    url = str(file["url"])
    if url[:1] in ("", "/") or re.fullmatch("data:[^,]*,", url):
        return _note_of(unreadable_text(file))
    if start := re.match("data:image/[^,]*;base64,", url):
        for name, pattern in _IMAGE_STARTS.items():
            prefix = f"data:image/{name};base64,"
            is_right = (start[0], file.get("mediaType")) == (prefix, f"image/{name}")
            if not is_right and re.compile(pattern).match(url, start.end()):
                return {**file, "mediaType": f"image/{name}", "url": prefix + url[start.end() :]}
    return file


def _unless_empty(part: Json) -> Json:
    is_empty = part["type"] == "file" and re.fullmatch("data:image/[^,]*,", str(part.get("url")))
    return _note_of("[A file is omitted, because it is empty.]") if is_empty else part


def _is_blank(part: Json) -> bool:
    return part["type"] == "text" and not re.search(r"[^\s\ufeff]", str(part.get("text", "")))


def _note_of(text: str) -> Json:
    return {"type": "text", "text": text}
