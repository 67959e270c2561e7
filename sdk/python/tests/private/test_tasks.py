"""The tasks and the thread behind a writer and a blocking client."""

import asyncio
import gc

import pytest
from aiohttp import web
from test_blocking import client

from mainstem import (
    InvalidRequestError,
    blocking,
)

import times
from cluster import Cluster
from support import LEASE, WILL, Connect, Proxy, until

__all__ = ["client"]


@pytest.mark.parametrize("is_claim", [False, True])
async def test_closes_a_full_stream_without_the_will_unless_it_has_only_claimed_it(
    connect: Connect, proxy: Proxy, name: str, is_claim: bool
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=413) if await request.read() else await proxy.forward(request)

    proxy.handle = handle
    with pytest.raises(InvalidRequestError, match="413"):
        async with connect(proxy.url).writer(name, will=WILL, lease_seconds=0) as writer:
            await (writer.claim if is_claim else writer.write)("a")
    await asyncio.wait([writer._closing])
    assert (await connect().info(name)).closed != is_claim


async def test_a_forgotten_writer_ends_its_heartbeats(client: blocking.Mainstem, name: str) -> None:
    renewing = client.writer(name, **LEASE)._writer._renewing
    await until(lambda: (gc.collect(), renewing.cancelled())[1])


def test_a_callback_cannot_block_the_thread_of_the_client(client: blocking.Mainstem, name: str) -> None:
    async def callback() -> None:
        client.info(name)

    assert "Use another thread" in str(client._thread.start(callback()).exception(90))


def test_a_busy_client_keeps_the_order_of_the_values_that_it_collects(
    cluster: Cluster, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("mainstem._sharing.Sharing.is_active", lambda _: True)
    times.change(defer=900)
    monkeypatch.setattr("mainstem._writer.BACKLOG_BYTES_MAX", 2000)
    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        assert client.writer(name, lease_seconds=200).pipe(range(50)) == "complete"
        assert list(client.messages(name)) == list(range(50))
