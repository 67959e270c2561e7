"""The attempts of this process that follow a crash. Any of them can have caused it, and can cause the next one."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from ..._client import Mainstem
from ...errors import MainstemError, UnavailableError
from .forks import Forks
from .leases import SHARED_LABEL
from .tally import NextAttempt


class NoTurnError(UnavailableError):
    """A run has to wait, because this process makes the further attempt of another one."""


@dataclass(eq=False)
class Suspect:
    next: NextAttempt
    lease: str | None = None
    """The name of its lease stream, once this process holds it."""
    is_shared: bool | None = True
    """The stream has the label `shared`. After a failed change, this is unknown."""
    is_waiting: Callable[[], bool] = lambda: False
    """Reports whether it waits for another run of its chat, which can need the turn."""


class Suspects:
    def __init__(self, mainstem: Mainstem, on_turn: Callable[[], object], forks: Forks | None) -> None:
        """`on_turn` is called when a further attempt has ended."""
        self._mainstem = mainstem
        self._on_turn = on_turn
        self._forks = forks
        self._all: set[Suspect] = set()
        self._marking = asyncio.Lock()

    def add(self, next: NextAttempt) -> Suspect | None:
        """Call it before the election. A second further attempt gets None, so the guilty run crashes alone."""
        if next.right == "further" and not self._take_turn():
            return None
        suspect = Suspect(next)
        if next.is_last or next.cause == "lost":
            self._all.add(suspect)
        return suspect

    def remove(self, suspect: Suspect) -> None:
        if suspect in self._all:
            self._all.remove(suspect)
            if suspect.next.right == "further":
                self._end_turn()
            if self._changes() and not self._mainstem._connection.is_closed:
                self._mainstem._connection.start(self.mark())

    async def mark(self) -> None:
        """Stores for each attempt at its limit whether another one can be the cause if this process crashes."""
        async with self._marking:
            await asyncio.gather(*(self._label(one, is_shared) for one, is_shared in self._changes()))

    def _take_turn(self) -> bool:
        if any(one.next.right == "further" and not one.is_waiting() for one in self._all):
            return False
        return not self._forks or self._forks.take_turn()

    def _end_turn(self) -> None:
        if self._forks and not any(one.next.right == "further" for one in self._all):
            self._forks.end_turn()
        self._on_turn()

    def _changes(self) -> list[tuple[Suspect, bool]]:
        # A child does not see the attempts of its siblings, so its own never count as alone.
        if self._forks and self._forks.is_child:
            return []
        held = [one for one in self._all if one.lease]
        after_crash = {one for one in held if one.next.cause == "lost" or one.next.right == "further"}
        wanted = ((one, len(after_crash) > (one in after_crash)) for one in held if one.next.is_last)
        return [(one, is_shared) for one, is_shared in wanted if is_shared != one.is_shared]

    async def _label(self, suspect: Suspect, is_shared: bool) -> None:
        assert suspect.lease
        suspect.is_shared = None
        with suppress(MainstemError):
            await self._mainstem.set_labels(suspect.lease, {SHARED_LABEL: "true" if is_shared else ""})
            suspect.is_shared = is_shared
