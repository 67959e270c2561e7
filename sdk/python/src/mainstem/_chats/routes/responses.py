"""Requests and responses without a framework."""

import json
import re
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Coroutine,
    Iterable,
    Mapping,
    MutableMapping,
)
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal

from ..._messages import encode
from ..format.sizes import check_containers

Headers = list[tuple[bytes, bytes]]
# The types of ASGI.
Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

NO_STORE = (b"cache-control", b"no-store")


class BrokenResponseError(Exception):
    """The response must not end normally, because the client would take it for the whole answer."""


class KeepAlive:
    """The text for a silent event stream. It repeats the last ID, adds a comment, and joins the next event.

    Many handwritten parsers skip an event that begins with a comment. After an ID, others turn a further empty line
    into an event without data, for example httpx-sse and the client of OpenAI.
    """

    def __init__(self, id_line: bytes | None, has_events: Callable[[], bool] = lambda: True) -> None:
        """`id_line` is the position of the client, or None for a response without IDs.

        The text is empty while `has_events` returns False, because many routes label plain text as an event stream.
        """
        self._id_line = id_line
        self._has_events = has_events

    def notice(self, events: bytes) -> None:
        if (start := events.rfind(b"\nid: ")) >= 0:
            self._id_line = events[start + 1 :].partition(b"\n")[0]

    def text(self) -> bytes:
        if not self._has_events():
            return b""
        return b"%b\n: keep-alive\n" % self._id_line if self._id_line else b": keep-alive\n\n"


def header(headers: Iterable[tuple[bytes, bytes]], name: bytes, separator: bytes = b", ") -> str:
    return separator.join(value for key, value in headers if key.lower() == name).decode("latin-1")


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    query: Mapping[str, str]
    headers: Headers
    read: Callable[[int], Awaitable[bytes | None]]
    """Returns the body, or None if it has more than this number of bytes."""
    id: object = None
    """The parameter `id` of the route, in which the framework has found the ID of the chat."""

    def is_incomplete(self, body: bytes) -> bool:
        """A WSGI server returns the bytes that have arrived, also if the connection has ended early."""
        return len(body) < (self.declared_bytes or 0)

    @property
    def declared_bytes(self) -> int | None:
        declared = header(self.headers, b"content-length")
        return int(declared) if re.fullmatch("[0-9]{1,15}", declared) else None

    async def json(self, bytes_max: int) -> Any:
        """Returns None if the body is too large or is no JSON. It raises if the body has too many objects."""
        body = await self.read(bytes_max) or b""
        check_containers(body, bytes_max)
        with suppress(ValueError, RecursionError):
            return json.loads(body)
        return None


@dataclass
class Reply:
    status: int
    headers: Headers = field(default_factory=list)
    body: bytes | AsyncGenerator[bytes, None] = b""
    """The sender closes a generator. After a `BrokenResponseError`, it must not end the response normally."""
    keep_alive: KeepAlive | None = None
    """For a body of events: the sender adds its text while the body is silent."""
    at_hand_over: Literal["end", "break"] | None = None
    """How a body from the store ends if its server hands over. The answer can run for hours on another one."""

    def __post_init__(self) -> None:
        if not header(self.headers, b"cache-control"):
            self.headers = [*self.headers, NO_STORE]


def reader_of(parts: AsyncIterator[bytes | None]) -> Callable[[int], Coroutine[Any, Any, bytes | None]]:
    """Returns `Request.read` for the parts of a body. The part None means that the client has left."""

    async def read(bytes_max: int) -> bytes | None:
        body = bytearray()
        async for part in parts:
            body.extend(part or b"")
            if part is None or len(body) > bytes_max:
                return None
        return bytes(body)

    return read


def text_reply(
    status: int,
    text: str = "",
    headers: Iterable[tuple[bytes, bytes]] = (),
    content_type: bytes = b"text/plain; charset=utf-8",
) -> Reply:
    return _reply_of(status, text.encode(), headers, content_type)


def json_reply(value: object) -> Reply:
    # A WSGI server takes no subclass of bytes.
    return _reply_of(200, bytes(encode(value)), (), b"application/json")


def _reply_of(status: int, body: bytes, headers: Iterable[tuple[bytes, bytes]], content_type: bytes) -> Reply:
    described = [(b"content-type", content_type), (b"content-length", b"%d" % len(body))]
    return Reply(status, [*headers, *(described if body else ())], body)
