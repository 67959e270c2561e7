"""Shows the worker of an answer whether a client reads it at any worker, for the option `unread_seconds`."""

import asyncio
import math
from contextlib import suppress
from dataclasses import dataclass

from .._chats.routes.answer_ids import Place
from .._connection import impatience

# In each `unread_seconds`, a reader appends this many signs to the stream CHAT.read, and the worker looks as often.
_SIGNS = 4


@dataclass(frozen=True)
class RoutePlace(Place):
    # The option, or 0 if an answer runs to its end.
    unread_seconds: float


async def show_reader(place: RoutePlace) -> None:
    """Runs until it is cancelled."""
    while True:
        # The read itself reports a failure of the store.
        with suppress(Exception):
            ttl_seconds = math.ceil(place.unread_seconds) + 60
            await place.chat.mainstem.append(f"{place.chat.name}.read", 0, create=True, ttl_seconds=ttl_seconds)
        await asyncio.sleep(place.unread_seconds / _SIGNS)


async def until_unread(place: RoutePlace) -> None:
    """Returns when no reader has given a sign for `unread_seconds`. Without the store, nobody can read."""
    impatience()
    last, misses = None, 0
    while misses < _SIGNS:
        await asyncio.sleep(place.unread_seconds / _SIGNS)
        misses += 1
        with suppress(Exception):
            info = await place.chat.mainstem.info(f"{place.chat.name}.read")
            if info and info != last:
                last, misses = info, 0
