"""Lets the large requests of one prefix take turns, so that one user cannot fill the memory with many of them at once.

docs/limits.md has the rule.
"""

import asyncio
import math
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from ... import _times
from ..._client import Mainstem
from ..._connection import Connection
from ..format.options import Options

Kind = Literal["body", "prompt"]

# A smaller part of the limit neither waits nor counts.
_SMALL_PART = 1 / 64


@dataclass(eq=False)
class _Claim:
    kind: Kind
    size: int
    waits: bool = True
    # A claim expires, because its run can wait for another one.
    until: float = math.inf


# The claims of each prefix, oldest first.
_of_connections: weakref.WeakKeyDictionary[Connection, dict[str, list[_Claim]]] = weakref.WeakKeyDictionary()


async def take_memory(
    mainstem: Mainstem,
    prefix: str,
    options: Options,
    kind: Kind,
    size: int,
    is_wanted: Callable[[], bool] | None = None,
) -> Callable[[], None]:
    """Waits until the bytes fit, or are no longer wanted. It returns the function that gives them back."""
    if size <= small_bytes_of(options):
        return lambda: None
    prefixes, claim = _of_connections.setdefault(mainstem._connection, {}), _Claim(kind, size)
    claims = prefixes.setdefault(prefix, [])
    claims.append(claim)

    def release() -> None:
        claims.remove(claim)
        if not claims:
            del prefixes[prefix]

    try:
        # The expiry of a claim sends no signal.
        while (not is_wanted or is_wanted()) and not _fits(claim, claims, _limit_of(options)):  # noqa: ASYNC110
            await asyncio.sleep(_times.MEMORY_CHECK_SECONDS)
    except asyncio.CancelledError:
        release()
        raise
    claim.waits, claim.until = False, time.monotonic() + _times.MEMORY_HELD_SECONDS
    return release


def small_bytes_of(options: Options) -> float:
    """Returns the most bytes that neither wait nor count."""
    return _limit_of(options) * _SMALL_PART


def _limit_of(options: Options) -> float:
    return 2 * (options.max_context_bytes or math.inf)


def _fits(claim: _Claim, claims: list[_Claim], limit: float) -> bool:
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
