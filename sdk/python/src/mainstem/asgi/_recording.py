"""Stores a run in the background.

The run enters the log when its response begins, because the route can still refuse the request until then. A slow route
is announced before that. A run whose route needs the log enters it before the route is called. But a question
that would steer enters it only when its route has accepted it.
"""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress

from .._chats.log import Json
from .._chats.runs import ABORT, COMPLETE, WILL, Events, is_removed
from .._chats.tree import waiting_messages
from .._chats.turn import Entrance, Turn, end_run, living_outcome
from .._messages import encode
from .._writer import Writer
from ..errors import MainstemError
from . import _released
from ._events import Interruption
from ._http import log
from ._tasks import is_set_within, keep

# The bytes of an answer that can wait for the store, and as many for the client that has asked.
BUFFER_BYTES_MAX = 4 * 1024 * 1024
# The memory of a waiting message, without its text.
MESSAGE_OVERHEAD = 128
# With a full buffer, the answer continues without the store when the store has taken nothing for this time.
STALL_SECONDS = 3.0
# A stop cannot close the stream of a run that the log lacks, or whose writer has failed. It looks at this interval.
WATCH_SECONDS = 1.0
# A run leaves this time to a stopped one of its worker, whose end can have more events than its stream.
_SETTLE_SECONDS = 1.0


class Recording:
    """Unlike a `Writer`, it takes messages before its stream exists, and only logs a failure of the store."""

    def __init__(self, turn: Turn, on_stop: Callable[[Interruption], object]) -> None:
        self.entrance: Entrance | None = None
        """What the log has made of the request."""
        self.entered = asyncio.Event()
        """Is set when the entrance is final, or the store has failed."""
        self.needs_route = asyncio.Event()
        """Is set with `entered`, or earlier if the route must check the question first."""
        self.cause: object = None
        """Why the recording has failed."""
        self.has_lost_client = False
        self._turn = turn
        self._on_stop = on_stop
        self._earlier: list[Recording] | None = None
        self._events = Events() if turn.chat.options.history else None
        self._steered: set[str] = set()
        self._queue: deque[bytes] = deque()
        self._size = 0
        self._interruption: Interruption | None = None
        self._is_wanted = False
        self._changed = asyncio.Event()
        self._taken = asyncio.Event()
        self._ended = asyncio.Event()
        self._storing = keep(asyncio.create_task(self._store()))
        self.task = keep(asyncio.create_task(self._run()))

    @property
    def has_failed(self) -> bool:
        return self.cause is not None

    @property
    def is_active(self) -> bool:
        return not (self._ended.is_set() or self.has_failed or self._storing.done())

    @property
    def is_accepted(self) -> bool:
        return self._earlier is not None

    def announce(self) -> None:
        self._is_wanted |= not self._ended.is_set()
        self._changed.set()

    def accept(self, earlier: list["Recording"]) -> None:
        """Lets the run enter the log, after the earlier ones of its chat at this worker."""
        if not self.is_accepted and not self._ended.is_set():
            # A run that was stopped before its response still announces itself, and would hide this one from a reload.
            self._earlier = [one for one in earlier if one.is_accepted or one._ended.is_set()]
            self.announce()

    def pass_check(self) -> None:
        """Lets a question steer."""
        self._turn.is_checked = True
        self._changed.set()

    def add(self, record: object) -> None:
        if not self.is_accepted or self._ended.is_set():
            return
        if self._events:
            self._events.add(record)
        if self.is_active:
            self._queue.append(encode(record))
            self._size += len(self._queue[-1]) + MESSAGE_OVERHEAD
            self._changed.set()

    async def room(self) -> None:
        """Waits while the buffer is full. If the store stalls, the recording fails."""
        while self._size > BUFFER_BYTES_MAX and self.is_active:
            self._taken.clear()
            if not await is_set_within(STALL_SECONDS, self._taken):
                self.give_up("The store is slower than the answer.")

    def give_up(self, cause: str) -> None:
        self._fail(cause)
        self._storing.cancel()

    def end(self, interruption: Interruption | None, *, has_end_record: bool = False) -> None:
        """Without an interruption, a run that was not accepted is withdrawn."""
        if self._ended.is_set():
            return
        if interruption or has_end_record:
            self.add(_last_record(interruption))
        self._interruption = interruption
        for event in self._ended, self._changed, self._taken:
            event.set()

    async def take_steering(self) -> list[Json]:
        """Returns the questions for the running answer that no earlier call has returned."""
        state = await self._turn.chat.state()
        if state.run.get("id") != self._turn.id:
            return []
        ids = {one["id"] for one in state.waiting if one.get("asks") == "steer"} - self._steered
        messages = [message for message in await waiting_messages(state) if message["id"] in ids]
        self._steered.update(message["id"] for message in messages)
        return messages

    async def _run(self) -> None:
        watching = keep(asyncio.create_task(self._watch()))
        try:
            await asyncio.wait([self._storing])
            self._queue.clear()
            self._earlier = None if self._earlier is None else []
            self._taken.set()
            self.entered.set()
            self.needs_route.set()
            await self._ended.wait()
        finally:
            watching.cancel()
        turn, events = self._turn, self._events
        try:
            # Without the client that has asked, no page has more of a stopped answer than its stream.
            is_as_stored = self._interruption == "stopped" and self.has_lost_client and not self.has_failed
            if events and self.entrance == "running" and is_as_stored:
                await turn.chat.change(turn.chat.runs.end)
            elif events and self.entrance == "running":
                await end_run(turn.chat, turn.id, events)
            elif events and self.is_accepted and not turn.needs_log and self.entrance in (None, "overtaken"):
                await turn.catch_up(events, living_outcome(events))
        except Exception as error:
            log.error("The history of %s lacks an answer. %s", turn.chat.name, error)

    async def _store(self) -> None:
        chat = self._turn.chat
        await self._changed.wait()
        if not self._is_wanted:
            return
        name, options = chat.runs.name_of(self._turn.id), chat.options
        creating = chat.mainstem.writer(
            name, will=WILL, lease_seconds=options.lease_seconds, ttl_seconds=options.ttl_seconds
        )
        try:
            async with creating as writer:
                writer._collect()
                writer._watch()
                if await self._turn.has_missed_erase():
                    self.entrance = "deleted"
                    self._on_stop("stopped")
                    await self._turn.undo()
                    await _close(writer, ABORT)
                    return
                if not self.is_accepted:
                    await self._wait_for_route(writer)
                if not self.is_accepted:
                    await self._withdraw(writer)
                elif not await self._enter() or await writer.pipe(self._messages(writer)) == "stopped":
                    self._on_stop("stale" if self.entrance == "stale" else "stopped")
                    await _close(writer, ABORT)
        except Exception as error:  # The token function of the application can raise anything.
            if isinstance(error, MainstemError) and is_removed(error):
                self._on_stop("stopped")
            else:
                self._fail(error)

    async def _wait_for_route(self, writer: Writer) -> None:
        writer._on_abort = self._changed.set
        await self._turn.announce(replaces=True)
        while not (self.is_accepted or self._ended.is_set()):
            self._changed.clear()
            if writer.error and not writer._is_stop(writer.error):
                raise writer.error
            if writer.error or await self._turn.find_signal():
                self._on_stop("stopped")
            elif not await is_set_within(WATCH_SECONDS, self._changed):
                await self._turn.announce(replaces=False)

    async def _withdraw(self, writer: Writer) -> None:
        if not self._interruption:
            await self._turn.withdraw()
        await _close(writer, _last_record(self._interruption) if self._interruption else None)

    # Reports whether the run may write its events.
    async def _enter(self) -> bool:
        turn = self._turn
        for other in self._earlier or ():
            if other.entrance != "waiting" and not turn.needs_log:
                await other.entered.wait()
            if other._ended.is_set():
                await asyncio.wait([other.task], timeout=_SETTLE_SECONDS)
        self.entrance = await turn.enter()
        if self.entrance == "waiting" and not turn.is_checked:
            self.needs_route.set()
            while not (turn.is_checked or self._ended.is_set()):
                self._changed.clear()
                await self._changed.wait()
            if self._ended.is_set():
                return False
            self.entrance = await turn.enter()
        while self.entrance == "waiting" and self._interruption != "incomplete":
            await turn.chat.wait_for_change(turn.offset, WATCH_SECONDS)
            self.entrance = await turn.enter()
        if self.entrance == "running":
            signal, _ = await asyncio.gather(turn.confirm(), _released.delete_answer(turn.chat))
            if signal == "delete":
                self.entrance = "deleted"
            elif signal:
                self._on_stop("stopped")
        if self.entrance == "deleted":
            await turn.undo()
        self.entered.set()
        self.needs_route.set()
        return self.entrance == "running"

    async def _messages(self, writer: Writer) -> AsyncGenerator[object, None]:
        while self._queue or not self._ended.is_set():
            if not self._queue:
                self._changed.clear()
                await self._changed.wait()
                continue
            message = self._queue.popleft()
            self._size -= len(message) + MESSAGE_OVERHEAD
            self._taken.set()
            yield message
        if self._interruption == "incomplete":
            writer._close([], failed=True)  # The last message was the will.

    def _fail(self, cause: object) -> None:
        if not self.has_failed:
            log.error("The answer %s continues, but cannot be resumed. %s", self._turn.chat.name, cause)
            self.cause = cause

    # Renews the log, which a long answer would outlast. Without a writer, it also looks for stops and later runs.
    async def _watch(self) -> None:
        chat = self._turn.chat
        renew_seconds, renewed_at = min(chat.options.log_ttl_seconds or 3600, 3600) / 4, time.monotonic()
        while True:
            await asyncio.sleep(min(WATCH_SECONDS, renew_seconds))
            # The writer reports a failure of the store.
            with suppress(Exception):
                if self.has_failed and await self._finds_stop():
                    self._on_stop("stopped")
                if time.monotonic() - renewed_at >= renew_seconds:
                    renewed_at = time.monotonic()
                    await chat.mainstem.info(chat.log_name)

    async def _finds_stop(self) -> bool:
        turn = self._turn
        if await turn.find_signal():
            return True
        if turn.is_parallel:
            return False
        run = (await turn.chat.state()).run
        return run.get("id") != turn.id if self.entrance == "running" else await turn.chat.is_later(run, turn.arrival)


def _last_record(interruption: Interruption | None) -> object:
    return WILL if interruption == "incomplete" else ABORT if interruption else COMPLETE


# Another client can have closed or deleted the stream.
async def _close(writer: Writer, last: object) -> None:
    with suppress(MainstemError):
        await writer.close(last, failed=last is WILL)
