"""A consumer keeps up when its fetches are slow. The simulation runs in virtual time."""

import asyncio
import itertools
import json
import selectors
import time
from typing import Any
from unittest.mock import Mock

import pytest

from mainstem._connection import Request, Response
from mainstem._consumer.handler import Consumer
from mainstem._consumer.policy import consume_policy
from mainstem._consumer.scheduler import LEASES_MAX
from mainstem._consumer.worker import Worker

SECONDS, CONCURRENCY = 15, 16


class Clock(selectors.DefaultSelector):
    """Lets an event loop skip its waits."""

    now = 1000.0

    def select(self, timeout: float | None = None) -> Any:
        self.now += max(timeout or 0, 1e-6)
        return []


async def count_calls(call_seconds: float, fetch_seconds: float) -> int:
    """The backlog has endless streams of one message, so the prefetch alone determines the throughput."""
    calls, leases = itertools.count(), itertools.count()
    grant = {"index": 0, "next_index": 1, "attempt": 1, "key_prefix": "", "messages": [0]}

    async def handle(*_: object) -> None:
        next(calls)
        await asyncio.sleep(call_seconds)

    async def respond(request: Request) -> Response:
        await asyncio.sleep(fetch_seconds)
        granted = itertools.islice(leases, json.loads(request.body)["max_streams"])
        streams = [{**grant, "stream": str(lease), "lease": lease} for lease in granted]
        body = {"streams": streams, "revoked": [], "more": True, "lease_ttl_ms": 30_000, "waited_ms": 0}
        return Response("", 200, {}, json.dumps(body).encode())

    loop = asyncio.get_running_loop()
    connection = Mock(loop=loop, start=asyncio.create_task, request=respond)
    connection.cluster.silence.return_value = 15
    consumer = Consumer("c", handle, CONCURRENCY, None, None, True)
    worker = Worker(consumer, connection, consume_policy(consumer))
    loop.call_later(SECONDS, worker.stop)
    await worker.run()
    return next(calls)


@pytest.mark.parametrize("fetch_seconds", [0.1, 0.26, 0.4, 0.7, 1.5])
@pytest.mark.parametrize("call_seconds", [0.01, 0.1])
def test_consumer_keeps_up(monkeypatch: pytest.MonkeyPatch, call_seconds: float, fetch_seconds: float) -> None:
    clock = Clock()
    monkeypatch.setattr(time, "monotonic", lambda: clock.now)
    loop = asyncio.SelectorEventLoop(clock)
    try:
        calls = loop.run_until_complete(count_calls(call_seconds, fetch_seconds))
    finally:
        loop.close()
    # The limits are the slots, and the leases of one fetch.
    possible = SECONDS * min(CONCURRENCY / call_seconds, LEASES_MAX / fetch_seconds)
    assert calls >= possible / 5
