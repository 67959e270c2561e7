"""Measures the CPU time of one process that writes 500 answers of 20 tokens per second: make bench-python

It fails if the process needs a whole core, if a token is lost, or if the writers fall behind their models. It also
fails if the middleware delays the first token by more than two round trips and 25 ms, with 30 ms to the nodes.
"""

import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

sys.path.append(str(Path(__file__).with_name("public")))

import aiohttp
from asgi.environments import environments_of
from asgi.workers import Model, User, Worker, chat_app

from mainstem import Mainstem
from mainstem.asgi import Resumable

from cluster import Cluster

ANSWERS, TOKENS_PER_SECOND, SECONDS = 500, 20, 15
TOKENS = TOKENS_PER_SECOND * SECONDS
WATCHED = 5
ROUNDS = 21


async def model(start: float) -> AsyncIterator[dict[str, object]]:
    for i in range(TOKENS):
        due = start + i / TOKENS_PER_SECOND
        await asyncio.sleep(due - time.monotonic())
        yield {"type": "text-delta", "id": i, "delta": " token", "due": due}


async def answer(client: Mainstem, i: int, start: float) -> None:
    async with client.writer(f"answers/{i}", will={"error": "incomplete"}) as writer:
        await writer.pipe(model(start + i / ANSWERS))


async def delays(client: Mainstem, name: str) -> list[float]:
    while not await client.info(name):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    return [time.monotonic() - message["due"] async for message in client.messages(name)]


async def measure(cluster: Cluster) -> bool:
    async with Mainstem(cluster.urls, token=cluster.api_key) as client:
        start, cpu = time.monotonic() + 1, time.process_time()
        readers = asyncio.gather(*(delays(client, f"answers/{i}") for i in range(0, ANSWERS, ANSWERS // WATCHED)))
        await asyncio.gather(*(answer(client, i, start) for i in range(ANSWERS)))
        cpu, elapsed = time.process_time() - cpu, time.monotonic() - start
        percentiles = statistics.quantiles([delay for reader in await readers for delay in reader], n=100)
        for i in range(ANSWERS):
            ids = [message["id"] async for message in client.messages(f"answers/{i}")]
            assert ids == list(range(TOKENS)), f"answers/{i} has the tokens {ids}"
    # The CPU time includes the models, the creations and the readers, but counts only for the duration of an answer.
    cores = cpu / SECONDS
    print(f"Python writes {ANSWERS} answers of {TOKENS_PER_SECOND} tokens per second to three nodes:")
    print(f"  {cores:.2f} cores, {cpu / ANSWERS / TOKENS * 1e6:.0f} µs of CPU time for each token")
    print(f"  from the model to a reader: p50 {percentiles[49] * 1000:.0f} ms, p99 {percentiles[98] * 1000:.0f} ms")
    print(f"  the last answer was closed {elapsed - SECONDS - 1:.2f} s after its end")
    return cores < 1 and elapsed < SECONDS + 3


async def measure_first_token(cluster: Cluster) -> bool:
    app = chat_app(Model(allowed=10))
    async with environments_of(cluster) as environments, environments["latency"].connect() as far:
        workers = [Worker(app), Worker(Resumable(app, mainstem=far, paths=["/chat"], owner=lambda _: "bench"))]
        times: list[list[float]] = [[], []]
        async with aiohttp.ClientSession() as session:
            for _ in range(ROUNDS):
                for worker, its_times in zip(workers, times, strict=True):
                    start = time.monotonic()
                    asked = await (await User(session).ask(worker.url)).until(0)
                    its_times.append((time.monotonic() - start) * 1000)
                    await asked.to_end()
        for worker in workers:
            worker.should_exit = True
            await worker.task
    alone, wrapped = map(statistics.median, times)
    print(f"The first token with 30 ms to the nodes: {alone:.1f} ms alone, {wrapped:.1f} ms with the middleware")
    return wrapped - alone <= 2 * 30 + 25


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="mainstem-python-") as directory:
        cluster = Cluster(Path(directory))
        try:
            cluster.start()
            sys.exit(not all([asyncio.run(measure_first_token(cluster)), asyncio.run(measure(cluster))]))
        finally:
            cluster.kill()
