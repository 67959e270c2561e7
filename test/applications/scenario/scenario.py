"""Reports the results of an application to its test. scenario.mjs explains the functions."""

import asyncio
import json
import os
import re
from collections.abc import Callable

import httpx


def check(name: str, got: object, want: object) -> None:
    print(json.dumps({"check": name, "got": got, "want": want}), flush=True)


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.05)


async def node_comes_to_rest() -> bool:
    async with httpx.AsyncClient(base_url=os.environ["DS_URL"], timeout=None, trust_env=False) as node:
        for _ in range(4):
            counts: list[float] = []
            while len(counts) <= 20:
                metrics = (await node.get("/metrics")).text
                counts.append(sum(map(float, re.findall(r"^mainstem_http_requests_total.* (\S+)$", metrics, re.M))))
                await asyncio.sleep(0.1)
            if counts[0] > 0 and counts[-1] - counts[0] < 10:
                return True
    return False
