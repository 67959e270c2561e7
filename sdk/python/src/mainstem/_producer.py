"""Stores the messages of one stream exactly once and in order."""

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._connection import Request, Response, closed_client
from ._messages import JSON_TYPE, body_of, is_json
from ._sharing import Sharing, is_too_large
from ._temporary import Doubt, Identity
from .errors import InvalidRequestError, MainstemError, NotFoundError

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


@dataclass(slots=True)
class _Call:
    """The arguments of `add`. The call of `stored` has neither messages nor headers."""

    stored: Stored
    messages: list[bytes]
    headers: Mapping[str, str]
    content_type: str = ""
    create: Creation | None = None
    is_alone: bool = False
    id: str = ""
    # The position of its first message in its append.
    start: int = 0


@dataclass
class _Append:
    content_type: str
    # Stream-Message-Ids. Either all calls have an ID, or none. IDs replace the producer.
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
    # The append can be split, because several calls of `add` or `put` have filled it.
    is_merged: bool = False
    calls: list[_Call] = field(default_factory=list)
    # It is set once the append is sent.
    doubt: Doubt | None = None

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
        return not has_effects and len(self.calls) < _IDS_MAX and len(self.ids) + len(id) < _IDS_LENGTH_MAX

    def indexes(self, next_index: int | None, duplicates: list[str]) -> list[int | None]:
        """Returns the result of each call. `duplicates` has the values of Stream-Duplicate."""
        indexes: list[int | None] = []
        end, later = len(self.messages), 0
        for call in reversed(range(len(self.calls))):
            start = self.calls[call].start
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

    A failed append fails all later ones, so the stream has no gap. If the callers are independent, a refused condition
    or an oversized message fails only its call. A merged append that is too large for the server is split.
    """

    def __init__(
        self,
        sharing: Sharing,
        name: str,
        *,
        on_idle: Callable[[Exception | None], object],
        binding: Mapping[str, str] | None = None,
        explain: Callable[[Exception], Awaitable[Exception]] | None = None,
        content_type: str = JSON_TYPE,
    ) -> None:
        """A writer passes the headers of all its appends as `binding`. Without them, the callers are independent.

        `on_idle` is called when all appends are stored, or with the error after which the producer rejects all
        messages. `explain` returns the error that the callers get for a failed append.
        """
        self.identity: Identity | None = None
        """A writer's producer, whose sequence numbers reveal a gap after a restore. Others are temporary."""
        self.backlog = 0
        """The bytes that are not yet stored."""
        self.seq = 0
        """The number of stored appends."""
        self.sent_at = 0.0
        """The monotonic time at which the last stored append was first sent."""
        self.collects = False
        """No user waits for the messages. An append waits for the next tick, unless a caller awaits it."""
        self.collects_from = 0
        """The value of `seq` for the first append that collects."""
        self._sharing = sharing
        self._connection = sharing.connection
        self._name = name
        self._path = self._connection.path_of(name)
        self._binding = binding or {}
        self._on_idle = on_idle
        self._explain = explain
        self._is_shared = binding is None
        self._content_type = content_type
        # The appends without an outcome. Only the first one can be in flight.
        self._appends: deque[_Append] = deque()
        self._sending: asyncio.Task[None] | None = None
        # Ends the wait of the first append for its tick or its slot.
        self._slot: asyncio.Future[None] | None = None
        self._error: Exception | None = None

    @property
    def headers(self) -> dict[str, str]:
        return {**self._binding, **(_headers_of(self.identity, self.seq) if self.identity else {})}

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
        call = _Call(self._result(), messages, headers, content_type or self._content_type, create, alone, id)
        self._enqueue(call)
        self._start()
        return call.stored

    def put(self, message: bytes) -> None:
        """Queues a message without the cost of a result. `stored` and `on_idle` report a failure."""
        if message and not self._error:
            self._reserve(len(message), self._content_type, "", is_first=False).messages.append(message)
            self._start()

    async def stored(self) -> None:
        """Waits until the messages of all earlier calls are stored."""
        if self._appends:
            await self._enqueue(_Call(self._result(), [], {}))
        if self._error:
            raise self._error

    def fail(self, error: Exception) -> None:
        """Rejects the waiting messages and all later ones."""
        self._error = self._error or error
        self.backlog = 0
        while self._appends:
            for call in self._appends.popleft().calls:
                rejected(call.stored, self._error)
        if self._sending:
            self._sending.cancel()

    def _enqueue(self, call: _Call) -> Stored:
        messages, headers = call.messages, call.headers
        if messages or headers:
            # A checkpoint and a condition refer to the start of an append. Later labels would replace earlier ones.
            may_label = self.collects and not any(append.headers for append in self._appends)
            needs_start = "Stream-Checkpoint" in headers or "If-Match" in headers
            is_first = call.is_alone or needs_start or ("Stream-Labels" in headers and not may_label)
            size = sum(map(len, messages))
            append = self._reserve(size, call.content_type, call.id, is_first=is_first)
            if call.id:
                append.ids += f"{append.ids and ','}{call.id}={len(messages) if is_json(call.content_type) else size}"
            append.is_complete = append.is_alone = call.is_alone
            append.headers.update(headers)
            append.create = append.create or call.create
        append = self._appends[-1]
        call.start = len(append.messages)
        append.calls.append(call)
        append.messages += messages
        return call.stored

    def _reserve(self, size: int, content_type: str, id: str, *, is_first: bool) -> _Append:
        append = self._appends[-1] if self._appends else None
        if append and not is_first and append.takes(content_type, id) and append.size + size <= self._sharing.bytes_max:
            append.is_merged = True
        else:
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

    def _result(self) -> Stored:
        stored = _Result(loop=self._connection.loop)
        stored.on_wait = self.hurry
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
            if self.collects and len(self._appends) == 1 and not append.is_awaited:
                await self._wait(self._sharing.next_tick(is_first=self.seq == self.collects_from))
            if self._can_wait(append) and (seconds := self._connection.next_slot(self._is_part(append))):
                await self._wait(seconds)
            append.is_complete = True
            start = time.monotonic()
            try:
                response = await self._post(append)
            except Exception as error:
                if not self._error and self._survives(append, error):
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
        return not append.headers and self._sharing.is_active()

    def _on_sent(self, task: asyncio.Task[None]) -> None:
        if task.cancelled() and not self._error:
            self.fail(closed_client())
            self._on_idle(self._error)

    def _survives(self, append: _Append, error: Exception) -> bool:
        """Splits or rejects the first append, unless its failure must end the producer."""
        if is_too_large(error):
            self._sharing.lower_limit(append.size)
            # If an earlier try is stored, the pieces would be duplicates.
            if append.is_merged and (append.ids or not (append.doubt and append.doubt.since)):
                self._regroup()
                return True
        if not (append.is_refusal(error) or (self._is_shared and not append.is_merged and is_too_large(error))):
            return False
        self.backlog -= append.size
        for call in self._appends.popleft().calls:
            rejected(call.stored, error)
        return True

    def _regroup(self) -> None:
        """Merges the calls again, within the new limit. The messages between them are those of `put`."""
        appends, self._appends, self.backlog = self._appends, deque(), 0
        for append in appends:
            position = 0
            for call in append.calls:
                for message in append.messages[position : call.start]:
                    self.put(message)
                position = call.start + len(call.messages)
                self._enqueue(call)
            for message in append.messages[position:]:
                self.put(message)
        self.hurry()

    def _settle(self, append: _Append, response: Response) -> None:
        self.seq += 1
        self.backlog -= append.size
        next_index = response.headers.get("Stream-Next-Index")
        # The response to a duplicate (204) has the current end of the stream, which other clients can have moved.
        if self._is_shared and response.status == 204 and not append.ids:
            next_index = None
        duplicates = response.headers.get("Stream-Duplicate", "").split(",")
        indexes = append.indexes(int(next_index) if next_index else None, duplicates)
        for call, index in zip(append.calls, indexes, strict=True):
            if not call.stored.done():
                call.stored.set_result(index)

    async def _post(self, append: _Append) -> Response:
        creating = append.create.headers if append.create else {}
        headers = {**creating, **append.headers, **self._binding, "Content-Type": append.content_type}
        body, producers, temporary = body_of(append.messages, append.content_type), self._sharing.producers, None
        if append.ids:
            headers["Stream-Message-Ids"] = append.ids
        elif self.identity:
            headers |= _headers_of(self.identity, self.seq)
        elif not append.has_own_producer:
            headers |= _headers_of(temporary := producers.take(self._name), 0)
        doubt = append.doubt = Doubt(is_temporary=bool(temporary))
        request = Request("POST", self._path, headers, body, keeps_token=not self._is_shared, doubt=doubt)
        try:
            response = await self._store(append, request)
        except Exception as error:
            if temporary:
                producers.release(temporary, self._name, error, doubt)
            raise
        if temporary:
            producers.release(temporary, self._name, None, doubt)
        return response

    async def _store(self, append: _Append, request: Request) -> Response:
        try:
            if append.is_alone:
                response = await self._connection.stream(request)
            else:
                response = await self._sharing.store(request, can_wait=not self._is_shared and self._can_wait(append))
        except NotFoundError:
            if not append.create:
                raise
            await append.create.put()
            response = await self._connection.stream(request)
        # A proxy can drop the header with the IDs.
        if append.ids and "Stream-Duplicate" not in response.headers:
            raise InvalidRequestError(
                "The append was stored, but the server has not confirmed its ID, so it may be a duplicate. "
                "Let each proxy pass Stream-Message-Ids and Stream-Duplicate."
            )
        return response


def _headers_of(identity: Identity, seq: int) -> dict[str, str]:
    return {"Producer-Id": identity[0], "Producer-Epoch": str(identity[1]), "Producer-Seq": str(seq)}


def rejected(stored: Stored, error: Exception) -> Stored:
    if not stored.done():
        # An error that is raised again and again would collect all tracebacks.
        stored.set_exception(error.with_traceback(None))
        stored.exception()  # Nobody has to await the result, so asyncio must not log the error.
    return stored
