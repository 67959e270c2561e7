"""The messages that a framework itself would keep of an answer. The browser's form lacks some of their content.

A note has such messages, and the digests of what they stand for: the texts and calls of one response, or one result.
It counts only where the answer has these digests. So an edit, a discarded step or an attempt of another package needs
no rule of its own.

A step that is larger than `max_file_bytes` gets no note. If the large steps exceed `max_context_file_bytes`, the oldest
ones are converted instead.
"""

import hashlib
import json
from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from .endings import ending_of
from .fields import Json, type_of
from .formats import chunks_of_events
from .kept_events import KeptEvents
from .messages import build
from .records import Format, control_of
from .seams import cut_text_of, is_cut_piece

_RESULT_TYPES = ("tool-output-available", "tool-output-error", "tool-output-denied", "TOOL_CALL_RESULT")
_CALL_TYPES = ("tool-input-start", "tool-input-delta", "tool-input-available", "tool-input-error")
_AG_UI_CALL_TYPES = ("TOOL_CALL_START", "TOOL_CALL_ARGS", "TOOL_CALL_END", "TOOL_CALL_CHUNK")


@dataclass
class Section:
    """Consecutive parts of a message, and the notes that stand for them."""

    message: Json
    is_new: bool
    """It follows the parts that the message had before the run."""
    notes: list[Json] = field(default_factory=list)
    """The note of the response, and those without parts that follow it. Other parts have none."""
    results: dict[str, Json] = field(default_factory=dict)
    continues: bool = False
    """The previous section ends with a text that was cut at the token limit."""


class Notes:
    """Takes all messages of the stream of a run."""

    def __init__(self) -> None:
        self.list: list[Json] = []

    def add(self, record: Any) -> None:
        if control_of(record) == "own" and isinstance(note := record.get("job"), dict):
            # An attempt overwrites the notes of the steps that it has discarded.
            self.list[note.get("index", 0) :] = [note]


class Digests:
    """Follows the events of a framework, and returns the digests of the parts that they build."""

    def __init__(self, format: Format, open_ids: Iterable[str]) -> None:
        """`open_ids` are the calls that the answer has already. A framework can send them again."""
        self._format = format
        self._open = set(open_ids)
        self._begun: set[str] = set()
        self._events = KeptEvents()
        self._results: dict[str, str] = {}

    def add(self, event: Json) -> None:
        kind, id = type_of(event), str(event.get("toolCallId"))
        if kind in (*_RESULT_TYPES, "tool-input-error"):
            self._results[id] = _result_digest({**event, "output": event.get("output", event.get("content"))})
        if kind in (*_CALL_TYPES, *_AG_UI_CALL_TYPES):
            if id not in self._open:
                self._begun.add(id)
                self._events.add(event)
        elif kind not in _RESULT_TYPES and not kind.startswith(("tool-", "data-")):
            self._events.add(event)
        if kind in (*_RESULT_TYPES, "tool-input-error"):
            self._open.discard(id)
            self._begun.discard(id)

    def add_result(self, call: Json) -> None:
        """Takes a call whose result the answer has already."""
        self._results[call["toolCallId"]] = _result_digest(call)

    def take(self) -> list[str] | None:
        """Returns the digests of the texts and calls since the last call, or None if these are no whole parts."""
        chunks = [*chunks_of_events(self._events.events(), self._format)]
        end = {"type": "end", "events": chunks, "outcome": "finished"}
        message, is_valid = build("", [end])
        self._open |= self._begun
        self._events, self._begun = KeptEvents(), set()
        return digests_of(message) if is_valid else None

    def take_result(self, id: str) -> str | None:
        return self._results.pop(id, None)


def record_of(note: Json) -> Json:
    """Returns the message of a note for the stream of a run. The routes of all releases hide `job` from browsers."""
    return {"mainstem": "own", "job": note}


def notes_of(steps: list[Json]) -> list[Json]:
    """Returns the notes in the entries of a message."""
    return [note for step in steps if step["type"] == "end" for note in step.get("own", ())]


def notes_and_cuts_of(steps: list[Json]) -> list[Json]:
    """Adds a note with the `cut` text of each run that reached the token limit. Such notes are never stored."""
    ends = [i + 1 for i, step in enumerate(steps) if ending_of([step]).get("finishReason") == "length"]
    messages = (build("", steps[:end])[0] for end in ends)
    return [*notes_of(steps), *({"cut": cut_text_of(message)} for message in messages if message)]


def digests_of(message: Json | None) -> list[str]:
    return [digest for part in (message["parts"] if message else ()) if (digest := _digest_of(part))]


def sections_of(pieces: list[Json], notes: list[Json], old_count: int) -> list[list[Section]]:
    """Divides each piece of an answer. Steering messages stand between the pieces.

    The answer had `old_count` texts and calls before the run.
    """
    digests = [digest for piece in pieces for digest in digests_of(piece)]
    first, responses = _place(digests, [note for note in notes if "parts" in note])
    results: dict[str, deque[Json]] = defaultdict(deque)
    for note in notes:
        if "result" in note:
            results[note["result"]].append(note)
    divided, count = [], 0
    for piece in pieces:
        sections: list[Section] = []
        # Reasoning and the start of a step belong to the next text or call.
        waiting, end, continues = [], count, False
        for part in piece["parts"]:
            waiting.append(part)
            if not _digest_of(part):
                continue
            own = responses.get(count, [])
            if own or continues or not sections or (count >= end and (sections[-1].notes or count == old_count)):
                sections.append(Section({**piece, "parts": []}, count >= old_count, own, continues=continues))
                end = count + len(own[0]["parts"]) if own else count
            sections[-1].message["parts"] += waiting
            if sections[-1].notes and _has_result(part) and (same := results[_result_digest(part)]):
                sections[-1].results[part["toolCallId"]] = same.popleft()
            waiting, count, continues = [], count + 1, is_cut_piece(part)
        if not sections:
            sections.append(Section({**piece, "parts": []}, count >= old_count))
        sections[-1].message["parts"] += waiting
        divided.append(sections)
    if first and divided:
        divided[0].insert(0, Section({**pieces[0], "parts": []}, not old_count, first))
    return divided


# Returns the notes without parts that precede all others, and the others by the position of their first part.
def _place(digests: list[str], notes: list[Json]) -> tuple[list[Json], dict[int, list[Json]]]:
    places: dict[str, deque[int]] = defaultdict(deque)
    for place, digest in enumerate(digests):
        places[digest].append(place)
    first: list[Json] = []
    last, placed, end = first, {}, 0
    for note in notes:
        if not (parts := note["parts"]):
            last.append(note)
            continue
        last, starts = [note], places[parts[0]]
        while starts and starts[0] < end:
            starts.popleft()
        if (start := next((one for one in starts if digests[one : one + len(parts)] == parts), None)) is not None:
            placed[start], end = last, start + len(parts)
    return first, placed


def _digest_of(part: Json) -> str | None:
    if part["type"] == "text":
        return _digest(part["text"]) if part.get("text") else None
    is_call = "toolCallId" in part and part.get("state") != "input-streaming"
    return _digest([part["toolCallId"], part.get("input", part.get("rawInput"))]) if is_call else None


def _has_result(part: Json) -> bool:
    return "toolCallId" in part and str(part.get("state")).startswith("output-")


def _result_digest(call: Json) -> str:
    return _digest([call.get("toolCallId"), call.get("output"), call.get("errorText")])


# A browser returns 1.0 as 1, and can change the order of fields.
def _digest(value: object) -> str:
    text = json.dumps(json.loads(json.dumps(value), parse_int=float), sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16]
