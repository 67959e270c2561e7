"""A payout service, written for 0.6.0. Each request has an ID, and shared workers send it to a bank."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from typing import Any

from scenario import check, until

from mainstem import Mainstem, MessageInfo

URLS, TOKEN = os.environ["DS_URL"].split(","), os.environ["DS_TOKEN"]
Handler = Callable[[int, MessageInfo], Awaitable[None]]


async def work(name: str, is_done: Callable[[], object], pay: Handler, **options: Any) -> None:
    """Runs a shared worker for the streams in teams/NAME until a condition holds."""
    stop = asyncio.Event()
    async with Mainstem(URLS, token=TOKEN) as client:
        task = asyncio.create_task(client.consume(name, f"teams/{name}/*", pay, stop=stop, shared=True, **options))
        await until(lambda: is_done() or task.done())
        stop.set()
        await task


async def sharing(client: Mainstem) -> None:
    paid: dict[str, list[int]] = {f"teams/sellers/{seller}": [] for seller in range(6)}
    busy: set[int] = set()
    indexes = [await client.append(stream, n, id=f"payout-{n}", create=True) for stream in paid for n in (5, 5, 7)]
    check("a repeated request stores nothing", indexes, [0, None, 1] * 6)

    async def worker(number: int) -> None:
        async def pay(amount: int, info: MessageInfo) -> None:
            busy.add(number)
            await until(lambda: len(busy) == 2)
            paid[info.stream].append(amount)

        await work("sellers", lambda: sum(map(len, paid.values())) >= 12, pay, concurrency=2)

    await asyncio.gather(worker(1), worker(2))
    check("two workers share the sellers, and keep each in order", list(paid.values()), [[5, 7]] * 6)


async def failures(client: Mainstem) -> None:
    calls: list[str] = []

    async def pay(amount: int, info: MessageInfo) -> None:
        calls.append(f"{amount} {info.attempt}")
        if (amount, info.attempt) == (5, 1):
            raise ConnectionError("The bank is down.")
        if (amount, info.attempt) == (5, 2):
            try:
                await asyncio.Event().wait()
            finally:
                calls.append("cancelled")

    await client.append_all("teams/bank/ada", [5, 7], create=True)
    await work("bank", lambda: len(calls) >= 5, pay, timeout_seconds=2)
    check("an error and a timeout count as attempts", calls, ["5 1", "5 2", "cancelled", "5 3", "7 1"])


async def main() -> None:
    async with Mainstem(URLS, token=TOKEN) as client:
        await sharing(client)
        await failures(client)


asyncio.run(main())
