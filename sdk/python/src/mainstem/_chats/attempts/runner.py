"""The work of `Runs` in one event loop.

SIGTERM arrives here: `_watch` sees the sign of the server, and calls `hand_over`. backlog.py finds the runs that need
a server. `_serve` gives each to takeover.py, or to the queue, whose task calls `take`.
"""

import asyncio
import contextvars
import threading
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

from ... import _times
from ..._client import Mainstem
from ..._tasks import is_set_within
from ...errors import MainstemError
from ..format.progress import Cause
from ..routes import shutdown
from ..routes.answering import stored_format
from ..run.declared import DeclaredFormat
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import Attempt, Terms
from .backlog import Backlog, Taker
from .forks import Forks
from .giving_way import GivingWay
from .leases import LeaseFolder, is_reservation
from .reservation import Reservation
from .seats import Seat, Seats
from .steps import StepwiseCall
from .takeover import Result, Takeover, Won

T = TypeVar("T")

_SENDINGS_MAX = 4


@dataclass(frozen=True)
class Queue:
    send: Callable[[str], Awaitable[None]]
    forks: Forks


@dataclass(frozen=True)
class Settings:
    """The arguments of `Runs`."""

    mainstem: Mainstem
    chat_of: Callable[[str], Chat]
    leases: LeaseFolder
    format: DeclaredFormat | None
    max_attempts: int
    grace_seconds: float
    start_model: Callable[[StepwiseCall], asyncio.Future[None]]
    """Its result is done when the model has returned."""
    on_start: Callable[[Cause, StepwiseCall], Awaitable[None]]
    max_runs: int | None
    queue: Queue | None
    model_retry_seconds: float
    deadline_seconds: int


@dataclass(frozen=True)
class _Started:
    attempt: Attempt
    model: asyncio.Future[None]


class Runner:
    def __init__(self, settings: Settings) -> None:
        self.leaving = asyncio.Event()
        """Is set from the hand-over on."""
        self.has_had_start = False
        """`Runs` was started, or has seen that it was not."""
        self._settings = settings
        self._grace_seconds = settings.grace_seconds
        self._attempts: set[Attempt] = set()
        # What `idle` waits for: the runs, and the tries to take one.
        self._work: set[asyncio.Task[Any]] = set()
        self._sendings = asyncio.Semaphore(_SENDINGS_MAX)
        self._seats = Seats(settings.mainstem, settings.max_runs, settings.queue.forks if settings.queue else None)
        self._takeover = Takeover(settings.leases, settings.chat_of, settings.max_attempts, self._seats, self.leaving)
        self._following: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    @property
    def has_room(self) -> bool:
        return self._seats.has_room()

    def follow(self, is_checked: bool) -> None:
        if not (self.leaving.is_set() or (self._following and not self._following.done())):
            self._following = self._start(self._follow(is_checked))
            self._watch()

    def add(self, attempt: Attempt, seat: Seat | None = None) -> None:
        """Includes an attempt in the hand-over, also if this has begun. Without a seat, it needs `has_room`."""
        own = seat or self._seats.take()
        assert own
        giving_way = GivingWay(self._settings.leases) if self._settings.queue else None
        self._attempts.add(attempt)
        attempt.notice_shutdown = self._notice_shutdown
        attempt.model_retry_seconds = self._settings.model_retry_seconds
        attempt.on_wait = partial(self._vacate, own, giving_way)
        attempt.before_model = partial(self._occupy, own, attempt)
        attempt.run.task.add_done_callback(lambda _: self._remove(attempt, own))
        self._track(attempt.run.task)
        if self.leaving.is_set():
            self._hand_over(attempt)
        self._watch()

    async def reserve(self, reservation: Reservation) -> bool:
        """Returns False if the store is too slow for the sender. The reservation goes on then."""

        async def enter() -> None:
            await reservation.enter()
            if self._settings.queue and reservation.needs_attempt and (lease := reservation.attempt.lease):
                self._track(self._start(self._send_first(lease.name)))
                self._watch()

        self._track(reservation.run.task)
        entering = self._track(asyncio.create_task(enter()))
        if await reservation.run.is_late():
            return False
        await asyncio.shield(entering)
        return True

    async def take(self, name: str, release: asyncio.Event) -> None:
        """Returns when the attempt after this lease stream has ended, if it gets one. `release` hands it over."""
        if self._notice_shutdown() or not self.has_room:
            return
        if queue := self._settings.queue:
            queue.forks.warn_if_unshared()
        taken: list[_Started] = []
        try:
            await asyncio.shield(self._track(self._start(self._elect(name, self._seats.take(), taken.append))))
        except MainstemError:
            # Only the closed lease stream remains, and its next task deletes it.
            if not taken:
                raise
        for started in taken:
            attempt = started.attempt
            attempt.run.task.add_done_callback(lambda _: release.set())
            await release.wait()
            self._hand_over(attempt)
            await asyncio.wait([attempt.run.task])
            # A worker can exit directly after its task, while the model is still in a `finally`.
            await asyncio.wait([started.model], timeout=_times.CLEANUP_SECONDS)

    def hand_over(self, grace_seconds: float | None) -> None:
        """A further call can shorten the grace."""
        self._grace_seconds = self._grace_seconds if grace_seconds is None else grace_seconds
        self.leaving.set()
        if queue := self._settings.queue:
            queue.forks.hand_over(self._grace_seconds)
        for task in self._following, self._watching:
            if task and task.cancel():
                self._track(task)
        for attempt in self._attempts:
            self._hand_over(attempt)

    async def idle(self) -> None:
        while self._work:
            await asyncio.wait(self._work)

    async def serve_now(self, names: list[str]) -> bool:
        """Reports whether it had room for all these lease streams. It raises the first failure."""
        results: list[Result | BaseException] = []
        names = sorted(names, key=is_reservation)
        while names:
            # A run that has ended frees its seat for the next round. The last round checks the runs without a seat.
            tasks, had_room = [], self.has_room
            while names and self.has_room == had_room:
                tasks.append(self._track(self._start(self._serve(names.pop(0), self._seats.take()))))
            results += await asyncio.shield(asyncio.gather(*tasks, return_exceptions=True))
            for result in results:
                if isinstance(result, BaseException):
                    raise result
        return all(result == "done" for result in results)

    async def _vacate(self, seat: Seat, giving_way: GivingWay | None, attempt: Attempt) -> None:
        self._seats.vacate(seat)
        if giving_way:
            await giving_way(attempt)

    async def _occupy(self, seat: Seat, attempt: Attempt) -> None:
        run, seats = attempt.run, self._seats
        if not run.is_active:
            return
        with run.held():
            seats.ask_back(seat, run.notify)
            await run.until(lambda: seat in seats.taken or attempt.is_leaving or not run.is_active)
            if seat not in seats.taken:
                attempt.leave()
            if run.is_active:
                await seats.begin_work(seat)

    def _remove(self, attempt: Attempt, seat: Seat) -> None:
        self._attempts.discard(attempt)
        self._seats.leave(seat)

    def _hand_over(self, attempt: Attempt) -> None:
        attempt.is_leaving = True
        attempt.run.notify()
        self._track(self._start(attempt.end_within(self._grace_seconds)))

    def _start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        return self._settings.mainstem._connection.start(work)

    def _track(self, task: asyncio.Task[T]) -> asyncio.Task[T]:
        if not self._work:
            shutdown.delay_exit(self.idle)
        self._work.add(task)
        task.add_done_callback(self._work.discard)
        return task

    # A server first waits for its requests, and only then ends the lifespan. A script waits for its threads.
    def _notice_shutdown(self) -> bool:
        grace = self._settings.queue.forks.grace_of_parent() if self._settings.queue else None
        is_due = grace is not None or shutdown.has_begun() or not threading.main_thread().is_alive()
        if is_due and not self.leaving.is_set():
            self.hand_over(grace)
        return self.leaving.is_set()

    def _watch(self) -> None:
        async def watch() -> None:
            while (self._work or self._following) and not self._notice_shutdown():  # noqa: ASYNC110
                await asyncio.sleep(_times.RUNS_SIGNAL_SECONDS)

        if not self.leaving.is_set() and (not self._watching or self._watching.done()):
            shutdown.watch()
            self._watching = self._start(watch())

    async def _follow(self, is_checked: bool) -> None:
        settings, context = self._settings, contextvars.copy_context()
        leases = settings.leases

        # A takeover must not inherit the variables of the request that has freed its seat.
        def start(work: Coroutine[Any, Any, None]) -> None:
            self._track(context.copy().run(self._start, work))

        if not is_checked:
            await self._persist(leases.check_rights, f"check its rights for {leases.prefix}")
        if settings.max_runs != 0:
            taker = Taker(self._serve, start, bool(settings.queue), settings.deadline_seconds)
            await self._persist(Backlog(leases, self._seats, taker).follow, f"follow the folder {leases.prefix}")

    async def _serve(self, path: str, seat: Seat | None) -> Result:
        name = self._settings.leases.name_for(path)
        assert name
        if not (seat and self._settings.queue):
            return await self._elect(name, seat)
        self._seats.leave(seat)
        await self._send(name)
        return "done"

    # A broker that hangs must neither occupy all threads of the event loop nor keep this process from ending.
    async def _send(self, name: str, *, is_first: bool = False) -> None:
        async def send() -> None:
            assert self._settings.queue
            async with self._sendings:
                if is_first or not self.leaving.is_set():
                    await self._settings.queue.send(name)

        sending, leaving = asyncio.create_task(send()), asyncio.create_task(self.leaving.wait())
        try:
            await asyncio.wait([sending, leaving], return_when=asyncio.FIRST_COMPLETED)
            if (await asyncio.wait([sending], timeout=_times.FLUSH_SECONDS))[0]:
                sending.result()
        finally:
            sending.cancel()
            leaving.cancel()

    # The reservation stands, so the answer is only late.
    async def _send_first(self, name: str) -> None:
        try:
            await self._send(name, is_first=True)
        except Exception:
            logger.exception("job has failed for %s. A process that has called Runs.start sends it again.", name)

    async def _elect(
        self, name: str, seat: Seat | None, on_taken: Callable[[_Started], object] = lambda _: None
    ) -> Result:
        def start(won: Won) -> None:
            nonlocal seat
            on_taken(self._continue(won))
            seat = None

        try:
            return await self._takeover.take(name, seat, start)
        finally:
            if seat:
                self._seats.leave(seat)

    async def _persist(self, work: Callable[[], Awaitable[None]], purpose: str) -> None:
        seconds = _times.TAKE_RETRY_SECONDS
        while not self.leaving.is_set():
            try:
                return await work()
            except Exception as error:  # The token function of the application can raise anything.
                logger.error("This server cannot %s, and tries again. %s", purpose, error)
            await is_set_within(seconds, self.leaving)
            seconds = min(2 * seconds, _times.TAKE_RETRY_SECONDS_MAX)
        return None

    def _continue(self, won: Won) -> _Started:
        own = self._settings.format
        format = own if own and stored_format(own) == stored_format(won.stored.job["format"]) else None
        attempt = Attempt.of_store(won.stored, Terms(won.number, won.kept, format=format), won.lease)
        self.add(attempt, won.seat)
        on_start = partial(self._settings.on_start, won.cause) if won.number > 1 else None
        return _Started(attempt, self._settings.start_model(StepwiseCall(attempt, on_start)))
