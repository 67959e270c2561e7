"""The turns of a consumer's batches, against scripted responses."""

import asyncio
import json
import time
from unittest.mock import Mock

import pytest

from mainstem import _times
from mainstem._connection import Request, Response
from mainstem._consumer.handler import Consumer, MessageInfo
from mainstem._consumer.policy import consume_policy
from mainstem._consumer.worker import Worker


@pytest.fixture(autouse=True)
def short_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_times, "CONSUMER_SECONDS", 0.001)
    monkeypatch.setattr(_times, "ACK_SECONDS", 0.001)


async def calls_of(names: str, *, more: bool, shared: bool) -> list[str]:
    """Consumes streams of two appends with three messages each. Each call blocks for longer than a turn."""
    calls: list[str] = []
    grant = {"index": 0, "next_index": 6, "attempt": 1, "key_prefix": "", "messages": [0] * 6}
    grants = [{**grant, "stream": name, "lease": lease} for lease, name in enumerate(names)]

    def handle(_: object, info: MessageInfo) -> None:
        calls.append(info.stream)
        time.sleep(0.005)

    async def respond(request: Request) -> Response:
        if not request.body:
            return Response("", 200, {}, b'[{"index":0,"messages":3},{"index":3,"messages":3}]')
        fetch = json.loads(request.body)
        if any("keep" not in ack for ack in fetch["acks"]):
            worker.stop()
        streams = grants if fetch["seq"] == 1 else []
        body = {"streams": streams, "revoked": [], "more": more, "lease_ttl_ms": 600_000, "waited_ms": 0}
        return Response("", 200, {}, json.dumps(body).encode())

    connection = Mock(loop=asyncio.get_running_loop(), start=asyncio.create_task, request=respond)
    connection.cluster.silence.return_value = 100
    consumer = Consumer("c", handle, 16, None, None, shared)
    worker = Worker(consumer, connection, consume_policy(consumer))
    await worker.run()
    return calls


async def test_batches_take_turns_if_the_handler_never_yields() -> None:
    calls = await calls_of("abc", more=False, shared=True)
    assert set(calls[:6]) == set("abc")


@pytest.mark.parametrize(("shared", "count"), [(False, 3), (True, 1)])
async def test_a_turn_ends_within_an_append_only_if_shared(shared: bool, count: int) -> None:
    assert len(await calls_of("a", more=True, shared=shared)) == count
