"""The writer of one answer, with its lease."""

import asyncio
import json
import math
import re
import time
import uuid
from collections.abc import AsyncIterable, Callable, Coroutine, Generator
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Literal

from . import _times
from ._connection import NO_RULES, Request, Response, closed_client
from ._labels import Labels, label_headers
from ._messages import JSON_TYPE, array_of, body_of, checkpoint_headers, encode_as, is_json
from ._producer import Producer, Stored, rejected
from ._sharing import Sharing
from ._sources import pull
from .errors import ClosedError, ConflictError, InvalidRequestError, LeaseExpiredError, MainstemError

# `pipe` waits for the server after this many bytes, which limits its memory.
BACKLOG_BYTES_MAX = 1024 * 1024
# A waiting message needs this memory beside its text.
MESSAGE_BYTES = 256

_CLOSED = {"Stream-Closed": "true"}
# This close tells a failure from a stop.
_FAILED = {**_CLOSED, "Stream-Close-Reason": "lease_expired"}

Outcome = Literal["complete", "stopped"]


@dataclass
class Lease:
    seconds: int
    # The encoded will, or nothing.
    will: list[bytes]
    # A heartbeat also renews the TTL of the stream, which can be shorter than the lease.
    ttl_seconds: int | None = None
    # No user closes the stream, so its heartbeats are only as frequent as the lease needs.
    is_quiet: bool = False
    # The type of the stream, and so of the will.
    content_type: str = JSON_TYPE

    def headers(self) -> dict[str, str]:
        if not self.seconds:
            return {}
        headers = {"Stream-Lease": str(self.seconds)}
        if self.will and not is_json(self.content_type):
            if not re.fullmatch(b"[ -~]+", self.will[0]):
                remedy = "Pass printable ASCII without a newline."
                raise InvalidRequestError(f"The will is invalid for {self.content_type}. {remedy}")
            headers["Stream-Will"] = self.will[0].decode()
        elif self.will:
            text = array_of(self.will).decode()
            headers["Stream-Will"] = re.sub("[^ -~]+", lambda match: json.dumps(match[0])[1:-1], text)
        return headers


class Writer:
    """Writes one stream, such as an answer. `Mainstem.writer` creates it.

    A writer belongs to the event loop that created it. A blocking writer belongs to its process, so do not use it
    after a fork.
    """

    def __init__(self, sharing: Sharing, name: str, lease: Lease, put: Response) -> None:
        connection = sharing.connection
        self.name: str = name
        """The name of the stream."""
        self.aborted: asyncio.Event = asyncio.Event()
        """An event that is set when the stream takes no more messages from this writer. This happens when another
        client closes or deletes the stream, or when a write fails. `writer.error` then has the reason. A successful
        `close` does not set the event.

        ```python
        if writer.aborted.is_set():
            print("The answer has ended:", writer.error)
        ```
        """
        self.error: Exception | None = None
        """Why `aborted` was set."""
        self._connection = connection
        self._path = connection.path_of(name)
        self._lease = lease
        incarnation = put.headers.get("Stream-Incarnation")
        # These headers of all requests keep the writer away from a later stream with the same name.
        self._binding = {"Stream-Incarnation": incarnation} if incarnation else NO_RULES
        self._producer = Producer(
            sharing,
            name,
            on_idle=self._on_idle,
            binding=self._binding,
            explain=self._explain,
            content_type=lease.content_type,
        )
        self._producer.identity = str(uuid.uuid4()), 0
        # `InnerWriter` sets these three.
        self._on_abort: Callable[[], None] = lambda: None
        self._failure_labels: Labels | None = None
        self._can_be_fenced = False
        self._claiming: Stored | None = None
        self._closing: asyncio.Task[None] | None = None
        # The application has got the end from `pipe`, `claim` or `close`, so the `with` block does not repeat it.
        self._is_reported = False
        self._heartbeat: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None
        # The start of the last successful heartbeat.
        self._renewed_at = time.monotonic()
        self._renewing = connection.start(self._renew(put.status == 201)) if lease.seconds else None
        if self._renewing:
            self._renewing.add_done_callback(self._on_renewed)

    @property
    def backlog(self) -> int:
        """The number of bytes queued but not yet stored."""
        return self._producer.backlog

    def write(
        self, message: object, *, checkpoint: str | None = None, labels: Labels | None = None
    ) -> asyncio.Future[int | None]:
        """Queues one message, and returns at once. Messages are stored in call order.

        It returns a future for the message's index. Awaiting it is optional, because `flush` and `close` raise if any
        write failed.

        ```python
        writer.write({"text": "Hello"})
        index = await writer.write({"text": " world"})  # waits until it is stored
        ```

        A writer sends its first message at once. Messages written while a request is in flight are batched into the
        next one. A message that you do not await can be delayed by 20 ms, so that it shares a request with other
        writers' messages. If a client's writers together need more than 1,000 requests per second, this delay grows to
        as much as half a second. Use more processes if this delay matters.

        Args:
            checkpoint: Names this message's position, so that a [read can start there](#checkpoint-of-messages).
            labels: Labels to update atomically with this message.
        """
        return self._add([self._encode(message)], checkpoint_headers(checkpoint) | label_headers(labels))

    async def flush(self) -> None:
        """Waits until all queued messages are stored.

        `writer.backlog` is the number of queued bytes, so you can combine the two for backpressure. The blocking
        writer has no `backlog`.

        ```python
        if writer.backlog > 1_000_000:
            await writer.flush()
        ```
        """
        self._check_loop()
        await self._producer.stored()

    async def claim(self, message: object) -> bool:
        """Appends a message only if the stream is empty, and returns whether it did.

        Use it if several processes can start the same work: the call returns `True` in exactly one of them, and ends
        the writers in the others.

        ```python
        if await writer.claim({"worker": worker_id}):
            await writer.pipe(model())
        ```
        """
        # Status 201 of the PUT cannot elect a writer, because the repetition after a lost response gets 200.
        self._claiming = self._add([self._encode(message)], {"If-Match": '"-1"'})
        try:
            await asyncio.shield(self._claiming)
        except (ConflictError, ClosedError):
            self._is_reported = True
            return False
        return True

    async def close(self, last: object = None, *, labels: Labels | None = None, failed: bool = False) -> None:
        """Flushes queued messages and closes the stream.

        It raises an error if a write has failed, or if another client has stopped the stream.

        ```python
        await writer.close({"done": True})
        ```

        Args:
            last: A final message, which is stored together with the close.
            labels: Labels to update atomically with the close.
            failed: With `True`, the stream gets the [close reason](http-api.md#why-a-stream-was-closed)
                `lease_expired`, as if the writer had died. Use it to end a failed stream with your own message in
                place of the will.

                ```python
                await writer.close({"error": "The model is overloaded."}, failed=True)
                ```
        """
        messages = [self._encode(last)] if last is not None else self._lease.will if failed else []
        await asyncio.shield(self._close(messages, labels, failed=failed))

    async def fail(self) -> None:
        """Appends the will and closes the stream at once, without waiting for the lease to expire.

        The close reason is `lease_expired`.
        """
        await asyncio.shield(self._close(self._lease.will, failed=True))

    async def release(self) -> None:
        """Flushes queued messages and releases the lease, but leaves the stream open.

        Another writer can then continue it.
        """
        self._check_loop()
        self._is_reported = True
        self._closing = self._closing or self._connection.start(self._release({"Stream-Lease": "0"}))
        await asyncio.shield(self._closing)

    async def pipe(self, source: AsyncIterable[object]) -> Outcome:
        """Writes all values of an async iterable, closes the stream, and returns `"complete"`.

        ```python
        outcome = await writer.pipe(model())
        ```

        If another client stops the stream, `pipe` cancels the source within two seconds, and
        returns `"stopped"`. If the source raises an exception, `pipe` ends the stream with the will and re-raises it.
        If the lease has expired, it raises `LeaseExpiredError`.

        The blocking `pipe` takes an ordinary iterable, and runs it in your thread. Python cannot interrupt a thread,
        so a stop ends the source only after its next value.
        """
        try:
            if not isinstance(source, AsyncIterable):
                raise InvalidRequestError(
                    "The source is no async iterable. Await a coroutine first, or use mainstem.blocking."
                )
            await self._copy(source)
            await self.close()
        except BaseException as error:
            if self._is_stop(error):
                self._is_reported = True
                return "stopped"
            await self._give_up()
            raise
        return "complete"

    async def __aenter__(self) -> "Writer":
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._is_reported:
            return
        await (self._give_up() if kind else self.close())

    async def _copy(self, source: AsyncIterable[object]) -> None:
        size = 0

        def take(value: object) -> Stored | None:
            nonlocal size
            text = self._encode(value)
            size += len(text) + MESSAGE_BYTES
            if size <= BACKLOG_BYTES_MAX and not self._closing:
                self._producer.put(text)
                return None
            size = 0
            return self._add([text], {})

        self._check_loop()
        await pull(source, take, self.aborted)
        if self.error:
            raise self.error

    def _encode(self, message: object) -> bytes:
        return encode_as(message, self._lease.content_type)

    def _is_stop(self, error: BaseException) -> bool:
        return error is self.error and isinstance(error, ClosedError) and not isinstance(error, LeaseExpiredError)

    async def _give_up(self) -> None:
        await asyncio.wait([self._close(self._lease.will, failed=True)], timeout=_times.WILL_SECONDS)

    # In another thread, a message could join an append that is already sent, and would be lost.
    def _check_loop(self) -> None:
        with suppress(RuntimeError):
            if asyncio.get_running_loop() is self._connection.loop:
                return
        raise InvalidRequestError("The writer belongs to another event loop or thread. Use mainstem.blocking.")

    def _add(self, messages: list[bytes], headers: dict[str, str]) -> Stored:
        self._check_loop()
        if self._closing and not self.error:
            error = ClosedError(f"The writer of {self.name} has ended. Write before close.")
            return rejected(self._connection.loop.create_future(), error)
        if messages == [b""] and not headers and not self.error:
            skipped: Stored = self._connection.loop.create_future()  # The server refuses an empty append.
            skipped.set_result(None)
            return skipped
        return self._producer.add(messages, headers)

    def _close(
        self, messages: list[bytes], labels: Labels | None = None, *, failed: bool = False
    ) -> asyncio.Task[None]:
        headers = (_FAILED if failed else _CLOSED) | label_headers(labels)
        self._is_reported = True
        self._closing = self._closing or self._connection.start(self._end(self._add(messages, headers)))
        return self._closing

    async def _end(self, closed: Stored) -> None:
        try:
            await closed
        except InvalidRequestError:
            # After a rejected claim, the stream can belong to another writer.
            if not (self._claiming and self._claiming.exception()):
                with suppress(MainstemError):
                    await self._close_after_rejection()
            raise
        finally:
            self._end_heartbeats()

    # The server has rejected one message, and the stream is intact. Its readers need not wait for the lease.
    async def _close_after_rejection(self) -> None:
        sender = self._producer.headers if self._can_be_fenced else self._binding
        headers = {"Content-Type": self._lease.content_type, **_FAILED, **sender}
        labelled = headers | label_headers(self._failure_labels)
        # A full stream or folder has no room for the will either. The end of a lease also omits such a will.
        for body in body_of(self._lease.will, self._lease.content_type), *[b""] * (labelled != headers):
            with suppress(InvalidRequestError):
                await self._request(Request("POST", self._path, labelled, body))
                return
        await self._request(Request("POST", self._path, headers))

    async def _release(self, headers: dict[str, str]) -> None:
        await self._producer.stored()
        for task in (self._renewing, self._watching):
            if task:
                task.cancel()
        if self._heartbeat:
            await asyncio.wait([self._heartbeat])  # A late heartbeat would start the lease again.
        await self._request(Request("POST", self._path, {**headers, **self._producer.headers}))

    def _on_idle(self, error: Exception | None) -> None:
        if error:
            self._abort(error)

    def _on_renewed(self, _: object) -> None:
        if self._connection.is_closed and not self._closing:
            self._abort(closed_client())

    def _abort(self, error: Exception) -> None:
        if self.error:
            return
        self.error = error
        self._end_heartbeats()
        self._producer.fail(error)
        self.aborted.set()
        self._on_abort()
        if isinstance(error, InvalidRequestError) and not self._closing:
            self._closing = self._connection.start(self._end(self._add([], _CLOSED)))

    def _end_heartbeats(self) -> None:
        for task in (self._renewing, self._heartbeat, self._watching):
            if task:
                task.cancel()

    async def _explain(self, error: Exception) -> Exception:
        is_claim = self._claiming and not self._claiming.done()
        if not isinstance(error, ClosedError) or is_claim or not (text := await self._describe_loss()):
            return error
        return LeaseExpiredError(text, status=error.status, reason=error.reason)

    # A stop and the end of the lease both close the stream.
    async def _describe_loss(self) -> str | None:
        expiry = f"The lease of {self.name} has expired. If the event loop was blocked or offline, raise lease_seconds."
        is_overdue = 0 < self._lease.seconds <= time.monotonic() - max(self._renewed_at, self._producer.sent_at)
        if self._lease.will or self._lease.seconds:
            with suppress(MainstemError, asyncio.TimeoutError):
                page = await asyncio.wait_for(self._read("before=now&limit=1"), _times.EXPLAIN_SECONDS)
                if page.headers.get("Stream-Close-Cause") == "failure":
                    return f"A client has closed {self.name} as failed."
                if reason := page.headers.get("Stream-Close-Reason"):
                    return expiry if reason == "lease_expired" else None
        # The token cannot read.
        return expiry if is_overdue else None

    async def _renew(self, has_lease: bool) -> None:
        longest = math.inf if self._lease.is_quiet else _times.HEARTBEAT_SECONDS
        interval = min(longest, self._lease.seconds / 4, (self._lease.ttl_seconds or math.inf) / 4)
        # A PUT starts no lease if the stream exists. The first heartbeat then does, but not for the loser of a claim.
        await asyncio.sleep(interval if has_lease else 0)
        if self._claiming and not has_lease:
            await asyncio.wait([self._claiming])
        seq = 0
        while True:
            # An append has the effect of a heartbeat.
            if seq == self._producer.seq or not has_lease:
                self._heartbeat = self._connection.start(self._beat())
                await asyncio.wait([self._heartbeat])
                has_lease = True
            seq = self._producer.seq
            await asyncio.sleep(interval)

    async def _beat(self) -> None:
        start = time.monotonic()
        try:
            headers = {**self._lease.headers(), **self._producer.headers}
            # A node that hangs must leave time to reach another one.
            await self._request(Request("POST", self._path, headers, silence_seconds=self._lease.seconds / 3))
            self._renewed_at = start
        except MainstemError as error:
            cause = error if self._closing else await self._explain(error)
            # After close, a heartbeat can find the stream closed before the response to the last append arrives.
            if not self._closing:
                self._abort(cause)

    async def _read(self, query: str) -> Response:
        return await self._request(Request("GET", f"{self._path}?{query}"))

    async def _request(self, request: Request) -> Response:
        request.keeps_token = True
        return await self._connection.stream(request)


class InnerWriter(Writer):
    """The writer of a run, or of a blocking one. Other modules use its methods, and no private member of a writer."""

    @property
    def incarnation(self) -> str:
        """The incarnation of its stream."""
        return self._binding.get("Stream-Incarnation", "")

    @property
    def closing(self) -> asyncio.Task[None] | None:
        """The task that closes the stream, once the close has begun."""
        return self._closing

    @property
    def is_reported(self) -> bool:
        """The application has got the end, so its `with` block does not repeat it."""
        return self._is_reported

    def is_stop(self, error: BaseException) -> bool:
        """Reports whether an error means that another client has closed the stream."""
        return self._is_stop(error)

    def on_abort(self, function: Callable[[], None]) -> None:
        """Sets the function that is called with `aborted`. An earlier abort does not call it."""
        self._on_abort = function

    def label_rejection(self, labels: Labels) -> None:
        """Sets the labels of the close that follows a rejected message."""
        self._failure_labels = labels

    def share_producer(self, id: str, epoch: int) -> None:
        """Call it before the first append. A writer with this ID and a higher epoch then fences this one."""
        self._producer.identity = id, epoch
        self._can_be_fenced = True

    def collect(self) -> None:
        """Lets the messages wait for further ones, because the user gets them in another way. `flush` sends them."""
        self._producer.collects, self._producer.collects_from = True, self._producer.seq

    def watch(self) -> None:
        """Lets a stop abort the writer at once while nothing is written, instead of at the next heartbeat."""
        if self._renewing and not self._renewing.done() and not self._watching:
            self._watching = self._connection.start(self._read_in_pauses())

    def encode(self, message: object) -> bytes:
        """Encodes a message for `add` and `put`. Any thread can call it."""
        return self._encode(message)

    def add(self, messages: list[bytes], headers: dict[str, str]) -> Stored:
        """Like `write`, for encoded messages that share one append."""
        return self._add(messages, headers)

    def add_with_lease(self, message: bytes, lease_seconds: int) -> Stored:
        """Appends a message, and gives the lease another duration with the same request."""
        self._lease.seconds = lease_seconds
        return self._add([message], self._lease.headers())

    def put(self, message: bytes) -> None:
        """Queues an encoded message without the cost of a result. `flush` and `on_abort` report a failure."""
        self._producer.put(message)

    def hurry(self) -> None:
        """Sends the queued messages without a wait for a tick or a slot."""
        self._producer.hurry()

    async def close_without_will(self, labels: Labels | None, *, failed: bool) -> None:
        """Like `close`, for a stream whose messages already report the failure."""
        await asyncio.shield(self._close([], labels, failed=failed))

    def begin_to_fail(self, last: bytes, labels: Labels) -> None:
        """Like `close` with `failed`, but it does not wait."""
        self._close([last], labels, failed=True)

    def discard(self, error: Exception) -> None:
        """Aborts the writer without a call of `on_abort`. Its waiting messages are never sent."""
        self._on_abort = lambda: None
        self._abort(error)

    async def confirm_lease(self) -> None:
        """Sends a heartbeat if the lease can have ended. If it has, the writer is aborted afterwards."""
        if time.monotonic() - self._renewed_at >= self._lease.seconds:
            await self._beat()

    def end_heartbeats(self) -> None:
        """Lets the lease run out."""
        self._end_heartbeats()

    async def leave_for(self, seconds: int, labels: Labels | None = None) -> None:
        """Stores the waiting messages, ends the heartbeats, and gives the lease its last duration."""
        await self._release(replace(self._lease, seconds=seconds).headers() | label_headers(labels))

    async def delete(self) -> None:
        """Deletes its stream, but no later one with the same name."""
        await self._connection.request(Request("DELETE", self._path, self._binding, keeps_token=True))

    # The read only gives a hint, because it is not bound to this stream. A heartbeat decides.
    async def _read_in_pauses(self) -> None:
        request = Request("GET", f"{self._path}?offset=now&live=long-poll", NO_RULES, is_live=True, keeps_token=True)
        with suppress(MainstemError):
            while True:
                rest = self._producer.sent_at + _times.WRITER_PAUSE_SECONDS - time.monotonic()
                seq = self._producer.seq
                await asyncio.sleep(rest if rest > 0 else _times.WRITER_PAUSE_SECONDS)
                if seq != self._producer.seq or self._producer.backlog or self._closing:
                    continue
                if "Stream-Closed" in (await self._connection.request(request)).headers:
                    break
        if not self._closing:
            await self._beat()


class WriterContext:
    """The result of `Mainstem.writer`. Use it with `async with`, or await it and end the writer yourself."""

    def __init__(self, create: Callable[[], Coroutine[Any, Any, Writer]]) -> None:
        self._create = create

    def __await__(self) -> Generator[Any, None, Writer]:
        return self._create().__await__()

    async def __aenter__(self) -> Writer:
        self._writer = await self._create()
        return self._writer

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await self._writer.__aexit__(kind)
