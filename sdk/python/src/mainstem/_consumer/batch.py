"""One leased batch: calls the handler for its messages in order, and records how far it got."""

import asyncio
import inspect
import marshal
import math
import time
from collections.abc import Awaitable
from typing import Any, Protocol

from .. import _times
from .._connection import Connection
from ..errors import AuthenticationError, GoneError, InvalidRequestError, MainstemError, NotFoundError, RetryAfterError
from ..errors import PermissionError as DeniedError
from .failure import Failure, failure_of
from .handler import Consumer, MessageInfo
from .policy import Policy
from .reads import append_times, end_of_append, read_grant
from .slots import Slots


class Owner(Protocol):
    """What a batch needs from its worker. All times are those of `time.monotonic`."""

    consumer: Consumer
    connection: Connection
    policy: Policy
    slots: Slots
    # Batches must end early, for a stop or a pause.
    is_winding_down: bool
    # During a pause, a batch does not even finish its append.
    is_paused: bool
    lease_seconds: float
    # No handler call may start at or after this time. A response moves it forward, and pulses the event.
    call_deadline: float
    responded: asyncio.Event

    def has_backlog(self) -> bool: ...
    def join(self, room: int) -> list["LeasedBatch"]: ...
    def requeue(self, batch: "LeasedBatch") -> None: ...
    def on_progress(self, now: float) -> None: ...
    def on_stray(self, batch: "LeasedBatch", call: asyncio.Task[None]) -> None: ...
    def on_end(self, batch: "LeasedBatch") -> None: ...
    def stop(self, error: Exception) -> None: ...


class LeasedBatch:
    def __init__(self, owner: Owner, grant: dict[str, Any]) -> None:
        self.grant = grant
        self.stream: str = grant["stream"]
        # The index of the first message that is not done.
        self.next: int = grant["index"]
        self.started_at = math.inf
        self.has_ended = self.is_cancelled = self.is_revoked = self.is_skipped = False
        self._owner = owner
        self._prefix, self._first = grant["key_prefix"], self.next
        self._last = grant["next_index"] - 1 if grant.get("up_to_date") else None
        self._append_times = append_times(grant)
        self._failure: Failure | None = None
        # The first message of the running call.
        self._call: MessageInfo | None = None
        # The batches of other streams in the running call. This batch is their caller: it cancels and ends them.
        self._joined: list[LeasedBatch] = []
        self._caller: LeasedBatch | None = None
        # None before the start, and once the task is cancelled or abandoned.
        self._task: asyncio.Task[None] | None = None
        # The timeout of the running call, or its grace period after a cancellation.
        self._timer: asyncio.TimerHandle | None = None

    def may_share_call(self) -> bool:
        """A message that has failed, crashed a worker or been in a failed call must not affect other streams."""
        consumer = self._owner.consumer
        is_suspect = consumer.suspects.limit(self._prefix, self.next, consumer.call_size) < consumer.call_size
        return (self.next > self._first or self.grant["attempt"] == 1) and not is_suspect

    def ack(self) -> dict[str, Any]:
        ack = {"stream": self.stream, "lease": self.grant["lease"], "next_index": self.next}
        if not self.has_ended:
            ack["keep"] = True
        elif self._failure:
            ack["error"] = self._failure.text
            if delay := min(self._failure.delay_seconds * 1000, self._owner.consumer.retry_after_ms_max):
                ack["retry_after_ms"] = math.ceil(delay)
        return ack

    def receive(self) -> None:
        """Reports the problems that the grant names. An empty batch needs no slot, and ends at once."""
        if self.grant.get("trimmed"):
            text = f"Messages of {self.stream} were removed before the handler got them."
            self._owner.consumer.report(GoneError(text))
        if error := self.grant.get("error"):
            self._fail(InvalidRequestError(f"{self.stream} cannot be consumed: {error}"))
        if self.next >= self.grant["next_index"]:
            self.end()

    def start(self) -> None:
        self.started_at = time.monotonic()
        self._task = asyncio.create_task(self._run())

    def cancel(self, *, may_finish: bool = False) -> None:
        """Ends the batch. A running call is cancelled unless it may finish, and abandoned after a grace period."""
        if self.has_ended or self.is_cancelled:
            return
        if self._caller:
            self._caller.cancel(may_finish=may_finish)
            return
        for batch in (self, *self._joined):
            batch.is_cancelled = True
        if not self._call:
            self.end()
            return
        if self._timer:
            self._timer.cancel()
        owner = self._owner
        self._timer = owner.connection.loop.call_later(min(_times.GRACE_SECONDS, owner.lease_seconds), self._abandon)
        if not (owner.policy.awaits_strays or may_finish):
            self.cancel_call()

    def cancel_call(self) -> None:
        if not self._owner.consumer.is_blocking:
            self._interrupt()

    def end(self) -> None:
        """Frees the slot, and makes the next ack the final one."""
        if self.has_ended:
            return
        self.has_ended = True
        if self._timer:
            self._timer.cancel()
        self._interrupt()
        for batch in self._joined:
            batch.end()
        self._owner.on_end(self)

    def _abandon(self) -> None:
        if self._task and self._owner.policy.awaits_strays:
            for batch in (self, *self._joined):
                self._owner.on_stray(batch, self._task)
            self._task = None
        self.end()

    def _interrupt(self) -> None:
        if self._task:
            self._task.cancel()
            self._task = None

    async def _run(self) -> None:
        try:
            if await self._await_stray():
                await self._handle(self.grant.get("messages") or await self._read())
        # A handler also gets CancelledError if it waits for another task that is cancelled.
        except (Exception, asyncio.CancelledError) as error:
            if not self.is_cancelled:
                self._fail(error)
            elif isinstance(error, Exception) and self._owner.policy.awaits_strays:
                self._owner.consumer.report(error, self._call)
        slices = 1 if self._failure else (time.monotonic() - self.started_at) / _times.CONSUMER_SECONDS
        self._owner.consumer.pace.record(self.next - self.grant["index"], slices)
        self._task = None
        self.end()

    async def _await_stray(self) -> bool:
        """Waits until no earlier call for the stream runs. The result is false if the batch must end first."""
        while self._owner.slots.has_stray(self.stream):
            if self._owner.is_winding_down:
                return False
            await asyncio.sleep(_times.ACK_SECONDS)
        return True

    async def _handle(self, messages: list[Any]) -> None:
        owner, consumer, grant, first = self._owner, self._owner.consumer, self.grant, self.next
        end = min(first + len(messages), grant["next_index"])
        is_finishing, paused_at, yield_at = False, first, self.started_at + _times.CONSUMER_SECONDS
        share_at = self.started_at + owner.policy.slice_seconds
        while (index := self.next) < end and not (self.is_cancelled or owner.is_paused):
            now = time.monotonic()
            is_turn_over = now > yield_at and index > first and (owner.has_backlog() or now > share_at)
            if (owner.is_winding_down or is_turn_over) and not is_finishing:
                if not owner.policy.finishes_appends or index == first:
                    return
                is_finishing, end = True, await end_of_append(owner.connection, self.stream, index, end)
                continue
            if now >= owner.call_deadline:
                # A batch that has just run lets the others queue first, or a handler that never yields starves them.
                if index > paused_at:
                    paused_at = index
                    await asyncio.sleep(0)
                else:
                    await owner.responded.wait()
                continue

            info = self._call = self._info_at(index)
            count = 1
            if consumer.batch_handler:
                count = consumer.suspects.limit(self._prefix, index, min(end - index, consumer.call_size))
                if consumer.streams_per_call > 1 and self.may_share_call():
                    self._joined = owner.join(consumer.call_size - count)
            if count > 1 or self._joined:
                if not await self._call_with_several(messages[index - first : index - first + count]):
                    self._call = None
                    continue
            else:
                if consumer.timeout:
                    self._timer = owner.connection.loop.call_later(consumer.timeout, self._time_out)
                result = consumer.handler(messages[index - first], info)
                if result is not None and inspect.isawaitable(result):
                    await result
            if self._timer:
                self._timer.cancel()
            if self._failure or not self._task:  # A handler that swallows its cancellation has not done its work.
                return
            self._call, self.next = None, index + count
            for batch in self._joined:
                batch.next += len(batch.grant["messages"])
            owner.on_progress(time.monotonic())

    def _info_at(self, index: int) -> MessageInfo:
        info = MessageInfo(self.stream, index, f"{self._prefix}{index}", index == self._last)
        if self._append_times:
            info._appended_at = self._append_times[index - self._first]
        if index == self._first:
            info.attempt, info.crashes = self.grant["attempt"], self.grant.get("crashes", 0)
        return info

    async def _call_with_several(self, messages: list[Any]) -> bool:
        """Reports whether the call succeeded. Its failure identifies no message, so it only shrinks the next calls."""
        consumer, count = self._owner.consumer, len(messages)
        next_size = (count + 1) // 2
        infos = list(map(self._info_at, range(self.next, self.next + count)))
        for batch in self._joined:
            batch._caller, batch.started_at = self, time.monotonic()
            messages += batch.grant["messages"]
            infos += map(batch._info_at, range(batch.next, batch.next + len(batch.grant["messages"])))
        assert consumer.batch_handler
        try:
            # A handler may change its messages, and the smaller calls after a failure need the originals.
            copies = marshal.loads(marshal.dumps(messages))  # This is much faster than deepcopy.
            if inspect.isawaitable(result := consumer.batch_handler(copies, infos)):
                if not consumer.timeout:
                    await result
                elif not await self._within_timeout(result):
                    next_size = 1  # Each halving would cost another timeout, and leave another hung call.
                    raise self._timeout_error()
        except (Exception, asyncio.CancelledError) as error:
            # A chosen delay can be meant for only one of the streams.
            if self.is_cancelled or not self._task or (isinstance(error, RetryAfterError) and not self._joined):
                raise
            consumer.report(error)
            consumer.suspects.narrow(self._prefix, self.next, count, count if self._joined else next_size)
            joined, self._joined = self._joined, []
            for batch in joined:
                batch._caller, count = None, len(batch.grant["messages"])
                consumer.suspects.narrow(batch._prefix, batch.next, count, count)
                self._owner.requeue(batch)
            return False
        return True

    async def _within_timeout(self, work: Awaitable[object]) -> bool:
        """Reports whether the call ended in time. Unlike `_time_out`, this keeps the lease, and abandons the call."""
        consumer, call = self._owner.consumer, asyncio.ensure_future(work)
        try:
            if not (await asyncio.wait([call], timeout=consumer.timeout))[0]:
                return False
            call.result()
            return True
        finally:
            if not call.done():
                if not consumer.is_blocking:
                    call.cancel()
                await asyncio.wait([asyncio.gather(call, return_exceptions=True)], timeout=_times.GRACE_SECONDS)

    def _time_out(self) -> None:
        self._fail(self._timeout_error())
        self.cancel()

    def _timeout_error(self) -> MainstemError:
        seconds = self._owner.consumer.timeout
        return MainstemError(f"The handler timed out after {seconds} s. Speed it up, or raise timeout_seconds.")

    def _fail(self, error: BaseException) -> None:
        consumer, self._failure = self._owner.consumer, failure_of(error)
        if self._call and consumer.batch_handler and not isinstance(error, RetryAfterError):
            consumer.suspects.narrow(self._prefix, self.next, 1, 1)
        consumer.report(error, self._call)

    async def _read(self) -> list[Any]:
        """Returns messages from the start of the batch, or none to give the stream back without a failed attempt."""
        owner = self._owner
        try:
            if messages := await read_grant(owner.connection, self.grant):
                return messages
        except InvalidRequestError:
            raise
        except (AuthenticationError, DeniedError) as error:
            owner.stop(error)
        except (NotFoundError, GoneError):
            pass
        except Exception as error:
            owner.consumer.report(error)
        if not owner.is_winding_down:
            await asyncio.sleep(_times.CONSUMER_SECONDS)  # The next fetch can return the same batch.
        return []
