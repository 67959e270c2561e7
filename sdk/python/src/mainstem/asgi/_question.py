"""Reads and replaces the body of a question."""

import json
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._chats.format.fields import Json
from .._chats.routes.request import BODY_BYTES_MAX
from .._chats.routes.wire import header
from .._messages import encode
from ._http import Message, Receive, Scope


async def read_body(scope: Scope, receive: Receive, *, is_needed: bool) -> tuple[Any, Receive]:
    """Returns the JSON of a request or None, and a `receive` that gives the application all that was read."""
    headers = scope["headers"]
    # With Expect, a read would ask the client for a body that the application may refuse.
    is_json = "json" in header(headers, b"content-type").lower() and not header(headers, b"expect")
    if not is_needed and not (is_json and scope["method"] == "POST"):
        return None, receive
    read: deque[Message | Exception] = deque()

    async def replay() -> Message:
        message = read.popleft() if read else await receive()
        if isinstance(message, Exception):
            raise message
        return message

    body = bytearray()
    while len(body) <= BODY_BYTES_MAX:
        try:
            message = await receive()
        except Exception as error:
            if is_needed:
                raise
            # An outer middleware that limits bodies expects that the application gets its exception.
            read.append(error)
            break
        read.append(message)
        body += message.get("body", b"")
        if not message.get("more_body"):
            with suppress(ValueError, RecursionError):
                return json.loads(body), replay
            break
    return None, replay


def with_body(scope: Scope, receive: Receive, fields: Callable[[], Json | None]) -> Receive:
    """Replaces the body of a request, unless `fields` returns None.

    It calls `fields` again when the route reads the body, because the route can have waited in `accept` until then.
    """

    def new_body() -> bytes | None:
        body = encode(value) if (value := fields()) else None
        if body:
            others = [(name, value) for name, value in scope["headers"] if name != b"content-length"]
            scope["headers"][:] = [*others, (b"content-length", b"%d" % len(body))]
        return body

    first, is_read = new_body(), False

    async def replaced() -> Message:
        nonlocal is_read
        body, is_read = None if is_read else new_body() or first, True
        message = await receive()
        while body and message.get("more_body"):
            message = await receive()
        return {"type": "http.request", "body": body} if body and message["type"] == "http.request" else message

    return replaced
