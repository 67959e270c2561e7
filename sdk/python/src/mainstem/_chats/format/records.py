"""The messages with which a stream shows its attempts. ../attempts writes them."""

from typing import Any

from .formats import type_of

ATTEMPT_LABEL = "attempt"
SAVED = {"mainstem": "saved"}
# A page counts all messages of the stream, but `useChat` rejects those that are no chunks. It gets this one instead.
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
        if len(self._held) <= _count_of(self._held[0], "kept"):
            return []
        whole, self._held = self._held, []
        return whole


def is_attempt(record: object) -> bool:
    return isinstance(record, dict) and record.get("mainstem") == "attempt"


def has_first_client(record: object) -> bool:
    """Reports whether a message begins a run of `Runs`, whose first attempt sends its events directly to a client."""
    job = record.get("job") if isinstance(record, dict) and "mainstem" in record else None
    return isinstance(job, dict) and "key" in job


def number_of(attempt: Any) -> int:
    """Returns 0 for an attempt of version 0.2.0, which has no number."""
    return _count_of(attempt, "number")


def _count_of(attempt: Any, field: str) -> int:
    count = attempt.get(field)
    return count if type(count) is int else 0
