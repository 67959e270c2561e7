"""From a closed lease stream to the next attempt of its run.

`Takeover.take` reads the run, wins the next lease stream, and fences the earlier attempts with an append.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Literal

from ... import _times
from ..._connection import impatiently
from ..._writer import InnerWriter
from ...errors import GoneError, InvalidRequestError, MainstemError
from ...errors import PermissionError as DeniedError
from ..format.fields import Json
from ..format.progress import Cause, is_complete
from ..format.records import FAILURE
from ..log import DamagedError
from ..log.log import Log
from ..log.placement import RECENT_MESSAGES
from ..log.tree import last_nodes
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import close_stream, is_blocked
from .leases import LeaseFolder, Ticket
from .seats import Seat, Seats
from .stored_run import StoredRun, is_superfluous, record_end
from .tally import LeaseEnd, NextAttempt

_TAKINGS_MAX = 8

# The last two say what a run waits for in this process: a seat, or the end of another suspect.
Result = Literal["done", "room", "suspect"]


@dataclass(frozen=True)
class Won:
    """A run whose stream has the beginning of the attempt of this server."""

    stored: StoredRun
    number: int
    cause: Cause
    kept: list[Json]
    lease: InnerWriter
    seat: Seat


class Takeover:
    def __init__(
        self,
        leases: LeaseFolder,
        chat_of: Callable[[str], Chat],
        max_attempts: int,
        seats: Seats,
        leaving: asyncio.Event,
    ) -> None:
        """Once `leaving` is set, this server takes no further run."""
        self._leases = leases
        self._chat_of = chat_of
        self._max_attempts = max_attempts
        self._seats = seats
        self._leaving = leaving
        self._room = asyncio.Semaphore(_TAKINGS_MAX)

    async def take(self, name: str, seat: Seat | None, start: Callable[[Won], None]) -> Result:
        """Calls `start` with the attempt after a closed lease stream, unless another server wins or none is needed.

        Without a seat, it only checks the run.
        """
        leases = self._leases
        # The reads precede the election, so a server that lacks a right keeps no other one from the run.
        async with self._room:
            if self._leaving.is_set() or not (found := await impatiently(leases.read_left(name))):
                return "done"
            ticket, end = found
            stored = StoredRun(self._chat_of(ticket.chat), ticket.answer_id)
            with _naming_rights(ticket.chat):
                if not (seat and end):
                    return await impatiently(self._check(stored, ticket, is_paused=not end))
                is_open = await impatiently(self._is_open(stored, ticket))
            if is_open and stored.progress.number <= ticket.number:
                if self._leaving.is_set():
                    return "done"
                next = stored.tally.next(end, self._max_attempts)
                if not self._seats.admit(seat, next):
                    await impatiently(stored.renew(max(stored.job["deadline"], _times.SUSPECT_LEASE_SECONDS)))
                    return "suspect"
                if won := await self._win(stored, ticket.next, end, next, seat):
                    start(won)
            await impatiently(leases.delete(ticket))
        return "done"

    # Deletes a lease stream that is of no more use, and keeps a started run for which this process has no room.
    async def _check(self, stored: StoredRun, ticket: Ticket, *, is_paused: bool) -> Result:
        number = await stored.read_job()
        is_open = stored.job.get("key") == ticket.key or await self._is_open(stored, ticket)
        if is_open and is_paused:
            return "done"
        if not is_open or number > ticket.number or await self._leases.exists(ticket.next):
            await self._leases.delete(ticket)
            return "done"
        if ticket.number and self._seats.limit:
            await stored.renew(stored.job["deadline"])
        return "room"

    # Reports whether the run of a ticket goes on. One that has ended gets its end in the log.
    async def _is_open(self, stored: StoredRun, ticket: Ticket) -> bool:
        try:
            is_open = await stored.read()
        except GoneError as error:
            logger.error("The answer %s cannot continue. %s", stored.chat.name, error)
            await stored.chat.runs.close_as_lost(stored.id)
            is_open = False
        if not is_open:
            await record_end(stored.chat, stored.id)
        return is_open and stored.job.get("key") == ticket.key

    async def _elect(self, stored: StoredRun, ticket: Ticket, next: NextAttempt) -> InnerWriter | None:
        try:
            return await self._leases.hold(ticket, stored.job["deadline"], next)
        except MainstemError as error:
            if not is_blocked(error):
                raise
        # No server can hold a lease in this folder.
        await stored.chat.runs.close_as_lost(stored.id)
        return None

    async def _win(self, stored: StoredRun, ticket: Ticket, end: LeaseEnd, next: NextAttempt, seat: Seat) -> Won | None:
        if not (lease := await self._elect(stored, ticket, next)):
            return None
        cause = next.cause or end.cause
        try:
            with _naming_rights(ticket.chat):
                kept = await self._begin(stored, ticket, end, cause)
        except BaseException:
            # The lease runs out, and a server tries again then.
            lease.end_heartbeats()
            raise
        if kept is None:
            lease.end_heartbeats()
            await impatiently(self._leases.delete(ticket))
            return None
        self._seats.hold(seat, lease.name, next)
        return Won(stored, ticket.number, cause, kept, lease, seat)

    # Returns the events that the attempt keeps, or None if the run has ended.
    async def _begin(self, stored: StoredRun, ticket: Ticket, end: LeaseEnd, cause: Cause) -> list[Any] | None:
        limit = self._max_attempts
        try:
            log = await stored.chat.tail()
            is_in_log = await _is_in_log(stored, log)
        except DamagedError as error:
            # Each further election would meet it too.
            logger.error("The answer %s cannot continue. %s", stored.chat.name, error)
            await close_stream(stored.chat.mainstem, stored.name, FAILURE, "failed")
            return None
        if not is_in_log:
            await stored.chat.runs.close_as_lost(stored.id)
            return None
        has_waited = ticket.number > 1 and await _has_only_waited(stored, log, end)
        while True:
            kept = stored.progress.finished_steps()
            right = stored.tally.next(end, limit, has_waited).right
            is_spent = stored.progress.number < ticket.number and right == "none"
            if is_spent and not is_complete(kept):
                text = f"The answer is incomplete, because its server has stopped {limit} times."
                logger.error(
                    "The answer %s has failed. %s Raise max_attempts if it needs more.", stored.chat.name, text
                )
                failure = {"type": "error", "errorText": text}
                await close_stream(stored.chat.mainstem, stored.name, failure, "failed")
            else:
                try:
                    if await stored.append_attempt(ticket.number, cause, kept, has_waited=has_waited):
                        return kept
                except MainstemError as error:
                    if isinstance(error, InvalidRequestError) and not await stored.read():
                        logger.error("The answer %s cannot continue. %s", stored.chat.name, error)
                    elif error.reason == "STREAM_REPLACED":
                        await _end_copy(stored, ticket)
                    elif not is_superfluous(error):
                        raise
            # Only this server can have appended its own number. The response was lost then.
            if not await self._is_open(stored, ticket) or stored.progress.number > ticket.number:
                return None


# Only a copy, such as an import, has the same key in another stream. Its original may have ended long ago.
async def _end_copy(stored: StoredRun, ticket: Ticket) -> None:
    current = StoredRun(stored.chat, stored.id)
    if await current.read() and current.job.get("key") == ticket.key:
        await stored.chat.runs.close_as_lost(stored.id)


# `Runs.start` cannot check these rights, because only a request names its chat.
@contextmanager
def _naming_rights(chat: str) -> Iterator[None]:
    try:
        yield
    except DeniedError as error:
        text = f"Give the key the scopes read, append, create and delete for the chat {chat} and its streams. {error}"
        raise DeniedError(text, status=error.status, reason=error.reason) from error


# A loss counts unless the run before it is open, because the entry into the log can fail in each attempt.
async def _has_only_waited(stored: StoredRun, log: Log, end: LeaseEnd) -> bool:
    current = log.run.get("id")
    if current == stored.id:
        return False
    return end.cause == "handover" or bool(current and await stored.chat.runs.is_open(current))


# A server can die between the stream and the log. An approval waits without an entry.
async def _is_in_log(stored: StoredRun, log: Log) -> bool:
    waits = stored.job.get("waits")
    if log.run.get("id") == stored.id:
        return "entry" in log.run
    if not (waits and log.offset):
        return False
    if waits["overlap"] == "replace":
        return True
    # A running answer can have taken the user message. The attempt then ends without events.
    id, recent = waits["request"]["messages"][-1]["id"], await last_nodes(log, RECENT_MESSAGES)
    return any(one["id"] == id for one in log.waiting) or any(id in (node.id, *node.steered) for node in recent)
