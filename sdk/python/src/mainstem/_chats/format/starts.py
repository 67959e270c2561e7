"""The messages that tell whether the tool of a call can have started. Without them, it can once the call is stored."""

from typing import Any

from .fields import Json, type_of
from .records import control_of


def held_record(id: str) -> Json:
    """Returns the message before a call whose tool will not start before its `started_record` is stored."""
    return {"mainstem": "held", "toolCallId": id}


def started_record(id: str) -> Json:
    return {"mainstem": "started", "toolCallId": id}


class Starts:
    """Takes the messages of a run that take effect."""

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
