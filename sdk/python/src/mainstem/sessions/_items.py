"""A list of JSON values in one stream. docs/design/session-format.md is its specification.

The stream is a log like that of a chat, which splits large entries and stores each change once or not at all.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, TypeVar

from .. import _times
from .._chats.format.fields import Json
from .._chats.log import DamagedError
from .._chats.log.log import Log
from .._client import Mainstem, _whole_seconds
from .._connection import Connection, closed_client
from .._messages import decode, encode, listed
from .._names import key_of
from ..errors import GoneError, InvalidRequestError, NotFoundError, UnavailableError

T = TypeVar("T")

_TRIES_MAX = 100
_PAGE_ENTRIES_MAX = 1000

# The last unfinished change of each stream in each client and event loop.
_last_changes: dict[tuple[Connection, tuple[bytes, ...]], asyncio.Task[Any]] = {}


class Items:
    """The changes of one client keep the order of their calls, and go on if their caller is cancelled."""

    def __init__(self, mainstem: Mainstem, name: str, ttl_seconds: int | None) -> None:
        self._mainstem = mainstem
        self._name = name
        self._ttl_seconds = ttl_seconds

    async def read(self, limit: int | None = None) -> list[Any]:
        """Returns the last items, oldest first."""
        if change := _last_changes.get(self._key):
            await asyncio.wait([change])
        # Each item can have a state after it.
        entries = _PAGE_ENTRIES_MAX if limit is None else min(2 * limit, _PAGE_ENTRIES_MAX)
        _, found = await self._view(lambda log: last_entries(log, limit), entries)
        return [entry["item"] for entry in found]

    async def state(self) -> Json:
        async def state_of(log: Log) -> Json:
            state: Json = log.state
            return state

        return (await self._view(state_of, 1))[1]

    async def change(
        self, edit: Callable[[Log], Awaitable[T]], labels_of: Callable[[Json], dict[str, str]] = lambda _: {}
    ) -> T:
        """Stores what `edit` does to the latest log. It calls `edit` again if another client has written first."""
        return await self._in_order(lambda: self._change(edit, labels_of))

    async def delete(self) -> None:
        await self._in_order(lambda: self._mainstem.delete(self._name))

    @property
    def _key(self) -> tuple[Connection, tuple[bytes, ...]]:
        return self._mainstem._connection, key_of(self._name)

    # The Claude Agent SDK cancels a slow append and does not repeat it. A gap would cut the history at this place.
    async def _in_order(self, work: Callable[[], Awaitable[T]]) -> T:
        key = self._key
        previous = _last_changes.get(key)

        async def run() -> T:
            if previous:
                await asyncio.wait([previous])
            return await work()

        def forget(task: asyncio.Task[T]) -> None:
            if _last_changes.get(key) is task:
                del _last_changes[key]

        task: asyncio.Task[T] = self._mainstem._connection.start(run())
        _last_changes[key] = task
        task.add_done_callback(forget)
        await asyncio.wait([task])
        if task.cancelled():
            raise closed_client()
        return task.result()

    async def _change(self, edit: Callable[[Log], Awaitable[T]], labels_of: Callable[[Json], dict[str, str]]) -> T:
        for tries in range(_TRIES_MAX):
            log, result = await self._view(edit, 2, waits_for_writer=True)
            if not log.is_changed or await log.commit(self._ttl_seconds, labels_of(log.state)):
                return result
            await asyncio.sleep(_times.CONFLICT_SECONDS * tries * random.random())
        raise UnavailableError(f"Other clients keep changing {self._name}. Try again.")

    async def _view(
        self, view: Callable[[Log], Awaitable[T]], entries: int, *, waits_for_writer: bool = False
    ) -> tuple[Log, T]:
        try:
            log = await Log.read(self._mainstem, self._name, entries)
            partial_at = None
            # Two long changes would otherwise interrupt each other for ever. A log that stands still has no writer.
            while waits_for_writer and log.is_partial and log.offset != partial_at:
                partial_at = log.offset
                await asyncio.sleep(_times.PARTIAL_SECONDS)
                log = await Log.read(self._mainstem, self._name, entries)
            while True:
                try:
                    return log, await view(log)
                except (NotFoundError, GoneError, InvalidRequestError):
                    # Another client may have deleted the session between two pages.
                    failed, log = log, await Log.read(self._mainstem, self._name, entries)
                    if log.offset == failed.offset:
                        raise
        except (DamagedError, LookupError, AttributeError) as cause:
            remedy = "Use another prefix, or delete the stream."
            raise DamagedError(f"{self._name} is not in the format of sessions. {remedy}") from cause


def check_options(mainstem: object, ttl_seconds: int | None) -> int | None:
    """Returns the TTL as an int."""
    if not isinstance(mainstem, Mainstem):
        raise InvalidRequestError("Sessions need the client for asyncio. Pass a mainstem.Mainstem.")
    if ttl_seconds == 0:
        raise InvalidRequestError("ttl_seconds is 0. Pass a positive number, or None.")
    return None if ttl_seconds is None else _whole_seconds("ttl_seconds", ttl_seconds)


def copy_of(items: Iterable[object]) -> list[Any]:
    """Returns items as JSON values that the caller cannot change while they wait in the queue."""
    return [decode(encode(item)) for item in listed(items)]


def add(log: Log, items: list[Any]) -> None:
    for item in items:
        log.state["head"] = log.add({"type": "item", "parent": log.head, "item": item})


async def last_entries(log: Log, limit: int | None) -> list[Json]:
    """Returns the entries of the last items, oldest first. The list begins after what a retention has removed."""
    entries: list[Json] = []
    number = log.head
    try:
        while number is not None and len(entries) != limit:
            entry = await log.expect(number, "item")
            if entry.get("parent", -1) >= number:
                raise DamagedError(f"The parent of entry {number} is not before it.")
            entries.append({"item": None, **entry})
            number = entry.get("parent")
    except GoneError as error:
        if error.reason == "FOREIGN_OFFSET":
            raise
    return entries[::-1]
