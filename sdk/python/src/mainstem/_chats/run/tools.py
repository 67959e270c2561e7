"""What the process of a run knows of its tools. After a stop, it still takes their results."""

from collections.abc import Iterable

from ..format.fields import Json, type_of
from ..format.progress import CALLS, is_result
from ..format.records import held_record, started_record


class Tools:
    def __init__(self) -> None:
        self.holds = False
        """The model calls `start` before each tool. Otherwise a tool counts as started with its call."""
        self.running: set[str] = set()
        self.starting: set[str] = set()
        """The running calls whose tools still wait for the store, and have never started before."""
        self.results: dict[str, Json] = {}
        """The results of the started calls of the last step. A stop can have kept them from the stream."""
        self.is_over = False
        """The model has ended, so no further result arrives."""

    def hold(self, ids: Iterable[str]) -> list[Json]:
        """Returns the messages for calls whose tools have not started."""
        records = [*map(held_record, ids)]
        self.running -= {record["toolCallId"] for record in records}
        return records

    def start(self, ids: Iterable[str]) -> list[Json]:
        """Returns the messages for calls whose tools start."""
        records = [*map(started_record, ids)]
        self.running |= {record["toolCallId"] for record in records}
        return records

    def add(self, event: Json) -> list[Json]:
        """Takes an event of an active run, and returns it with the message that precedes it."""
        id = str(event.get("toolCallId"))
        if type_of(event) in CALLS and not event.get("providerExecuted") and id not in self.running:
            if not self.running:
                self.results = {}
            self.results.pop(id, None)
            return [*(self.hold if self.holds else self.start)([id]), event]
        self.add_late(event)
        return [event]

    def add_late(self, event: Json) -> None:
        """Takes an event that the stream may not get."""
        id = str(event.get("toolCallId"))
        if id in self.running and (is_result(event) or type_of(event) == "tool-approval-request"):
            self.running.remove(id)
            if is_result(event):
                self.results[id] = event
