"""Counts the attempts of a run, and decides about the next one. sdk/attempt-cases.json has the rules as data."""

import math
from dataclasses import dataclass
from typing import Any, Literal

from ... import _times
from ..format.fields import Json
from ..format.progress import Cause
from ..format.records import begins_attempt, control_of, number_of

_FURTHER_ATTEMPTS_MAX = 3


@dataclass(frozen=True)
class LeaseEnd:
    """How the lease stream of the last attempt was closed."""

    cause: Cause
    is_shared: bool = False
    """Another run can have caused the crash."""


@dataclass(frozen=True)
class NextAttempt:
    cause: Cause | None
    """The first attempt has none."""
    right: Literal["usual", "further", "none"]
    """With "further", the run has reached its limit, but not alone. With "none", it fails."""
    lost_in_row: int
    is_last: bool
    """The loss of this attempt would reach the limit, or has passed it."""


@dataclass(frozen=True)
class _Counts:
    lost: int = 0
    lost_in_row: int = 0
    fruitless: int = 0
    """The attempts in a row that have stored no step."""

    @property
    def used(self) -> int:
        return max(self.lost, self.fruitless)


class Tally:
    """Takes all messages of the stream of a run, and the steps that `Progress` finds in them."""

    def __init__(self) -> None:
        # The number of the last attempt, or 0 for a reservation.
        self._number = 1
        # Of the attempts before the last one.
        self._counts = _Counts()
        self._has_stored_step = False
        self._is_paused = False
        # Since the last step that has added something to the answer.
        self._pauses = 0
        self._spent_seconds = 0

    def add(self, record: Any) -> None:
        control = control_of(record)
        if control in ("job", "response") and isinstance(job := record.get("job"), dict) and job.get("reserved"):
            self._number = 0
        elif control == "pause":
            self._is_paused, self._pauses = True, self._pauses + 1
            self._spent_seconds = record["spent"] if type(record.get("spent")) is int else self._spent_seconds
        # A server repeats its attempt if it has got no response.
        elif begins_attempt(record) and (number := number_of(record) or self._number + 1) > self._number:
            self._counts, self._number = self._counts_after(record.get("cause"), bool(record.get("waited"))), number
            self._has_stored_step = self._is_paused = False

    def add_step(self, has_content: bool) -> None:
        """A loop can save nothing, or reset its step, before each failure. Its pauses must still add up."""
        self._has_stored_step = True
        if has_content:
            self._pauses = self._spent_seconds = 0

    def next(self, end: LeaseEnd, max_attempts: int, has_waited: bool = False) -> NextAttempt:
        """With `has_waited`, the attempts so far have only waited for another run of the chat."""
        cause: Cause | None = None if not self._number else "retry" if self._is_paused else end.cause
        counts = self._counts_after(cause, has_waited)
        # A further attempt that ends in an orderly way keeps its right.
        is_excused = end.is_shared if cause == "lost" else self._counts.used >= max_attempts
        may_go_on = is_excused and counts.used < max_attempts + _FURTHER_ATTEMPTS_MAX
        return NextAttempt(
            cause,
            "usual" if counts.used < max_attempts else "further" if may_go_on else "none",
            counts.lost_in_row,
            is_last=counts.used + 1 >= max_attempts,
        )

    def pause_after(self, took_seconds: float, asked_seconds: float, random: float) -> Json:
        """Returns the message for the pause after an attempt of this duration. `random` is a number from 0 to 1."""
        longest = min(2 ** min(self._pauses, 16), _times.PAUSE_SECONDS_MAX)
        seconds = math.ceil(max(longest * (1 - random / 4), asked_seconds))
        earlier = self._spent_seconds + math.floor(took_seconds + 0.5) if self._pauses else 0
        return {"mainstem": "pause", "seconds": seconds, "spent": earlier + seconds}

    # A server of version 0.3.0 takes a pause for a loss, so the message of the pause decides.
    def _counts_after(self, cause: object, has_waited: bool) -> _Counts:
        counts, is_lost = self._counts, not self._is_paused and cause != "handover"
        if not self._number or has_waited:
            return _Counts()
        return _Counts(
            counts.lost + is_lost,
            counts.lost_in_row + 1 if is_lost else 0,
            0 if self._has_stored_step else counts.fruitless + (not self._is_paused),
        )
