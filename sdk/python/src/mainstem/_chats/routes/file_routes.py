"""The responses that store and serve the files of a chat."""

import re
from typing import Any
from urllib.parse import quote, urlencode

from ... import _times
from ...errors import MainstemError
from ..format.fields import Json
from ..format.file_parts import FILE_PARAMETER, files_of, show_files
from ..store.chat import Chat
from ..store.files import BINARY_TYPE, FileInfo
from ..store.logger import logger
from ..store.run_streams import lacks_room
from .accounts import ACCOUNT_PARAMETER
from .errors import refuse, wrong_method
from .responses import Headers, Reply, Request, header, json_reply

# A browser shows these types without running anything of their content.
_SHOWN_TYPE = re.compile(r"image/(png|jpeg|gif|webp|avif|bmp|heic|heif)|(audio|video)/[\w.-]+|text/plain")
# These can have scripts, so a link downloads them. An `img` still shows an SVG, and runs none of its scripts.
_NAMED_TYPES = ("image/svg+xml", "application/pdf")
_MISSING = "The chat has no such file."
_QUOTA_REMEDY = "Delete a chat, or choose a smaller one. Files of unsent messages count for {} minutes."


async def serve_file(chat: Chat, request: Request) -> Reply:
    """Responds to a request with `FILE_PARAMETER`."""
    if request.method == "PUT":
        return await _upload(chat, request)
    if request.method not in ("GET", "HEAD"):
        return wrong_method("GET, HEAD, PUT")
    hash = request.query[FILE_PARAMETER]
    info = await chat.files.info_of(hash) if re.fullmatch("[0-9a-f]{64}", hash) else None
    if not info:
        return refuse("FILE_NOT_FOUND", _MISSING)
    headers = _headers_of(hash, info)
    if hash in header(request.headers, b"if-none-match"):
        return Reply(304, headers)
    if request.method == "HEAD":
        return Reply(200, headers)
    wanted = header(request.headers, b"range")
    size = (wanted and await chat.files.size_of(hash)) or 0
    span = _range_of(wanted, size)
    data = await chat.files.data_of(hash, span)
    if data is None:
        return refuse("FILE_NOT_FOUND", _MISSING)
    if span:
        headers.append((b"content-range", b"bytes %d-%d/%d" % (span[0], span[-1], size)))
    return Reply(206 if span else 200, [*headers, (b"content-length", b"%d" % len(data))], data)


def with_file_urls(page: Json, request: Request) -> Json:
    """Gives URLs to the files in a page of the history, for a client that does not know references."""
    if "changes" in request.query:
        return page
    url = _stream_url_of(request)
    return {
        field: [show_files(message, url) for message in value] if field in ("messages", "waiting") else value
        for field, value in page.items()
    }


def with_file_url(record: Any, request: Request) -> Any:
    """The same for a record of a run."""
    owner = {"parts": [record]}
    return show_files(owner, _stream_url_of(request))["parts"][0] if files_of([owner]) else record


def _stream_url_of(request: Request) -> str:
    own = "after", "before", "wait", "answer", "from", ACCOUNT_PARAMETER
    query = urlencode({name: value for name, value in request.query.items() if name not in own})
    # Behind a proxy, the host can be an inner one. Only a web page of another origin needs it, and sends Origin.
    host = header(request.headers, b"host") if header(request.headers, b"origin") else ""
    return (host and f"//{host}") + _encoded_path(request) + (query and f"?{query}")


# The server has decoded the path, so the slashes of an ID look like all others.
def _encoded_path(request: Request) -> str:
    end = f"/{request.id}/stream"
    if request.id is None or not request.path.endswith(end):
        return quote(request.path)
    return f"{quote(request.path.removesuffix(end))}/{quote(str(request.id), safe='')}/stream"


async def _upload(chat: Chat, request: Request) -> Reply:
    data = await request.read(chat.options.max_file_bytes)
    if data is None:
        return refuse("FILE_TOO_LARGE", chat.files.too_large)
    if request.is_incomplete(data):
        return refuse("BODY_INCOMPLETE", "The file is incomplete. Send it again.")
    chat.files.check_upload(data, header(request.headers, b"content-type"))
    try:
        return json_reply(
            {"url": await chat.files.add(data, header(request.headers, b"content-type"), _times.UPLOAD_SECONDS)}
        )
    except MainstemError as error:
        if not lacks_room(error):
            raise
        logger.error("A client cannot store a file at %s. %s", request.path, error)
        is_full = error.reason == "QUOTA_EXCEEDED"
        remedy = _QUOTA_REMEDY.format(_times.UPLOAD_SECONDS // 60) if is_full else "Choose a smaller one."
        return refuse("NO_ROOM_FOR_FILE", f"The store has no room for the file. {remedy}")


def _headers_of(hash: str, info: FileInfo) -> Headers:
    media_type = info.media_type
    is_shown = _SHOWN_TYPE.fullmatch(media_type)
    kind = media_type if is_shown or media_type in _NAMED_TYPES else BINARY_TYPE
    headers = {
        "content-type": f"text/plain; charset={info.charset or 'utf-8'}" if kind == "text/plain" else kind,
        "content-disposition": ("inline" if is_shown else "attachment") + _parameters_of(info.name),
        "content-security-policy": "sandbox; default-src 'none'; media-src 'self'; style-src 'unsafe-inline'",
        "x-content-type-options": "nosniff",
        "cache-control": "private, max-age=31536000, immutable",
        # After another login in the same browser, the application checks the rights again.
        "vary": "Authorization, Cookie",
        "etag": f'"{hash}"',
        "accept-ranges": "bytes",
    }
    return [(name.encode(), value.encode()) for name, value in headers.items()]


# RFC 6266: `filename` is for clients that do not know `filename*`.
def _parameters_of(name: str | None) -> str:
    if not name:
        return ""
    plain = re.sub(r"[^\w .()-]", "_", name, flags=re.ASCII)
    return f"; filename=\"{plain}\"; filename*=UTF-8''{quote(name, safe='')}"


# Safari plays audio and video only with ranges. A server may respond to each other form with the whole file.
def _range_of(text: str, length: int) -> range | None:
    if not (match := re.fullmatch("bytes=([0-9]{1,15})-([0-9]{0,15})", text)):
        return None
    return range(int(match[1]), min(length, int(match[2] or length) + 1)) or None
