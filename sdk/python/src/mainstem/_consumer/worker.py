"""The fetch loop. Each request acknowledges progress, renews the leases, and asks for more batches.

A request mentions every lease that the worker holds, and the server redelivers those that it does not mention. The
worker can therefore ignore any response, and replace a waiting request as soon as it has something to report.
"""

import asyncio
import json
import secrets
import socket
import time
from collections.abc import Callable, Iterable
from enum import Enum, auto
from math import inf
from typing import Any

from .. import _times
from .._connection import JSON, Connection, Request, Response, closed_client
from ..errors import MainstemError, NotFoundError, UnavailableError, WrongUrlError
from ..errors import PermissionError as DeniedError
from .batch import LeasedBatch
from .handler import Consumer
from .policy import Policy, StopCondition
from .response import decode_response
from .scheduler import LEASES_MAX, Scheduler
from .slots import Slots
from .subscription import subscription_path


class State(Enum):
    IDLE = auto()  # It has no batch, and waits for work.
    BUSY = auto()  # Batches are running or queued.
    EXPIRED = auto()  # Its leases have run out, and it waits for the cancelled calls.
    STOPPING = auto()  # Its last batches are finishing.
    LEAVING = auto()  # Only the final request remains.


class Worker:
    def __init__(self, consumer: Consumer, connection: Connection, policy: Policy, slots: Slots | None = None) -> None:
        self.consumer = consumer
        self.connection = connection
        self.policy = policy
        self.slots = slots or Slots(consumer.concurrency)
        self._is_stop_requested = self.is_winding_down = self.is_paused = False
        self._advanced_at = 0.0  # The time of the stop or the last completed call, whichever is later.
        # Both are 0 until the first response.
        self.lease_seconds = self.call_deadline = 0.0
        self.responded = asyncio.Event()
        self._strays: set[asyncio.Task[None]] = set()
        self._name = f"{socket.gethostname()[:64]}/{secrets.token_hex(6)}"
        self._path = f"{subscription_path(connection, consumer.name)}/fetch"
        self._batches = Scheduler(self.slots, consumer.streams_per_call)
        # The batches by lease, each until the server has confirmed its final ack.
        self._held: dict[int, LeasedBatch] = {}
        self._requests: set[asyncio.Task[Response]] = set()
        self._seq = 0
        self._more = False
        self._error: Exception | None = None
        self._changed = asyncio.Event()

        self._sent_at = 0.0
        # The server ends the leases no earlier than this. After an expiry, it is 0 until all batches have ended.
        self._lease_end = time.monotonic() + _times.REQUEST_SILENCE_SECONDS
        # When the first event of each kind since the last request happened.
        self._progress_at = self._end_at = self._stop_at = inf
        self._has_unconfirmed_progress = False

    async def run(self) -> None:
        """Works until it is stopped."""
        try:
            await self._work()
        except asyncio.CancelledError:
            for batch in self._held.values():
                batch.cancel_call()
            try:
                await self._cancel_all()
            finally:
                for task in self._strays:
                    task.cancel()
            raise
        finally:
            await asyncio.gather(*self._strays, return_exceptions=True)  # The caller may exit.

    async def _work(self) -> None:
        try:
            await self._loop()
        except Exception as cause:
            if isinstance(cause, MainstemError) and self._is_refusal(cause):
                text = f"POST {self._path} was refused. Allow this route in your proxy or authorisation service."
                raise type(cause)(f"{text} {cause}", status=cause.status, reason=cause.reason) from cause
            await self._cancel_all()
            if not isinstance(cause, NotFoundError | DeniedError):  # Only an administrator gets 404.
                raise
            text = f"The subscription {self.consumer.name} was deleted, or the token lost access"
            text += f" (status {cause.status}). Restart the consumer to create it again."
            text += " A new subscription repeats all stored messages, or skips them if it starts now."
            raise NotFoundError(text, status=cause.status, reason=cause.reason) from cause
        finally:
            for request in self._requests:
                request.cancel()
        if self._error:
            raise self._error

    def stop(self, error: Exception | None = None) -> None:
        """Begins a clean stop. With an error, `run` raises it at the end."""
        self._error = self._error or error
        if not self._is_stop_requested:
            self._is_stop_requested = self.is_winding_down = True
            self._advanced_at = self._stop_at = time.monotonic()
            self._batches.release(inf)
            self._changed.set()

    def has_backlog(self) -> bool:
        """Reports whether other streams are waiting for a slot."""
        return self._more or bool(self._batches.queued)

    def join(self, room: int) -> list[LeasedBatch]:
        return self._batches.join(room)

    def requeue(self, batch: LeasedBatch) -> None:
        self._batches.requeue(batch)

    def on_progress(self, now: float) -> None:
        self._advanced_at = now
        if now < self._progress_at:
            self._progress_at = now
            self.call_deadline = min(self.call_deadline, now + _times.CONSUMER_SECONDS)
            self._changed.set()

    def on_end(self, batch: LeasedBatch) -> None:
        now = time.monotonic()
        self._end_at = min(self._end_at, now)
        self._batches.remove(batch, now)
        if not self._batches.queued:
            self._changed.set()

    def on_stray(self, batch: LeasedBatch, call: asyncio.Task[None]) -> None:
        def on_return(_: object) -> None:
            self._strays.discard(call)
            self.slots.remove_stray(batch)
            self._end_at = min(self._end_at, time.monotonic())
            self._changed.set()

        self._strays.add(call)
        self.slots.add_stray(batch)
        call.add_done_callback(on_return)

    def _state(self) -> State:
        if self._is_stop_requested:
            return State.STOPPING if self._batches else State.LEAVING
        if not self._batches:
            return State.IDLE
        return State.BUSY if self._lease_end else State.EXPIRED

    async def _loop(self) -> None:
        failures, may_wait = 0, False
        while True:
            request, is_last = self._next_request(may_wait, is_retry=failures > 0), self._state() is State.LEAVING
            try:
                response = await self._send(request, is_last)
            except MainstemError as error:
                if is_last and not self._held:
                    return
                # A proxy can respond with 404 while it has no node.
                is_outage = isinstance(error, UnavailableError | WrongUrlError) and not self.connection.is_closed
                is_too_late = (is_last or not self.policy.is_persistent) and time.monotonic() >= self._lease_end
                if not is_outage or is_too_late or self._is_refusal(error):
                    raise
                # A brief failover is not worth a report.
                if failures % 60 == 6 or time.monotonic() - self._sent_at > _times.FETCH_WAIT_SECONDS:
                    self.consumer.report(error)
                pause = min(_times.BACKOFF_SECONDS * (1 << min(failures, 6)), _times.BACKOFF_SECONDS_MAX)
                failures, may_wait = failures + 1, False
                await self._pause(time.monotonic() + pause)
                continue
            if not response:
                continue
            self._accept(request, response)
            if is_last:
                return
            if not (self.policy.is_persistent or self._held):
                self.stop()

            failures, may_wait = 0, not (response["streams"] and response["more"])
            # Fast handlers get time to finish. A wait that ends early and empty must not cause a busy loop.
            if request["wait_ms"] and not response["streams"]:
                await self._pause(self._sent_at + _times.ACK_SECONDS)
            elif self._batches:
                await self._pause(time.monotonic() + _times.LINGER_SECONDS)

    def _next_request(self, may_wait: bool, *, is_retry: bool) -> dict[str, Any]:
        acks = [batch.ack() for batch in self._held.values() if batch.has_ended or not batch.is_revoked]
        self._seq, self._sent_at = self._seq + 1, time.monotonic()
        self._has_unconfirmed_progress |= self._progress_at < inf
        self._progress_at = self._end_at = self._stop_at = inf

        demand, is_hung = self._demand(), self._sent_at - self._advanced_at >= self.lease_seconds
        condition = StopCondition(self._state() is State.STOPPING, is_hung, is_denied=self._error is not None)
        # Only a waiting request can be replaced. One that asks for nothing must not delay the next by a round trip.
        may_wait |= not (demand or is_retry)
        return {
            "worker": self._name,
            "seq": self._seq,
            "acks": acks[:LEASES_MAX],
            "max_streams": demand,
            "max_messages": self.consumer.pace.limit(self.consumer.call_size),
            "whole_appends": self.policy.finishes_appends,
            "wait_ms": int(self._wait_seconds(acks, demand) * 1000) if may_wait else 0,
            "exclusive": self.policy.is_exclusive,
            "stop": self._is_stop_requested and self.policy.may_hand_over(condition),
            "token": self.policy.token,
        }

    def _demand(self) -> int:
        match self._state():
            case State.IDLE:  # Even if strays fill all slots, it needs a lease to learn of a skip.
                return max(self._batches.demand(self._sent_at), 0 if self._held else 1)
            case State.BUSY:
                return self._batches.demand(self._sent_at)
            # A new lease on the same stream would void the final ack of an expired one.
            case State.EXPIRED | State.STOPPING | State.LEAVING:
                return 0

    def _wait_seconds(self, acks: list[dict[str, Any]], demand: int) -> float:
        if not self._batches:
            return _times.FETCH_WAIT_SECONDS if self.policy.is_persistent and demand else 0
        # Running batches need their progress confirmed, and could replace one waiting request after another.
        if self._has_unconfirmed_progress or any("keep" not in ack for ack in acks):
            return 0
        # The lease must outlast the previous wait, this one at a silent node, and its retry.
        return min(self.lease_seconds / 6, self.connection.cluster.silence() / 2)

    async def _send(self, body: dict[str, Any], is_last: bool) -> Any:
        """Returns the response, or None if the next request replaces this one."""
        path, wait = self._path, body["wait_ms"] / 1000
        request = Request("POST", path, JSON, json.dumps(body).encode(), is_long_poll=wait > 0 and not self._batches)
        if self._batches:  # Leave a silent node while there is still time to renew the leases at another.
            request.silence_seconds = wait + max(self.lease_seconds / 4, _times.GRACE_SECONDS)
        task = self.connection.start(self.connection.request(request))
        self._requests.add(task)
        task.add_done_callback(self._requests.discard)
        task.add_done_callback(lambda _: self._changed.set())

        def deadline() -> float:
            if task.done():
                return 0
            if is_last:  # An outage delays the stop only while it has something to acknowledge.
                return max(self._sent_at + _times.GRACE_SECONDS, self._lease_end if self._held else 0)
            if self._state() is State.LEAVING:
                return 0
            return self._due_at(inf) if wait else inf

        await self._wait_until(deadline)
        if task.cancelled():
            raise closed_client()
        if is_last and not task.done():
            raise UnavailableError("No node confirmed the last acks, so messages may be redelivered.")
        return decode_response(task.result(), "streams") if task.done() else None

    def _accept(self, request: dict[str, Any], response: dict[str, Any]) -> None:
        now = time.monotonic()
        self.lease_seconds, self._more = response["lease_ttl_ms"] / 1000, response["more"]
        self.is_paused = response.get("paused", False)
        self.is_winding_down = self._is_stop_requested or self.is_paused
        self.consumer.retry_after_ms_max = response.get("max_retry_after_ms", 0)
        if self._lease_end or not self._batches:
            self._lease_end = self._sent_at + response["waited_ms"] / 1000 + self.lease_seconds
        self._has_unconfirmed_progress = False
        # A crash repeats no idle time, so the wait for a slow response must not block its batches.
        self._progress_at += now - self._advanced_at
        self.call_deadline = min(self._lease_end, self._progress_at + _times.CONSUMER_SECONDS)

        for ack in request["acks"]:
            if "keep" not in ack:
                del self._held[ack["lease"]]
        revoked = [self._held[lease] for lease in response["revoked"]]
        for batch in revoked:
            batch.is_revoked, batch.is_skipped = True, batch.grant["lease"] not in response.get("rewound", ())
        self._lose(revoked, "It expired, or the stream was skipped or rewound.")
        for grant in response["streams"]:
            if grant["lease"] not in self._held:
                batch = self._held[grant["lease"]] = LeasedBatch(self, grant)
                self._batches.queued[batch] = now
                self.slots.on_grant(batch)
                batch.receive()
        if self.is_winding_down or now >= self._lease_end:
            self._batches.release(inf)
        self.responded.set()
        self.responded.clear()
        self._batches.fill()

    def _due_at(self, otherwise: float) -> float:
        """Returns when the unsent events must be sent, if there are any."""
        if self._stop_at < inf:
            return self._stop_at
        if self._end_at < inf and not self._batches.queued:
            return self._end_at + (_times.LINGER_SECONDS if self._batches else 0)
        if min(self._progress_at, self._end_at) == inf:
            return otherwise
        # The batches of a slow response get their time too. A request at their arrival would ask for nothing.
        return max(self._sent_at, next(iter(self._batches.queued.values()), 0)) + _times.ACK_SECONDS

    async def _pause(self, until: float) -> None:
        await self._wait_until(lambda: self._due_at(until))

    async def _wait_until(self, deadline: Callable[[], float]) -> None:
        """Waits until a time that each event can change. Meanwhile, it enforces the deadlines of the batches."""
        now = time.monotonic()
        while True:
            before, now = now, time.monotonic()
            if self._batches and now >= self._lease_end:
                self._lease_end = 0
                # A handler that always blocks the loop for so long would otherwise never get past its next await.
                may_finish = now - before > self.lease_seconds / 2 and self.policy.is_exclusive
                self._lose(self._held.values(), "No node responded in time, or the event loop was blocked.", may_finish)
            self._batches.release(now - _times.CONSUMER_SECONDS)
            self._batches.fill()
            seconds = min(deadline() - time.monotonic(), _times.FETCH_WAIT_SECONDS)
            if seconds <= 0:
                return
            if self._batches:
                seconds = min(seconds, _times.ACK_SECONDS, (self._lease_end or inf) - now)
            self._changed.clear()
            timer = self.connection.loop.call_later(seconds, self._changed.set)
            try:
                await self._changed.wait()
            finally:
                timer.cancel()

    def _lose(self, batches: Iterable[LeasedBatch], detail: str, may_finish: bool = False) -> None:
        active = [batch for batch in batches if not (batch.has_ended or batch.is_cancelled)]
        for batch in active:
            batch.cancel(may_finish=may_finish)
        if active:
            streams = f"{len(active)} streams" if len(active) > 1 else active[0].stream
            text = f"The consumer {self.consumer.name} has lost its lease on {streams}, so messages may be redelivered."
            self.consumer.report(UnavailableError(f"{text} {detail}"))

    async def _cancel_all(self) -> None:
        for batch in self._held.values():
            batch.cancel()
        await self._wait_until(lambda: inf if self._batches else 0)

    def _is_refusal(self, error: MainstemError) -> bool:
        """Reports whether the first request has failed for its route, and not for its subscription."""
        return (
            not self.lease_seconds and error.status in (401, 403, 404, 405) and error.reason != "SUBSCRIPTION_NOT_FOUND"
        )
