"""Temporary producers, with which the server recognises a retried append. They leave nothing in a stream."""

import time
import uuid

import aiohttp

from . import _times
from ._names import key_of
from .errors import MainstemError, UnavailableError

TEMPORARY_PREFIX = "temp~"
_RESERVED_MAX = 10_000

# The values of Producer-Id and Producer-Epoch.
Identity = tuple[str, int]


class Doubt:
    """Tracks whether a failed attempt of an append may have been stored."""

    def __init__(self, *, is_temporary: bool) -> None:
        self._is_temporary = is_temporary
        # The wall clock goes on while a serverless function is frozen or a laptop sleeps.
        self.since: float | None = None

    def note(self, sent_at: float, error: MainstemError) -> None:
        """Records a failed attempt, with its `time.time()`."""
        status = error.status or 0
        is_refused = 400 <= status < 500 or (status == 503 and error.reason not in (None, "OUTCOME_UNKNOWN"))
        is_unsent = isinstance(error.__cause__, aiohttp.ClientConnectorError | aiohttp.ConnectionTimeoutError)
        if not (is_refused or is_unsent):
            self.since = self.since or sent_at

    def check_retry(self) -> None:
        """Raises an error if the server can have forgotten the producer, so that a retry could be stored again."""
        if self._is_temporary and self.since and time.time() - self.since >= _times.DOUBT_SECONDS:
            raise UnavailableError(
                "The append may have been stored, and it is too late for a safe retry. To retry for longer, pass an id."
            )


class TemporaryProducers:
    """The idle producers of a client. Each has one append in flight, and a new epoch for each append."""

    def __init__(self) -> None:
        self._idle: list[Identity] = []
        # A failed append can still be on its way. The next one for its stream fences it, so it cannot arrive later.
        self._reserved: dict[tuple[bytes, ...], Identity] = {}

    def take(self, name: str) -> Identity:
        if self._reserved and (reserved := self._reserved.pop(key_of(name), None)):
            return reserved
        return self._idle.pop() if self._idle else (f"{TEMPORARY_PREFIX}{uuid.uuid4()}", 0)

    def release(self, identity: Identity, name: str, error: Exception | None, doubt: Doubt) -> None:
        """Takes a producer back after the outcome of its append."""
        if isinstance(error, MainstemError) and error.reason == "PRODUCER_FENCED":
            return  # A copy of this process uses the ID too.
        following = identity[0], identity[1] + 1
        if error and doubt.since and len(self._reserved) < _RESERVED_MAX:
            self._reserved[key_of(name)] = following
        else:
            self._idle.append(following)
