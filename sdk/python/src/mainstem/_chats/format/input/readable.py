"""Replaces the content of user messages that a provider rejects. It would fail each later answer of the chat."""

import base64
import re
from contextlib import suppress

from ..fields import Json
from .charsets import decoded

NO_TEXT = "[The message has no text.]"
IMAGE_TYPES = ("image/png", "image/jpeg", "image/gif", "image/webp")
PDF = "application/pdf"
# Browsers give the last two types to Markdown and to CSV.
_TEXT_TYPES = re.compile(r"text/.*|application/(json|xml|(x-)?csv|octet-stream|vnd\.ms-excel)")
# The parts in which AG-UI has a file.
_MEDIA = ("image", "audio", "video", "document", "binary")
# The first bytes of images, in Base64.
_IMAGE_STARTS = {"png": "iVBORw", "jpeg": "/9j/", "gif": "R0lGOD", "webp": "UklGR", "heic": "AAAA.{2}Z0eXBoZW[lk]"}


def readable_message(message: Json, common_files: bool) -> Json:
    """Returns a message as a model gets it. No provider takes an empty user message or an empty image."""
    if message["role"] != "user":
        return message
    parts = [_unless_empty(part) for part in message["parts"]]
    if common_files:
        parts = [_common_part(part) for part in parts if not _is_blank(part)]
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


def text_of_file(file: Json) -> str:
    """Returns the content of a text file, or else a note that the file is omitted."""
    media_type, (start, _, data) = str(file.get("mediaType")), str(file.get("url")).partition(";base64,")
    if start.startswith("data:") and _TEXT_TYPES.fullmatch(media_type):
        with suppress(ValueError):
            if (text := decoded(base64.b64decode(data))) is not None:
                return f"[File {file.get('filename') or media_type}]\n{text}"
    return _unreadable_text(file)


def _unreadable_text(file: Json) -> str:
    return f"[A file of the type {file.get('mediaType')} is omitted, because the model cannot read it.]"


# Leaves common images and PDFs, and the files that the application keeps at its provider.
def _common_part(part: Json) -> Json:
    given = _file_in(part)
    if not given or given.get("providerReference"):
        return part
    # The type in a data URL outranks that of its part.
    inline = re.match("data:([^;,]+)", str(given["url"]))
    file = _file_of({**given, "mediaType": inline[1]} if inline else given)
    if file["type"] != "file":
        return file
    media_type, url = file.get("mediaType"), str(file["url"])
    is_image = media_type in IMAGE_TYPES and (not inline or _image_type_of(url))
    if (is_image or media_type == PDF) and re.match(r"[\w+.-]+:", url):
        return part if file == given else file
    return _note_of(text_of_file(file))


# Returns the file of a part in the form of the AI SDK, if the part has its data or its URL.
def _file_in(part: Json) -> Json | None:
    if part["type"] not in _MEDIA:
        return part if part["type"] == "file" and "url" in part else None
    source = part["source"] if isinstance(part.get("source"), dict) else part
    data = source.get("value") if source.get("type") == "data" else source.get("data")
    url = source.get("value") if source.get("type") == "url" else source.get("url")
    if not (isinstance(media_type := source.get("mimeType"), str) and (data or url)):
        return None
    return {"type": "file", "mediaType": media_type, "url": f"data:{media_type};base64,{data}" if data else url}


def _image_type_of(url: str) -> str | None:
    start = re.match("data:image/[^,]*;base64,", url)
    names = (name for name, pattern in _IMAGE_STARTS.items() if start and re.compile(pattern).match(url, start.end()))
    return next((f"image/{name}" for name in names), None)


# A browser takes the type of an image from its name, and providers compare it with the bytes.
def _file_of(file: Json) -> Json:
    url = str(file["url"])
    if url[:1] in ("", "/") or re.fullmatch("data:[^,]*,", url):
        return _note_of(_unreadable_text(file))
    if (media_type := _image_type_of(url)) and not (
        file.get("mediaType") == media_type and url.startswith(f"data:{media_type};base64,")
    ):
        return {**file, "mediaType": media_type, "url": f"data:{media_type};base64,{url.partition(',')[2]}"}
    return file


def _unless_empty(part: Json) -> Json:
    is_empty = part["type"] == "file" and re.fullmatch("data:image/[^,]*,", str(part.get("url")))
    return _note_of("[A file is omitted, because it is empty.]") if is_empty else part


def _is_blank(part: Json) -> bool:
    return part["type"] == "text" and not re.search(r"[^\s\ufeff]", str(part.get("text", "")))


def _note_of(text: str) -> Json:
    return {"type": "text", "text": text}
