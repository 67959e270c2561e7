"""The conditions under which the middleware is tested: plain, with the rules of `cluster.RULES`, and with latency."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

import pytest
from yarl import URL

from mainstem import Mainstem

from cluster import Cluster, Node

ROUND_TRIP_SECONDS = 0.03

everywhere = pytest.mark.parametrize("environment", ["plain", "rules", "latency"], indirect=True)


@dataclass
class Environment:
    cluster: Cluster
    prefix: str
    # The addresses at which a worker reaches the nodes, in the order of `cluster.nodes`.
    urls: list[str]

    def connect(self, *nodes: Node, **options: Any) -> Mainstem:
        """Returns a new client for these nodes, by default for all."""
        urls = [self.urls[self.cluster.nodes.index(node)] for node in nodes] or self.urls
        return Mainstem(urls, **{"token": self.cluster.api_key, "retry_seconds": 120, **options})


@asynccontextmanager
async def environments_of(cluster: Cluster) -> AsyncIterator[dict[str, Environment]]:
    async with AsyncExitStack() as stack:
        far = [await stack.enter_async_context(_relay(URL(url))) for url in cluster.urls]
        yield {
            "plain": Environment(cluster, "answers/", cluster.urls),
            "rules": Environment(cluster, "ruled/", cluster.urls),
            "latency": Environment(cluster, "far/", far),
        }


@asynccontextmanager
async def _relay(node: URL) -> AsyncIterator[str]:
    """Returns a URL whose connections reach a node with half of the round trip in each direction."""
    tasks: list[asyncio.Task[None]] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            node_reader, node_writer = await asyncio.open_connection(node.host, node.port)
            await asyncio.gather(_copy_late(reader, node_writer), _copy_late(node_reader, writer))

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.append(asyncio.create_task(serve(reader, writer)))
        tasks[-1].add_done_callback(lambda _: writer.close())

    server = await asyncio.start_server(accept, "127.0.0.1", 0)
    try:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        server.close()
        # The clients have closed their connections, so each task ends.
        await asyncio.gather(*tasks)


async def _copy_late(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(1 << 20):
            await asyncio.sleep(ROUND_TRIP_SECONDS / 2)
            writer.write(data)
            await writer.drain()
    writer.close()
