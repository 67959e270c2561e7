"""Turns the events of each format into those of the AI SDK, so that all messages have one form."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from .log import Json

# The fields in which the events of common models have their text.
_TEXT_PATHS: list[tuple[str | int, ...]] = [
    ("text",),
    ("delta",),
    ("delta", "text"),
    ("choices", 0, "delta", "content"),
]
_EVENT = re.compile(r"\ufeff?\s*(data|event|id|retry|):")
_EFFECTS = (
    "tool-input-(available|error)|tool-output-(available|error|denied)|tool-approval-(request|response)"
    "|steering-message|TOOL_CALL_(END|RESULT)|approval-requested"
)
_EFFECT = re.compile(_EFFECTS)
_EFFECT_IN_BODY = re.compile(f'"type": ?"({_EFFECTS})"')
_TEXTS = {"TEXT_MESSAGE": "text", "REASONING_MESSAGE": "reasoning", "THINKING_TEXT_MESSAGE": "reasoning"}


def chunks_of_events(events: list[Any], format: str) -> Iterator[Json]:
    """Returns the chunks of a UI message. Text of a body becomes a text part."""
    # A run enters the log before its body shows that it is plain text with the content type of events.
    has_events = format != "raw" and begins_event(next((one for one in events if isinstance(one, str)), ""))
    translator = _Translator()
    for event in events:
        values = values_of(event) if isinstance(event, str) and has_events else [event]
        for value in values:
            if isinstance(value, dict) and type_of(value).isupper():
                yield from translator.ag_ui(value)
            elif isinstance(value, str):
                yield from translator.delta("text", "body", value)
            elif value is event:
                yield from translator.end() if type_of(event) == "steering-message" else ()
                yield event
            elif (text := text_of(value)) is not None:
                yield from translator.delta("text", "body", text)
    # An interrupted text remains open, as in the format ai-sdk.
    if not events or type_of(events[-1]) != "abort":
        yield from translator.end()


def type_of(record: object) -> str:
    kind = record.get("type") if isinstance(record, dict) else None
    return kind if isinstance(kind, str) else ""


def has_effect(record: object) -> bool:
    """Reports whether an event, or a part of a body, has a complete tool call, a result, an approval or a question."""
    if not isinstance(record, dict):
        return isinstance(record, str) and bool(_EFFECT_IN_BODY.search(record))
    kind = str(record.get("name")) if type_of(record) == "CUSTOM" else type_of(record)
    return bool(_EFFECT.fullmatch(kind)) and not record.get("preliminary")


def begins_event(text: str) -> bool:
    """Reports whether a text begins like a server-sent event."""
    return bool(_EVENT.match(text))


def data_of(lines: list[str]) -> str | None:
    """Returns the data of a server-sent event."""
    values = [line[5:].removeprefix(" ") for line in lines if line.startswith("data:")]
    return "\n".join(values) if values else None


def json_or_text(text: str) -> Any:
    with suppress(ValueError, RecursionError):
        return json.loads(text, parse_constant=str)
    return text


class _Translator:
    def __init__(self) -> None:
        self._open: tuple[str, str] | None = None
        # The name and the arguments of each tool call whose input is incomplete.
        self._calls: dict[str, tuple[str, str]] = {}

    def delta(self, kind: str, id: str, text: str) -> Iterator[Json]:
        if self._open != (kind, id):
            yield from self.end()
            self._open = kind, id
            yield {"type": f"{kind}-start", "id": id}
        yield {"type": f"{kind}-delta", "id": id, "delta": text}

    def end(self) -> Iterator[Json]:
        if self._open:
            yield {"type": f"{self._open[0]}-end", "id": self._open[1]}
        self._open = None

    def ag_ui(self, event: Json) -> Iterator[Json]:
        subject, _, step = event["type"].rpartition("_")
        id, delta = str(event.get("toolCallId")), str(event.get("delta") or "")
        if subject in _TEXTS and delta:
            yield from self.delta(_TEXTS[subject], str(event.get("messageId")), delta)
        elif event["type"] == "RUN_ERROR":
            yield {"type": "error", "errorText": event.get("message")}
        elif subject != "TOOL_CALL":
            return
        elif step == "START":
            self._calls[id] = str(event.get("toolCallName")), ""
        elif step == "ARGS" and id in self._calls:
            self._calls[id] = self._calls[id][0], self._calls[id][1] + delta
        elif step == "END" and id in self._calls:
            name, arguments = self._calls[id]
            yield from self.end()
            input = json_or_text(arguments or "{}")
            yield {"type": "tool-input-available", "toolCallId": id, "toolName": name, "input": input}
        elif step == "RESULT" and id in self._calls:
            yield {"type": "tool-output-available", "toolCallId": id, "output": event.get("content")}


def values_of(body: str) -> Iterator[str | Json]:
    """Returns the data of each server-sent event: an object, or else its text."""
    for event in body.split("\n\n"):
        data = data_of(event.split("\n"))
        if data is not None and data != "[DONE]":
            value = json_or_text(data)
            yield value if isinstance(value, str | dict) else data


def text_of(value: Any) -> str | None:
    for keys in _TEXT_PATHS:
        with suppress(LookupError, TypeError):
            inner = value
            for key in keys:
                inner = inner[key]
            if isinstance(inner, str):
                return inner
    return None
