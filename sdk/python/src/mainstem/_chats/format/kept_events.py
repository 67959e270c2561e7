"""Reduces the events of a run to those that its message needs, while they arrive.

The writer and the log then need about as much room as the message. kept-events.ts keeps the same events.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from .fields import Json, type_of
from .formats import begins_event, has_json_lines, piece_of_line, values_of
from .stored.guessed_text import GuessedText, Piece

# The field with the text of each type of delta.
_DELTA_FIELDS = {
    "text-delta": "delta",
    "reasoning-delta": "delta",
    "tool-input-delta": "inputTextDelta",
    "TOOL_CALL_ARGS": "delta",
}
# AG-UI begins a new part if two texts alternate, so these deltas join only their neighbours.
_AG_UI_DELTA = re.compile(r"(TEXT_MESSAGE|REASONING_MESSAGE|THINKING_TEXT_MESSAGE|TOOL_CALL)_(CONTENT|CHUNK)$")
# The events of AG-UI that belong to no message.
_AG_UI_STATE = re.compile(r"STATE_|STEP_|MESSAGES_SNAPSHOT$|ACTIVITY_DELTA$|CUSTOM$|RAW$")
_TEXT_EVENT = re.compile(r"(text|reasoning)-(start|delta|end)$")
# A result has these fields of the results before it, unless it has its own.
_INHERITED_FIELDS = ("providerExecuted", "providerMetadata", "toolMetadata")


class KeptEvents:
    def __init__(self) -> None:
        self._events: list[Any] = []
        # For each part, the last kept event, which the next one can extend or replace.
        self._latest: dict[str, Json] = {}
        # The parts that have got a delta in this step.
        self._growing: set[str] = set()
        # For each kept delta by its identity, the texts that `events` has yet to join. Each `+=` would copy the text.
        self._pieces: dict[int, tuple[Json, str, list[str]]] = {}
        self._body = _Body(can_be_sse=False)
        self._has_error = False
        # The AI SDK shows the start of a step only with the next change, so this change must stay behind it.
        self._is_step_empty = False

    @property
    def has_skipped(self) -> bool:
        """The body had an event without known text."""
        return self._body.has_skipped

    def events(self) -> list[Any]:
        for event, field, pieces in self._pieces.values():
            event[field] += "".join(pieces)
        self._pieces.clear()
        return [*self._events, *self._body.pending()]

    def add(self, record: object) -> None:
        """Takes over a message of the stream of a run."""
        if isinstance(record, dict) and record.get("mainstem"):
            self._add_control(record)
        elif self._has_error:
            return  # A tab ignores what follows an error.
        elif isinstance(record, str):
            for event in self._body.add(record):
                self.add(event)
        elif isinstance(record, dict) and type_of(record) and (essence := _essence_of(record)):
            self._add_event(essence)

    def _add_control(self, record: Json) -> None:
        if record["mainstem"] == "response":
            self._events += self._body.take()
            self._body = _Body(can_be_sse=record.get("format") != "raw", has_lines=has_json_lines(record))
        elif record["mainstem"] == "complete":
            self._body.end()
        elif record["mainstem"] == "attempt":
            self._events, self._latest, self._pieces, self._has_error = [], {}, {}, False
            self._body.reset()

    def _add_event(self, event: Json) -> None:
        kind, part = event["type"], _part_of(event)
        earlier = None if part == "neighbour" and self._body.has_text else self._latest.get(part)
        if earlier and not self._is_step_empty and self._absorb(earlier, event):
            return
        if earlier and _replaces(event, earlier):
            if earlier["type"] == "tool-output-available":
                inherit(event, earlier)
            self._pieces.pop(id(earlier), None)
            del self._events[next(i for i in reversed(range(len(self._events))) if self._events[i] is earlier)]
        if kind == "reset-step":
            self._empty_step()
        if kind.endswith("-step"):
            self._end_step(kind)
        elif part:
            self._is_step_empty = False
        if kind != "TOOL_CALL_ARGS" or self._body.has_text:
            self._latest.pop("neighbour", None)
        if part:
            self._latest[part] = event
        if kind in _DELTA_FIELDS:
            self._growing.add(part)
        self._events += [*self._body.take(), event]
        self._has_error = kind in ("error", "RUN_ERROR")

    # Puts an event into the previous one of its part, and returns whether this was possible.
    def _absorb(self, earlier: Json, event: Json) -> bool:
        kind = event["type"]
        if earlier["type"] != kind:
            return False
        if kind.startswith("data-"):
            earlier["data"] = event.get("data")
        if kind.startswith("data-") or kind == "ACTIVITY_SNAPSHOT":
            return True
        if kind == "message-metadata":
            merged = _merge(earlier.get("messageMetadata"), event.get("messageMetadata"))
            if merged is not None:
                earlier["messageMetadata"] = merged
            return merged is not None
        field = _DELTA_FIELDS.get(kind) or (_AG_UI_DELTA.match(kind) and "delta")
        if not field or any(earlier.get(key) != event.get(key) for key in ("messageId", "toolCallId")):
            return False
        if not (isinstance(earlier.get(field), str) and isinstance(event.get(field), str)):
            return False
        self._pieces.setdefault(id(earlier), (earlier, field, []))[2].append(event[field])
        if event.get("providerMetadata") is not None:
            earlier["providerMetadata"] = event["providerMetadata"]
        return True

    # A delta does not cross the boundary of a step, because the versions of the AI SDK differ there.
    def _end_step(self, kind: str) -> None:
        if kind == "reset-step":
            self._latest.clear()
        for part in self._growing:
            if type_of(self._latest.get(part)) in _DELTA_FIELDS:
                del self._latest[part]
        self._growing.clear()
        self._is_step_empty |= kind == "start-step"

    # A reset removes the parts that its step has begun. Their first events stay, because later ones can refer to them.
    def _empty_step(self) -> None:
        start = len(self._events)
        while start and type_of(self._events[start - 1]) != "start-step":
            start -= 1
        step, begun = self._events[start:], set()
        del self._events[start:]
        for event in step:
            kind, part = type_of(event), _part_of(event) if isinstance(event, dict) else ""
            if kind.endswith("-start") or kind == "tool-input-available":
                begun.add(part)
            is_content = kind.endswith("-delta") or kind == "tool-output-available"
            if is_content and part in begun:
                self._pieces.pop(id(event), None)
            else:
                self._events.append(event)


def inherit(result: Json, earlier: Json) -> None:
    """Gives a result the fields that it would get from the one that it replaces."""
    for field in _INHERITED_FIELDS:
        if result.get(field) is None and earlier.get(field) is not None:
            result[field] = earlier[field]


class _Body:
    """The strings of a run since its last other event. Of server-sent events, it keeps only the text."""

    def __init__(self, *, can_be_sse: bool, has_lines: bool = False) -> None:
        # The incomplete last line, if each line of the body is an event in JSON.
        self._line: list[str] | None = [] if has_lines else None
        # It is None until the first event is complete.
        self._is_sse: bool | None = None if can_be_sse else False
        self.has_skipped = False
        self._text = GuessedText()
        # What has not been parsed.
        self._rest: list[str] = []

    @property
    def has_text(self) -> bool:
        return bool(self._text.is_pending or (not self._is_sse and self._rest))

    def pending(self) -> list[str]:
        text = self._text.pending()
        if text and self._is_sse:
            text = f"data: {json.dumps(text, ensure_ascii=False)}\n\n"
        rest = "".join(self._rest)
        # Alone, the beginning of a line would count as plain text.
        whole = text + ("" if self._is_sse and not begins_event(rest) else rest)
        return [whole] if whole else []

    def add(self, text: str) -> Iterator[Json]:
        """Returns the events of AG-UI that the text completes."""
        # A route can label plain text as lines of JSON.
        if self._line == [] and text.lstrip()[:1] not in ("", "{", "[", '"'):
            self._line = None
        if self._line is not None:
            self._add_lines(self._line, text)
            return
        ends_event = "\n\n" in "".join(self._rest[-1:])[-1:] + text
        self._rest += [text] if text else []
        if ends_event and self._is_sse is None:
            self._is_sse = begins_event("".join(self._rest))
        if not (ends_event and self._is_sse):
            return
        events, _, rest = "".join(self._rest).rpartition("\n\n")
        self._rest = []
        for value in values_of(events):
            if isinstance(value, dict):
                yield value
            else:
                self._add_piece(value)
        self._rest = [rest] if rest else []

    def end(self) -> None:
        """Takes over a last line without a line break."""
        if self._line:
            self._add_lines(self._line, "\n")

    def take(self) -> list[str]:
        pending = self.pending()
        self._text.mark_taken()
        self._rest = []
        return pending

    def reset(self) -> None:
        self._text, self._rest = GuessedText(), []

    def _add_piece(self, piece: Piece | None) -> None:
        if piece:
            self._text.add(piece)
        else:
            self.has_skipped = True

    def _add_lines(self, line: list[str], text: str) -> None:
        line.append(text)
        if "\n" in text:
            *lines, rest = "".join(line).split("\n")
            line[:] = [rest]
            for one in filter(str.strip, lines):
                self._add_piece(piece_of_line(one))


# Returns a copy of an event with the fields that can affect its message, unless it has none.
def _essence_of(event: Json) -> Json | None:
    kind = event["type"]
    if kind.startswith("data-"):
        return None if event.get("transient") else event.copy()
    if not kind.isupper():
        return event.copy()
    if _AG_UI_STATE.match(kind):
        return None
    # A client that reconnects learns from the IDs which of its messages belong to the run.
    if kind == "ACTIVITY_SNAPSHOT":
        return {"type": kind, "messageId": event.get("messageId")}
    # RUN_STARTED can repeat the whole chat as its input.
    return {field: value for field, value in event.items() if field not in ("rawEvent", "input")}


# Returns a key for what an event changes. It is empty if the event stands alone.
def _part_of(event: Json) -> str:
    def key(kind: str, field: str) -> str:
        return "" if event.get(field) is None else f"{kind} {event[field]!r}"

    kind = event["type"]
    if text := _TEXT_EVENT.match(kind):
        return key(text[1], "id")
    if _AG_UI_DELTA.match(kind):
        return "neighbour"
    if kind.startswith("data-"):
        return key(kind, "id")
    if kind == "ACTIVITY_SNAPSHOT":
        return key(kind, "messageId")
    return key("tool", "toolCallId") if event.get("messageMetadata") is None else "metadata"


# The whole input of a call replaces its deltas, and each result the one before it.
def _replaces(event: Json, earlier: Json) -> bool:
    if earlier["type"] == "tool-input-delta":
        return event["type"] in ("tool-input-available", "tool-input-error")
    return earlier["type"] == "tool-output-available" and event["type"] in (earlier["type"], "tool-output-error")


# Returns metadata with the effect of both. There is none if an object follows another value: this value has removed
# the earlier fields, and the object alone would keep them.
def _merge(first: object, second: object) -> Json | None:
    if not (isinstance(first, dict) and isinstance(second, dict)):
        return None
    merged = {**first, **second}
    for key, value in second.items():
        if isinstance(value, dict) and key in first:
            merged[key] = _merge(first[key], value)
            if merged[key] is None:
                return None
    return merged
