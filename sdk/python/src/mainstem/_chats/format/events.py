"""The events of a run that its end keeps in the log."""

from collections.abc import Iterable
from typing import Any

from .fields import Json, type_of
from .formats import has_effect
from .kept_events import KeptEvents
from .own_messages import Notes
from .progress import CALLS, is_result
from .records import WILL, Copies, Starts, begins_attempt, control_of, is_attempt, kept_of, number_of
from .results import UNSTARTED_TEXT


class Events:
    """The events that the end of a run keeps."""

    def __init__(self) -> None:
        self.lacks_beginning = False
        """A retention has removed the first messages of the stream."""
        self.attempts = 1
        self.notes = Notes()
        self._copies = Copies()
        self._kept = KeptEvents()
        # For a run in another format: it is not complete.
        self._lacks_end: bool | None = None
        self._starts = Starts()
        # The calls that have neither a result nor a request for approval, and those of them whose tools have started.
        self._open: set[str] = set()
        self._running: set[str] = set()
        self._late: list[Json] = []
        # A stop can come between a call and the message before it.
        self._just_held: str | None = None
        self._has_error = False
        self._after_error: list[Any] = []

    def add(self, record: object) -> None:
        """Takes over a message of the stream of a run."""
        control = control_of(record)
        if control in ("response", "complete"):
            self._lacks_end = control == "response"
        if begins_attempt(record):
            self.attempts = max(self.attempts, number_of(record))
        self.notes.add(record)
        self._follow_error(record)
        records = self._copies.add(record)
        if records:
            self._starts.add(records[0])
        for one in records:
            self._kept.add(one)
            if isinstance(one, dict):
                self._follow_calls(one)

    def end_tools(self, results: Iterable[Json]) -> None:
        """Adds those results of a stopped run that its stream lacks. No further one follows."""
        self._late += [result for result in results if result["toolCallId"] in self._open]
        self._open -= {result["toolCallId"] for result in self._late}
        self._running = set()

    @property
    def has_running_tools(self) -> bool:
        return bool(self._running)

    @property
    def after_error(self) -> list[Json]:
        """The calls and results that have followed an error. No tab shows them, but a continuation needs them."""
        return [*self._after_error] if self._has_error else []

    def joined(self) -> list[Any]:
        return self._kept.events()

    def of_end(self, outcome: str) -> list[Any]:
        """Returns the events with the late results, and with an error for each call that will never start."""
        events, unstarted = self.joined(), self._open & self._starts.held - {self._just_held}
        error = {"type": "tool-output-error", "errorText": UNSTARTED_TEXT}
        errors = [{**error, "toolCallId": id} for id in sorted(unstarted)] if outcome != "finished" else []
        # A tab ignores what follows an error.
        end = len(events) - (bool(events) and type_of(events[-1]) in ("abort", "error", "RUN_ERROR"))
        return [*events[:end], *self._late, *errors, *events[end:]]

    @property
    def has_lost_text(self) -> bool:
        """The body had server-sent events, and none that the history can show."""
        return self._kept.has_skipped and not self.joined()

    def of_type(self, *types: str) -> list[Json]:
        return [event for event in self.joined() if type_of(event) in types]

    @property
    def message_id(self) -> str | None:
        starts = self.of_type("start", "TEXT_MESSAGE_START")
        id = starts[0].get("messageId") if starts else None
        return id if isinstance(id, str) else None

    def outcome_of(self, *, expects_label: bool) -> str:
        """Returns the outcome of a closed stream without a label.

        With `expects_label`, its writer would have set one, so somebody else has closed the stream.
        """
        if errors := self.of_type("error", "RUN_ERROR"):
            return "lost" if errors[0] == WILL else "failed"
        if self.lacks_beginning:
            return "lost"
        lacks_end = expects_label and not self.of_type("finish") if self._lacks_end is None else self._lacks_end
        return "stopped" if lacks_end or self.of_type("abort") else "finished"

    # The copy of an attempt ends at the error, so only an attempt that starts again forgets what has followed it.
    def _follow_error(self, record: object) -> None:
        if is_attempt(record) and not kept_of(record):
            self._after_error = []
        if self._has_error and type_of(record).startswith("tool-") and has_effect(record):
            self._after_error.append(record)
        self._has_error = type_of(record) == "error" or (self._has_error and not is_attempt(record))

    def _follow_calls(self, record: Json) -> None:
        kind, id = control_of(record) or type_of(record), str(record.get("toolCallId"))
        if kind not in ("abort", "error"):
            self._just_held = id if kind == "held" else None
        if kind == "attempt":
            self._open, self._running = {*record.get("held", ())}, set()
        elif kind in (*CALLS, "held", "started"):
            self._open.add(id)
        elif is_result(record) or kind == "tool-approval-request":
            self._open.discard(id)
        if kind == "started":
            self._running.add(id)
        elif kind == "held" or id not in self._open:
            self._running.discard(id)


def begins_message(events: list[Any]) -> bool:
    """Reports whether a tab shows a message for these events."""
    return bool(events) and type_of(events[0]) not in ("abort", "error")
