"""What the middleware adds to a run, because its route checks a request only after the run has begun.

await run.preview()     if the route needs messages from the log: reads them, and changes nothing
run.announce()          if the route is slow: creates the stream, and lets reloads and stops find it
await run.enter()       the route has accepted the request, and the run goes on as each other one
await run.withdraw()    or the route has refused it

During an outage, an answer begins without the store. Until the store has such an answer, another worker can stop it
only by the answer's own ID, and not by the ID of its chat. A client sends the DELETE to the `Answer-Id` of the
response. With a history, it adds `?answer=` and the value of the header `Mainstem-Answer`. If the request has chosen
`Answer-Id` itself and there is no history, only the worker that runs the answer can stop it.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from .._chats.format.events import Events
from .._chats.format.records import Outcome
from .._chats.log.log import Log
from .._chats.run.compat.unlogged import UnloggedRun
from .._chats.run.run import NO_RESPONSE, Register, Run, State
from .._chats.store.logger import logger
from .._connection import impatiently
from ..errors import MainstemError
from ._turn import OvertakenError, RouteTurn


class RouteRun(Run):
    """A request that was withdrawn has no outcome. After `preview`, the log lacks the user message of a waiting one."""

    turn: RouteTurn

    def __init__(self, turn: RouteTurn, local: Register, on_stop: Callable[[], object]) -> None:
        super().__init__(turn, local)
        self.on_stop.append(on_stop)
        self.is_accepted = False
        """The checks of the route have passed."""
        self._is_overtaken = False

    async def preview(self) -> None:
        """Gives the turn the messages that it would get now. It refuses a request that the log would not take."""
        try:
            entrance = await asyncio.wait_for(self.turn.preview(), self._patience())
        except Exception as error:  # The token function of the application can raise anything.
            self._fail(NO_RESPONSE if isinstance(error, asyncio.TimeoutError) else error)
            return self.refuse("unavailable")
        if entrance == "waiting":
            self._move(State.WAITING)
        elif entrance == "repeated":
            await self.enter()
        elif entrance != "running":
            self.refuse(entrance)
        return None

    def announce(self) -> None:
        """Lets reloads and stops find a request that its route can still refuse. It changes no message."""
        Run.begin(self)

    async def enter(self) -> None:
        """States that the checks have passed. Returns when the model may start, or when the run is no longer active."""
        if self.is_active and not self.is_accepted:
            self._accept()
            self.notify()
        await self.ready()

    async def withdraw(self, *, takes_back: bool) -> None:
        """Ends a request that gets no answer. With `takes_back`, its messages also leave the history."""
        if takes_back and self.turn.is_logged:
            try:
                await impatiently(self.turn.take_back())
            except MainstemError as error:
                logger.error("The history of %s keeps a refused user message. %s", self.turn.chat.name, error)
        if self.is_accepted:
            self.end("failed")
        self._move(State.ENDING)

    async def settle(self, seconds: float) -> None:
        if self.is_accepted:
            await super().settle(seconds)

    def _accept(self) -> None:
        self.is_accepted = True
        self.begin()

    # Reports whether the route has accepted the request.
    async def _await_checks(self) -> bool:
        await self.until(lambda: self.is_accepted or not self.is_active)
        return self.is_accepted

    async def _enter_log(self, log: Log | None) -> None:
        if log and not self.is_accepted:
            log = await self.turn.announce(log)
            if not await self._await_checks():
                return
        try:
            await super()._enter_log(log)
        except OvertakenError:
            self._give_way()

    # It ends like a refused request, but a run without the log still adds its answer as a branch.
    def _give_way(self) -> None:
        self._is_overtaken = True
        if self._move(State.REFUSED):
            self.outcome = self.recording.end("stopped")
            self._on_stop()
        self.stop()

    async def _end_without_stream(self) -> None:
        if await self._await_checks():
            await super()._end_without_stream()

    def _earlier_runs(self) -> list[Run]:
        return [] if self.turn.is_parallel else super()._earlier_runs()

    async def _finish(self) -> None:
        # A reader that finds the stream closed looks into the log again.
        if not self.outcome and self.recording.writer:
            with suppress(MainstemError):
                await self.turn.withdraw()
        await super()._finish()

    async def free_id(self) -> None:
        if not self._is_overtaken:
            await super().free_id()

    async def _store_end(self, events: Events, outcome: Outcome) -> None:
        if self.is_accepted:
            await super()._store_end(events, outcome)


class UnloggedRouteRun(RouteRun, UnloggedRun):
    # Without the store, only this process can tell that a later request has overtaken this one.
    def _accept(self) -> None:
        later = [] if self.turn.is_parallel else self._local.around(self)[1]
        if any(isinstance(one, UnloggedRouteRun) and one.is_accepted and not one.turn.is_parallel for one in later):
            self._move(State.ENDING)
            self._on_stop()
        else:
            super()._accept()

    def _goes_first(self) -> bool:
        return self.is_accepted
