"""Reads the body of a request, finds its chat and its messages, and gives the route those for its model."""

import json
import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._chats.format.fields import Json
from .._chats.format.file_parts import files_of
from .._chats.format.options import BODY_BYTES_MAX
from .._chats.format.prompts import has_steering
from .._chats.format.request import ChatRequest, message_of
from .._chats.routes import ag_ui
from .._chats.routes.request import format_of_body, last_message_in, request_in
from .._chats.routes.responses import header
from .._chats.routes.sse import ANSWER_ID
from .._chats.run.turn import Turn
from .._messages import encode
from ..errors import InvalidRequestError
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

    # A larger body passes unread.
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


def chat_request_of(value: Any, *, has_history: bool) -> tuple[str, ChatRequest]:
    """Returns the ID of the chat in a body, if any, and the request. Without a history, each body is valid."""
    body = value if isinstance(value, dict) else {"messages": value}
    format = format_of_body(body)
    id = body["threadId"] if format == "ag-ui" else body.get("id")
    if has_history:
        return str(id or ""), request_in(body)
    request = ChatRequest(format=format)
    if format == "ai-sdk":
        with suppress(InvalidRequestError):
            request.messages = [message_of(last_message_in(body))]
    is_id = format != "sse" and isinstance(id, str) and re.fullmatch(ANSWER_ID, id)
    return str(id) if is_id else "", request


def body_for_model(turn: Turn) -> Json | None:
    """Returns the body with the messages for the model, or None if it has them already."""
    request = turn.request
    body, resume = request.body, request.resume
    if not request.has_all_messages:
        return None
    if request.format == "ai-sdk":
        differs = turn.context or has_steering(request.messages) or files_of(request.messages)
        return {**body, "messages": turn.prompt} if differs or request.restricted_ids else None
    changed = {**body, "resume": resume.known} if resume and resume.entries else {**body}
    # The prompt has a result for each call before a new user message. An agent expects the calls of `resume` open.
    if turn.context and not (resume and resume.known and not resume.continues):
        trusts_browser = turn.chat.options.trusts_browser
        changed["messages"] = ag_ui.with_history(body["messages"], turn.prompt, trusts_browser=trusts_browser)
    return None if changed == body else changed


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
