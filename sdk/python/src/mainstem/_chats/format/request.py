"""What a request asks of its chat."""

import copy
import sys
import uuid
from dataclasses import dataclass, field
from typing import Literal

from ..._messages import encode
from ...errors import InvalidRequestError
from .fields import Json, type_of
from .file_parts import refer_to_files
from .input.file_urls import length_of
from .input.user_message import DEPTH_MAX
from .records import Format
from .results import approved_of, tools_of

# Each append repeats the ID of the first user message.
_ID_LENGTH_MAX = 1024
# Python copies and decodes with recursion, and could store a message that it cannot read.
_RESULT_STATES = ("output-available", "output-error", "output-denied")
# These names are part of the stored format.
_STORED_FIELDS = (
    "messages",
    "trigger",
    "message_id",
    "seen",
    "answer_id",
    "context",
    "results",
    "resume",
    "heeds_interrupts",
)
_STORED_RESUME = {
    "entries": "entries",
    "user_message": "question",
    "ends_with_user_message": "ends_with_question",
    "known": "known",
    "continues": "continues",
}


@dataclass
class Resume:
    """A request of AG-UI that responds to interrupts, or that continues an answer without a user message."""

    entries: list[Json]
    # The last user message of the tab, and whether no message follows it.
    user_message: Json | None
    ends_with_user_message: bool
    # The placement sets these two: the entries that respond to an open interrupt, and the ID of the continued answer.
    known: list[Json] = field(default_factory=list)
    continues: str | None = None


@dataclass
class ChatRequest:
    """What a tab or an application asks of a chat."""

    messages: list[Json] = field(default_factory=list)
    trigger: object = None
    message_id: object = None
    # The IDs of the last messages that the tab has shown.
    seen: list[object] | None = None
    # The ID that the tab has chosen for the run. A stop or a repetition of the request can then come first.
    answer_id: str | None = None
    # It is "store" for the hook and for AG-UI. The name and the value are part of the stored format.
    context: Literal["store"] | None = None
    # It continues the last answer, which has failed, is lost or was stopped. Such a request never waits.
    continues_unfinished: bool = False
    # The tool results with which a tab of AG-UI continues, in place of messages.
    results: list[Json] = field(default_factory=list)
    # Its responses to interrupts, and whether a request without them must wait for them.
    resume: Resume | None = None
    heeds_interrupts: bool = False
    # The JSON that a tab has posted. It is empty if the application has passed only a text.
    body: Json = field(default_factory=dict)
    # The format of the events that the tab expects.
    format: Format = "sse"

    @staticmethod
    def of_stored(fields: Json) -> "ChatRequest":
        """Returns the request in the first message of a run. It ignores the fields of later versions."""
        request = ChatRequest(**{name: fields[name] for name in _STORED_FIELDS if name in fields})
        if stored := fields.get("resume"):
            request.resume = Resume(**{name: stored[key] for name, key in _STORED_RESUME.items() if key in stored})
        return request

    def stored(self) -> Json:
        """Returns what a later attempt needs to place the request: its last message, without the ID of its run."""
        fields = {name: getattr(self, name) for name in _STORED_FIELDS}
        resume = self.resume and {key: getattr(self.resume, name) for name, key in _STORED_RESUME.items()}
        return copy.deepcopy(fields | {"messages": self.messages[-1:], "answer_id": None, "resume": resume})

    @property
    def continues(self) -> str | None:
        """The ID of the message that the run continues."""
        if self.resume:
            return self.resume.continues
        return self.messages[-1]["id"] if self.messages and self.messages[-1]["role"] == "assistant" else None

    @property
    def is_new_user_message(self) -> bool:
        """The request can only add a user message, or repeat one that has done so."""
        is_revision = self.trigger == "regenerate-message" or self.message_id or self.continues_unfinished
        return not (self.continues or self.results or self.resume or is_revision)

    @property
    def has_approval(self) -> bool:
        if self.resume:
            return True
        calls = tools_of(self.messages[-1]) if self.continues else []
        # The AI SDK runs each approved call that has no result, whatever its state is.
        open_calls = [call for call in calls if call.get("state") not in _RESULT_STATES]
        return any(call.get("state") == "approval-responded" or approved_of(call) for call in open_calls)


def message_of(value: object) -> Json:
    """Returns a UI message. A text is a user message, a missing ID is random, and `content` becomes a text part."""
    message = {"role": "user", "content": value} if isinstance(value, str) else value
    if isinstance(message, dict) and "parts" not in message:
        content = message.get("content") or []
        parts = [{"type": "text", "text": content}] if isinstance(content, str) else content
        message = {"id": message.get("id"), "role": message.get("role"), "parts": parts}
    if isinstance(message, dict) and isinstance(parts := message["parts"], list):
        id = message.get("id") or uuid.uuid4().hex
        has_parts = all(type_of(part) and isinstance(part.get("toolCallId", ""), str) for part in parts)
        if has_parts and isinstance(id, str) and message.get("role") in ("user", "assistant", "system"):
            if length_of(id) > _ID_LENGTH_MAX or _is_too_deep(message):
                limits = f"{_ID_LENGTH_MAX} characters in its ID, and {DEPTH_MAX} levels of JSON"
                raise InvalidRequestError(f"A message exceeds a limit. Give it at most {limits}.")
            return refer_to_files({**message, "id": id})
    raise InvalidRequestError("A message is invalid. Give it the role user or assistant, and parts or content.")


def check_other_fields(body: Json) -> None:
    """Raises an InvalidRequestError unless a later attempt can get the fields beside the messages from the store."""
    fields = {name: value for name, value in body.items() if name not in ("messages", "message")}
    if _is_too_deep(fields):
        raise InvalidRequestError(f"The body is nested too deeply. Give it at most {DEPTH_MAX} levels of JSON.")
    encode(fields)


def _is_too_deep(message: Json) -> bool:
    level: list[Json | list[object]] = [message]
    for _ in range(DEPTH_MAX):
        values = [value for one in level for value in (one.values() if isinstance(one, dict) else one)]
        # JavaScript would read it as infinite.
        if any(type(value) is int and abs(value) > sys.float_info.max for value in values):
            raise InvalidRequestError("A message has a number that is too large. Send it as a string.")
        # With one value for each ID, a message that contains itself cannot multiply.
        level = [*{id(value): value for value in values if isinstance(value, dict | list)}.values()]
        if not level:
            return False
    return True
