"""Finds the text of an answer in events whose format nobody has declared. ai-sdk/guessed-text.ts does the same."""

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
_TEXT = re.compile(
    "(text|token|delta|chunk|content|stream|ai|answer|assistant|block|chat|completion|llm|message|model|new|output"
    "|response)s?"
)
_END = re.compile("done|end|stop|final|finish(ed)?|completed?")
_END_FIELDS = ("done", "final", "finished")
_OTHER_ROLES = ("user", "human", "system", "developer", "tool", "function")
_MARKER = re.compile(r"\[(START|DONE|END|EOS|EOF|STOP|COMPLETE)\]")


@dataclass(frozen=True)
class Piece:
    """The text of one event."""

    text: str
    kind: str = ""
    """It is the same for events with the same names and the same field for their text."""
    is_known: bool = True
    """The names of the event announce text, or it has none."""
    is_last: bool = False
    has_field: bool = True
    """The data is an object. Other data of a last event is mostly a filler, such as null."""


class GuessedText:
    """Events with unknown names count only if no other event has text. A repetition of the text does not count."""

    def __init__(self, *, keeps_unknown: bool = False) -> None:
        self._keeps_unknown = keeps_unknown
        self._has_known = False
        self._last: Piece | None = None
        self._texts: list[str] = []
        # The number of texts before those of `pending`.
        self._taken = 0

    @property
    def is_pending(self) -> bool:
        return len(self._texts) > self._taken

    def pending(self) -> str:
        return "".join(self._texts[self._taken :])

    def mark_taken(self) -> None:
        self._taken = len(self._texts)

    def add(self, piece: Piece) -> bool:
        """Reports whether the piece belongs to the text. It can displace the pending ones."""
        if not piece.text:
            return False
        if self._has_known and not piece.is_known and not self._keeps_unknown:
            return False
        if self._last and ((piece.is_last and not piece.has_field) or self._repeats(piece, self._last)):
            return False
        if piece.is_known and not (piece.is_last or self._has_known or self._keeps_unknown):
            self._has_known = True
            del self._texts[self._taken :]
        self._texts.append(piece.text)
        self._last = piece
        return True

    # A model can send one token twice, so an event like the previous one repeats only a longer text, as the last one.
    def _repeats(self, piece: Piece, previous: Piece) -> bool:
        text = piece.text.strip()
        if not text or (piece.kind == previous.kind and not (piece.is_last and len(text) > len(previous.text))):
            return False
        end = "".join(self._texts[-len(piece.text) - 1 :]).strip()
        return end.endswith(text) if piece.is_last else end == text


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
    is_known = all(_TEXT.fullmatch(word) or _END.fullmatch(word) for word in words)
    is_last = any(map(_END.fullmatch, words)) or any(fields.get(field) is True for field in _END_FIELDS)
    return None if text is None else Piece(text, f"{path} {words}", is_known, is_last, path >= 0)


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
