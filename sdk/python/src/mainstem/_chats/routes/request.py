"""Checks the body that a tab has posted, or the text that an application has passed, and returns its request."""

import base64
import json
import re
from dataclasses import replace
from typing import Any, TypeGuard

from ..._messages import encode
from ...errors import InvalidRequestError
from ..format.fields import Json
from ..format.input.charsets import check_text
from ..format.input.permitted import permitted_message, permitted_result
from ..format.input.user_message import check_user_message
from ..format.options import Options
from ..format.records import Format
from ..format.request import ChatRequest, message_of
from ..format.sizes import check_containers, check_message_size
from ..run.declared import DeclaredFormat
from . import ag_ui
from .accounts import check_body
from .naming import id_in_body, is_folder, name_in
from .responses import Request, header


async def chat_and_question(name: str, argument: object, options: Options) -> tuple[str, object]:
    """Takes the arguments of `Chats.answer`. It reads a request, and adds the ID in a body to a folder.

    It raises an InvalidRequestError whose text suits the tab.
    """
    posted = await _read_body(argument, options.max_body_bytes) if isinstance(argument, Request) else argument
    if isinstance(posted, bytes):
        check_containers(posted, options.max_body_bytes)
    value = _plain(posted)
    is_posted = isinstance(posted, bytes) or isinstance(value, dict)
    chat = name_in(name, id_in_body(value)) if is_folder(name) and is_posted else name
    check_body(chat, value)
    return chat, value


def request_of(value: object, format: DeclaredFormat, options: Options) -> ChatRequest:
    """Takes the question from `chat_and_question`. It raises an InvalidRequestError whose text suits the tab."""
    request = _request_in(value, options.max_body_bytes) if _is_body(value) else ChatRequest([_user_message_of(value)])
    if request.format == "ag-ui":
        request.context, request.heeds_interrupts = "store", True
    if request.format != "sse" and (request.format == "ag-ui") != (format == "ag-ui"):
        raise InvalidRequestError(f'The browser expects the events of {request.format}, but format is "{format}".')
    _admit(request, options)
    check_message_size(request, options)
    return request


def _admit(request: ChatRequest, options: Options) -> None:
    """Removes from a request what a browser may not send. For its new user message, it raises an error instead."""
    resume = request.resume
    if resume and resume.user_message and resume.ends_with_user_message:
        check_user_message(resume.user_message, options.file_urls)
    elif request.messages:
        check_user_message(request.messages[-1], options.file_urls, is_revision=not request.is_new_user_message)
    request.messages = [permitted_message(one, options.file_urls) for one in request.messages]
    if options.common_files and request.is_new_user_message:
        _check_texts(request.messages[-1])
    request.results = [permitted_result(result, options.file_urls) for result in request.results]
    if resume:
        resume.user_message = resume.user_message and permitted_message(resume.user_message, options.file_urls)
        resume.entries = [permitted_result(entry, options.file_urls) for entry in resume.entries]


def _check_texts(message: Json) -> None:
    for part in message["parts"]:
        if part["type"] == "file" and (url := re.match("data:([^;]*);base64,", part.get("url", ""))):
            check_text(base64.b64decode(part["url"][url.end() :]), url[1], "")


def _is_body(value: object) -> TypeGuard[Json]:
    """Reports whether the argument `question` is the body of a request, and not a text or a message."""
    if not isinstance(value, dict):
        return False
    # A tab can add a field with the name `role` to its body.
    has_messages = isinstance(value.get("messages"), list) or isinstance(value.get("message"), dict)
    return "role" not in value or (has_messages and "parts" not in value)


def _user_message_of(value: object) -> Json:
    if (message := message_of(value))["role"] != "user":
        raise InvalidRequestError("The question is no user message. Give it the role user.")
    return message


def _request_in(body: Json, bytes_max: int) -> ChatRequest:
    """Knows the bodies of useChat and of AG-UI. Any other body needs a list of messages."""
    format, messages, last = _format_of_body(body), body.get("messages", [body.get("message")]), _last_message_in(body)
    resume = body.get("resume") if format == "ag-ui" and isinstance(body.get("messages"), list) else None
    if last is None and not (isinstance(resume, list) and resume):
        raise InvalidRequestError(f"The request has no question. Post up to {bytes_max} bytes of JSON with messages.")
    # It raises an error for the numbers that Python reads and JSON cannot hold.
    encode([messages, resume])
    role = last.get("role") if isinstance(last, dict) else None
    if format == "ai-sdk":
        seen = body["seen"] if isinstance(body.get("seen"), list) else None
        request = ChatRequest([*map(message_of, messages)], body.get("trigger"), body.get("messageId"), seen)
        _take_own_fields(request, body)
    elif format == "ag-ui" or role == "tool":
        request = ag_ui.request_of(messages, resume)
    else:
        request = ChatRequest([message_of(last)])
    if any(message["role"] == "system" for message in request.messages[-1:]):
        raise InvalidRequestError("The last message has a role that the history does not store. Use user or assistant.")
    return replace(request, body=body, format=format)


def _format_of_body(body: Json) -> Format:
    """Returns the format of the events that the sender of a body expects."""
    last = _last_message_in(body)
    is_ui_message = isinstance(last, dict) and "parts" in last and "id" in last
    return "ag-ui" if ag_ui.is_ag_ui(body) else "ai-sdk" if is_ui_message else "sse"


def _last_message_in(body: Json) -> object:
    messages = body.get("messages", [body.get("message")])
    return messages[-1] if isinstance(messages, list) and messages else None


async def _read_body(request: Request, bytes_max: int) -> bytes:
    # A web page of another site can post a form or a text with the cookies of the user, but no JSON.
    is_json = re.match(r"(?i)application/([\w.-]+\+)?json\b", header(request.headers, b"content-type"))
    if header(request.headers, b"origin") and not is_json:
        text = "The body is no JSON. Send it with the Content-Type application/json."
        raise InvalidRequestError(text, reason="NOT_JSON")
    body = None if (request.declared_bytes or 0) > bytes_max else await request.read(bytes_max)
    if body is None:
        remedy = "Send less text or smaller files. If the request has all messages of the chat, start a new chat."
        raise InvalidRequestError(f"The request has more than {bytes_max} bytes. {remedy}", reason="BODY_TOO_LARGE")
    if request.is_incomplete(body):
        raise InvalidRequestError("The body of the request is incomplete. Send it again.", reason="BODY_INCOMPLETE")
    return body


# Takes the object `mainstem` from a body.
def _take_own_fields(request: ChatRequest, body: Json) -> None:
    if not isinstance(fields := body.get("mainstem"), dict):
        return
    id = fields.get("answerId")
    if id is not None and not (isinstance(id, str) and re.fullmatch(r"[A-Za-z0-9_-]{16,64}", id)):
        raise InvalidRequestError(
            "mainstem.answerId is invalid. Send 16 to 64 random letters, digits, hyphens or underscores."
        )
    request.answer_id, request.context = id, "store"
    request.continues_unfinished = fields.get("continues") is True


def _plain(argument: Any) -> Any:
    if hasattr(argument, "model_dump") and not isinstance(argument, type):
        try:
            return argument.model_dump(mode="json", by_alias=True, exclude_none=True)
        except ValueError as cause:
            raise InvalidRequestError("The body is nested too deeply, or is no JSON. Send a simpler one.") from cause
    if not isinstance(argument, bytes):
        return argument
    try:
        return json.loads(argument)
    except (ValueError, RecursionError):
        raise InvalidRequestError("The body is no JSON. Post JSON with messages.") from None
