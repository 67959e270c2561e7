"""Reports the results of an application to its test. scenario.mjs explains the functions."""

import asyncio
import json
from collections.abc import Callable


def check(name: str, got: object, want: object) -> None:
    print(json.dumps({"check": name, "got": got, "want": want}), flush=True)


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.05)
