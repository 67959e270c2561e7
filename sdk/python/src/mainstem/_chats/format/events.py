"""The events of a run that its end keeps in the log."""

from typing import Any

from .fields import Json, type_of
from .kept_events import KeptEvents
from .own_messages import Notes
from .records import WILL, Copies, control_of, is_attempt, number_of


class Events:
    """The events that the end of a run keeps."""

    def __init__(self) -> None:
        self.lacks_beginning = False
        """A retention has removed the first messages of the stream."""
        self.attempts = 1
        self.notes = Notes()
        self._copies = Copies()
        self._kept = KeptEvents()
        self._lacks_end = False

    def add(self, record: object) -> None:
        """Takes over a message of the stream of a run."""
        control = control_of(record)
        if control in ("response", "complete"):
            self._lacks_end = control == "response"
        if is_attempt(record):
            self.attempts = max(self.attempts, number_of(record))
        self.notes.add(record)
        for one in self._copies.add(record):
            self._kept.add(one)

    def joined(self) -> list[Any]:
        return self._kept.events()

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

    @property
    def outcome(self) -> str:
        """The outcome of a closed stream whose writer states none, as those of version 0.2.0."""
        if errors := self.of_type("error", "RUN_ERROR"):
            return "lost" if errors[0] == WILL else "failed"
        if self.lacks_beginning:
            return "lost"
        return "stopped" if self._lacks_end or self.of_type("abort") else "finished"


def begins_message(events: list[Any]) -> bool:
    """Reports whether a tab shows a message for these events."""
    return bool(events) and type_of(events[0]) not in ("abort", "error")
