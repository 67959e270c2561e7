"""From a closed lease stream to the next attempt of its run.

`Takeover.take` reads the run, wins the next lease stream, and fences the earlier attempts with an append.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from ... import _times
from ..._connection import impatiently
from ..._writer import InnerWriter
from ...errors import GoneError, InvalidRequestError, MainstemError
from ...errors import PermissionError as DeniedError
from ..format.fields import Json
from ..format.progress import Cause, is_complete
from ..format.records import FAILURE
from ..log import DamagedError
from ..log.placement import RECENT_MESSAGES
from ..log.tree import last_nodes
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import close_stream, is_blocked
from .leases import LeaseFolder, Ticket
from .stored_run import StoredRun, is_superfluous, record_end
from .suspects import NoTurnError, Suspect, Suspects
from .tally import LeaseEnd, NextAttempt

_TAKINGS_MAX = 8


@dataclass(frozen=True)
class Won:
    """A run whose stream has the beginning of the attempt of this server."""

    stored: StoredRun
    number: int
    cause: Cause
    kept: list[Json]
    lease: InnerWriter
    suspect: Suspect
    """Its receiver removes it from the suspects when the attempt has ended."""


class Takeover:
    def __init__(
        self,
        leases: LeaseFolder,
        chat_of: Callable[[str], Chat],
        max_attempts: int,
        suspects: Suspects,
        leaving: asyncio.Event,
    ) -> None:
        """Once `leaving` is set, this server takes no further run."""
        self._leases = leases
        self._chat_of = chat_of
        self._max_attempts = max_attempts
        self._suspects = suspects
        self._leaving = leaving
        self._room = asyncio.Semaphore(_TAKINGS_MAX)

    async def take(self, name: str, start: Callable[[Won], None]) -> None:
        """Calls `start` with the attempt after a closed lease stream, unless another server wins or none is needed.

        After `NoTurnError`, call it again.
        """
        leases = self._leases
        # The reads precede the election, so a server that lacks a right keeps no other one from the run.
        async with self._room:
            if self._leaving.is_set() or not (found := await impatiently(leases.read_closed(name))):
                return
            ticket, end = found
            stored = StoredRun(self._chat_of(ticket.chat), ticket.answer_id)
            with _naming_rights(ticket.chat):
                is_open = await impatiently(self._is_open(stored, ticket))
            if is_open and stored.progress.number <= ticket.number:
                if self._leaving.is_set():
                    return
                if won := await self._win(stored, ticket.next, end):
                    start(won)
            await impatiently(leases.delete(ticket))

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

    async def _win(self, stored: StoredRun, ticket: Ticket, end: LeaseEnd) -> Won | None:
        if not (suspect := self._suspects.add(stored.tally.next(end, self._max_attempts))):
            await impatiently(stored.renew(max(stored.job["deadline"], _times.TURN_LEASE_SECONDS)))
            raise NoTurnError(f"The answer {stored.chat.name} waits until another one that has met crashes has ended.")
        won = None
        try:
            if lease := await self._elect(stored, ticket, suspect.next):
                suspect.lease = lease.name
                with _naming_rights(ticket.chat):
                    won = await self._continue(stored, ticket, end, lease, suspect)
        finally:
            if not won:
                self._suspects.remove(suspect)
        return won

    async def _elect(self, stored: StoredRun, ticket: Ticket, next: NextAttempt) -> InnerWriter | None:
        try:
            return await self._leases.hold(ticket, stored.job["deadline"], next)
        except MainstemError as error:
            if not is_blocked(error):
                raise
        # No server can hold a lease in this folder.
        await stored.chat.runs.close_as_lost(stored.id)
        return None

    async def _continue(
        self, stored: StoredRun, ticket: Ticket, end: LeaseEnd, lease: InnerWriter, suspect: Suspect
    ) -> Won | None:
        cause = suspect.next.cause or end.cause
        try:
            if (kept := await self._begin(stored, ticket, end, cause)) is not None:
                await self._suspects.mark()
        except BaseException:
            # The lease runs out, and a server tries again then.
            lease.end_heartbeats()
            raise
        if kept is None:
            lease.end_heartbeats()
            await impatiently(self._leases.delete(ticket))
            return None
        return Won(stored, ticket.number, cause, kept, lease, suspect)

    # Returns the events that the attempt keeps, or None if the run has ended.
    async def _begin(self, stored: StoredRun, ticket: Ticket, end: LeaseEnd, cause: Cause) -> list[Any] | None:
        limit = self._max_attempts
        try:
            is_in_log = await _is_in_log(stored)
        except DamagedError as error:
            # Each further election would meet it too.
            logger.error("The answer %s cannot continue. %s", stored.chat.name, error)
            await close_stream(stored.chat.mainstem, stored.name, FAILURE, "failed")
            return None
        if not is_in_log:
            await stored.chat.runs.close_as_lost(stored.id)
            return None
        while True:
            kept = stored.progress.finished_steps()
            is_spent = stored.progress.number < ticket.number and stored.tally.next(end, limit).right == "none"
            if is_spent and not is_complete(kept):
                text = f"The answer is incomplete, because its server has stopped {limit} times."
                logger.error(
                    "The answer %s has failed. %s Raise max_attempts if it needs more.", stored.chat.name, text
                )
                failure = {"type": "error", "errorText": text}
                await close_stream(stored.chat.mainstem, stored.name, failure, "failed")
            else:
                try:
                    if await stored.append_attempt(ticket.number, cause, kept, is_exact=True):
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


# A server can die between the stream and the log. An approval waits without an entry.
async def _is_in_log(stored: StoredRun) -> bool:
    log, waits = await stored.chat.tail(), stored.job.get("waits")
    if log.run.get("id") == stored.id:
        return "entry" in log.run
    if not (waits and log.offset):
        return False
    if waits["overlap"] == "replace":
        return True
    # A running answer can have taken the user message. The attempt then ends without events.
    id, recent = waits["request"]["messages"][-1]["id"], await last_nodes(log, RECENT_MESSAGES)
    return any(one["id"] == id for one in log.waiting) or any(id in (node.id, *node.steered) for node in recent)
