"""Lets the large requests of one prefix take turns, so that one user cannot fill the memory with many of them at once.

docs/limits.md has the rule.
"""

import asyncio
import math
import time
import weakref
from collections.abc import Callable
from typing import Literal

from ... import _times
from ..._client import Mainstem
from ..._connection import Connection
from ..format.options import Options

Kind = Literal["body", "prompt"]

# A smaller part of the limit neither waits nor counts.
_SMALL_PART = 1 / 64


class Claim:
    """The memory of one body or prompt. It gets its place among the others when it first is large."""

    def __init__(self, mainstem: Mainstem, prefix: str, options: Options, kind: Kind) -> None:
        self.kind = kind
        self.size = 0
        self.waits = False
        self.until = math.inf
        """A claim expires, because its run can wait for another one."""
        self._prefixes = _of_connections.setdefault(mainstem._connection, {})
        self._prefix = prefix
        self._options = options

    async def take(self, size: int, is_wanted: Callable[[], bool] | None = None) -> None:
        """Waits until this many bytes in all fit, or are no longer wanted. Call `release` also after a cancellation."""
        if size <= max(self.size, small_bytes_of(self._options)):
            return
        claims = self._prefixes.setdefault(self._prefix, [])
        if not self.size:
            claims.append(self)
        self.size, self.waits, self.until = size, True, math.inf
        # The expiry of a claim sends no signal.
        while self.size and (not is_wanted or is_wanted()) and not _fits(self, claims, _limit_of(self._options)):  # noqa: ASYNC110
            await asyncio.sleep(_times.MEMORY_CHECK_SECONDS)
        self.waits, self.until = False, time.monotonic() + _times.MEMORY_HELD_SECONDS

    def release(self) -> None:
        if self.size:
            self.size = 0
            self._prefixes[self._prefix].remove(self)
            if not self._prefixes[self._prefix]:
                del self._prefixes[self._prefix]


# The claims of each prefix, oldest first.
_of_connections: weakref.WeakKeyDictionary[Connection, dict[str, list[Claim]]] = weakref.WeakKeyDictionary()


def small_bytes_of(options: Options) -> float:
    """Returns the most bytes that neither wait nor count."""
    return _limit_of(options) * _SMALL_PART


def _limit_of(options: Options) -> float:
    return 2 * (options.max_context_bytes or math.inf)


def _fits(claim: Claim, claims: list[Claim], limit: float) -> bool:
    now, size = time.monotonic(), claim.size
    for earlier in claims:
        if earlier is claim:
            break
        if earlier.kind == claim.kind and earlier.until > now and (size := size + earlier.size) > limit:
            return False
        # A prompt that waits has its messages in memory, so further bodies would pile up behind it.
        if claim.kind == "body" and earlier.kind == "prompt" and earlier.waits:
            return False
    return True
