"""Turns the values of a model into the events of its run. The application declares their format.

    encoder = encoder_of("text", message_id)
    encoder.begin()            before the model
    encoder.encode(value)      for each value. A value of another format raises InvalidRequestError
    encoder.steer(message)     for each user message that the model takes
    encoder.finish()           after the last value, unless the run was stopped or has failed

Each method returns a list of events in the stored format, `encoder.format`.
"""

import secrets
from collections.abc import Mapping
from typing import Any, Literal, get_args

from ... import parts
from ..._messages import decode, encode
from ...errors import InvalidRequestError
from ..format.fields import Json, present, type_of
from ..format.records import Format

DeclaredFormat = Literal["text", "parts", "ai-sdk", "ag-ui"]

# The chunks of the AI SDK, with the fields that must be strings. A tab fails at any other chunk.
_CHUNKS = {
    **dict.fromkeys(("start", "finish", "abort", "start-step", "finish-step", "reset-step", "message-metadata"), ()),
    **dict.fromkeys(("text-start", "text-end", "reasoning-start", "reasoning-end", "steering-message"), ("id",)),
    **dict.fromkeys(("text-delta", "reasoning-delta"), ("id", "delta")),
    **dict.fromkeys(("tool-input-start", "tool-input-available", "tool-input-error"), ("toolCallId", "toolName")),
    **dict.fromkeys(("tool-output-available", "tool-output-denied"), ("toolCallId",)),
    **dict.fromkeys(("file", "reasoning-file"), ("url", "mediaType")),
    "tool-input-delta": ("toolCallId", "inputTextDelta"),
    "tool-output-error": ("toolCallId", "errorText"),
    "tool-approval-request": ("toolCallId", "approvalId"),
    "tool-approval-response": ("approvalId",),
    "source-url": ("sourceId", "url"),
    "source-document": ("sourceId", "mediaType", "title"),
    "custom": ("kind",),
    "error": ("errorText",),
}
_VALUES = {
    "text": "strings",
    "parts": "strings and the classes of mainstem.parts",
    "ai-sdk": "the chunks of a UI message stream",
    "ag-ui": "the events of AG-UI",
}


class Encoder:
    """The events of one run."""

    format: Format = "ai-sdk"

    def __init__(self, message_id: str) -> None:
        self._message_id = message_id

    def begin(self) -> list[Json]:
        return [{"type": "start", "messageId": self._message_id}]

    def encode(self, value: object) -> list[Json]:
        raise NotImplementedError

    def steer(self, message: Mapping[str, Any]) -> list[Json]:
        return [{"type": "steering-message", "id": message["id"], "parts": message["parts"]}]

    def end_response(self) -> list[Json]:
        """Keeps the text of the next response of a model apart from that of the last one."""
        return []

    def finish(self) -> list[Json]:
        return []


def encoder_of(format: str, message_id: str) -> Encoder:
    """Returns the encoder for a run that writes or continues the message with this ID."""
    check_format(format)
    return {"text": _Text, "parts": _Parts, "ai-sdk": _AiSdk, "ag-ui": _AgUi}[format](message_id)


def check_format(format: object) -> None:
    if format not in get_args(DeclaredFormat):
        raise InvalidRequestError(f'format is {format!r}. Pass "text", "parts", "ai-sdk" or "ag-ui".')


class _Text(Encoder):
    def __init__(self, message_id: str) -> None:
        super().__init__(message_id)
        # The kind and the ID of the part that the next piece of this kind continues.
        self._open: tuple[str, str] | None = None

    def encode(self, value: object) -> list[Json]:
        if not isinstance(value, str):
            raise _wrong_value(value, "text")
        return self._piece("text", value) if value else []

    def steer(self, message: Mapping[str, Any]) -> list[Json]:
        return [*self._end_text(), *super().steer(message)]

    def end_response(self) -> list[Json]:
        return self._end_text()

    def finish(self) -> list[Json]:
        return [*self._end_text(), {"type": "finish"}]

    def _piece(self, kind: str, text: str) -> list[Json]:
        chunks = []
        if not self._open or self._open[0] != kind:
            chunks = self._end_text()
            self._open = kind, secrets.token_hex(4)
            chunks.append({"type": f"{kind}-start", "id": self._open[1]})
        return [*chunks, {"type": f"{kind}-delta", "id": self._open[1], "delta": text}]

    def _end_text(self) -> list[Json]:
        was_open, self._open = self._open, None
        return [{"type": f"{was_open[0]}-end", "id": was_open[1]}] if was_open else []


class _Parts(_Text):
    """A result ends its step, so a later model gets the call, its result, and then the rest."""

    def __init__(self, message_id: str) -> None:
        super().__init__(message_id)
        self._has_step = False

    def encode(self, value: object) -> list[Json]:
        if isinstance(value, str | parts.Reasoning):
            kind, text = ("text", value) if isinstance(value, str) else ("reasoning", value.text)
            if not isinstance(text, str):
                raise _wrong_value(text, "text")
            return [*self._begin_step(), *self._piece(kind, text)] if text else []
        chunk = _checked(decode(encode(_chunk_of(value))))
        if isinstance(value, parts.Data | parts.Source):
            return [chunk]
        if isinstance(value, parts.ToolCall | parts.File):
            return [*self._end_text(), *self._begin_step(), chunk]
        if isinstance(value, parts.ApprovalRequest):
            return [*self._end_text(), chunk]
        return [*self._end_text(), chunk, *self._end_step()]

    def steer(self, message: Mapping[str, Any]) -> list[Json]:
        return [*self._end_text(), *self._end_step(), *super().steer(message)]

    def finish(self) -> list[Json]:
        return [*self._end_text(), *self._end_step(), *super().finish()]

    def _begin_step(self) -> list[Json]:
        had_step, self._has_step = self._has_step, True
        return [] if had_step else [{"type": "start-step"}]

    def _end_step(self) -> list[Json]:
        had_step, self._has_step = self._has_step, False
        return [{"type": "finish-step"}] if had_step else []


class _AiSdk(Encoder):
    def __init__(self, message_id: str) -> None:
        super().__init__(message_id)
        self._has_ended = False

    def encode(self, value: object) -> list[Json]:
        chunk = _fields_of(value)
        kind = type_of(chunk)
        # Pydantic AI has a chunk for the line [DONE].
        if kind == "done":
            return []
        if kind not in _CHUNKS and not kind.startswith("data-"):
            raise _wrong_value(value, "ai-sdk")
        # The message has begun, and keeps its ID.
        if kind == "start":
            metadata = chunk.get("messageMetadata")
            return [] if metadata is None else [{"type": "message-metadata", "messageMetadata": metadata}]
        self._has_ended |= kind in ("finish", "abort", "error")
        return [_checked(chunk)]

    def finish(self) -> list[Json]:
        return [] if self._has_ended else [{"type": "finish"}]


class _AgUi(Encoder):
    """The model yields all events, from RUN_STARTED to RUN_FINISHED."""

    format: Format = "ag-ui"

    def begin(self) -> list[Json]:
        return []

    def encode(self, value: object) -> list[Json]:
        event = _fields_of(value)
        if not type_of(event).isupper():
            raise _wrong_value(value, "ag-ui")
        return [event]


def _chunk_of(value: object) -> Json:
    match value:
        case parts.ToolCall(id, name, input, metadata):
            call = {"type": "tool-input-available", "toolCallId": id, "toolName": name, "input": input}
            return {**call, **present({"providerMetadata": metadata})}
        case parts.ApprovalRequest(id, details):
            approval = {"approvalId": secrets.token_hex(8), "approvalDescriptor": details}
            return present({"type": "tool-approval-request", "toolCallId": id, **approval})
        case parts.ToolResult(id, output):
            return {"type": "tool-output-available", "toolCallId": id, "output": output}
        case parts.ToolError(id, text):
            return {"type": "tool-output-error", "toolCallId": id, "errorText": text}
        case parts.ToolDenied(id):
            return {"type": "tool-output-denied", "toolCallId": id}
        case parts.File(url, media_type):
            return {"type": "file", "url": url, "mediaType": media_type}
        case parts.Source(url, title):
            return present({"type": "source-url", "sourceId": url, "url": url, "title": title})
        case parts.Data(name, data, part_id):
            return {**present({"type": f"data-{name}", "id": part_id}), "data": data}
    raise _wrong_value(value, "parts")


def _checked(chunk: Json) -> Json:
    for field in _CHUNKS.get(chunk["type"], ()):
        if not isinstance(chunk.get(field), str):
            raise InvalidRequestError(f"The model has yielded a {chunk['type']} without {field}. Give it a string.")
    return chunk


# Returns a copy with JSON values only, because the model can change its object before the log has it. Both protocols
# reject null in place of a missing field.
def _fields_of(value: Any) -> Json:
    if hasattr(value, "model_dump") and not isinstance(value, type):
        value = value.model_dump(mode="json", by_alias=True, exclude_none=True)
    fields: Json = decode(encode(value)) if isinstance(value, dict) and "mainstem" not in value else {}
    return fields


def _wrong_value(value: object, format: str) -> InvalidRequestError:
    kind = type_of(_fields_of(value))
    fitting = "parts" if isinstance(value, get_args(parts.AnswerPart)) else "ag-ui" if kind.isupper() else None
    fitting = "ai-sdk" if kind in _CHUNKS or kind.startswith("data-") else fitting
    found = f"a {type(value).__name__}" + (f" of the type {kind!r}" if kind else "")
    remedy = f'Pass format="{fitting}".' if fitting else "Convert it, for example with mainstem.frameworks."
    return InvalidRequestError(
        f'The model has yielded {found}, but format="{format}" takes {_VALUES[format]}. {remedy}'
    )
