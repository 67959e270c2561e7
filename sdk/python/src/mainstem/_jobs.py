"""Runs that a view reserves and a job writes. Each of the two takes a part of the sequence in _chats/run.py.

The lease of the stream is the deadline: it runs out while no attempt is alive, and the server then ends the answer. All
attempts have one producer ID, so the append with which one begins also fences the earlier ones.
"""

import asyncio
import secrets
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Iterable
from contextlib import aclosing, suppress
from dataclasses import asdict, fields, replace
from typing import Any, Literal

from ._chats import answering, shutdown
from ._chats.answering import EVENT_HEADERS, Asked
from ._chats.chat import Chat, logger
from ._chats.declared import DeclaredFormat, Encoder, encoder_of
from ._chats.events import EventId, closing_event, with_id
from ._chats.interrupts import Resume
from ._chats.log import Json, Log, last_page, present
from ._chats.model import Given, Model, ModelCall
from ._chats.placement import ChatRequest
from ._chats.recording import Recording
from ._chats.replay import Replay
from ._chats.run import LocalRuns, Refusal, Run, State
from ._chats.runs import (
    ATTEMPT,
    COMPLETE,
    FAILURE,
    WILL,
    Format,
    close_stream,
    is_removed,
    is_run_id,
    outcome_label,
    response_record,
    stated_outcome,
)
from ._chats.turn import Entrance, Turn
from ._chats.wire import KeepAlive, Reply, text_reply
from ._connection import Response, impatiently
from ._messages import encode
from ._writer import Lease, Writer
from .errors import (
    ClosedError,
    GoneError,
    InvalidRequestError,
    MainstemError,
    NotFoundError,
    UnavailableError,
    WrongUrlError,
)

# The URL selects the chat, so the events need no ID for it.
_ANSWER_ID = "job"
# The epoch of an attempt is the length of the stream, followed by random bits for attempts that begin together.
_RANDOM_BITS = 24
# A failed attempt waits this long for its last messages.
_FLUSH_SECONDS = 5.0
# While the store is away, a response tries it again at this interval.
_RETRY_SECONDS = 1.0
# Without an attempt, the stream of a failed job has its reservation and its end.
_UNSENT_MESSAGES = 2
# The stream has this label from the failure of a model until the next attempt.
_RETRY_LABEL = "retry"

_MISSING = "The answer does not exist or has expired. Ask again."
_HEADERS = [(b"content-type", b"text/event-stream"), (b"x-accel-buffering", b"no")]

# "replaced" is no outcome of the answer: another attempt has taken it over or finished it, or it has steered another.
AttemptOutcome = Literal["finished", "stopped", "failed", "lost", "replaced"]
# The results of `write` for a source, with the words of version 0.2.0.
JobOutcome = Literal["complete", "stopped", "replaced", "expired"]
_RELEASED_WORDS: dict[AttemptOutcome, JobOutcome] = {
    "finished": "complete",
    "stopped": "stopped",
    "failed": "expired",
    "lost": "expired",
    "replaced": "replaced",
}


class _JobRun(Run):
    """The stream is the only way to the user. So no model goes on without it, and the log gets its end from there."""

    def __init__(self, turn: Turn, on_stop: Callable[[], object]) -> None:
        super().__init__(turn, LocalRuns(), on_stop)
        self.failure = FAILURE
        self._recording = Recording(has_history=False, collects=False)

    @property
    def error(self) -> BaseException:
        """`cause` for the caller, who gets it as an exception."""
        return self.cause if isinstance(self.cause, BaseException) else UnavailableError(f"{self.cause} Try again.")

    def release(self) -> None:
        """Ends the part of this process, and leaves the stream open for the next attempt."""
        if self._move(State.ENDING):
            self._on_stop()

    async def room(self) -> None:
        if self.is_full:
            await self._recording.drain(None)

    def _fail(self, cause: object) -> None:
        self.cause = self.cause or cause
        self._notify()

    def _on_abort(self, writer: Writer) -> None:
        super()._on_abort(writer)
        self.release()

    async def _finish(self) -> None:
        if writer := self._recording.writer:
            # An exception of the application, such as Ctrl-C, must not wait long for a store that is away.
            seconds = None if self.outcome == "finished" else _FLUSH_SECONDS
            try:
                with suppress(MainstemError, asyncio.TimeoutError):
                    ending = self._recording.close(self.outcome) if self.outcome else writer.flush()
                    await asyncio.wait_for(ending, seconds)
            finally:
                writer._end_heartbeats()
        if self.refusal == "unavailable":
            await self._free_id()
        if self.refusal in ("deleted", "blocked"):
            await self.turn.undo()


class Reservation(_JobRun):
    """The part of a view. A question that has to wait stays in the log, and its job waits for its turn."""

    def __init__(self, chat: Chat, asked: Asked, format: DeclaredFormat | None) -> None:
        super().__init__(_ReservingTurn(chat, asked, format), lambda: None)

    @property
    def needs_job(self) -> bool:
        return not (self.refusal or self.outcome)

    async def enter(self) -> None:
        chat = self.turn.chat
        try:
            self.accept()
            await self.placed()
            # No writer watches the stream of a job that waits in its queue, so this is the only look for a deletion.
            if self.is_active and not await chat.mainstem.info(chat.runs.name_of(self.turn.id)):
                self.refuse("deleted")
        finally:
            self.release()
        await asyncio.wait([self.task])

    async def give_up(self) -> None:
        """Ends an answer whose job could not be sent. An approval that no worker has seen becomes open again."""
        turn, chat, name = self.turn, self.turn.chat, self.turn.chat.runs.name_of(self.turn.id)
        with suppress(MainstemError):
            await close_stream(chat.mainstem, name, FAILURE, "failed")
            # The job can have reached a worker despite the error. Each attempt adds a message before its model runs.
            if turn.is_logged and turn.request.has_approval:
                info = await chat.mainstem.info(name)
                if info and info.next_index == _UNSENT_MESSAGES:
                    await turn.take_back()
            await chat.save_end()

    async def reply(self) -> Reply:
        """Returns the response to the question."""
        turn = self.turn
        if self.refusal == "unavailable":
            logger.error("The question for %s is not stored. %s", turn.chat.name, self.cause)
        if refusal := await answering.reply_to_refusal(self):
            return refusal
        if self.refusal == "deleted":
            return text_reply(409, "The chat has been deleted.")
        if turn.format == "ai-sdk":
            return await answering.reply_from_stream(turn)
        reply = await response(turn.chat, turn.id, None)
        reply.headers.append((b"mainstem-answer", turn.id.encode()))
        return reply

    async def _wait_for_turn(self) -> bool:
        return False


class _ReservingTurn(Turn):
    def __init__(self, chat: Chat, asked: Asked, format: DeclaredFormat | None) -> None:
        super().__init__(chat, asked.request, answering.stored_format(format) if format else "sse")
        request, options = asked.request, self.chat.options
        self._job: Json = {"deadline": options.lease_seconds, "history": options.history}
        body = {field: value for field, value in asked.body.items() if field not in ("messages", "message")}
        self._job |= present({"format": format, "body": body or None, "continues": request.continues})
        if format and request.answer_id:
            self._job["files"] = True
        if self._overlap != "replace" or request.has_approval:
            settings = {"overlap": self._overlap, "context": options.context}
            self._job["waits"] = {
                "request": asdict(replace(request, messages=request.messages[-1:], answer_id=None)),
                **settings,
            }

    @property
    def needs_log(self) -> bool:
        return True

    async def create_stream(self) -> Writer | None:
        writer = await super().create_stream()
        if writer:
            head = {"mainstem": "job"} if self.format == "ai-sdk" else response_record(self.format, EVENT_HEADERS)
            job = {"incarnation": writer._binding.get("Stream-Incarnation", ""), **self._job}
            try:
                await writer.write({**head, "job": job})
            except BaseException:
                writer._end_heartbeats()
                raise
        return writer


class Job:
    """One delivery of a task."""

    def __init__(self, chat: Chat, id: str, source: Any, *, is_last: bool) -> None:
        self._has_model = callable(source) and not isinstance(source, AsyncIterable | Iterable)
        self.model: Model = source if self._has_model else Given(source)
        self._chat = chat
        self._id = id
        self._name = chat.runs.name_of(id)
        self._is_last = is_last
        self._writer: Writer | None = None
        self._attempt: Attempt | None = None
        self._has_history = True

    async def begin(self) -> "Attempt | None":
        """Replaces the earlier attempts. Returns None if the answer has ended."""
        info = await self._chat.mainstem.info(self._name)
        job = await self._read_reservation() if info and not info.closed else None
        if not (info and job):
            return None
        self._has_history = job["history"]
        # The attempt continues with the lease and the binding that the response to `reserve` has given.
        put = Response(self._name, 201, {"Stream-Incarnation": job["incarnation"], "Stream-Next-Offset": info.offset})
        lease = Lease(job["deadline"], [encode(WILL)], self._chat.options.ttl_seconds)
        epoch = (info.next_index or 0) << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS)
        producer = {"Producer-Id": "attempt", "Producer-Epoch": str(epoch)}
        writer = self._writer = Writer(self._chat.mainstem._local.sharing, self._name, lease, put, producer)
        writer._failure_labels = outcome_label("failed")
        try:
            await writer.write(ATTEMPT, labels={_RETRY_LABEL: ""} if _RETRY_LABEL in info.labels else None)
        except BaseException as error:
            writer._end_heartbeats()
            if _is_over(error):
                return None
            raise
        turn = _AttemptTurn(self._chat, self._id, job, writer, has_model=self._has_model)
        self._attempt = Attempt(turn, job, is_last=self._is_last)
        return self._attempt

    async def end(self) -> None:
        """Waits until the store has all of this attempt."""
        if self._attempt:
            self._attempt.run.release()
            await asyncio.wait([self._attempt.run.task])
        if self._writer:
            self._writer._end_heartbeats()
            if self._has_model and self._attempt and self._attempt.awaits_retry and not self._writer.error:
                with suppress(MainstemError):
                    await impatiently(self._chat.mainstem.set_labels(self._name, {_RETRY_LABEL: "due"}))
        await impatiently(self.record_end())

    async def record_end(self) -> None:
        """Adds an answer that has ended to the history. After a failure, the next reader does so."""
        if self._has_history:
            await self._chat.save_end()

    async def result(self) -> AttemptOutcome | JobOutcome:
        """Raises a failure of the store after which the answer needs another attempt."""
        outcome = await self._outcome()
        return outcome if self._has_model else _RELEASED_WORDS[outcome]

    async def _outcome(self) -> AttemptOutcome:
        run, error = self._attempt.run if self._attempt else None, self._writer.error if self._writer else None
        if error and not _is_over(error):
            raise error
        if getattr(error, "reason", None) == "PRODUCER_FENCED":
            return "replaced"
        if run and not error:
            if run.refusal == "late":
                return "replaced"
            if run.outcome:
                return run.outcome
            raise run.error
        info = await self._chat.mainstem.info(self._name)
        if info and (stated := stated_outcome(info)):
            words: dict[str, AttemptOutcome] = {"finished": "replaced", "stopped": "stopped", "failed": "failed"}
            return words.get(stated, "lost")
        page = await last_page(self._chat.mainstem, self._name, 1)
        last = page.messages[-1] if page and page.messages else None
        return (
            "replaced" if last == COMPLETE else "lost" if last == WILL else "failed" if last == FAILURE else "stopped"
        )

    async def _read_reservation(self) -> Json | None:
        try:
            async with aclosing(self._chat.mainstem.read(self._name, live=False)) as batches:
                first = await anext(batches)
        except NotFoundError:
            return None
        if first.index:
            raise GoneError(f"A retention has removed the beginning of {self._name}. Give answers no retention.")
        head = next(iter(first.messages), None)
        if not (isinstance(head, dict) and "job" in head):
            raise InvalidRequestError(f"{self._name} is no answer of a job. Pass the result of reserve.")
        job: Json = head["job"]
        return job


class Attempt(ModelCall):
    """The part of a worker. After an exception of the model, the stream remains open, unless no attempt follows."""

    run: _JobRun
    has_attempts = True

    def __init__(self, turn: Turn, job: Json, *, is_last: bool) -> None:
        encoder = encoder_of(job["format"], turn.message_id) if "format" in job else _Values(turn.message_id)
        super().__init__(encoder, job.get("body", {}), extracts_files=bool(job.get("files")))
        self.run = _AttemptRun(turn, self.ended.set, is_last=is_last)
        self._is_last = is_last

    @property
    def awaits_retry(self) -> bool:
        """The attempt has ended without its answer."""
        return not (self.run.outcome or self.run.refusal)

    def _complete(self) -> None:
        if self.run.turn.format != "ai-sdk":
            self.run.add(COMPLETE)
        self.run.end("finished")

    def _abandon(self) -> None:
        self.run.end("failed") if self._is_last else self.run.release()


class _AttemptRun(_JobRun):
    def __init__(self, turn: Turn, on_stop: Callable[[], object], *, is_last: bool) -> None:
        super().__init__(turn, on_stop)
        self._is_last = is_last

    # Another attempt can follow a failure of the store.
    def refuse(self, refusal: Refusal) -> None:
        self.release() if refusal == "unavailable" else super().refuse(refusal)

    def _patience(self) -> float | None:
        return None

    # A stopped job must not keep its worker. Nor must one that waits for a retry, which can need this worker.
    async def _wait_for_turn(self) -> bool:
        if not self._is_last and await self._waits_for_retry():
            self._fail("The question waits for the retry of an earlier answer, which needs a worker.")
            self.release()
        return self.is_active and await super()._wait_for_turn() and self.is_active

    async def _waits_for_retry(self) -> bool:
        chat, id = self.turn.chat, self.turn.running_id
        info = await chat.mainstem.info(chat.runs.name_of(id)) if id else None
        return bool(info and not info.closed and _RETRY_LABEL in info.labels)


class _AttemptTurn(Turn):
    """Continues the turn of a reservation, which the log has as a run or as a waiting request."""

    def __init__(self, chat: Chat, id: str, job: Json, writer: Writer, *, has_model: bool) -> None:
        waits, options = job.get("waits"), replace(chat.options, history=job["history"], context="page")
        request = ChatRequest()
        if waits:
            known = {field.name for field in fields(ChatRequest)}
            request = ChatRequest(**{field: value for field, value in waits["request"].items() if field in known})
            request.resume = Resume(**waits["request"]["resume"]) if request.resume else None
            options = replace(options, overlap=waits["overlap"], context=waits["context"])
        if not has_model:
            options = replace(options, silence_seconds=0)
        format: Format = answering.stored_format(job["format"]) if "format" in job else "sse"
        super().__init__(Chat(chat.mainstem, chat.name, options), request, format)
        self._continues: str | None = job.get("continues")
        self._writer, self._waits, self._reads_context = writer, bool(waits), has_model and options.history
        self.take_over(id)

    @property
    def needs_log(self) -> bool:
        return True

    @property
    def message_id(self) -> str:
        return self._continues or self.id

    async def create_stream(self) -> Writer | None:
        return self._writer

    async def read(self) -> Log:
        is_needed = self._waits or self._reads_context
        return await self.chat.tail() if is_needed else Log(self.chat.mainstem, self.chat.log_name, None)

    async def enter(self, log: Log | None = None) -> Entrance:
        entrance = await super().enter(log) if self._waits else "running"
        if entrance == "running" and self._reads_context:
            await self._read_context(self._log or log or await self.chat.tail())
            # A request of AG-UI does not name the answer that it continues.
            for last in (self.context or [])[-1:]:
                self._continues = last["id"] if last["role"] == "assistant" else self._continues
        return entrance


class _Values(Encoder):
    """Without a declared format, each JSON value becomes a server-sent event."""

    format: Format = "sse"

    def begin(self) -> list[Json]:
        return []

    def encode(self, value: object) -> list[Any]:
        return [f"data: {encode(value).decode()}\n\n"]


async def reserve(chat: Chat, asked: Asked, format: DeclaredFormat | None) -> Reservation:
    reservation = Reservation(chat, asked, format)
    await reservation.enter()
    return reservation


async def response(chat: Chat, id: str, last_event_id: str | None) -> Reply:
    if not is_run_id(id):
        return text_reply(404, _MISSING)
    last = EventId.parse(last_event_id or "")
    if last_event_id and not (last and last.run == id):
        return text_reply(400, "Last-Event-ID is not from this answer. Send the ID of one of its events.")
    if last and last.number is None:
        return text_reply(204)  # EventSource then stops reconnecting.
    after, replay = last or EventId(_ANSWER_ID, id, 0), None
    try:
        replay = await Replay(chat.mainstem, chat.runs.name_of(id), after).open()
        if not replay:
            return text_reply(404, _MISSING)
    except InvalidRequestError:
        raise
    except MainstemError as error:
        logger.error("A client cannot read the answer %s. %s", chat.runs.name_of(id), error)
        if not isinstance(error, UnavailableError | WrongUrlError):
            return text_reply(503, "The answer is not available at the moment. Try again.")
    return Reply(200, [*_HEADERS], _events_of(chat, after, replay), KeepAlive(after.line()))


# EventSource never reconnects after another status than 200. So a response that lacks `replay` waits for the store.
async def _events_of(chat: Chat, after: EventId, replay: Replay | None) -> AsyncGenerator[bytes, None]:
    while not replay and not shutdown.has_begun():
        try:
            if not (replay := await Replay(chat.mainstem, chat.runs.name_of(after.run), after).open()):
                yield closing_event("sse", "incomplete", b"", after.at(None), False)
                return
        except (UnavailableError, WrongUrlError):
            await asyncio.sleep(_RETRY_SECONDS)
    if not replay:
        return
    async with aclosing(replay.chunks()) as chunks:
        async for chunk in chunks:
            yield chunk
    # EventSource cannot tell the end of a response from a broken connection.
    if replay.is_empty and replay.format == "sse":
        yield with_id(b"event: complete\ndata: {}", replay.end_id)


# Reports whether the error of a writer means that the answer no longer needs its attempt.
def _is_over(error: BaseException) -> bool:
    if not isinstance(error, MainstemError):
        return False
    return isinstance(error, ClosedError) or is_removed(error) or error.reason == "PRODUCER_FENCED"
