"""Everything in which exclusive, shared and webhook workers differ."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from math import inf
from typing import NamedTuple

from .. import _times
from .handler import Consumer


class StopCondition(NamedTuple):
    is_busy: bool
    is_hung: bool
    is_denied: bool


@dataclass(frozen=True)
class Policy:
    is_exclusive: bool
    # A batch gives its stream back after this time, even if no other stream is waiting.
    slice_seconds: float
    # A batch that ends early first finishes its current append.
    finishes_appends: bool
    # A call that outlasts its lease is not cancelled, and still blocks its stream, its slot and the worker's return.
    awaits_strays: bool
    # Reports whether a stopping worker lets its successor start.
    may_hand_over: Callable[[StopCondition], bool]
    # The worker waits for more work, and for the end of an outage.
    is_persistent: bool = True
    token: str = ""


def consume_policy(consumer: Consumer) -> Policy:
    if consumer.is_shared:
        return Policy(
            is_exclusive=False,
            slice_seconds=_times.SHARED_SLICE_SECONDS,
            finishes_appends=False,
            awaits_strays=False,
            may_hand_over=lambda _: True,
        )
    return Policy(
        is_exclusive=True,
        slice_seconds=inf,
        finishes_appends=True,
        awaits_strays=consumer.timeout is None,
        may_hand_over=lambda worker: not worker.is_busy or (worker.is_hung and consumer.concurrency > 1),
    )


def webhook_policy(consumer: Consumer, token: str) -> Policy:
    # After a denied read, ending the wake would cause the next one at once.
    return replace(
        consume_policy(consumer), token=token, is_persistent=False, may_hand_over=lambda worker: not worker.is_denied
    )
