"""The attempts that this process makes at a time.

It limits their number, runs the suspects of crashes one by one, and marks the attempts whose crash another run can
have caused.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from ..._client import Mainstem
from ...errors import MainstemError
from .forks import Forks
from .leases import SHARED_LABEL
from .tally import NextAttempt

# One or two crashes are ordinary, and must not make runs wait for each other.
_CRASHES_OF_SUSPECT = 3


@dataclass(eq=False)
class Seat:
    """The right of one attempt to run in this process."""

    is_patient: bool
    """Below its limit, a suspect waits for another one only with this. Three stalls of the store make all runs
    suspects, and these must not run one by one for hours."""
    is_shared: bool | None = True
    """The lease stream of a last attempt has the label `shared`. After a failed change, this is unknown."""


class Seats:
    def __init__(self, mainstem: Mainstem, limit: int | None, forks: Forks | None) -> None:
        self.limit = limit
        self.taken: set[Seat] = set()
        self.on_room: Callable[[], object] = lambda: None
        """Is called when a seat has become free."""
        self._mainstem = mainstem
        self._forks = forks
        # The attempts that have given up their seat to wait for another run, and want it back. They go first.
        self._returning: dict[Seat, Callable[[], object]] = {}
        # The attempts that run one by one. Only one of them has a seat.
        self._suspects: set[Seat] = set()
        # The attempts whose model can have started.
        self._working: set[Seat] = set()
        # The lease streams of the attempts whose loss would reach the limit.
        self._last: dict[Seat, str] = {}
        self._marking = asyncio.Lock()

    def has_room(self, *, is_suspect: bool = False) -> bool:
        has_seat = self.limit is None or len(self.taken) < self.limit
        return has_seat and not (is_suspect and self._suspects & self.taken)

    def take(self, *, is_patient: bool = False) -> Seat | None:
        if not self.has_room():
            return None
        seat = Seat(is_patient)
        self.taken.add(seat)
        return seat

    def admit(self, seat: Seat, next: NextAttempt) -> bool:
        """Reports whether the attempt may begin. A suspect may not while another one has a seat."""
        is_early = next.right == "usual" and seat.is_patient and next.lost_in_row >= _CRASHES_OF_SUSPECT
        if next.right == "further" or is_early:
            if self._suspects & self.taken or (self._forks and not self._forks.lock_suspects()):
                return False
            self._suspects.add(seat)
        return True

    def hold(self, seat: Seat, lease: str, next: NextAttempt) -> None:
        """Takes note of the attempt that a takeover has begun."""
        # A child does not see the attempts of its siblings, so its own never count as alone.
        if next.is_last and not (self._forks and self._forks.is_child):
            self._last[seat] = lease

    def vacate(self, seat: Seat) -> None:
        """Frees a seat while its request waits for another run, which can need this very seat."""
        if seat in self.taken:
            self.taken.remove(seat)
            self._seat_returning()
            self.on_room()

    def ask_back(self, seat: Seat, wake: Callable[[], object]) -> None:
        """Calls `wake` when a vacated seat is among the taken ones again."""
        if seat not in self.taken:
            self._returning[seat] = wake
            self._seat_returning()

    async def begin_work(self, seat: Seat) -> None:
        """Returns when the store shows who shares this process. The model starts after it."""
        self._working.add(seat)
        # The cancellation of one model must not cut the labels of the others.
        if self._last:
            await asyncio.shield(self._mainstem._connection.start(self._mark()))

    def leave(self, seat: Seat) -> None:
        self._last.pop(seat, None)
        self._returning.pop(seat, None)
        self._working.discard(seat)
        self._suspects.discard(seat)
        if self._forks and not self._suspects:
            self._forks.unlock_suspects()
        if self._changes() and not self._mainstem._connection.is_closed:
            self._mainstem._connection.start(self._mark())
        self.vacate(seat)

    def _seat_returning(self) -> None:
        while self.has_room():
            fitting = (seat for seat in self._returning if self.has_room(is_suspect=seat in self._suspects))
            if not (seat := next(fitting, None)):
                return
            self.taken.add(seat)
            self._returning.pop(seat)()

    async def _mark(self) -> None:
        async with self._marking:
            await asyncio.gather(*(self._label(one, self._last[one], is_shared) for one, is_shared in self._changes()))

    def _changes(self) -> list[tuple[Seat, bool]]:
        wanted = ((seat, self._working != {seat}) for seat in self._last)
        return [(seat, is_shared) for seat, is_shared in wanted if is_shared != seat.is_shared]

    async def _label(self, seat: Seat, lease: str, is_shared: bool) -> None:
        seat.is_shared = None
        with suppress(MainstemError):
            await self._mainstem.set_labels(lease, {SHARED_LABEL: "true" if is_shared else ""})
            seat.is_shared = is_shared
