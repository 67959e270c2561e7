"""The work of `Runs` in one event loop: it follows the folder, takes the runs that need a server, and hands over."""

import asyncio
import random
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import aclosing, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from ... import _times
from ..._client import Mainstem
from ..._connection import impatiently
from ..._tasks import is_set_within
from ..._writer import InnerWriter
from ...errors import GoneError, InvalidRequestError, MainstemError
from ...errors import PermissionError as DeniedError
from ..format.declared import DeclaredFormat
from ..format.progress import Cause, is_complete
from ..log.placement import RECENT_MESSAGES
from ..log.tree import last_nodes
from ..routes import shutdown
from ..routes.answering import stored_format
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import close_stream
from .attempt import Attempt, Terms
from .leases import LeaseFolder, Ticket
from .run import is_superfluous, record_end
from .steps import StepwiseCall
from .takeover import StoredRun

_TAKINGS_MAX = 8


@dataclass(frozen=True)
class Settings:
    """The arguments of `Runs`."""

    mainstem: Mainstem
    chat_of: Callable[[str], Chat]
    leases: LeaseFolder
    format: DeclaredFormat | None
    max_attempts: int
    grace_seconds: float
    start_model: Callable[[Attempt], None]
    on_start: Callable[[Attempt, Cause], Awaitable[None]]


class Taker:
    def __init__(self, settings: Settings) -> None:
        self.leaving = asyncio.Event()
        """Is set from the hand-over on."""
        self._settings = settings
        self._grace_seconds = settings.grace_seconds
        self._calls: set[StepwiseCall] = set()
        # What `idle` waits for: the runs, and the attempts to take one.
        self._work: set[asyncio.Task[None]] = set()
        self._room = asyncio.Semaphore(_TAKINGS_MAX)
        self._following: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    def follow(self) -> None:
        if not (self.leaving.is_set() or (self._following and not self._following.done())):
            self._following = self._start(self._follow())
            self._watch()

    def add(self, call: StepwiseCall) -> None:
        """Includes an attempt in the hand-over, also if this has begun."""
        self._calls.add(call)
        call.run.task.add_done_callback(lambda _: self._calls.discard(call))
        self._track(call.run.task)
        if self.leaving.is_set():
            self._hand_over(call)
        self._watch()

    def hand_over(self, grace_seconds: float | None) -> None:
        """A further call can shorten the grace."""
        self._grace_seconds = self._grace_seconds if grace_seconds is None else grace_seconds
        self.leaving.set()
        for task in self._following, self._watching:
            if task and task.cancel():
                self._track(task)
        for call in self._calls:
            self._hand_over(call)

    async def idle(self) -> None:
        while self._work:
            await asyncio.wait(self._work)

    async def take_now(self, names: list[str]) -> None:
        """Returns when each of these lease streams has a successor or needs none. It raises the first failure."""
        tasks = [self._track(self._start(self._take(name))) for name in names]
        for result in await asyncio.shield(asyncio.gather(*tasks, return_exceptions=True)):
            if isinstance(result, BaseException):
                raise result

    def _hand_over(self, call: StepwiseCall) -> None:
        call.hand_over()
        self._track(self._start(call.end_within(self._grace_seconds)))

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        return self._settings.mainstem._connection.start(work)

    def _track(self, task: asyncio.Task[None]) -> asyncio.Task[None]:
        self._work.add(task)
        task.add_done_callback(self._work.discard)
        return task

    def _watch(self) -> None:
        # A server first waits for its requests, and only then ends the lifespan. A script waits for its threads.
        async def watch() -> None:
            while self._calls or self._following:
                if shutdown.has_begun() or not threading.main_thread().is_alive():
                    return self.hand_over(None)
                await asyncio.sleep(_times.RUNS_SIGNAL_SECONDS)
            return None

        if not self.leaving.is_set() and (not self._watching or self._watching.done()):
            shutdown.watch()
            self._watching = self._start(watch())

    async def _follow(self) -> None:
        mainstem, prefix = self._settings.mainstem, self._settings.leases.prefix
        seen: set[str] = set()

        async def follow() -> None:
            nonlocal seen
            async with aclosing(mainstem.follow(prefix, shallow=True)) as folders:
                async for folder in folders:
                    closed = {stream.name for stream in folder.streams if stream.closed}
                    for name in closed - seen:
                        self._track(self._start(self._take_soon(name)))
                    seen = closed

        await self._persist(follow, f"follow the folder {prefix}")

    async def _take_soon(self, name: str) -> None:
        await asyncio.sleep(_times.SPREAD_SECONDS * random.random())
        await self._persist(partial(self._take, name), f"continue the run of {name}")

    async def _persist(self, work: Callable[[], Awaitable[None]], purpose: str) -> None:
        seconds = _times.TAKE_RETRY_SECONDS
        while not self.leaving.is_set():
            try:
                return await work()
            except Exception as error:  # The token function of the application can raise anything.
                logger.error("This server cannot %s, and tries again. %s", purpose, error)
            await is_set_within(seconds, self.leaving)
            seconds = min(2 * seconds, _times.TAKE_RETRY_SECONDS_MAX)
        return None

    # The reads precede the election, so a server that lacks a right keeps no other one from the run.
    async def _take(self, name: str) -> None:
        leases = self._settings.leases
        async with self._room:
            if self.leaving.is_set() or not (found := await impatiently(leases.read_closed(name))):
                return
            ticket, cause = found
            stored = StoredRun(self._settings.chat_of(ticket.chat), ticket.answer_id)
            with _naming_rights(ticket.chat):
                is_open = await impatiently(self._is_open(stored, ticket))
            if is_open and stored.progress.number <= ticket.number:
                if self.leaving.is_set():
                    return
                if lease := await leases.hold(ticket.next, stored.job["deadline"]):
                    with _naming_rights(ticket.chat):
                        await self._continue(stored, ticket.next, cause, lease)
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

    async def _continue(self, stored: StoredRun, ticket: Ticket, cause: Cause, lease: InnerWriter) -> None:
        try:
            kept = await self._begin(stored, ticket, cause)
        except BaseException:
            # The lease runs out, and a server tries again then.
            lease.end_heartbeats()
            raise
        if kept is None:
            lease.end_heartbeats()
            return await impatiently(self._settings.leases.delete(ticket))
        own = self._settings.format
        format = own if own and stored_format(own) == stored_format(stored.job["format"]) else None
        on_start = partial(self._on_start, cause)
        terms = Terms(ticket.number, kept, continues=True, is_last=True, format=format, lease=lease, on_start=on_start)
        self.add(attempt := Attempt(stored, terms))
        return self._settings.start_model(attempt)

    async def _on_start(self, cause: Cause, attempt: Attempt) -> None:
        await self._settings.on_start(attempt, cause)

    # Returns the events that the attempt keeps, or None if the run has ended.
    async def _begin(self, stored: StoredRun, ticket: Ticket, cause: Cause) -> list[Any] | None:
        limit = self._settings.max_attempts
        if not await impatiently(_is_in_log(stored)):
            await stored.chat.runs.close_as_lost(stored.id)
            return None
        while True:
            kept = stored.progress.finished_steps()
            is_spent = stored.progress.number < ticket.number and stored.progress.spent_after(cause) >= limit
            if is_spent and not is_complete(kept):
                text = f"The answer is incomplete, because its server has stopped {limit} times."
                logger.error(
                    "The answer %s has failed. %s Raise max_attempts if it needs more.", stored.chat.name, text
                )
                failure = {"type": "error", "errorText": f"{text} Ask again."}
                await close_stream(stored.chat.mainstem, stored.name, failure, "failed")
            else:
                try:
                    if await stored.append_attempt(ticket.number, cause, kept, is_exact=True):
                        return kept
                except MainstemError as error:
                    if isinstance(error, InvalidRequestError) and not await stored.read():
                        logger.error("The answer %s cannot continue. %s", stored.chat.name, error)
                    elif not is_superfluous(error):
                        raise
            # Only this server can have appended its own number. The response was lost then.
            if not await self._is_open(stored, ticket) or stored.progress.number > ticket.number:
                return None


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
    # A running answer can have taken the question. The attempt then ends without events.
    id, recent = waits["request"]["messages"][-1]["id"], await last_nodes(log, RECENT_MESSAGES)
    return any(one["id"] == id for one in log.waiting) or any(id in (node.id, *node.steered) for node in recent)
