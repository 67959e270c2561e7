"""Finds the text of an answer in events whose format nobody has declared. guessed-text.ts does the same.

Frozen. Version 0.2.0 is the last release in which an application could not declare a format. The answers of `Resumable`
and of jobs without `format` still have such events, for which ../formats.py and ../kept_events.py call this file.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

# The fields in which the events of common models have their text.
_TEXT_PATHS: list[tuple[str | int, ...]] = [
    ("text",),
    ("delta",),
    ("delta", "text"),
    ("choices", 0, "delta", "content"),
]
# These patterns match the words in the name and the type of an event.
_OTHER_CONTENT = re.compile(
    "(status|reasoning|thinking|thought|tool|function|argument|error|ping|heartbeat|usage|metadata)s?"
)
_END = re.compile("done|end|stop|final|finish(ed)?|completed?")
_END_FIELDS = ("done", "final", "finished")
_OTHER_ROLES = ("user", "human", "system", "developer", "tool", "function")
_MARKER = re.compile(r"\[(START|DONE|END|EOS|EOF|STOP|COMPLETE)\]")
# The data of a last event that has nothing to say.
_FILLER = re.compile(f'null|true|"?({_END.pattern})"?', re.IGNORECASE)


@dataclass(frozen=True)
class Piece:
    """The text of one event."""

    text: str
    kind: str = ""
    """It is the same for events with the same names and the same field for their text."""
    is_last: bool = False


class GuessedText:
    """Joins the texts of events, except for repetitions."""

    def __init__(self) -> None:
        self._last: Piece | None = None
        self._texts: list[str] = []
        # The number of texts before those of `pending`.
        self._taken = 0
        # The number of texts before the latest series of events of one kind. A repetition also ends a series.
        self._before_series = 0

    @property
    def is_pending(self) -> bool:
        return len(self._texts) > self._taken

    def pending(self) -> str:
        return "".join(self._texts[self._taken :])

    def mark_taken(self) -> None:
        self._taken = len(self._texts)

    def add(self, piece: Piece) -> bool:
        """Reports whether the piece belongs to the text."""
        if not piece.text:
            return False
        repeats = self._last and self._repeats(piece, self._last)
        if repeats or (self._last and piece.kind != self._last.kind):
            self._before_series = len(self._texts)
        if repeats:
            return False
        self._texts.append(piece.text)
        self._last = piece
        return True

    # A model can send one token twice, so an event like the previous one repeats only a longer text, as the last one.
    def _repeats(self, piece: Piece, previous: Piece) -> bool:
        text = piece.text.strip()
        if not text or (piece.kind == previous.kind and not (piece.is_last and len(text) > len(previous.text))):
            return False
        # No text is empty, so more of them than this cannot be equal to the piece.
        first = len(self._texts) - len(piece.text) - 1
        starts = (0, self._before_series) if piece.is_last else (0,)
        return any("".join(self._texts[max(start, first) :]).strip() == text for start in starts)


def piece_of(value: Any, data: str, name: str = "") -> Piece | None:
    """Returns the text of an event with this name, if it can be that of the answer. `value` is the parsed `data`."""
    if (chunk := _text_of_langchain(value)) is not None:
        return Piece(chunk)
    fields = value if isinstance(value, dict) else {}
    words = _words_of(name, fields.get("type"), fields.get("event"))
    if any(map(_OTHER_CONTENT.fullmatch, words)) or fields.get("role") in _OTHER_ROLES:
        return None
    if isinstance(value, dict):
        path, text = _field_of(value)
    elif _MARKER.fullmatch(data) or (isinstance(value, list) and any(isinstance(one, dict) for one in value)):
        return None
    else:
        # A token can look like JSON, as 42 and [1] do.
        path, text = -1, value if isinstance(value, str) else data
    words += _words_of(fields.get("status"))
    is_last = any(map(_END.fullmatch, words)) or any(fields.get(field) is True for field in _END_FIELDS)
    if text is None or (is_last and _FILLER.fullmatch(data)):
        return None
    return Piece(text, f"{path} {words}", is_last)


def _field_of(value: Any) -> tuple[int, str | None]:
    for index, keys in enumerate(_TEXT_PATHS):
        with suppress(LookupError, TypeError):
            inner = value
            for key in keys:
                inner = inner[key]
            if isinstance(inner, str):
                return index, inner
    return 0, None


# LangGraph sends a chunk together with its metadata.
def _text_of_langchain(value: Any) -> str | None:
    chunk = value[0] if isinstance(value, list) and value else value
    content = chunk.get("content") if isinstance(chunk, dict) and chunk.get("type") == "AIMessageChunk" else None
    if not isinstance(content, list):
        return content if isinstance(content, str) else None
    texts = (block.get("text") for block in content if isinstance(block, dict) and block.get("type") == "text")
    return "".join(text for text in texts if isinstance(text, str))


def _words_of(*names: object) -> list[str]:
    text = " ".join(name for name in names if isinstance(name, str))
    return [word.lower() for word in re.findall("[A-Z]?[a-z]+|[A-Z]+(?![a-z])", text)]
