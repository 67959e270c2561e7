"""The work on one wake.

One loop sends all its requests, one at a time. Each request acknowledges the progress, renews the lease, and returns
the streams that have become pending. A stream that it acknowledges is returned again if it is still pending, so each
list is current for all streams whose visit had ended before the request.
"""

import asyncio
import json
import math
import time
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Literal

from ... import _times
from ..._connection import JSON, Connection, Request
from ..._tasks import is_set_within
from ...errors import AuthenticationError, ConflictError, GoneError, InvalidRequestError, UnavailableError
from ...errors import PermissionError as DeniedError
from ..subscription import subscription_path
from .visit import Cursor, Visit, WakeConsumer

# With the longest names, a request stays below its limit of 1 MiB.
_ACKS_MAX = 500
# While so many streams wait for a visit, the consumer asks for no more.
_READY_MAX = 500
# Beyond this number of failed streams, the oldest pause ends early.
_FAILED_MAX = 100_000


@dataclass(frozen=True)
class Lease:
    """The right to work on a wake."""

    endpoint: Literal["ack", "callback"]
    wake_id: str
    generation: int
    token: str


class WakeWork:
    def __init__(self, consumer: WakeConsumer, connection: Connection, seconds: float) -> None:
        self.consumer = consumer
        self.connection = connection
        self.valid_until = 0.0
        self.is_over = False
        self._stop_at = time.monotonic() + seconds
        self._ready: dict[str, Cursor] = {}
        self._running: dict[str, tuple[Visit, asyncio.Task[None]]] = {}
        self._acks: dict[str, Cursor] = {}
        # The cursors of the request that has no response yet.
        self._sent: list[Cursor] = []
        self._after = ""
        # The nodes end the lease no earlier than this.
        self._lease_end = math.inf
        # The lease has ended because this process sent no request in time.
        self._was_blocked = False
        self._refusal: Exception | None = None
        self._renewal = asyncio.Event()
        self._hurry = asyncio.Event()

    async def run(self, lease: Lease) -> None:
        """Returns when the wake is over and no handler runs. It raises `UnavailableError` if the lease is lost."""
        try:
            await self._work(lease)
        except BaseException as error:
            await self._abandon(cancels_handlers=not isinstance(error, Exception))
            raise
        self.is_over = True
        # After a refusal, the end of a webhook's wake would cause the next one at once.
        if not self._refusal or lease.endpoint == "ack":
            with suppress(UnavailableError):  # All work is acknowledged, so a lost lease repeats nothing.
                await self._send(lease, done=True)
        if self._refusal:
            raise self._refusal

    def stop(self) -> None:
        """Lets each visit end before its next append."""
        self._stop_at = 0

    def must_yield(self, visit_seconds: float, now: float) -> bool:
        return now >= self._stop_at or (visit_seconds > _times.CONSUMER_SECONDS and bool(self._ready))

    async def renewed(self) -> bool:
        while not self.is_over and time.monotonic() >= self.valid_until:
            self._hurry.set()
            await self._renewal.wait()
        return not self.is_over

    def acknowledge(self, cursor: Cursor) -> None:
        self._acks[cursor.path] = cursor

    async def _work(self, lease: Lease) -> None:
        failed = self.consumer.failed
        while True:
            self._hurry.clear()
            has_news = await self._exchange(lease)
            self._renewal.set()
            self._renewal.clear()
            self._start_visits()
            if not self._running and not self._acks:
                if time.monotonic() >= self._stop_at:
                    return None
                if not has_news and not any(cursor.retry_at for cursor in failed.values()):
                    return failed.clear()
            if len(self._acks) < _ACKS_MAX:
                await is_set_within(_times.ACK_SECONDS, self._hurry)

    async def _exchange(self, lease: Lease) -> bool:
        """Sends one request, and reports whether further streams can be pending."""
        now = time.monotonic()
        for cursor in self.consumer.failed.values():
            if 0 < cursor.retry_at <= now < self._stop_at:
                cursor.retry_at = 0
                self.acknowledge(cursor)  # The stream is returned again, unless it was deleted.
        self._sent = [self._acks.pop(path) for path in list(islice(self._acks, _ACKS_MAX))]
        acks: list[dict[str, Any]]
        acks = [{"stream": one.path, "offset": one.offset, "closed": one.closed} for one in self._sent]
        has_room = len(self._ready) < _READY_MAX and now < self._stop_at
        pending = await self._send(lease, acks=acks, **({} if has_room else {"limit": 0}))
        if "next" not in pending:
            raise InvalidRequestError("The cluster is too old. Upgrade all its nodes.")
        for cursor, ack in zip(self._sent, acks, strict=True):
            cursor.acked = ack["offset"]
        self._lease_end = now + pending["lease_ttl_ms"] / 1000
        self.valid_until = min(self._lease_end, time.monotonic() + _times.CONSUMER_SECONDS)
        if not has_room:
            return True
        # A page of the queue can consist of streams that are no longer pending.
        has_news, self._after = pending["next"] != self._after, pending["next"]
        for stream in pending["streams"]:
            self._add(stream["path"], stream["acked_offset"], is_trimmed=stream.get("trimmed", False))
        return bool(has_news)

    def _add(self, path: str, offset: str, *, is_trimmed: bool) -> None:
        if path in self._running or path in self._acks:
            return
        known = self.consumer.failed.get(path) or self._ready.get(path)
        if known and known.offset == offset:
            if not known.retry_at:
                self._ready[path] = known
            return
        self.consumer.failed.pop(path, None)
        if is_trimmed:
            self.consumer.report(GoneError(f"Messages of {path} were removed before the handler got them."))
        self._ready[path] = Cursor(path, offset, acked=offset)

    def _start_visits(self) -> None:
        while self._ready and len(self._running) < self.consumer.concurrency and time.monotonic() < self._stop_at:
            cursor = self._ready.pop(next(iter(self._ready)))
            visit = Visit(self, cursor)
            self._running[cursor.path] = visit, asyncio.create_task(self._run_visit(visit, cursor))

    async def _run_visit(self, visit: Visit, cursor: Cursor) -> None:
        offset, is_done = cursor.offset, False
        try:
            is_done = await visit.run()
        except (AuthenticationError, DeniedError) as error:
            self._refusal = error
            self.stop()
        except Exception as error:
            self.consumer.report(error)
        finally:
            del self._running[cursor.path]
        if self.is_over:
            return
        self.consumer.failed.pop(cursor.path, None)
        if is_done:
            self.acknowledge(cursor)
        else:
            self._pause(cursor)
        self._start_visits()
        # Without progress, an early request could begin a busy loop.
        if is_done and (cursor.offset != offset or cursor.closed) and not self._ready:
            self._hurry.set()

    def _pause(self, cursor: Cursor) -> None:
        failed = self.consumer.failed
        seconds = min(_times.CONSUMER_SECONDS * (1 << min(cursor.failures, 16)), _times.STREAM_PAUSE_SECONDS_MAX)
        cursor.retry_at = time.monotonic() + seconds
        cursor.failures += 1
        failed[cursor.path] = cursor
        if len(failed) > _FAILED_MAX:
            self.acknowledge(failed.pop(next(iter(failed))))

    async def _abandon(self, *, cancels_handlers: bool) -> None:
        self.is_over, self.valid_until = True, 0
        running = list(self._running.values())
        for visit, task in running:
            if cancels_handlers or not visit.is_in_handler:
                task.cancel()
        if not self._was_blocked:
            self.consumer.failed.clear()  # An operator or a restore can have moved the cursors.
        await asyncio.gather(*(task for _, task in running), return_exceptions=True)
        # Without this, a handler that always blocks the event loop for so long would get the same message for ever.
        if self._was_blocked:
            for cursor in (*self._sent, *self._acks.values(), *(visit.cursor for visit, _ in running)):
                self.consumer.failed[cursor.path] = replace(cursor, offset=cursor.acked, closed=False)

    async def _send(self, lease: Lease, **fields: object) -> Any:
        """The connection repeats the request during an outage, which is harmless."""
        name = self.consumer.name
        path = f"{subscription_path(self.connection, name)}/{lease.endpoint}"
        body = json.dumps({"wake_id": lease.wake_id, "generation": lease.generation, "after": self._after, **fields})
        headers = {**JSON, "Authorization": f"Bearer {lease.token}"}
        is_late = time.monotonic() >= self._lease_end
        try:
            return (await self.connection.request(Request("POST", path, headers, body.encode(), has_token=True))).json()
        except (UnavailableError, ConflictError, AuthenticationError, InvalidRequestError) as cause:
            # A restored cluster can still have the wake, but not the position in its queue.
            if isinstance(cause, InvalidRequestError) and not (cause.status == 400 and self._after):
                raise
            self._was_blocked = is_late and isinstance(cause, ConflictError)
            detail = "The process was blocked. Move long work out of the event loop." if self._was_blocked else cause
            text = f"The consumer {name} has lost its lease, so some messages can be repeated. {detail}"
            raise UnavailableError(text, status=cause.status, reason=cause.reason) from cause
