"""One attempt at a run: its hand-over, how it leaves the run, and the end of its lease stream."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from ... import _times
from ..._connection import impatiently
from ..._writer import InnerWriter
from ...errors import ClosedError, InvalidRequestError, MainstemError, UnavailableError
from ..format.records import FAILURE
from ..run.local_runs import LocalRuns
from ..run.recording import Recording
from ..run.run import Run, State
from ..run.turn import Turn
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import is_blocked, is_removed, lacks_room, stated_outcome


class ContinuingTurn(Turn):
    outlives_process = True
    lease: InnerWriter | None = None
    """The lease stream of an attempt of `Runs`."""


class ContinuingRun(Run):
    """Another attempt can have taken over at any time. So no model goes on without the stream, a stop takes its way
    through the store, and the log gets no end that the stream lacks."""

    turn: ContinuingTurn

    def __init__(self, turn: ContinuingTurn, on_stop: Callable[[], object], *, serves_sender: bool = False) -> None:
        """With `serves_sender`, the sender gets the events directly, and the stream has no others."""
        super().__init__(turn, LocalRuns(), on_stop)
        self.failure = FAILURE
        self.clean_ups: list[Callable[[], Awaitable[object]]] = []
        """They are called if this attempt finishes the answer."""
        self.is_leaving = False
        """A hand-over has begun. steps.py leaves the run at the end of its step."""
        self.notice_shutdown: Callable[[], object] = lambda: None
        """Begins the hand-over if the server has got its signal, so that no step begins before the next look."""
        self._recording = Recording(has_history=serves_sender, collects=serves_sender)

    @property
    def error(self) -> BaseException:
        """`cause` for the caller, who gets it as an exception."""
        return self.cause if isinstance(self.cause, BaseException) else UnavailableError(f"{self.cause} Try again.")

    @property
    def writer(self) -> InnerWriter | None:
        return self._recording.writer

    def hand_over(self) -> None:
        """Ends this attempt before its next step."""
        self.is_leaving = True

    async def end_within(self, seconds: float) -> None:
        """Limits `hand_over` to the grace. A request first enters the log, or it would be lost."""
        await self.until(lambda: self.state is not State.ENTERING, max(seconds, _times.IMPATIENT_SECONDS))
        if self.state is State.RUNNING:
            await self.until(lambda: not self.is_active, seconds)
        self.leave()

    def leave(self) -> None:
        """Ends the part of this process, and leaves the stream open for the next attempt."""
        if self._move(State.ENDING):
            self._on_stop()

    async def flush(self) -> None:
        """Returns when the stream has all events, or when the run is no longer active."""
        await self._recording.drain(None)

    async def room(self) -> None:
        if self.is_full:
            await self.flush()

    def _fail(self, cause: object) -> None:
        self.cause = self.cause or cause
        self.notify()

    # A stopped job must not keep its worker. The next reader of the log gives its user message an empty answer.
    async def _wait_for_turn(self) -> bool:
        return self.is_active and await super()._wait_for_turn() and self.is_active

    async def _create_stream(self) -> None:
        await super()._create_stream()
        if lease := self.turn.lease:
            lease.on_abort(self._on_lease_end)
            if lease.error:
                self._on_lease_end()

    def _on_lease_end(self) -> None:
        if self.is_active and self.turn.lease:
            self._fail(self.turn.lease.error)
            self.leave()

    def _on_abort(self, writer: InnerWriter) -> None:
        super()._on_abort(writer)
        self.leave()

    async def _finish(self) -> None:
        is_over = False
        try:
            has_closed = await self._end_stream()
            if self.refusal == "unavailable":
                await self._free_id()
            if self.is_deleted:
                await self.turn.undo()
            error = self.writer.error if self.writer else None
            is_over = has_closed or not self.writer or _has_ended(error)
            if self.outcome == "stopped" and is_over and not self.refusal:
                await self._add_late_results()
            if self.turn.lease and is_over:
                await self._add_end(has_closed)
        finally:
            if self.turn.lease:
                await self._end_lease(self.turn.lease, is_over)
        for clean_up in self.clean_ups if has_closed and self.outcome else ():
            try:
                await asyncio.wait_for(clean_up(), _times.FLUSH_SECONDS)
            except Exception:
                logger.exception("The answer %s cannot delete the state of its agent.", self.turn.chat.name)

    # Reports whether this attempt has closed the stream.
    async def _end_stream(self) -> bool:
        if not (writer := self.writer):
            return False
        # An exception of the application, such as Ctrl-C, must not wait long for a store that is away.
        seconds = None if self.outcome == "finished" else _times.FLUSH_SECONDS
        try:
            with suppress(MainstemError, asyncio.TimeoutError):
                await asyncio.wait_for(self._recording.close(self.outcome) if self.outcome else writer.flush(), seconds)
            # After a rejected message, the writer closes the stream itself.
            if writer.error and writer.closing:
                await asyncio.wait([writer.closing], timeout=_times.FLUSH_SECONDS)
        finally:
            writer.end_heartbeats()
        return bool(writer.closing and writer.closing.done() and not writer.error)

    async def _add_late_results(self) -> None:
        turn = self.turn
        with suppress(MainstemError):
            if turn.is_logged and turn.chat.options.history and await self._wait_for_tools():
                # Another attempt can have ended the run in another way.
                info = await impatiently(turn.chat.mainstem.info(turn.chat.runs.name_of(turn.id)))
                if stated_outcome(info) == "stopped":
                    events = await impatiently(turn.chat.runs.read(turn.id))
                    events.end_tools(self.tools.results.values())
                    await impatiently(turn.end(events, "stopped", reads_log=True))

    async def _add_end(self, has_closed: bool) -> None:
        turn, events = self.turn, self._recording.events
        if has_closed and turn.is_logged and events and self.outcome:
            await turn.end(events, self.outcome)
        elif self.writer and self.refusal in (None, "late"):
            await impatiently(record_end(turn.chat, turn.id))

    async def _end_lease(self, lease: InnerWriter, is_over: bool) -> None:
        name = self.turn.chat.name
        if self.cause and not self.refusal:
            if isinstance(self.cause, InvalidRequestError):
                logger.error("The answer %s has failed. %s", name, self.cause)
            else:
                logger.warning("This server leaves the answer %s. %s", name, self.cause)
        lease.end_heartbeats()
        # After a failure, the lease runs out.
        with suppress(MainstemError, asyncio.TimeoutError):
            is_lost = bool(self.cause or self.outcome)
            await asyncio.wait_for(lease.delete() if is_over else lease.close(failed=is_lost), _times.FLUSH_SECONDS)


async def record_end(chat: Chat, id: str) -> None:
    """Adds an answer that has ended to the history. After a failure, the next reader does so."""
    try:
        await chat.change(chat.runs.end)
    except MainstemError as error:
        if lacks_room(error):
            with suppress(MainstemError):
                await chat.runs.keep(id, chat.log_name)
        if not is_blocked(error):
            logger.warning("The log %s lacks the end of an answer. %s", chat.log_name, error)


def is_superfluous(error: BaseException) -> bool:
    """Reports whether the error of a writer means that the answer no longer needs its attempt."""
    if not isinstance(error, MainstemError):
        return False
    return isinstance(error, ClosedError) or is_removed(error) or error.reason == "PRODUCER_FENCED"


def _has_ended(error: Exception | None) -> bool:
    return isinstance(error, ClosedError | InvalidRequestError) or (
        isinstance(error, MainstemError) and is_removed(error)
    )
