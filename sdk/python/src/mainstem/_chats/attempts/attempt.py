"""The attempt of this process at a run: how it begins, how it leaves the run, and the end of its lease stream."""

import asyncio
import math
import random
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from ... import _times
from ..._connection import impatiently, is_outage
from ..._writer import InnerWriter
from ...errors import ClosedError, InvalidRequestError, MainstemError, UnavailableError
from ..format.fields import Json
from ..format.records import FAILURE
from ..format.request import ChatRequest
from ..routes.answering import stored_format
from ..run.attempt_interface import AttemptState
from ..run.declared import DeclaredFormat
from ..run.local_runs import LocalRuns
from ..run.recording import Recording
from ..run.run import Run, State
from ..run.turn import Turn
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import is_removed, stated_outcome
from .leases import Ticket
from .start import Plan, create_stream, job_of
from .stored_run import StoredRun, record_end


@dataclass(frozen=True)
class Terms:
    """What the caller has decided for an attempt."""

    number: int
    """It counts from 1. A reservation has 0, and calls no model."""
    kept: list[Json] = field(default_factory=list)
    """The events that follow its first message."""
    format: DeclaredFormat | None = None
    """What the model yields, if it is not the model of the first request."""


class Attempt:
    """Implements ../run/attempt_interface.py. steps.py calls its model."""

    def __init__(self, turn: Turn, job: Json, terms: Terms, source: Plan | InnerWriter) -> None:
        """`source` is the writer of the run, or the plan for a run that does not exist yet."""
        self.state: AttemptState = "entering"
        self.job = job
        """The description in the first message of the run."""
        self.terms = terms
        self.lease: InnerWriter | None = None
        """Its lease stream."""
        self.clean_ups: list[Callable[[], Awaitable[object]]] = []
        """They are called if this attempt finishes the answer."""
        self.is_leaving = False
        """A hand-over has begun. steps.py leaves the run at the end of its step."""
        self.notice_shutdown: Callable[[], object] = lambda: None
        """Begins the hand-over if the server has got its signal, so that no step begins before the next look."""
        self.on_wait: Callable[[Attempt], Awaitable[None]] | None = None
        """Is called again and again while another run goes first. It can leave the run."""
        self.before_model: Callable[[], Awaitable[None]] | None = None
        """Waits until this process has room for the model."""
        self.model_retry_seconds: float = 0
        self._source = source
        self._started_at = time.monotonic()
        self._pause_seconds = 0
        turn.outlives_process = True
        self.run = Run(turn, LocalRuns(), attempt=self)
        self.run.failure = FAILURE
        # Only then does the sender get the events directly, and the stream has no others.
        serves_sender = terms.number == 1 and not turn.taken
        self.run.recording = Recording(serves_sender=serves_sender)

    @classmethod
    def of_request(cls, chat: Chat, request: ChatRequest, plan: Plan) -> "Attempt":
        turn = Turn(chat, request, stored_format(plan.format))
        attempt = cls(turn, job_of(turn, plan), Terms(0 if plan.is_reserved else 1), plan)
        attempt.run.outlasts_request = bool(request.answer_id)
        return attempt

    @classmethod
    def of_store(cls, stored: StoredRun, terms: Terms, lease: InnerWriter) -> "Attempt":
        """Call it after `StoredRun.append_attempt`. The run takes over the writer, also if no model is ever called."""
        assert stored.writer
        turn = stored.turn(terms.kept)
        attempt = cls(turn, stored.job, terms, stored.writer)
        attempt.lease = lease
        attempt.run.steering.taken.update(event["id"] for event in terms.kept if event["type"] == "steering-message")
        attempt.run.begin()
        return attempt

    @property
    def error(self) -> BaseException:
        """The cause of the run for a caller, who gets it as an exception."""
        cause = self.run.cause
        return cause if isinstance(cause, BaseException) else UnavailableError(f"{cause} Try again.")

    async def open(self) -> InnerWriter | None:
        if isinstance(plan := self._source, Plan):
            writer = await create_stream(self.run.turn, self.job, partial(self._hold_lease, plan))
        else:
            writer = plan
        if lease := self.lease:
            lease.on_abort(lambda: self.leave(lease.error))
            if lease.error:
                self.leave(lease.error)
        return writer

    def on_entered(self) -> None:
        self.state = "entered"

    # A stopped job must not keep its worker. The next reader of the log gives its user message an empty answer.
    async def may_wait(self) -> bool:
        if self.on_wait:
            await self.on_wait(self)
        return self.run.is_active and self.terms.number > 0

    @property
    def is_paused(self) -> bool:
        return self._pause_seconds > 0

    # The run fails instead if the provider asks for a pause of more than an hour, or of more than half the TTL of the
    # chat. The hook follows the answer through all pauses. So does a plain `useChat`, unless the failed call has
    # already sent it some text. It then gets an error that asks for a reload. A response in the format of AG-UI breaks,
    # as at a hand-over.
    async def pause(self, asked_seconds: float, error: Exception) -> bool:
        """Leaves the run for a time after a failure of its model. Returns False if the run has waited long enough."""
        run, chat, took_seconds = self.run, self.run.turn.chat, time.monotonic() - self._started_at
        # The stream has the pauses of the earlier attempts, and shows whether a step has followed them.
        stored = StoredRun(chat, run.turn.id)
        await run.flush()
        try:
            await run.from_store(stored.read())
        except MainstemError as cause:
            if not is_outage(cause):
                return False
            self.leave(cause)
        record = stored.tally.pause_after(took_seconds, asked_seconds, random.random())
        # Nobody renews the TTL of a stream during a pause.
        ttl_seconds = min(chat.options.ttl_seconds, chat.options.history_ttl_seconds or math.inf)
        fits = record["seconds"] <= min(ttl_seconds / 2, _times.ASKED_PAUSE_SECONDS_MAX)
        if run.is_active and not (fits and record["spent"] <= self.model_retry_seconds):
            return False
        run.add(record)
        await run.flush()
        if run.is_active:
            self._pause_seconds = record["seconds"]
            text = "The run of %s has met an error that may pass. It continues in %d s. %r"
            logger.warning(text, chat.name, self._pause_seconds, error)
            self.leave()
        return True

    async def end_within(self, seconds: float) -> None:
        """Limits a hand-over to the grace. A request first enters the log, or it would be lost."""
        run = self.run
        await run.until(lambda: self.state != "entering" or not run.is_active, max(seconds, _times.IMPATIENT_SECONDS))
        if run.state is State.RUNNING:
            await run.until(lambda: not run.is_active, seconds)
        self.leave()

    def leave(self, cause: object = None) -> None:
        if self.run.is_active:
            self.state, self.run.cause = "left", self.run.cause or cause
            # The next attempt can run the tools that were about to start.
            for record in self.run.tools.hold(self.run.tools.starting):
                self.run.add(record)
            self.run.leave()

    async def end(self) -> None:
        run, writer, lacks_end = self.run, self.run.recording.writer, False
        try:
            has_closed = await self._end_stream()
            if run.refusal == "unavailable":
                await run.free_id()
            if run.is_deleted:
                await run.turn.undo()
            if not has_closed and writer and not _has_ended(writer.error):
                return
            self.state = "ended"
            if run.outcome == "stopped" and not run.refusal:
                await self._add_late_results()
            if self.lease:
                await self._add_end(has_closed)
        except MainstemError as error:
            # The server that finds the closed lease stream adds the end to the log.
            lacks_end = is_outage(error)
            raise
        finally:
            self.state = "ended" if self.state == "ended" and not lacks_end else "left"
            if self.lease:
                await self._end_lease(self.lease)
        for clean_up in self.clean_ups if has_closed and run.outcome else ():
            try:
                await asyncio.wait_for(clean_up(), _times.FLUSH_SECONDS)
            except Exception:
                logger.exception("The answer %s cannot delete the state of its agent.", run.turn.chat.name)

    async def _hold_lease(self, plan: Plan) -> InnerWriter | None:
        ticket = Ticket(self.job["key"], self.terms.number, self.run.turn.chat.name, self.run.turn.id)
        self.lease = await plan.leases.hold(ticket, plan.deadline_seconds)
        return self.lease

    # Reports whether this attempt has closed the stream.
    async def _end_stream(self) -> bool:
        recording, outcome = self.run.recording, self.run.outcome
        if not (writer := recording.writer):
            return False
        # An exception of the application, such as Ctrl-C, must not wait long for a store that is away.
        seconds = None if outcome == "finished" else _times.FLUSH_SECONDS
        try:
            with suppress(MainstemError, asyncio.TimeoutError):
                await asyncio.wait_for(recording.close(outcome) if outcome else self._leave_stream(writer), seconds)
            # After a rejected message, the writer closes the stream itself.
            if writer.error and writer.closing:
                await asyncio.wait([writer.closing], timeout=_times.FLUSH_SECONDS)
        finally:
            writer.end_heartbeats()
        return bool(writer.closing and writer.closing.done() and not writer.error)

    async def _leave_stream(self, writer: InnerWriter) -> None:
        if self.is_paused:
            await writer.leave_for(min(self.job["deadline"] + self._pause_seconds, _times.LEASE_SECONDS_MAX))
        await writer.flush()

    async def _add_late_results(self) -> None:
        run, turn = self.run, self.run.turn
        with suppress(MainstemError):
            if turn.is_logged and await run.wait_for_tools():
                # Another attempt can have ended the run in another way.
                info = await impatiently(turn.chat.mainstem.info(turn.chat.runs.name_of(turn.id)))
                if stated_outcome(info) in ("stopped", None):
                    events = await impatiently(turn.chat.runs.read(turn.id))
                    events.end_tools(run.tools.results.values())
                    await impatiently(turn.end(events, "stopped", reads_log=True))

    async def _add_end(self, has_closed: bool) -> None:
        run, turn, events = self.run, self.run.turn, self.run.recording.events
        if has_closed and turn.is_logged and events and run.outcome:
            await turn.end(events, run.outcome)
        elif run.recording.writer and run.refusal in (None, "late"):
            await impatiently(record_end(turn.chat, turn.id))

    async def _end_lease(self, lease: InnerWriter) -> None:
        run, name = self.run, self.run.turn.chat.name
        if run.cause and not run.refusal:
            if isinstance(run.cause, InvalidRequestError):
                logger.error("The answer %s has failed. %s", name, run.cause)
            else:
                logger.warning("This server leaves the answer %s. %s", name, run.cause)
        lease.end_heartbeats()
        # After a failure, the lease runs out.
        with suppress(MainstemError, asyncio.TimeoutError):
            if self.state == "ended":
                ending = lease.delete()
            elif self.is_paused:
                ending = lease.leave_for(self._pause_seconds, {"paused": "true"})
            else:
                ending = lease.close(failed=bool(run.cause or run.outcome))
            await asyncio.wait_for(ending, _times.FLUSH_SECONDS)


def _has_ended(error: Exception | None) -> bool:
    return isinstance(error, ClosedError | InvalidRequestError) or (
        isinstance(error, MainstemError) and is_removed(error)
    )
