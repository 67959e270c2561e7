"""The Python part of make bench-long. It opens the chats of long-answers.bench.ts, and prints the CPU times as JSON.

The arguments are the URL of a node, the number of rounds, and the number of steps of each chat.
"""

import asyncio
import json
import os
import sys
import time

from mainstem import Chats, Mainstem


async def cpu_ms_of(chats: Chats, steps: int) -> float:
    count, start = 2000 // steps, time.process_time()
    for _ in range(count):
        history = await chats.history(f"long/{steps}")
        assert len(history.messages[1]["parts"]) == 3 * steps
    return (time.process_time() - start) * 1000 / count


async def main(url: str, rounds: str, *sizes: str) -> None:
    async with Mainstem(url, token=os.environ["DS_TOKEN"]) as client:
        chats = Chats(client)
        samples = [[await cpu_ms_of(chats, int(steps)) for steps in sizes] for _ in range(int(rounds) + 1)]
    print(json.dumps(samples[1:]))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
