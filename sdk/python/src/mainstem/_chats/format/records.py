"""The messages in the stream of a run that are no events of its model: its format, attempts, tool starts and end."""

import re
from typing import Any, Literal

from .fields import Json, type_of

Format = Literal["ai-sdk", "ag-ui", "sse", "raw"]
# What the writer or a stop states. A run that has ended without such a statement is "lost".
Outcome = Literal["finished", "stopped", "failed"]

ABORT = {"type": "abort"}
WILL = {"type": "error", "errorText": "The answer is incomplete, because its writer has failed. Ask again."}
# The end of a job whose last attempt has failed. With the will, a reader would record the answer as lost.
FAILURE = {"type": "error", "errorText": "The answer is incomplete, because its last attempt has failed."}
COMPLETE = {"mainstem": "complete"}
ATTEMPT_LABEL = "attempt"
SAVED = {"mainstem": "saved"}
# A tab counts all messages of the stream, but `useChat` rejects those that are no chunks. It gets this one instead.
PLACEHOLDER = {"type": "data-mainstem", "data": None, "transient": True}


class Copies:
    """Holds an attempt back until the copy of the events that it keeps is whole.

    A crash or a stop can cut the copy. The earlier events then remain valid.
    """

    def __init__(self) -> None:
        self._held: list[Any] = []

    def add(self, record: object) -> list[Any]:
        """Returns the messages that take effect with this one."""
        if is_attempt(record):
            self._held = []
        elif not self._held or type_of(record) in ("abort", "error"):
            self._held = []
            return [record]
        self._held.append(record)
        if len(self._held) <= kept_of(self._held[0]):
            return []
        whole, self._held = self._held, []
        return whole


def response_record(format: Format, headers: dict[str, str]) -> Json:
    """Returns the first message of a run whose format is not ai-sdk."""
    return {"mainstem": "response", "format": format, "headers": headers}


def control_of(record: object) -> str | None:
    """Returns the kind of a message that is no event."""
    return record.get("mainstem") if isinstance(record, dict) else None


def placeholder_of(record: object, body: Json) -> Json:
    """Returns the chunk that the sender gets for a message that is no event. `body` is that of its request."""
    # Only the hook shows a pause, and `useChat` can reject an unknown field.
    return {**PLACEHOLDER, "mainstem": "pause"} if control_of(record) == "pause" and "mainstem" in body else PLACEHOLDER


def outcome_of_event(record: object) -> Outcome | None:
    """Returns the outcome that an event of a model states."""
    kind = type_of(record)
    is_cancelled = isinstance(record, dict) and kind == "RUN_FINISHED" and type_of(record.get("outcome")) == "cancelled"
    return "failed" if kind in ("error", "RUN_ERROR") else "stopped" if kind == "abort" or is_cancelled else None


def outcome_label(outcome: Outcome) -> dict[str, str]:
    return {"outcome": outcome}


def is_run_id(id: object) -> bool:
    """Reports whether a run can have this ID. The name of a stream cannot hold each text."""
    return bool(re.fullmatch(r"[A-Za-z0-9_-]{1,128}", str(id)))


def is_attempt(record: object) -> bool:
    return isinstance(record, dict) and record.get("mainstem") == "attempt"


def begins_attempt(record: object) -> bool:
    """An attempt that discards nothing begins with "retry", and has no copy. Version 0.3.0 ignores this message."""
    return control_of(record) in ("attempt", "retry")


def has_direct_sender(record: object) -> bool:
    """Reports whether a message begins a run of `Runs`, whose first attempt sends its events directly to the sender."""
    job = record.get("job") if isinstance(record, dict) and "mainstem" in record else None
    return isinstance(job, dict) and "key" in job and not job.get("reserved")


def number_of(attempt: Any) -> int:
    """Returns 0 for an attempt of version 0.2.0, which has no number."""
    return _count_of(attempt, "number")


def kept_of(attempt: Any) -> int:
    """Returns the number of the following messages that are the copy of an attempt."""
    return _count_of(attempt, "kept")


def _count_of(attempt: Any, field: str) -> int:
    count = attempt.get(field)
    return count if type(count) is int else 0


def held_record(id: str) -> Json:
    """Returns the message before a call whose tool will not start before its `started_record` is stored."""
    return {"mainstem": "held", "toolCallId": id}


def started_record(id: str) -> Json:
    return {"mainstem": "started", "toolCallId": id}


class Starts:
    """Takes the messages of a run that take effect. Unless a call is held, its tool can start once it is stored."""

    def __init__(self) -> None:
        self.held: set[str] = set()
        """The calls of the last step whose tools have certainly not started."""

    def add(self, record: Any) -> None:
        control = control_of(record)
        if control == "held":
            self.held.add(str(record.get("toolCallId")))
        elif control == "started":
            self.held.discard(str(record.get("toolCallId")))
        elif control == "attempt":
            self.held = set(record.get("held") or ())
        # A later step can use the same IDs.
        elif type_of(record) == "start-step":
            self.held = set()
