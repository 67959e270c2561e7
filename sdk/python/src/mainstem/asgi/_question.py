"""What the body of a request says about its chat."""

import json
import re
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from .._chats.events import ANSWER_ID, is_ag_ui
from .._chats.log import Json
from .._chats.placement import ChatRequest, message_of
from .._chats.runs import Format
from .._chats.wire import header
from .._messages import encode
from ..errors import InvalidRequestError
from ._http import Message, Receive, Scope

# A larger body passes unread.
BODY_BYTES_MAX = 32 * 1024 * 1024


@dataclass
class Question:
    # The ID of the chat in the body.
    chat_id: str = ""
    # The format that the client expects.
    format: Format = "sse"
    request: ChatRequest = field(default_factory=ChatRequest)
    # The fields of a body that has a list of UI messages.
    fields: Json | None = None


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


def question_of(body: Any, *, has_history: bool) -> Question:
    """Knows the bodies of useChat and of AG-UI. With a history, any other body needs a list of messages."""
    fields = body if isinstance(body, dict) else {"messages": body}
    messages = fields.get("messages", [fields.get("message")])
    last = messages[-1] if isinstance(messages, list) and messages else None
    if is_ag_ui(fields):
        question = Question(fields["threadId"], "ag-ui")
    elif isinstance(last, dict) and "parts" in last and "id" in last:
        question = Question(fields.get("id", ""), "ai-sdk", fields=fields if "messages" in fields else None)
    else:
        question = Question(fields.get("id", "") if has_history else "")
    if not has_history:
        if not (isinstance(question.chat_id, str) and re.fullmatch(ANSWER_ID, question.chat_id)):
            question.chat_id = ""
        if question.format == "ai-sdk":
            with suppress(InvalidRequestError):
                question.request = ChatRequest([message_of(last)])
        return question

    if last is None:
        raise InvalidRequestError(
            f"The request has no question. Post up to {BODY_BYTES_MAX} bytes of JSON with messages."
        )
    encode(messages)  # Python reads numbers that JSON cannot hold.
    question.chat_id = str(question.chat_id or "")
    if question.format == "ai-sdk":
        seen = fields["seen"] if isinstance(fields.get("seen"), list) else None
        question.request = ChatRequest(
            [*map(message_of, messages)], fields.get("trigger"), fields.get("messageId"), seen
        ).with_fields(fields)
    elif isinstance(last, dict) and last.get("role") == "tool":
        question.request = ChatRequest(results=[*map(_result_of, filter(_is_result, messages))])
    else:
        # The answers of such a page have other IDs and parts than those of the history.
        question.request = ChatRequest([message_of(last)])
    if any(message["role"] == "system" for message in question.request.messages[-1:]):
        raise InvalidRequestError("The last message has a role that the history does not store. Use user or assistant.")
    return question


def with_body(scope: Scope, receive: Receive, body: bytes) -> Receive:
    """Replaces the body of a request."""
    others = [(name, value) for name, value in scope["headers"] if name != b"content-length"]
    scope["headers"] = [*others, (b"content-length", b"%d" % len(body))]

    async def replaced() -> Message:
        message = await receive()
        while message.get("more_body"):
            message = await receive()
        return {"type": "http.request", "body": body} if message["type"] == "http.request" else message

    return replaced


def _is_result(message: object) -> bool:
    return isinstance(message, dict) and message.get("role") == "tool"


def _result_of(message: Json) -> Json:
    return {"toolCallId": str(message.get("toolCallId")), "state": "output-available", "output": message.get("content")}
