"""Stores the messages of one stream exactly once and in order."""

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._connection import Connection, Request, Response, closed_client
from ._messages import JSON_TYPE, body_of, is_json
from ._sharing import Direct, Lane
from .errors import InvalidRequestError, MainstemError, NotFoundError

# An append grows up to this size. A larger message is sent alone.
_APPEND_BYTES_MAX = 128 * 1024
# A node accepts 256 IDs in an append, and many proxies refuse a header above 8 KiB.
_IDS_MAX = 256
_IDS_LENGTH_MAX = 4096
# The result for a new ID in a stream without indexes, because None would report a duplicate.
_NO_INDEX = -1
# The reasons with which the server refuses a condition.
_CONDITION_REASONS = ("TAIL_MOVED", "CONDITION_FAILED", "STREAM_REPLACED", "SEQUENCE_CONFLICT")

Stored = asyncio.Future[int | None]


class Creation(NamedTuple):
    """Creates a missing stream: with the `headers` of the append, or with `put` if the append does not find it."""

    headers: Mapping[str, str]
    put: Callable[[], Awaitable[object]]


@dataclass
class _Append:
    content_type: str
    # Stream-Message-Ids. Either all calls have an ID, or none. IDs replace the producer, whose record would outlive the
    # messages.
    ids: str = ""
    messages: list[bytes] = field(default_factory=list)
    size: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    create: Creation | None = None
    # The append takes no further messages.
    is_complete: bool = False
    # The append has headers of its only caller, such as a condition.
    is_alone: bool = False
    is_awaited: bool = False
    # The result of each call, with the position of its first message.
    callers: list[tuple[Stored, int]] = field(default_factory=list)

    @property
    def has_own_producer(self) -> bool:
        return self.is_alone and any(f"Producer-{name}" in self.headers for name in ("Id", "Epoch", "Seq"))

    def takes(self, content_type: str, id: str) -> bool:
        if self.is_complete or content_type != self.content_type or bool(id) != bool(self.ids):
            return False
        if not id:
            return True
        # The checkpoint and the labels of a duplicate must not take effect with the messages of another call.
        has_effects = "Stream-Checkpoint" in self.headers or "Stream-Labels" in self.headers
        return not has_effects and len(self.callers) < _IDS_MAX and len(self.ids) + len(id) < _IDS_LENGTH_MAX

    def indexes(self, next_index: int | None, duplicates: list[str]) -> list[int | None]:
        """Returns the result of each call. `duplicates` has the values of Stream-Duplicate."""
        indexes: list[int | None] = []
        end, later = len(self.messages), 0
        for call in reversed(range(len(self.callers))):
            start = self.callers[call][1]
            if self.ids and duplicates[call].strip() == "true":
                indexes.append(None)
            elif next_index is None:
                indexes.append(_NO_INDEX if self.ids else None)
            else:
                later += end - start
                indexes.append(next_index - (later if is_json(self.content_type) else 1))  # Others count appends.
            end = start
        return indexes[::-1]

    def is_refusal(self, error: Exception) -> bool:
        """Reports whether the server has refused a condition of the caller, or the headers of its own producer."""
        reason = (error.reason or "") if isinstance(error, MainstemError) else ""
        if "PRODUCER" in reason or reason == "MALFORMED":
            return self.has_own_producer
        return self.is_alone and reason in _CONDITION_REASONS


class _Result(asyncio.Future[int | None]):
    """A future that reports when a caller begins to wait for it."""

    on_wait: Callable[[], None]

    def add_done_callback(self, *args: Any, **kwargs: Any) -> None:
        self.on_wait()
        super().add_done_callback(*args, **kwargs)


class Producer:
    """Has one append in flight at a time. The messages that arrive meanwhile form the next one.

    A task sends the appends, so the cancellation of one caller does not affect the others. In a busy client, an append
    waits for its slot, unless it is the first one or a caller waits for it. Such an append can then be a part of a
    shared request. With `collects`, it first waits for the next tick.

    A failed append fails all later ones, so the stream has no gap. A refused condition of a caller fails only its call.
    """

    def __init__(
        self,
        connection: Connection,
        path: str,
        *,
        headers: Mapping[str, str],
        on_idle: Callable[[Exception | None], object],
        explain: Callable[[Exception], Awaitable[Exception]] | None = None,
        epochs: Iterator[int] | None = None,
        lane: Lane | None = None,
        direct: Direct | None = None,
        content_type: str = JSON_TYPE,
    ) -> None:
        """`headers` has the ID, and without `epochs` also the epoch.

        With `epochs`, other clients append to the stream too, and a call can have a condition. The producer takes the
        next epoch at its start and after each refused condition.

        `on_idle` is called when all appends are stored, or with the error after which the producer rejects all
        messages. `explain` returns the error that the callers get for a failed append.
        """
        self.backlog = 0
        """The bytes that are not yet stored."""
        self.seq = 0
        """The number of stored appends in this epoch."""
        self.sent_at = 0.0
        """The monotonic time at which the last stored append was first sent."""
        self.collects = False
        """No user waits for the messages. An append waits for the next tick, unless a caller awaits it."""
        self.collects_from = 0
        """The value of `seq` for the first append that collects."""
        self._connection = connection
        self._path = path
        self._headers = headers
        self._on_idle = on_idle
        self._explain = explain
        self._is_shared = epochs is not None
        self._epochs = epochs
        self._lane = lane
        self._direct = direct
        self._content_type = content_type
        # The appends without an outcome. Only the first one can be in flight.
        self._appends: deque[_Append] = deque()
        self._sending: asyncio.Task[None] | None = None
        # Ends the wait of the first append for its tick or its slot.
        self._slot: asyncio.Future[None] | None = None
        self._error: Exception | None = None
        self._begin_epoch()

    @property
    def headers(self) -> dict[str, str]:
        return {**self._headers, "Producer-Seq": str(self.seq)}

    def add(
        self,
        messages: list[bytes],
        headers: Mapping[str, str],
        *,
        create: Creation | None = None,
        alone: bool = False,
        content_type: str = "",
        id: str = "",
    ) -> Stored:
        """Queues messages for one append. The result is the number of the first one. `id` is escaped."""
        if self._error:
            return rejected(self._connection.loop.create_future(), self._error)
        # A checkpoint and a condition refer to the start of an append. A second change of labels replaces the first.
        may_label = self.collects and not any(append.headers for append in self._appends)
        needs_start = "Stream-Checkpoint" in headers or "If-Match" in headers
        is_first = alone or needs_start or ("Stream-Labels" in headers and not may_label)
        size = sum(map(len, messages))
        append = self._reserve(size, content_type or self._content_type, id, is_first=is_first)
        if id:
            append.ids += f"{append.ids and ','}{id}={len(messages) if is_json(append.content_type) else size}"
        stored = self._result(append)
        append.is_complete = append.is_alone = alone
        append.messages += messages
        append.headers.update(headers)
        append.create = append.create or create
        self._start()
        return stored

    def put(self, message: bytes) -> None:
        """Queues a message without the cost of a result. `stored` and `on_idle` report a failure."""
        if message and not self._error:
            self._reserve(len(message), self._content_type, "", is_first=False).messages.append(message)
            self._start()

    async def stored(self) -> None:
        """Waits until the messages of all earlier calls are stored."""
        if self._appends:
            await self._result(self._appends[-1])
        if self._error:
            raise self._error

    def fail(self, error: Exception) -> None:
        """Rejects the waiting messages and all later ones."""
        self._error = self._error or error
        self.backlog = 0
        while self._appends:
            for stored, _ in self._appends.popleft().callers:
                rejected(stored, self._error)
        if self._sending:
            self._sending.cancel()

    def _reserve(self, size: int, content_type: str, id: str, *, is_first: bool) -> _Append:
        append = self._appends[-1] if self._appends else None
        if not append or is_first or not append.takes(content_type, id) or append.size + size > _APPEND_BYTES_MAX:
            self._appends.append(append := _Append(content_type))
            if self.collects:
                self._end_wait()
        append.size += size
        self.backlog += size
        return append

    def _start(self) -> None:
        if not self._sending:
            self._sending = self._connection.start(self._send())
            self._sending.add_done_callback(self._on_sent)

    def _result(self, append: _Append) -> Stored:
        stored = _Result(loop=self._connection.loop)
        stored.on_wait = self.hurry
        append.callers.append((stored, len(append.messages)))
        return stored

    def hurry(self) -> None:
        """Sends the queued messages without a wait for a tick or a slot."""
        if self._appends:
            self._appends[-1].is_awaited = True
        self._end_wait()

    def _end_wait(self) -> None:
        if self._slot and not self._slot.done():
            self._slot.set_result(None)

    async def _send(self) -> None:
        while self._appends:
            append = self._appends[0]
            if self.collects and self._lane and len(self._appends) == 1 and not append.is_awaited:
                await self._wait(self._lane.sharing.next_tick(is_first=self.seq == self.collects_from))
            seconds = self._connection.next_slot(self._is_part(append)) if self._can_wait(append) else 0
            if seconds:
                await self._wait(seconds)
            append.is_complete = True
            start = time.monotonic()
            try:
                response = await self._post(append, is_busy=seconds > 0)
            except Exception as error:
                if append.is_refusal(error) and not self._error:
                    self._refuse(self._appends.popleft(), error)
                    continue
                cause = await self._explain(error) if self._explain else error
                self._sending = None
                self.fail(cause)
                break
            if self._error:
                return
            self.sent_at = start
            self._settle(self._appends.popleft(), response)
        self._sending = None
        self._on_idle(self._error)

    async def _wait(self, seconds: float) -> None:
        self._slot = self._connection.loop.create_future()
        timer = self._connection.loop.call_later(seconds, self._end_wait)
        try:
            await self._slot
        finally:
            timer.cancel()

    def _can_wait(self, append: _Append) -> bool:
        return self.seq > 0 and len(self._appends) == 1 and not append.is_awaited

    def _is_part(self, append: _Append) -> bool:
        return bool(self._lane and self._lane.takes(append.size) and not append.headers and self._can_wait(append))

    def _on_sent(self, task: asyncio.Task[None]) -> None:
        if task.cancelled() and not self._error:
            self.fail(closed_client())
            self._on_idle(self._error)

    def _begin_epoch(self) -> None:
        if self._epochs:
            self._headers = {**self._headers, "Producer-Epoch": str(next(self._epochs))}
            self.seq = 0

    def _refuse(self, append: _Append, error: Exception) -> None:
        # A delayed try of this append can still be stored. The next append with its number would count as a duplicate.
        if not append.has_own_producer and not append.ids:
            self._begin_epoch()
        self.backlog -= append.size
        for stored, _ in append.callers:
            rejected(stored, error)

    def _settle(self, append: _Append, response: Response) -> None:
        if not append.has_own_producer and not append.ids:
            self.seq += 1
        self.backlog -= append.size
        next_index = response.headers.get("Stream-Next-Index")
        # The response to a duplicate (204) has the current end of the stream, which other clients can have moved.
        if self._is_shared and response.status == 204 and not append.ids:
            next_index = None
        duplicates = response.headers.get("Stream-Duplicate", "").split(",")
        indexes = append.indexes(int(next_index) if next_index else None, duplicates)
        for call, (stored, _) in enumerate(append.callers):
            if not stored.done():
                stored.set_result(indexes[call])

    async def _post(self, append: _Append, *, is_busy: bool) -> Response:
        create = None if self.seq else append.create
        headers = {**(create.headers if create else {}), **append.headers, "Content-Type": append.content_type}
        if append.ids:
            headers["Stream-Message-Ids"] = append.ids
        elif not append.has_own_producer:
            headers |= self.headers
        body = body_of(append.messages, append.content_type)
        request = Request("POST", self._path, headers, body, keeps_token=not self._is_shared)
        if self._lane:
            response = await self._lane.store(headers, request.body) if self._is_part(append) else None
            return response or await self._lane.send_alone(request, is_busy=is_busy)
        try:
            return await self._store(append, request)
        except MainstemError as error:
            is_missing = isinstance(error, NotFoundError)
            # A stream that another client has created again does not know the producer.
            is_new = error.reason == "PRODUCER_GAP" and not append.has_own_producer
            if append.create and self.seq and self._epochs and (is_missing or is_new):
                self._begin_epoch()
                return await self._post(append, is_busy=is_busy)
            if not (create and is_missing):
                raise
        await create.put()
        return await self._store(append, request)

    async def _store(self, append: _Append, request: Request) -> Response:
        send = self._direct.append if self._direct and not append.is_alone else self._connection.stream
        response = await send(request)
        # A proxy can drop the header with the IDs.
        if append.ids and "Stream-Duplicate" not in response.headers:
            raise InvalidRequestError(
                "The append was stored, but the server has not confirmed its ID, so it may be a duplicate. "
                "Let each proxy pass Stream-Message-Ids and Stream-Duplicate."
            )
        return response


def rejected(stored: Stored, error: Exception) -> Stored:
    if not stored.done():
        # An error that is raised again and again would collect all tracebacks.
        stored.set_exception(error.with_traceback(None))
        stored.exception()  # Nobody has to await the result, so asyncio must not log the error.
    return stored
