"""`Chats.answer`: the run of a request whose route has made its checks, and the response with its events.

The response to a queued message sends its headers at once. It then sends a comment every three seconds, so that proxies
keep the connection open.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import Any

from ... import _times
from ..._connection import impatiently
from ...errors import MainstemError
from ..format.fields import type_of
from ..format.file_parts import files_of
from ..format.progress import Progress
from ..format.records import ATTEMPT_LABEL, PLACEHOLDER, Format, control_of, is_attempt, kept_of, placeholder_of
from ..format.refusals import STALE_TEXT, UNPERMITTED_TEXT
from ..format.request import ChatRequest
from ..run.declared import DeclaredFormat
from ..run.model_call import ModelCall
from ..run.run import NO_RESPONSE, Run, State
from ..run.turn import Turn
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import stated_outcome
from . import ag_ui, resume, shutdown, sse
from .delivery import Delivery, error_event
from .errors import Failure, failure_of, refuse, reply_to_error
from .responses import BrokenResponseError, Headers, KeepAlive, Reply, text_reply
from .sse import EventId, Interruption, id_in_events

EVENT_HEADERS = {"content-type": "text/event-stream"}
_MOVED = {"type": "error", "errorText": "The answer continues on another server. Reload the page.", "mainstem": "moved"}
_REFUSED_RESUME = sse.text_of("ag-ui", ag_ui.REFUSED_RESUME) + b"\n\n"


async def refusal_of_files(chat: Chat, request: ChatRequest) -> Reply | None:
    """Returns the response to a request that refers to a missing file, or to too many."""
    user_messages = [message for message in request.messages[-1:] if message["role"] == "user"]
    try:
        if files_of(user_messages):
            await impatiently(chat.files.check(user_messages))
    except MainstemError as error:
        return reply_to_error(error, chat.name)
    return None


class Answering:
    """The run does not depend on its request, so it goes on when the tab leaves."""

    def __init__(self, call: ModelCall) -> None:
        self.call, self.run, turn = call, call.run, call.run.turn
        start = EventId(id_in_events(turn.chat.name), turn.id, 0)
        call.sender = self._delivery = Delivery(self.run, start, turn.format, EVENT_HEADERS)
        # The stream of a run with attempts begins with their description.
        if self.run.attempt:
            self._delivery.add_placeholder()
        self.run.on_stop.append(self._on_stop)
        self.run.begin()

    async def reply(self) -> Reply:
        """Returns when the log has the user message, even if it waits there, or has refused it."""
        if await self.run.is_late():
            self.run.has_lost_sender = True
            self._delivery.outbox.close()
            return reply_to_delay()
        await self.run.placed()
        if self.run.state is State.REFUSED and (refusal := await reply_to_refusal(self.run)):
            # A repetition of the request must find its stream ended.
            await asyncio.wait([self.run.task], timeout=_times.END_SECONDS)
            return refusal
        return Reply(200, headers_of(self.run.turn), self._chunks(), KeepAlive(None))

    def _on_stop(self) -> None:
        run, delivery = self.run, self._delivery
        if run.attempt and run.refusal == "unavailable":
            logger.error("The answer %s cannot begin. %s", run.turn.chat.name, run.cause)
        if run.attempt and run.attempt.is_paused and delivery.can_resume:
            delivery.add_placeholder({"mainstem": "pause"})
        interruption: Interruption | None = interruption_of(run)
        # The request has waited, so the status has left.
        if run.state is State.REFUSED and (failure := failure_of_refusal(run)):
            event = _REFUSED_RESUME if _misses_interrupts(run) else error_event(delivery.format, failure.text) + b"\n\n"
            delivery.outbox.add(event, 0)
            interruption = None
        delivery.end(None if run.refusal == "late" and not delivery.count else interruption)

    async def _chunks(self) -> AsyncGenerator[bytes, None]:
        delivery, last = self._delivery, b""
        try:
            while self.run.attempt and (chunk := await delivery.outbox.take()):
                yield (last := chunk)
            if self.run.attempt and (delivery.outbox.has_overflowed or await self._has_moved()):
                # The hook resumes a response that lacks [DONE]. `useChat` would take it for whole.
                if delivery.format != "ai-sdk":
                    raise BrokenResponseError
                if delivery.can_resume:
                    return
                if self.run.attempt.is_paused and not delivery.outbox.has_overflowed:
                    async with aclosing(_after_pause(self.run.turn)) as chunks:
                        async for last in chunks:
                            yield last
                if sse.DONE not in last.split(b"\n")[-5:]:
                    yield sse.text_of("ai-sdk", _MOVED) + b"\n\n"
                return
            async with aclosing(delivery.chunks()) as chunks:
                async for last in chunks:
                    yield last
            if delivery.format == "ai-sdk" and sse.DONE not in last.split(b"\n")[-5:]:
                yield sse.with_id(sse.DONE, delivery.start.at(None))
        finally:
            self.run.has_lost_sender |= self.run.is_active
            delivery.outbox.close()

    # Reports whether the end of the answer is that of another attempt.
    async def _has_moved(self) -> bool:
        run = self.run
        if run.refusal:
            return False
        # A server without a lifespan ends with its last response, so this also waits for a hand-over.
        await asyncio.wait([run.task], timeout=_times.END_SECONDS)
        if not (run.outcome and (writer := run.recording.writer) and writer.error):
            return not run.outcome
        # A server that was frozen can also find its stream closed by a later attempt.
        with suppress(MainstemError):
            info = await impatiently(run.turn.chat.mainstem.info(writer.name))
            return bool(info and ((stated_outcome(info) or "stopped") != run.outcome or ATTEMPT_LABEL in info.labels))
        return True


def stored_format(format: DeclaredFormat) -> Format:
    return "ag-ui" if format == "ag-ui" else "ai-sdk"


def headers_of(turn: Turn) -> Headers:
    """Returns the headers of the response to a request."""
    own = sse.AI_SDK_HEADERS if turn.format == "ai-sdk" else [(b"content-type", b"text/event-stream")]
    return [*own, (b"mainstem-answer", turn.id.encode()), (b"x-accel-buffering", b"no")]


def interruption_of(run: Run) -> Interruption:
    """Returns how the response of a run ends that has called `on_stop`."""
    return "stale" if run.refusal == "stale" else "incomplete" if run.is_silent else "stopped"


def failure_of_refusal(run: Run) -> Failure | None:
    """Returns the reason and the text for a refusal that the user has to see."""
    if run.refusal == "stale":
        return Failure("CHAT_CHANGED", STALE_TEXT)
    if run.refusal == "unpermitted":
        return Failure("RESULT_NOT_ALLOWED", UNPERMITTED_TEXT)
    return failure_of(run.cause) if run.refusal in ("blocked", "unavailable") else None


def reply_to_delay() -> Reply:
    """Returns the response after `Run.is_late`."""
    return refuse(*failure_of(NO_RESPONSE))


async def reply_to_refusal(run: Run) -> Reply | None:
    """Returns None unless the log has refused the request, and for a request that only needs no answer of its own."""
    if run.refusal == "repeated" or (run.turn.preceded_by and not run.refusal):
        return await reply_from_stream(run.turn)
    if _misses_interrupts(run):
        return text_reply(200, _REFUSED_RESUME.decode(), content_type=b"text/event-stream")
    if run.refusal == "unavailable" and run.turn.request.answer_id:
        # The tab repeats the request, which must find its ID free.
        await asyncio.wait([run.task], timeout=_times.FREE_ID_SECONDS)
    failure = failure_of_refusal(run)
    return refuse(*failure) if failure else None


async def reply_from_stream(turn: Turn) -> Reply:
    """Returns the response to a request whose model runs elsewhere.

    No chunk of the AI SDK can discard a failed attempt. The response breaks there, and the tab resumes it.
    """
    has_events = False

    def chunk_of(record: Any) -> Any:
        nonlocal has_events
        if is_attempt(record) and has_events:
            raise BrokenResponseError
        has_events |= bool(type_of(record))
        return placeholder_of(record, turn.request.body) if control_of(record) else record

    try:
        is_of_ai_sdk = turn.format == "ai-sdk"
        reply = await impatiently(
            resume.records(turn.chat, turn.id, 0, chunk_of) if is_of_ai_sdk else resume.events(turn.chat, turn.id)
        )
    except MainstemError as error:
        return refuse(*failure_of(error))
    reply.headers.append((b"mainstem-answer", turn.id.encode()))
    return replace(reply, at_hand_over="break")


# Returns the rest for a sender that cannot resume. It ends early if an attempt drops what the sender has shown.
async def _after_pause(turn: Turn) -> AsyncGenerator[bytes, None]:
    progress, first, copies = Progress(), 0, 0

    def chunk_of(record: Any) -> Any:
        nonlocal copies
        if is_attempt(record) and progress.has_unfinished_content:
            raise BrokenResponseError
        progress.add(record)
        is_new = not (copies or control_of(record))
        copies = kept_of(record) if is_attempt(record) else max(copies - 1, 0)
        return record if is_new else PLACEHOLDER

    with suppress(MainstemError, BrokenResponseError):
        async with aclosing(turn.chat.runs.records(turn.id)) as records:
            async for record in records:
                if control_of(record) == "pause":
                    break
                progress.add(record)
                first += 1
        reply = await resume.records(turn.chat, turn.id, first, chunk_of)
        if not isinstance(reply.body, bytes):
            async with aclosing(reply.body) as chunks:
                while (chunk := await shutdown.until_shutdown(_next_of(chunks))) is not None:
                    yield chunk


async def _next_of(chunks: AsyncGenerator[bytes, None]) -> bytes | None:
    return await anext(chunks, None)


def _misses_interrupts(run: Run) -> bool:
    return run.refusal == "stale" and bool(run.turn.request.resume or run.turn.request.heeds_interrupts)
