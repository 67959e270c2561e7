"""The thread of a blocking client."""

import asyncio
import gc
import threading
from collections.abc import AsyncGenerator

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
