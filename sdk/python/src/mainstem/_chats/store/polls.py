"""The requests of tabs that wait for a change.

The nodes see the application as one client, so they cannot keep one user from taking all its live reads. Here, equal
polls share one read, and each prefix has a share of live reads. The tabs that read a running answer count too. A prefix
can be a whole team, so it borrows further reads, and gives them back when a node lacks room.
"""

import asyncio
import time
import weakref
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Hashable, Iterator
from contextlib import ExitStack, aclosing, contextmanager, suppress
from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar

from ... import _times
from ..._client import Mainstem
from ..._connection import Cluster, Connection
from ..._reader import Batch
from ..._tasks import unless
from ..format.options import Options

T = TypeVar("T")
# None means that the prefix has no live read left.
_Place = Literal["own", "borrowed"] | None

_SHARE = 32


@dataclass(frozen=True)
class Watch(Generic[T]):
    """What a poll waits for."""

    prefix: str
    # Polls with the same key wait for the same change.
    key: Hashable
    # Waits with a live read.
    follow: Callable[[], Awaitable[T | None]]
    # Looks once, without a live read. It returns None if nothing has changed.
    check: Callable[[], Awaitable[T | None]]


@dataclass
class _Shared:
    task: asyncio.Task[Any]
    requests: int = 0


class Polls:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._shared: dict[Hashable, _Shared] = {}
        self._live_reads: Counter[str] = Counter()
        self._first_prefix: str | None = None
        self._has_several_prefixes = False

    @staticmethod
    def of(mainstem: Mainstem) -> "Polls":
        """Each client has its own in each event loop, because another one can have other rights."""
        return _of_connections.setdefault(mainstem._connection, Polls(mainstem._cluster))

    async def wait(self, watch: Watch[T], options: Options, seconds: float) -> T | None:
        """Returns the change, or None after the time."""
        with suppress(asyncio.TimeoutError):
            return await asyncio.wait_for(self.share(watch.key, lambda: self._watch(watch, options)), seconds)
        return None

    async def read(
        self, prefix: str, options: Options, source: Callable[[str | None], AsyncGenerator[Batch, None]]
    ) -> AsyncGenerator[Batch, None]:
        """Follows a stream, and only checks it while the prefix has no live read left.

        `source` gets the offset, which is None at first. It must hold no live read until it has reached the end.
        """
        offset = None
        while True:
            with ExitStack() as stack:
                async with aclosing(source(offset)) as batches:
                    place: _Place = None
                    while batch := await self._while_kept(place, anext(batches, None)):
                        offset = batch.offset
                        yield batch
                        if batch.closed:
                            return
                        if batch.up_to_date:
                            # A busy answer never waits for the interval of `_while_kept`.
                            stack.close()
                            if not (place := stack.enter_context(self._live_read(prefix, options))):
                                break
            await asyncio.sleep(_times.CHECK_SECONDS)

    async def share(self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Calls `work`, or takes the result of the call that is doing the same. The work ends with its last request."""
        shared = self._shared.get(key)
        if not shared or shared.task.done():
            shared = self._shared[key] = _Shared(asyncio.create_task(work()))
        shared.requests += 1
        try:
            await asyncio.wait([shared.task])
            result: T = shared.task.result()
            return result
        finally:
            shared.requests -= 1
            if not shared.requests:
                if self._shared.get(key) is shared:
                    del self._shared[key]
                shared.task.add_done_callback(lambda task: task.cancelled() or task.exception())
                if shared.task.cancel():
                    await asyncio.wait([shared.task])

    async def _watch(self, watch: Watch[T], options: Options) -> T | None:
        while True:
            with self._live_read(watch.prefix, options) as place:
                change = await self._while_kept(place, watch.follow() if place else watch.check())
            if change is not None:
                return change
            await asyncio.sleep(_times.CHECK_SECONDS)

    async def _while_kept(self, place: _Place, work: Awaitable[T]) -> T | None:
        return await (unless(self._is_crowded, _times.CHECK_SECONDS, work) if place == "borrowed" else work)

    # If all users share one prefix, a limit would protect none of them.
    def _is_crowded(self) -> bool:
        return self._has_several_prefixes and time.monotonic() - self._cluster.full_at < _times.CROWDED_SECONDS

    @contextmanager
    def _live_read(self, prefix: str, options: Options) -> Iterator[_Place]:
        self._first_prefix = prefix if self._first_prefix is None else self._first_prefix
        self._has_several_prefixes |= prefix != self._first_prefix
        if self._live_reads[prefix] >= (options.max_live_reads or _SHARE):
            yield None if options.max_live_reads or self._is_crowded() else "borrowed"
            return
        self._live_reads[prefix] += 1
        try:
            yield "own"
        finally:
            self._live_reads[prefix] -= 1
            if not self._live_reads[prefix]:
                del self._live_reads[prefix]


_of_connections: weakref.WeakKeyDictionary[Connection, Polls] = weakref.WeakKeyDictionary()
