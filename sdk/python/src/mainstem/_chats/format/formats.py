"""Turns the events of each format into those of the AI SDK, so that all messages have one form."""

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from .fields import Json, type_of
from .stored.guessed_text import GuessedText, Piece, piece_of

_EVENT = re.compile(r"\ufeff?\s*(data|event|id|retry|):")
_EFFECTS = (
    "tool-input-(available|error)|tool-output-(available|error|denied)|tool-approval-(request|response)"
    "|steering-message|TOOL_CALL_(END|RESULT)|approval-requested"
)
_EFFECT = re.compile(_EFFECTS)
_EFFECT_IN_BODY = re.compile(f'"type": ?"({_EFFECTS})"')
_TEXTS = {"TEXT_MESSAGE": "text", "REASONING_MESSAGE": "reasoning", "THINKING_TEXT_MESSAGE": "reasoning"}


def call_ids_of(events: list[Any]) -> list[Any] | None:
    """Returns the IDs of the calls that the translation of these events needs. A text can name any call."""
    if any(isinstance(event, str) for event in events):
        return None
    of_ag_ui = [event for event in events if type_of(event).isupper()]
    return [one.get("toolCallId") for event in of_ag_ui for one in (event, *interrupts_of(event))]


def chunks_of_events(events: list[Any], format: str, earlier_calls: Iterable[Json] = ()) -> Iterator[Json]:
    """Returns the chunks of a UI message. Text of a body becomes a text part.

    `earlier_calls` are the tool calls of the message that the run continues.
    """
    # A run enters the log before its body shows that it is plain text with the content type of events.
    has_events = format != "raw" and begins_event(next((one for one in events if isinstance(one, str)), ""))
    translator = _Translator(earlier_calls)
    guessed = GuessedText()
    for event in events:
        values = values_of(event) if isinstance(event, str) and has_events else [event]
        for value in values:
            if isinstance(value, dict) and type_of(value).isupper():
                yield from translator.ag_ui(value)
            elif isinstance(value, Piece):
                yield from translator.delta("text", "body", value.text) if guessed.add(value) else ()
            elif isinstance(value, str):
                yield from translator.delta("text", "body", value)
            elif value is event and isinstance(event, dict):
                yield from translator.end() if type_of(event) == "steering-message" else ()
                yield event
    # An interrupted text remains open, as in the format ai-sdk.
    if not events or type_of(events[-1]) != "abort":
        yield from translator.end()


def has_effect(record: object) -> bool:
    """Reports whether an event, or a part of a body, has a whole call, a result, an approval or a user message."""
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


def interrupts_of(event: object) -> list[Json]:
    """Returns what a run of AG-UI waits for, if the event is its end."""
    outcome = event.get("outcome") if isinstance(event, dict) and type_of(event) == "RUN_FINISHED" else None
    interrupts = outcome.get("interrupts") if isinstance(outcome, dict) else None
    listed = interrupts if isinstance(interrupts, list) else []
    return [one for one in listed if isinstance(one, dict) and isinstance(one.get("id"), str)]


def has_json_lines(response: Json) -> bool:
    """Reports whether the first message of a run announces a body with one event in each line."""
    headers = response.get("headers")
    content_type = str(headers.get("content-type")) if isinstance(headers, dict) else ""
    return response.get("format") == "raw" and bool(re.search("ndjson|jsonl|json-lines", content_type, re.IGNORECASE))


class _Translator:
    def __init__(self, earlier_calls: Iterable[Json]) -> None:
        self._open: tuple[str, str] | None = None
        # The name and the arguments of each tool call whose input is incomplete.
        self._calls: dict[str, tuple[str, str]] = {}
        # The call that a further TOOL_CALL_CHUNK continues.
        self._chunked: str | None = None
        # For each call of the message, whether the user has denied it.
        self._is_denied = {call["toolCallId"]: _is_denied(call) for call in earlier_calls}
        # The IDs of the messages that are not the model's, and that of the last message.
        self._foreign: set[str] = set()
        self._message_id = ""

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
        continues = event["type"] == "TOOL_CALL_CHUNK" and event.get("toolCallId") in (None, self._chunked)
        if self._chunked and not continues and subject in (*_TEXTS, "TOOL_CALL", "RUN"):
            yield from self._complete(self._chunked)
            self._chunked = None
        if subject in _TEXTS:
            yield from self._text(_TEXTS[subject], event)
        elif subject == "TOOL_CALL":
            yield from self._tool(step, event)
        elif event["type"] == "REASONING_ENCRYPTED_VALUE":
            yield from self._signature(event)
        elif event["type"] == "RUN_ERROR":
            yield {"type": "error", "errorText": event.get("message")}
        for interrupt in interrupts_of(event):
            id = interrupt.get("toolCallId")
            if isinstance(id, str) and id in self._is_denied:
                yield {"type": "tool-approval-request", "toolCallId": id, "approvalId": interrupt["id"]}
            else:
                yield {"type": "data-interrupt", "id": interrupt["id"], "data": interrupt}

    def _text(self, kind: str, event: Json) -> Iterator[Json]:
        self._message_id = id = _string_of(event, "messageId") or self._message_id
        if event.get("role") in ("user", "system", "developer"):
            self._foreign.add(id)
        if (delta := _string_of(event, "delta")) and id not in self._foreign:
            yield from self.delta(kind, id, delta)

    # A provider accepts earlier reasoning only with this value.
    def _signature(self, event: Json) -> Iterator[Json]:
        if self._open == ("reasoning", event.get("entityId")) and (value := _string_of(event, "encryptedValue")):
            for chunk in self.end():
                yield {**chunk, "providerMetadata": {"agUi": {"encryptedValue": value}}}

    def _tool(self, step: str, event: Json) -> Iterator[Json]:
        id = _string_of(event, "toolCallId") or self._chunked or ""
        if step == "START" or (step == "CHUNK" and id and not self._chunked):
            self._calls[id] = str(event.get("toolCallName")), ""
            self._chunked = id if step == "CHUNK" else None
        if step in ("ARGS", "CHUNK") and id in self._calls:
            self._calls[id] = self._calls[id][0], self._calls[id][1] + _string_of(event, "delta")
        elif step == "END" and id in self._calls:
            yield from self._complete(id)
        elif step == "RESULT" and self._is_denied.get(id):
            yield {"type": "tool-output-denied", "toolCallId": id}
        elif step == "RESULT" and id in self._is_denied:
            yield {"type": "tool-output-available", "toolCallId": id, "output": event.get("content")}

    def _complete(self, id: str) -> Iterator[Json]:
        name, arguments = self._calls[id]
        self._is_denied.setdefault(id, False)
        yield from self.end()
        input = json_or_text(arguments or "{}")
        yield {"type": "tool-input-available", "toolCallId": id, "toolName": name, "input": input}


def values_of(body: str) -> Iterator[Piece | Json | None]:
    """Returns for each server-sent event its object of AG-UI, its text, or None if it has no text of an answer."""
    for event in body.split("\n\n"):
        lines = event.split("\n")
        data = data_of(lines)
        if data is None or data == "[DONE]":
            continue
        value = json_or_text(data)
        name = next((line[6:].strip() for line in reversed(lines) if line.startswith("event:")), "")
        yield value if type_of(value).isupper() else piece_of(value, data, name)


def piece_of_line(line: str) -> Piece | None:
    """Returns the text of an event that is a line of JSON."""
    value = json_or_text(line)
    return None if value is line else piece_of(value, line)


def _is_denied(call: Json) -> bool:
    approval = call.get("approval")
    return isinstance(approval, dict) and approval.get("approved") is False


def _string_of(fields: Json, key: str) -> str:
    return fields[key] if isinstance(fields.get(key), str) else ""
