"""What the body of a request says about its chat."""

import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from ..._messages import encode
from ...errors import InvalidRequestError
from ..format.fields import Json
from ..format.file_parts import files_of
from ..format.prompts import has_steering
from ..format.records import Format
from ..format.request import ChatRequest, message_of
from ..log.browser_input import check_question
from ..run.turn import Turn
from . import ag_ui
from .ag_ui import is_ag_ui
from .sse import ANSWER_ID

# A larger body passes unread.
BODY_BYTES_MAX = 32 * 1024 * 1024


@dataclass
class Question:
    # The ID of the chat in the body.
    chat_id: str = ""
    # The format that the client expects.
    format: Format = "sse"
    request: ChatRequest = field(default_factory=ChatRequest)
    # The fields of a body that has a list of messages of the AI SDK or of AG-UI.
    fields: Json | None = None

    def with_messages(self, turn: Turn) -> Json | None:
        """Returns the body with the messages for the model, or None if it has them already."""
        fields, resume = self.fields, self.request.resume
        if not fields or not turn.chat.options.history:
            return None
        if self.format == "ai-sdk":
            differs = turn.context or has_steering(self.request.messages) or files_of(self.request.messages)
            return {**fields, "messages": turn.prompt} if differs else None
        changed = {**fields, "resume": resume.known} if resume and resume.entries else {**fields}
        # The prompt has a result for each call before a new question. An agent expects the calls of `resume` open.
        if turn.context and not (resume and resume.known and not resume.continues):
            trusts_page = turn.chat.options.trusts_page
            changed["messages"] = ag_ui.with_history(fields["messages"], turn.prompt, trusts_page=trusts_page)
        return None if changed == fields else changed


def question_of(body: Any, *, has_history: bool, has_own_agent: bool = False) -> Question:
    """Knows the bodies of useChat and of AG-UI. With a history, any other body needs a list of messages.

    With `has_own_agent`, a route gets the body, and decides on a question that ignores an interrupt of AG-UI.
    """
    fields = body if isinstance(body, dict) else {"messages": body}
    messages = fields.get("messages", [fields.get("message")])
    last = messages[-1] if isinstance(messages, list) and messages else None
    whole = fields if isinstance(fields.get("messages"), list) else None
    if is_ag_ui(fields):
        question = Question(fields["threadId"], "ag-ui", fields=whole)
    elif isinstance(last, dict) and "parts" in last and "id" in last:
        question = Question(fields.get("id", ""), "ai-sdk", fields=whole)
    else:
        question = Question(fields.get("id", "") if has_history else "")
    if not has_history:
        if not (isinstance(question.chat_id, str) and re.fullmatch(ANSWER_ID, question.chat_id)):
            question.chat_id = ""
        if question.format == "ai-sdk":
            with suppress(InvalidRequestError):
                question.request = ChatRequest([message_of(last)])
        return question

    resume = fields.get("resume") if question.format == "ag-ui" and whole else None
    if last is None and not (isinstance(resume, list) and resume):
        raise InvalidRequestError(
            f"The request has no question. Post up to {BODY_BYTES_MAX} bytes of JSON with messages."
        )
    encode([messages, resume])  # Python reads numbers that JSON cannot hold.
    question.chat_id = str(question.chat_id or "")
    role = last.get("role") if isinstance(last, dict) else None
    if question.format == "ai-sdk":
        seen = fields["seen"] if isinstance(fields.get("seen"), list) else None
        question.request = ChatRequest(
            [*map(message_of, messages)], fields.get("trigger"), fields.get("messageId"), seen
        )
        _take_own_fields(question.request, fields)
    elif question.format == "ag-ui" or role == "tool":
        question.request = ag_ui.request_of(messages, resume)
        # The messages of such a page are no UI messages, so a model can get only the stored ones.
        if question.format == "ag-ui" and not has_own_agent:
            question.request.context, question.request.heeds_interrupts = "store", True
            for message in question.request.messages:
                check_question(message)
    else:
        question.request = ChatRequest([message_of(last)])
    if any(message["role"] == "system" for message in question.request.messages[-1:]):
        raise InvalidRequestError("The last message has a role that the history does not store. Use user or assistant.")
    return question


# Takes the object `mainstem` from a body. Its presence selects the context of the store.
def _take_own_fields(request: ChatRequest, body: Json) -> None:
    if not isinstance(fields := body.get("mainstem"), dict):
        return
    id = fields.get("answerId")
    if id is not None and not (isinstance(id, str) and re.fullmatch(r"[A-Za-z0-9_-]{16,64}", id)):
        raise InvalidRequestError(
            "mainstem.answerId is invalid. Send 16 to 64 random letters, digits, hyphens or underscores."
        )
    check_question(request.messages[-1])
    request.answer_id, request.context = id, "store"
