"""Runs that a view reserves and a job writes.

The lease of the stream is the deadline: it runs out while no attempt is alive, and the server then ends the answer. All
attempts have one producer ID, so the append with which one begins also fences the earlier ones.
"""

import asyncio
import secrets
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, suppress
from typing import Literal

from ._chats.chat import Chat
from ._chats.events import EventId, with_id
from ._chats.log import last_page
from ._chats.placement import ChatRequest
from ._chats.replay import Replay
from ._chats.runs import (
    ATTEMPT,
    COMPLETE,
    FAILURE,
    WILL,
    is_removed,
    is_run_id,
    outcome_label,
    response_record,
    stated_outcome,
)
from ._chats.turn import Turn
from ._chats.wire import BrokenResponseError, KeepAlive
from ._connection import Response, impatience
from ._labels import Labels
from ._messages import encode
from ._tasks import both
from ._writer import Lease, Writer
from .asgi._http import Receive, Scope, Send, log, send_body, until_disconnect
from .errors import ClosedError, GoneError, InvalidRequestError, MainstemError, NotFoundError

# A WSGI server notices a client that has left only when it sends something.
KEEP_ALIVE_SECONDS = 3.0
# The URL selects the chat, so the events need no ID for it.
_ANSWER_ID = "job"
# The epoch of an attempt is the length of the stream, followed by random bits for attempts that begin together.
_RANDOM_BITS = 24
# A failed attempt waits this long for its last messages.
_FLUSH_SECONDS = 5.0

_MISSING = "The answer does not exist or has expired. Ask again."
_EVENTS = {"content-type": "text/event-stream"}
_HEADERS = {"cache-control": "no-store", "x-accel-buffering": "no", "x-content-type-options": "nosniff"}

JobOutcome = Literal["complete", "stopped", "replaced", "expired"]


async def reserve(chat: Chat, request: ChatRequest) -> str:
    turn, options = Turn(chat, request, "sse"), chat.options
    writer: Writer | None = None

    async def create_stream() -> None:
        nonlocal writer
        if writer := await turn.create_stream():
            job = {"incarnation": writer._binding.get("Stream-Incarnation", ""), "deadline": options.lease_seconds}
            await writer.write({**response_record("sse", _EVENTS), "job": {**job, "history": options.history}})

    try:
        _, log = await both(create_stream(), chat.tail())
        entrance = await turn.enter(log)
    finally:
        if writer:
            writer._end_heartbeats()
    # No writer watches the stream of a job that waits in its queue, so this is the only look for a deletion.
    if entrance == "deleted" or not await chat.mainstem.info(chat.runs.name_of(turn.id)):
        await turn.undo()
    elif entrance != "running":
        await chat.runs.close(turn.id)
    return turn.id


async def response(chat: Chat, id: str, last_event_id: str | None) -> "AnswerResponse":
    if not is_run_id(id):
        return _text(404, _MISSING)
    last = EventId.parse(last_event_id or "")
    if last_event_id and not (last and last.run == id):
        return _text(400, "Last-Event-ID is not from this answer. Send the ID of one of its events.")
    if last and last.number is None:
        return _text(204, "")  # EventSource then stops reconnecting.
    name = chat.runs.name_of(id)
    try:
        replay = await Replay(chat.mainstem, name, last or EventId(_ANSWER_ID, id, 0)).open()
    except InvalidRequestError:
        raise
    except MainstemError as error:
        log.error("A client cannot read the answer %s. %s", name, error)
        return _text(503, "The answer is not available at the moment. Try again.")
    if not replay:
        return _text(404, _MISSING)
    return AnswerResponse(200, _EVENTS, _with_keep_alives(_events_of(replay), KeepAlive(replay.after.line())))


class Job:
    """One delivery of a task."""

    def __init__(self, chat: Chat, id: str, is_last: bool) -> None:
        self._chat = chat
        self._name = chat.runs.name_of(id)
        self._is_last = is_last
        self._attempt: Attempt | None = None
        self._has_history = True

    async def begin(self) -> "Attempt | None":
        """Returns None if the answer has ended."""
        mainstem = self._chat.mainstem
        info = await mainstem.info(self._name)
        if not info or info.closed:
            return None
        try:
            async with aclosing(mainstem.read(self._name, live=False)) as batches:
                first = await anext(batches)
        except NotFoundError:
            return None
        if first.index:
            raise GoneError(f"A retention has removed the beginning of {self._name}. Give answers no retention.")
        head = next(iter(first.messages), None)
        if not (isinstance(head, dict) and "job" in head and info.next_index):
            raise InvalidRequestError(f"{self._name} is no answer of a job. Pass the result of reserve.")
        self._has_history = head["job"]["history"]
        # The attempt continues with the lease and the binding that the response to `reserve` has given.
        headers = {"Stream-Incarnation": head["job"]["incarnation"], "Stream-Next-Offset": info.offset}
        lease = Lease(head["job"]["deadline"], [encode(WILL)], self._chat.options.ttl_seconds)
        epoch = info.next_index << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS)
        self._attempt = Attempt(self._chat, Response(self._name, 201, headers), lease, epoch, self._is_last)
        return self._attempt

    def is_over(self, error: MainstemError) -> bool:
        """Reports whether an error means that the answer no longer needs this attempt."""
        is_final = isinstance(error, ClosedError) or is_removed(error) or error.reason == "PRODUCER_FENCED"
        return is_final and self._attempt is not None and error is self._attempt.error

    async def record_end(self) -> None:
        """Adds an answer that has ended to the history. After a failure, the next reader does so."""
        if self._has_history:
            await self._chat.save_end()

    async def outcome(self) -> JobOutcome:
        """Returns why this attempt has not completed the answer."""
        if self._attempt and getattr(self._attempt.error, "reason", None) == "PRODUCER_FENCED":
            return "replaced"
        info = await self._chat.mainstem.info(self._name)
        if info and (stated := stated_outcome(info)):
            return "replaced" if stated == "finished" else "stopped" if stated == "stopped" else "expired"
        page = await last_page(self._chat.mainstem, self._name, 1)
        last = page.messages[-1:] if page else []
        return "replaced" if last == [COMPLETE] else "expired" if last in ([WILL], [FAILURE]) else "stopped"


class Attempt(Writer):
    """A writer that stores values as events, and that leaves the stream open after a failure."""

    def __init__(self, chat: Chat, put: Response, lease: Lease, epoch: int, is_last: bool) -> None:
        producer = {"Producer-Id": "attempt", "Producer-Epoch": str(epoch)}
        super().__init__(chat.mainstem._local.sharing, put.url, lease, put, producer)
        self._is_last = is_last
        self._failure_labels = outcome_label("failed")
        self.write(ATTEMPT)
        self._watch()

    async def close(self, last: object = None, *, labels: Labels | None = None, failed: bool = False) -> None:
        labels = {**(labels or {}), **outcome_label("failed" if failed else "finished")}
        await super().close(FAILURE if failed else COMPLETE, labels=labels, failed=failed)

    def _encode(self, value: object) -> bytes:
        return encode(f"data: {encode(value).decode()}\n\n")

    async def _give_up(self) -> None:
        if self._is_last:
            closing = self._close([encode(FAILURE)], self._failure_labels, failed=True)
            await asyncio.wait([closing], timeout=_FLUSH_SECONDS)
            return
        self._is_reported = True
        try:
            with suppress(MainstemError, asyncio.TimeoutError):
                await asyncio.wait_for(self.flush(), _FLUSH_SECONDS)
        finally:
            self._end_heartbeats()


class AnswerResponse:
    """An ASGI application. For a framework, pass it as the body, with `status` and `headers`."""

    def __init__(self, status: int, headers: dict[str, str], chunks: AsyncGenerator[bytes, None]) -> None:
        self.status = status
        self.headers = {**headers, **_HEADERS}
        self._chunks = chunks

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self._chunks

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = [(name.encode(), value.encode()) for name, value in self.headers.items()]
        with suppress(BrokenResponseError, OSError):
            await send({"type": "http.response.start", "status": self.status, "headers": headers})
            await until_disconnect(send_body(send, self._chunks, lambda: False), receive)


def _text(status: int, text: str) -> AnswerResponse:
    async def chunks() -> AsyncGenerator[bytes, None]:
        if text:
            yield text.encode()

    return AnswerResponse(status, {"content-type": "text/plain; charset=utf-8"}, chunks())


# EventSource cannot tell the end of a response from a broken connection.
async def _events_of(replay: Replay) -> AsyncGenerator[bytes, None]:
    async with aclosing(replay.chunks()) as chunks:
        async for chunk in chunks:
            yield chunk
    if replay.is_empty:
        yield with_id(b"event: complete\ndata: {}", replay.end_id)


async def _with_keep_alives(chunks: AsyncGenerator[bytes, None], keep_alive: KeepAlive) -> AsyncGenerator[bytes, None]:
    async def read() -> bytes | None:
        impatience()
        return await anext(chunks, None)

    # A WSGI server sends the headers only with the first chunk.
    yield keep_alive.text()
    reading = asyncio.create_task(read())
    try:
        while True:
            if not (await asyncio.wait([reading], timeout=KEEP_ALIVE_SECONDS))[0]:
                yield keep_alive.text()
            elif chunk := reading.result():
                reading = asyncio.create_task(read())
                keep_alive.notice(chunk)
                yield chunk
            else:
                return
    finally:
        reading.add_done_callback(lambda task: task.cancelled() or task.exception())
        if not reading.cancel():
            await chunks.aclose()
