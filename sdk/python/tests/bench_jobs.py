"""Compares the CPU time of a worker that writes 20 answers at once with that for XADD of redis-py: make bench-python

It fails if a token is lost, or needs more than 1.25 times the CPU time. It needs the program redis-server.
"""

import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).with_name("public")))

import redis
from jobs import work

from mainstem import parts
from mainstem.blocking import Chats, Mainstem

from cluster import Cluster, free_address

ANSWERS, TOKENS_PER_SECOND, SECONDS, ROUNDS = 20, 20, 8, 3
TOKENS = TOKENS_PER_SECOND * SECONDS
RATIO_MAX = 1.25


def model(start: float) -> Iterator[str]:
    for i in range(TOKENS):
        time.sleep(max(start + i / TOKENS_PER_SECOND - time.monotonic(), 0))
        yield f" token {i}"


def measure(write: Callable[[str, Iterator[str]], object], count: Callable[[str], int]) -> float:
    """Returns the milliseconds of CPU time for a token."""
    names = [uuid.uuid4().hex for _ in range(ANSWERS)]
    start, cpu = time.monotonic(), time.process_time()
    with ThreadPoolExecutor(ANSWERS) as pool:
        list(pool.map(write, names, (model(start + i / ANSWERS / TOKENS_PER_SECOND) for i in range(ANSWERS))))
    cpu = time.process_time() - cpu
    assert [count(name) for name in names] == [TOKENS] * ANSWERS
    return cpu / ANSWERS / TOKENS * 1000


def compare(client: Mainstem, rival: redis.Redis) -> bool:
    chats = Chats(client)

    def write(name: str, tokens: Iterator[str]) -> None:
        work(chats, name, "q", lambda _: tokens)

    def add(name: str, tokens: Iterator[str]) -> None:
        for token in tokens:
            rival.xadd(name, {"text": token})

    def count(name: str) -> int:
        return parts.text_of(chats.history(name).messages[-1]).count("token")

    rounds = [(measure(write, count), measure(add, rival.xlen)) for _ in range(ROUNDS)]
    own, other = map(statistics.median, zip(*rounds, strict=True))
    print(f"A worker writes {ANSWERS} answers of {TOKENS_PER_SECOND} tokens per second. CPU time for each token:")
    print(f"  {own:.2f} ms with Mainstem, {other:.2f} ms with XADD of redis-py: {own / other:.2f} times")
    return own <= RATIO_MAX * other


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="mainstem-python-") as directory:
        cluster, (host, port) = Cluster(Path(directory)), free_address().split(":")
        command = ["redis-server", "--bind", host, "--port", port, "--save", "", "--dir", directory]
        server = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        try:
            cluster.start()
            with Mainstem(cluster.urls, token=cluster.api_key) as client:
                sys.exit(not compare(client, redis.Redis(host, int(port))))
        finally:
            cluster.kill()
            server.kill()
