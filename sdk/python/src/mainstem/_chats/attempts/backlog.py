"""The runs of the folder that have no server, and the order in which this process takes them.

Only a listing costs time for each run.
"""

import asyncio
import math
import random
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any, Literal

from ... import _times
from ..format.fields import Json
from ..store.logger import logger
from .leases import LeaseFolder, is_reservation, take_within
from .seats import Seat, Seats
from .takeover import Result

_TRIES_MAX = 4
# A server that has all runs of a backlog takes the next one this many times more slowly than one that has none.
_SLOWING = 40


@dataclass(frozen=True)
class Taker:
    """What the backlog needs of its runner."""

    serve: Callable[[str, Seat | None], Awaitable[Result]]
    """Tries a takeover, which then owns the seat, or sends a task. Without a seat, it only checks the run."""
    start: Callable[[Coroutine[Any, Any, None]], object]
    has_queue: bool
    deadline_seconds: int


@dataclass(eq=False)
class _Entry:
    path: str
    is_closed: bool
    """Otherwise the run is paused."""
    created_at: str
    seen_at: float = field(default_factory=time.monotonic)
    pause_seconds: float = 0
    timer: asyncio.TimerHandle | None = None


# A plain dict needs ever longer to find its first key after removals.
_Queue = OrderedDict[_Entry, None]


class Backlog:
    def __init__(self, leases: LeaseFolder, seats: Seats, taker: Taker) -> None:
        self._leases = leases
        self._seats = seats
        self._taker = taker
        self._entries: dict[str, _Entry] = {}
        # These get the seats, in this order. An entry keeps its place there during a check.
        self._suspects, self._started, self._reserved = _Queue(), _Queue(), _Queue()
        self._checks = _Queue()
        self._takers = self._checkers = 0
        seats.on_room = self._serve

    async def follow(self) -> None:
        try:
            async with aclosing(self._leases.changes()) as batches:
                async for changes in batches:
                    self._update(changes)
        finally:
            for path in [*self._entries]:
                self._remove(path)

    # An entry that remains is checked at this interval. Its run can have ended, or need a new deadline.
    @property
    def _check_seconds(self) -> float:
        return min(take_within(self._taker.deadline_seconds) / 2, _times.BACKLOG_SECONDS)

    def _update(self, changes: list[tuple[bytes, Any]]) -> None:
        found = []
        for kind, data in changes:
            if kind == b"stream":
                found.append(self._add(data))
            elif kind == b"deleted":
                self._remove(data["name"])
            elif kind == b"listing":
                for path in self._entries.keys() - {stream["name"] for stream in data["streams"]}:
                    self._remove(path)
                found += map(self._add, data["streams"])
        # The fractions of a second have different lengths.
        added = sorted((one for one in found if one and self._has(one)), key=lambda one: one.created_at.rstrip("Z"))
        # With a random order, the servers seldom meet in an election. With a limit, the order decides who waits.
        if self._seats.limit is None and not self._taker.has_queue:
            random.shuffle(added)
        for entry in added:
            if self._taker.has_queue and is_reservation(entry.path):
                # The request has sent the first task.
                self._enqueue_after(entry, self._pause_after(entry, "done"))
            else:
                # The deadline of a started run can be near.
                self._enqueue(entry, needs_check=entry.is_closed and not is_reservation(entry.path))
        self._serve()

    def _add(self, stream: Json) -> _Entry | None:
        path, is_closed = stream["name"], stream["closed"]
        if path in self._entries and self._entries[path].is_closed == is_closed:
            return None
        self._remove(path)
        if (is_closed or "paused" in (stream.get("labels") or ())) and self._leases.name_for(path):
            self._entries[path] = _Entry(path, is_closed, stream["created_at"])
        return self._entries.get(path)

    def _remove(self, path: str) -> None:
        if entry := self._entries.pop(path, None):
            self._dequeue(entry)

    def _has(self, entry: _Entry) -> bool:
        return self._entries.get(entry.path) is entry

    def _enqueue(self, entry: _Entry, *, needs_check: bool) -> None:
        self._suspects.pop(entry, None)
        if entry.is_closed:
            (self._reserved if is_reservation(entry.path) else self._started)[entry] = None
        if needs_check:
            self._checks[entry] = None
        self._enqueue_after(entry, self._check_seconds)

    def _enqueue_after(self, entry: _Entry, seconds: float) -> None:
        def enqueue() -> None:
            self._enqueue(entry, needs_check=True)
            self._serve()

        entry.timer = asyncio.get_running_loop().call_later(seconds, enqueue)

    def _dequeue(self, entry: _Entry) -> None:
        if entry.timer:
            entry.timer.cancel()
        for queue in self._suspects, self._started, self._reserved, self._checks:
            queue.pop(entry, None)

    def _serve(self) -> None:
        while entry := self._next():
            if self._takers == _TRIES_MAX:
                return
            delay = 0 if self._taker.has_queue else random.random() * self._delay_seconds_max()
            seat = self._seats.take(is_patient=time.monotonic() - entry.seen_at < self._check_seconds)
            assert seat
            self._dequeue(entry)
            self._takers += 1
            self._taker.start(self._try(entry, seat, delay))
        while self._checks and self._checkers < _TRIES_MAX:
            self._checkers += 1
            self._taker.start(self._check(self._checks.popitem(last=False)[0]))

    def _next(self) -> _Entry | None:
        if self._suspects and self._seats.has_room(is_suspect=True):
            return next(iter(self._suspects))
        return next(iter(self._started or self._reserved), None) if self._seats.has_room() else None

    # A server slows down with its share of the runs, so that one which starts a moment later gets some too. The delays
    # of a backlog add up to about the same time, whatever its size.
    def _delay_seconds_max(self) -> float:
        own = len(self._seats.taken)
        total = own + len(self._suspects) + len(self._started) + len(self._reserved)
        return _times.SPREAD_SECONDS * min((1 + _SLOWING * own / total) / math.ceil(total / _TRIES_MAX), 2)

    async def _try(self, entry: _Entry, seat: Seat, delay: float) -> None:
        await asyncio.sleep(delay)
        result: Result | Literal["failed"] = "done"
        if self._has(entry):
            result = await self._result_of(entry, seat)
        else:
            self._seats.leave(seat)
        self._takers -= 1
        if self._has(entry):
            if result == "suspect":
                self._suspects[entry] = None
            self._enqueue_after(entry, self._pause_after(entry, result))
        self._serve()

    async def _check(self, entry: _Entry) -> None:
        await self._result_of(entry, None)
        self._checkers -= 1
        self._serve()

    async def _result_of(self, entry: _Entry, seat: Seat | None) -> Result | Literal["failed"]:
        try:
            return await self._taker.serve(entry.path, seat)
        except Exception as error:  # The token function of the application can raise anything.
            logger.error("This server cannot continue the run of %s, and tries again. %s", entry.path, error)
            return "failed"

    def _pause_after(self, entry: _Entry, result: Result | Literal["failed"]) -> float:
        if result == "failed":
            shortest, longest = _times.TAKE_RETRY_SECONDS, _times.TAKE_RETRY_SECONDS_MAX
        elif self._taker.has_queue:
            # A queue can lose a task, or give it to a busy worker.
            shortest, longest = _times.RESEND_SECONDS, _times.RESEND_SECONDS_MAX
        else:
            return self._check_seconds
        entry.pause_seconds = min(max(2 * entry.pause_seconds, shortest), longest)
        return entry.pause_seconds
