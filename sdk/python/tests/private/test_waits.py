import asyncio

import pytest

from mainstem._tasks import is_set_within


@pytest.mark.parametrize("turns", range(4))
async def test_wait_keeps_a_cancellation_that_arrives_with_its_event(turns: int) -> None:
    """The loop of `Runs` would go on otherwise, and the client would never close."""
    event = asyncio.Event()
    waiting = asyncio.create_task(is_set_within(3600, event))
    await asyncio.sleep(0.01)
    event.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    was_running = waiting.cancel()
    await asyncio.wait([waiting])
    assert waiting.cancelled() == was_running
