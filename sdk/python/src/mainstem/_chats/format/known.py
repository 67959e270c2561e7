"""Each attempt repeats the events that it keeps. A tab that has them gets references instead.

Both sides reduce the records so far to the kept events, and a reference names a range of these. known.ts has the side
of the tab, and docs/design/tab-protocol.md the specification.
"""

from typing import Any

from ..._messages import encode
from .fields import Json, type_of
from .kept_events import KeptEvents
from .records import Copies, is_attempt, kept_of


class Abridger:
    """Takes the records that one tab gets."""

    def __init__(self) -> None:
        self._copies = Copies()
        self._kept = KeptEvents()
        # During a copy: how many of its records are missing, and the JSON of the events that the tab had before.
        self._missing = 0
        self._texts: list[bytes] = []
        self._indexes: dict[bytes, int] = {}
        self._reference: Json | None = None

    def note(self, record: object) -> None:
        """Takes a record that the tab has."""
        for one in self._copies.add(record):
            self._kept.add(one)

    def add(self, record: object) -> list[Any]:
        """Takes the next record, and returns those that the tab gets now."""
        is_copied = self._missing > 0 and not is_attempt(record) and type_of(record) not in ("abort", "error")
        self._missing = self._missing - 1 if is_copied else kept_of(record) if is_attempt(record) else 0
        records = self._replace(record) if is_copied else [*self.end(), record]
        if is_attempt(record) or (is_copied and not self._missing):
            self._texts = [*map(encode, self._kept.events())] if self._missing else []
            self._indexes = {text: i for i, text in reversed([*enumerate(self._texts)])}
        self.note(record)
        return records if self._missing else [*records, *self.end()]

    def end(self) -> list[Any]:
        """Returns the reference that further records could have extended."""
        reference, self._reference = self._reference, None
        return [reference] if reference else []

    def _replace(self, record: object) -> list[Any]:
        reference, text = self._reference, encode(record)
        following = reference["first"] + reference["count"] if reference else len(self._texts)
        if reference and self._texts[following : following + 1] == [text]:
            reference["count"] += 1
            return []
        ended = self.end()
        if text not in self._indexes:
            return [*ended, record]
        self._reference = {"mainstem": "known", "first": self._indexes[text], "count": 1, "of": len(self._texts)}
        return ended
