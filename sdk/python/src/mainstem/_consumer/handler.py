"""What a handler receives, and where its errors go."""

import asyncio
import inspect
import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, cast

from .._tasks import keep
from ..errors import InvalidRequestError, RetryAfterError
from .failure import failure_of
from .pace import Pace
from .suspects import Suspects

_logger = logging.getLogger("mainstem.consumer")
_EPOCH = datetime.fromtimestamp(0, timezone.utc)


@dataclass
class MessageInfo:
    """The metadata that a handler receives with its message."""

    __slots__ = ("_appended_at", "_attempt", "_crashes", "index", "key", "stream", "up_to_date")

    stream: str
    """The name of the stream."""
    index: int
    """The index of the message in its stream."""
    key: str
    """An idempotency key that is stable across redeliveries and unique within the cluster.
    """
    up_to_date: bool
    """Whether this was the last message of the stream when the consumer read it."""

    @property
    def appended_at(self) -> datetime:
        """When the cluster stored the message, in UTC.
        Comparisons and `asdict` omit it, and a unit test can assign it.
        """
        value: Any = getattr(self, "_appended_at", None)
        return _EPOCH + timedelta(milliseconds=value) if isinstance(value, int) else cast(datetime, value)

    @appended_at.setter
    def appended_at(self, value: datetime) -> None:
        self._appended_at: datetime | int = value  # The worker stores Unix milliseconds, which is faster.

    @property
    def attempt(self) -> int:
        """The attempt number, starting at 1. Errors, delays, timeouts and expired leases count, across all workers.
        Comparisons and `asdict` omit it.
        """
        return getattr(self, "_attempt", 1)

    @attempt.setter
    def attempt(self, value: int) -> None:
        self._attempt = value

    @property
    def crashes(self) -> int:
        """How many earlier attempts ended with an expired lease, usually because the process died. Errors and
        timeouts do not count. A unit test can assign both this and `attempt`.
        """
        return getattr(self, "_crashes", 0)

    @crashes.setter
    def crashes(self, value: int) -> None:
        self._crashes = value


Handler = Callable[[Any, MessageInfo], object]
BatchHandler = Callable[[list[Any], list[MessageInfo]], object]
OnError = Callable[[BaseException, MessageInfo | None], object]


class BlockingHandler:
    """Marks a handler whose work continues when its task is cancelled."""


@dataclass
class Consumer:
    name: str
    handler: Handler
    concurrency: int
    on_error: OnError | None
    timeout: float | None
    is_shared: bool = False
    # Takes the calls with 2 to `call_size` messages.
    batch_handler: BatchHandler | None = None
    call_size: int = 1
    streams_per_call: int = 1
    suspects: Suspects = field(default_factory=Suspects)
    pace: Pace = field(default_factory=Pace)
    # The cluster's limit for retry delays.
    retry_after_ms_max: int = 0

    def __post_init__(self) -> None:
        if not (isinstance(self.name, str) and self.name and callable(self.handler)):
            raise InvalidRequestError("The name is no text, or the handler is no function. Check the arguments.")
        if not (isinstance(self.concurrency, int) and self.concurrency > 0):
            raise InvalidRequestError("concurrency is not a positive whole number. Pass 1 or more.")
        if not (self.timeout is None or (isinstance(self.timeout, int | float) and self.timeout > 0)):
            raise InvalidRequestError("timeout_seconds is not positive. Pass a time such as 60, or omit it.")

    @property
    def is_blocking(self) -> bool:
        return isinstance(self.batch_handler or self.handler, BlockingHandler)

    def report(self, error: BaseException, info: MessageInfo | None = None) -> None:
        """Passes an error to `on_error`, whose own failure must not end the consumer. A chosen delay is no error."""
        if isinstance(error, RetryAfterError) and error.seconds:
            return
        place = f" at message {info.index} of {info.stream}" if info else ""

        async def call(on_error: OnError) -> None:
            try:
                if inspect.isawaitable(result := on_error(error, info)):
                    await result
            except Exception:
                _logger.exception("on_error of the consumer %s has failed%s.", self.name, place)

        if self.on_error:
            keep(asyncio.create_task(call(self.on_error)))
        elif isinstance(error, RetryAfterError):
            text = " ".join(failure_of(error).text.split())
            _logger.error("The consumer %s has an error%s: %s", self.name, place, text)
        else:
            _logger.error("The consumer %s has an error%s.", self.name, place, exc_info=error)
