"""One call of a model, from its request to its end in the log.

    run.begin()             creates the stream of the run while it reads the log, and then appends to the log
    await run.placed()      the log has the request, or has refused it. The caller sends the headers with the ID
    await run.ready()       no other run goes first
    if run.is_active:       the caller starts the model
        run.add(event)      for each event
        run.end("finished") closes the stream with the outcome, and appends the end to the log

A short answer so needs five requests.

A stop closes the stream of the run (`Chat.stop`). The writer notices this (`_on_abort`), and `stop` calls `on_stop`,
with which the caller ends its model. ../routes/answering.py is the caller for `Chats.answer`.

A run that can outlive its process has an `Attempt`, which opens its stream and stores its end.
"""

import asyncio
import enum
import math
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol, TypeVar

from ... import _connection, _times
from ..._tasks import both, is_set_within, keep
from ..._writer import InnerWriter
from ...errors import MainstemError
from ..format.events import Events
from ..format.records import WILL, Outcome
from ..format.refusals import REFUSAL_TEXTS, Refusal
from ..log.log import Log
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import close_stream, is_blocked, is_removed, lacks_room
from .attempt_interface import Attempt
from .recording import Recording
from .steering import Steering
from .tools import Tools
from .turn import Turn

T = TypeVar("T")

NO_RESPONSE = "The store does not respond."


class State(enum.Enum):
    ENTERING = "entering"
    """The request is on its way into the log. No model runs."""
    WAITING = "waiting"
    """Another run goes first. The log has the user message. An approval waits without an entry."""
    RUNNING = "running"
    """The log has the run, and the model runs."""
    ENDING = "ending"
    """The model has ended or was stopped, and the end is on its way into the log."""
    ENDED = "ended"
    """Nothing remains to do."""
    REFUSED = "refused"
    """The log has refused the request, and no model has run. `Run.refusal` has the reason."""


# Unlike in JavaScript, ENDING can follow ENTERING and WAITING, because a stopped request takes its place in the log in
# a task that outlasts these states.
_TRANSITIONS = {
    State.ENTERING: (State.WAITING, State.RUNNING, State.ENDING, State.REFUSED),
    State.WAITING: (State.RUNNING, State.ENDING, State.REFUSED),
    State.RUNNING: (State.ENDING,),
    State.ENDING: (State.ENDED,),
}


class Register(Protocol):
    """What a run needs of `LocalRuns`."""

    def add(self, run: "Run") -> None: ...

    def before(self, run: "Run") -> list["Run"]: ...


class Run:
    """A failure of the store never reaches the caller as an exception. It goes to the logger and to `cause`."""

    def __init__(self, turn: Turn, local: Register, *, attempt: Attempt | None = None) -> None:
        self.turn = turn
        self.attempt = attempt
        self.on_stop: list[Callable[[], object]] = []
        """They are called when the run ends before its model."""
        self.state = State.ENTERING
        self.refusal: Refusal | None = None
        """Why the log has refused the request. A run that learns of it after its start ends as stopped."""
        self.outcome: Outcome | None = None
        """How the run has ended."""
        self.cause: object = None
        """The first failure of the store."""
        self.has_lost_sender = False
        """The sender has left, so no tab has more of the answer than its stream."""
        self.outlasts_request = False
        """It goes on entering after status 503. A stalled store can still create its stream, and the repetition of the
        request would then read a stream that nobody writes."""
        self.failure = WILL
        """The last event of a run that fails."""
        self.is_silent = False
        """The run has failed, because its model has sent nothing for `silence_seconds`."""
        self.steering = Steering(turn.chat, turn.id)
        self.tools = Tools()
        self.recording = Recording()
        self._heard_at = 0.0
        # The waits of the model that are no silence, and since when it has any.
        self._holds, self._held_at = 0, 0.0
        self._local = local
        self._changed = asyncio.Event()
        self._entering: asyncio.Task[None] | None = None
        self.task = keep(asyncio.create_task(self._live()))
        """Ends when the store has all that it gets of this run."""
        local.add(self)

    @property
    def is_active(self) -> bool:
        """The model runs, or will run."""
        return self.state in (State.ENTERING, State.WAITING, State.RUNNING)

    @property
    def is_stored(self) -> bool:
        """The stream gets all events, so a client can continue from there."""
        return self.is_active and not self.recording.is_given_up and bool(self.recording.writer or not self.cause)

    @property
    def is_deleted(self) -> bool:
        """The chat is deleted, so the store must get no further text of this run."""
        return self.refusal in ("deleted", "blocked")

    @property
    def is_full(self) -> bool:
        """The model has to wait for `room`."""
        return self.recording.is_full

    @property
    def is_held(self) -> bool:
        return self._holds > 0

    def begin(self) -> None:
        """Begins to enter the log. From now on, the run can call `on_stop`."""
        self._entering = self._entering or keep(asyncio.create_task(self._enter()))

    async def placed(self) -> None:
        """Returns when the model may start, the request waits for another run, or the run is no longer active."""
        if not await self._is_placed_within(self._patience()):
            self._fail(NO_RESPONSE)
            self.refuse("unavailable")
            self._cancel_entering()

    async def is_late(self) -> bool:
        """Waits like `placed`, and reports whether the sender gets status 503 while the run goes on."""
        return self.outlasts_request and not await self._is_placed_within(patience_of(self.turn.chat))

    async def ready(self) -> None:
        """Returns when the model may start, or when the run is no longer active."""
        await self.placed()
        await self.until(lambda: self.state is not State.WAITING)

    async def settle(self, seconds: float) -> None:
        """Waits at most this time until the log has a request that is on its way there."""
        if (entering := self._entering) and self.state is not State.WAITING and not self.cause:
            # The task of a run that has to wait lasts until its start, but the log has its message long before.
            entering.add_done_callback(lambda _: self.notify())
            await self.until(lambda: entering.done() or self.state is State.WAITING, seconds)

    def add(self, record: object, message: bytes | None = None) -> None:
        """`message` is the JSON of the record, if the caller has it."""
        if self.is_active:
            self.hear()
            self.recording.add(record, message)

    def hear(self) -> None:
        """Takes note that the model is not silent."""
        self._heard_at = time.monotonic()

    @contextmanager
    def held(self) -> Iterator[None]:
        """The model has to wait in this time, as for the store, so the time is no silence."""
        self._held_at = self._held_at if self._holds else time.monotonic()
        self._holds += 1
        try:
            yield
        finally:
            self._holds -= 1
            if not self._holds:
                now = time.monotonic()
                self._heard_at = min(now, self._heard_at + now - self._held_at)

    async def from_store(self, work: Coroutine[Any, Any, T], *, is_optional: bool = False) -> T:
        """Makes a request for the model. Only a run without attempts can go on without the store, and so without an
        optional result."""
        with self.held():
            return await (_connection.impatiently(work) if is_optional and not self.attempt else work)

    async def room(self) -> None:
        """Waits while the buffer is full. If the store stalls, a run without attempts continues without it."""
        recording = self.recording
        if self.attempt:
            return await self.flush() if recording.is_full else None
        while recording.is_full and self.is_active:
            seconds = _times.STALL_SECONDS if self.is_stored else 0
            if not await self.until(lambda: recording.writer or not self.is_active, seconds):
                self._cancel_entering()
            elif not self.is_active or await self.from_store(recording.drain(seconds)):
                continue
            self._fail("The store is slower than the answer.")
            recording.give_up()
        return None

    async def flush(self) -> None:
        """Returns when the stream has all events, or when its writer has failed."""
        with self.held():
            await self.recording.drain(None)

    def end(self, outcome: Outcome) -> None:
        """Ends the run. An `error` or `abort` among the events of a finished one takes the place of this outcome."""
        if self._move(State.ENDING):
            self.outcome = self.recording.end(outcome, self.failure)

    def stop(self) -> bool:
        """Ends the run and its model, and reports whether it was active."""
        if not self.is_active:
            return False
        self.end("stopped")
        self._on_stop()
        return True

    def leave(self) -> None:
        """Ends the model, and gives the run no outcome. Only its attempt calls this."""
        if self._move(State.ENDING):
            self._on_stop()

    def refuse(self, refusal: Refusal) -> None:
        """Ends a request that the log does not take."""
        # Another attempt can follow a failure of the store.
        if refusal == "unavailable" and self.attempt and self.turn.taken:
            self.attempt.leave()
            return
        # A change of the log that was on its way can report another refusal after the deletion.
        if refusal == "blocked" or not self.is_deleted:
            self.refusal = refusal
        if self.is_deleted and self.state not in (State.ENTERING, State.WAITING, State.REFUSED):
            self.recording.discard()
        if self._move(State.REFUSED):
            if self.turn.request.answer_id and refusal in ("late", "repeated", *REFUSAL_TEXTS):
                # A repetition of the request gets only the stream.
                text = REFUSAL_TEXTS.get(refusal)
                for record in [{"type": "error", "errorText": text}] if text else self.turn.earlier_answer:
                    self.recording.add(record)
                self.outcome = self.recording.end("finished")
            else:
                self.outcome = self.recording.end("failed" if refusal == "unavailable" else "stopped")
            self._on_stop()
        self.stop()

    async def wait_for_tools(self) -> bool:
        """A tool can outlast the stop of its model, as in a thread. Reports whether the last step has started any."""
        tools = self.tools
        await self.until(lambda: tools.is_over or not tools.running, _times.LATE_RESULT_SECONDS)
        return bool(tools.running or tools.results)

    async def free_id(self) -> None:
        """Deletes the stream of a request that has failed before its model. A tab repeats it with the same ID."""
        turn = self.turn
        has_failed = self.outcome in (None, "failed") and self.refusal in (None, "unavailable")
        if self.recording.writer and turn.request.answer_id and has_failed and not (turn.is_logged or turn.is_queued):
            with suppress(MainstemError):
                await _connection.impatiently(turn.chat.runs.free(turn.id))

    def notify(self) -> None:
        """Lets `until` check its conditions again."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def until(self, condition: Callable[[], object], seconds: float | None = None) -> bool:
        """Waits for a condition, but at most for a time, and reports whether it holds."""
        start = time.monotonic()
        while not condition():
            rest = None if seconds is None else start + seconds - time.monotonic()
            if not await is_set_within(rest, self._changed):
                return bool(condition())
        return True

    def _move(self, state: State) -> bool:
        """Changes the state, and returns False if the run is beyond this step."""
        if state not in _TRANSITIONS.get(self.state, ()):
            return False
        self.state = state
        if self.attempt and state in (State.WAITING, State.RUNNING):
            self.attempt.on_entered()
        self.notify()
        return True

    def _on_stop(self) -> None:
        for function in self.on_stop:
            function()

    async def _live(self) -> None:
        watching = keep(asyncio.create_task(self._watch()))
        try:
            await self._until_end()
            if self._entering:
                await asyncio.wait([self._entering])
            watching.cancel()
            await (self.attempt.end() if self.attempt else self._finish())
        except Exception as error:
            if self.turn.is_logged and isinstance(error, MainstemError) and lacks_room(error):
                with suppress(MainstemError):
                    await _connection.impatiently(self.turn.chat.runs.keep(self.turn.id, self.turn.chat.log_name))
            if not is_blocked(error):
                logger.error("The history of %s lacks an answer. %s", self.turn.chat.name, error)
        finally:
            watching.cancel()
            self._move(State.ENDED)

    # The time in which a request waits for another run is no silence of its model.
    async def _until_end(self) -> None:
        limit = self.turn.chat.options.silence_seconds
        await self.until(lambda: self.state not in (State.ENTERING, State.WAITING))
        self._heard_at = time.monotonic()
        while self.is_active:
            rest = self._heard_at + limit - time.monotonic() if limit else None
            if rest is None or rest > 0 or self.is_held:
                await self.until(lambda: not self.is_active, _times.WATCH_SECONDS if self.is_held else rest)
                continue
            text = f"The model has sent nothing for {limit:g} seconds."
            logger.error(
                "The answer %s has failed. %s Raise silence_seconds if it needs more.", self.turn.chat.name, text
            )
            self.is_silent, self.failure = True, {"type": "error", "errorText": f"{text} Ask again."}
            self.end("failed")
            self._on_stop()

    async def _is_placed_within(self, seconds: float | None) -> bool:
        def is_placed() -> bool:
            return self.state is not State.ENTERING

        # The wait for the tools of a stopped run is no failure of the store.
        if not await self.until(is_placed, seconds) and self.turn.tools_deadline:
            await self.until(is_placed, self.turn.tools_deadline - time.monotonic() + (seconds or 0))
        return is_placed()

    # No request waits for an attempt that has found its run in the store, or that outlasts its request.
    def _patience(self) -> float | None:
        if self.turn.taken or self.outlasts_request:
            return None
        # A tab that names its run repeats its request. Any other sender would lose its message.
        is_only_try = self.attempt and not self.turn.request.answer_id
        return max(patience_of(self.turn.chat), _times.ENTRY_SECONDS if is_only_try else 0)

    async def _enter(self) -> None:
        try:
            _, log = await both(self._create_stream(), self.turn.chat.tail())
            if self.recording.writer:
                await self._enter_log(log)
            elif self.turn.preceded_by:
                await self._yield_to_first()
        except Exception as error:  # The token function of the application can raise anything.
            if is_blocked(error):
                self.cause = error
                self.refuse("blocked")
            else:
                self._fail(error)
                self.refuse("unavailable")

    async def _enter_log(self, log: Log | None) -> None:
        turn = self.turn
        if await self._let_earlier_runs_write():
            log = None
        if self.refusal:
            return None
        entrance = await turn.enter(log)
        while entrance == "waiting":
            self._move(State.WAITING)
            if not await self._wait_for_turn():
                return None
            entrance = await turn.enter()
        if entrance == "running":
            # The writer can learn of a stop a moment later, and the model would start.
            if self.state is State.WAITING and not await turn.chat.runs.is_open(turn.id):
                self.stop()
            self._move(State.RUNNING)
            return None
        return self.refuse(entrance)

    # Reports whether the request tries the log again.
    async def _wait_for_turn(self) -> bool:
        turn = self.turn
        if self.attempt and not await self.attempt.may_wait():
            return False
        await turn.chat.wait_for_change(turn.offset, _times.WATCH_SECONDS)
        # A stopped user message that waits in the log keeps its place, and gets an empty answer.
        keeps_turn = turn.is_queued and self.outcome == "stopped" and not (self.refusal or self.attempt)
        return self.is_active or keeps_turn

    async def _create_stream(self) -> None:
        if self.recording.writer:
            return
        if writer := await (self.attempt.open() if self.attempt else self.turn.create_stream()):
            writer.on_abort(lambda: self._on_abort(writer))
            self.recording.attach(writer)
            self.notify()
            if writer.error:
                self._on_abort(writer)
        elif not self.turn.preceded_by:
            self.stop()

    # A stop or the same request has created the stream.
    async def _yield_to_first(self) -> None:
        if self.turn.preceded_by == "request" and self.outcome == "stopped":
            await self.turn.chat.stop(self.turn.id)
        await self._end_without_stream()

    async def _end_without_stream(self) -> None:
        turn = self.turn
        entrance = "repeated" if turn.preceded_by == "request" else await turn.enter_stopped()
        if entrance in ("running", "waiting"):
            self.stop()
        else:
            self.refuse(entrance)

    # Reports whether this process has any.
    async def _let_earlier_runs_write(self) -> bool:
        earlier = self._local.before(self)
        for other in earlier:
            if not other.is_active:
                await asyncio.wait([other.task], timeout=_times.SETTLE_SECONDS)
        return bool(earlier)

    def _on_abort(self, writer: InnerWriter) -> None:
        error = writer.error
        self.recording.give_up()
        if error and writer.is_stop(error):
            self.stop()
        elif isinstance(error, MainstemError) and is_removed(error):
            self.refuse("deleted")
        else:
            self._fail(error)
        if self.attempt:
            self.attempt.leave()

    async def _finish(self) -> None:
        turn, writer, events, outcome = self.turn, self.recording.writer, self.recording.events, self.outcome
        if writer and writer.error and self.cause:
            # The stream lacks events. If it remained open, the next request would call the run stopped.
            with suppress(MainstemError):
                await _connection.impatiently(close_stream(turn.chat.mainstem, writer.name, WILL, "failed"))
        await self.recording.close(outcome)
        await self.free_id()
        if self.is_deleted:
            await turn.undo()
            # Only the stream of the run may be gone. A deleted log gets no end.
            if events and outcome and turn.is_logged and self.refusal == "deleted":
                await turn.end(events, outcome, reads_log=True)
        elif events and outcome:
            await self._store_end(events, outcome)

    async def _store_end(self, events: Events, outcome: Outcome) -> None:
        turn = self.turn
        if not turn.is_logged:
            return
        has_tools = outcome == "stopped" and await self.wait_for_tools()
        if outcome == "stopped" and self.has_lost_sender and not self.cause:
            if not has_tools:
                await turn.chat.change(turn.chat.runs.end)
                return
            events = await turn.chat.runs.read(turn.id)
        events.end_tools(self.tools.results.values())
        # A writer that has failed notices no deletion, so only the log can show one.
        await turn.end(events, outcome, reads_log=bool(self.cause) or has_tools)

    # Renews the log, which a long answer would outlast. A run whose writer has failed also looks for its stop here.
    async def _watch(self) -> None:
        chat = self.turn.chat
        renew_seconds = min(chat.options.history_ttl_seconds or math.inf, _times.RENEWAL_SECONDS_MAX) / 4
        renewed_at = time.monotonic()
        while True:
            await asyncio.sleep(min(_times.WATCH_SECONDS, renew_seconds))
            # The writer reports a failure of the store.
            with suppress(Exception):
                if self.recording.is_given_up and self.is_active and await self.turn.is_stopped():
                    self.stop()
                if time.monotonic() - renewed_at >= renew_seconds:
                    renewed_at = time.monotonic()
                    await chat.mainstem.info(chat.log_name)

    def _fail(self, cause: object) -> None:
        if not self.cause:
            awaits_log = self.state in (State.ENTERING, State.WAITING)
            effect = "cannot begin" if awaits_log else "continues, but cannot be resumed"
            # An attempt knows only at its end what the failure means.
            if not self.attempt:
                logger.error("The answer %s %s. %s", self.turn.chat.name, effect, cause)
            self.cause = cause
            self.notify()

    def _cancel_entering(self) -> None:
        if self._entering:
            self._entering.cancel()


def patience_of(chat: Chat) -> float:
    """Returns for how many seconds a request waits for a store that it needs."""
    return max(chat.mainstem._cluster.retry_seconds or 0, _times.IMPATIENT_SECONDS)
