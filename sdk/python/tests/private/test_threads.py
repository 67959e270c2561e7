"""The thread of a blocking client."""

import asyncio
import gc
import threading
from collections.abc import AsyncGenerator
from functools import partial

import pytest

from mainstem import Mainstem
from mainstem._threads import LoopThread


def test_abandoned_iterator_in_a_cycle_closes_its_source(caplog: pytest.LogCaptureFixture) -> None:
    thread, closed = LoopThread(Mainstem("http://127.0.0.1:1")), threading.Event()

    async def source() -> AsyncGenerator[int, None]:
        try:
            yield 1
        finally:
            closed.set()

    try:
        values = thread.iterate(source())
        assert next(values) == 1
        thread.run(asyncio.sleep(0))  # The task now waits until the next value is wanted.
        cycle: list[object] = [values]
        cycle.append(cycle)
        del values, cycle
        gc.collect()
        assert closed.wait(60)
    finally:
        thread.stop()
    assert "destroyed" not in caplog.text


def test_deferred_functions_do_not_overtake_submitted_ones() -> None:
    thread, is_queued, called = LoopThread(Mainstem("http://127.0.0.1:1")), threading.Event(), []
    try:
        thread.submit(is_queued.wait)
        for number, queue in enumerate([thread.defer, thread.defer, thread.submit, thread.defer]):
            queue(partial(called.append, number))
        is_queued.set()
        thread.run(asyncio.sleep(0))
    finally:
        thread.stop()
    assert called == [0, 1, 2, 3]
