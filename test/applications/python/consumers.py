"""A billing service. Consumers book each charge, and an operator repairs their mistakes."""

import asyncio
import os
import re
import subprocess
import threading
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from scenario import check, until

from mainstem import Mainstem, MainstemError, MessageInfo, RetryAfterError, blocking

URLS, TOKEN = os.environ["DS_URL"].split(","), os.environ["DS_TOKEN"]
CUSTOMERS = range(40)


class Worker:
    """Consumes the streams in teams/NAME with its own client."""

    def __init__(self, name: str, book: Callable[[str], Awaitable[None]] | None = None, **options: Any) -> None:
        self.book, self.stop = book, asyncio.Event()
        self.booked: list[tuple[str, MessageInfo]] = []
        self.task = asyncio.create_task(self.run(name, options))

    async def run(self, name: str, options: dict[str, Any]) -> None:
        async with Mainstem(URLS, token=TOKEN) as client:
            await client.consume(name, f"teams/{name}/*", self.handle, stop=self.stop, **options)

    async def handle(self, charge: str, info: MessageInfo) -> None:
        if self.book:
            await self.book(charge)
        self.booked.append((charge, info))

    async def stop_after(self, count: int) -> list[str]:
        await until(lambda: len(self.booked) >= count or self.task.done())
        self.stop.set()
        await self.task
        return [charge for charge, _ in self.booked]


def operate(*arguments: str) -> None:
    token = Path("node/admin-token").read_text().strip()
    subprocess.check_output(["mainstem", *arguments], env=os.environ | {"DS_TOKEN": token})


# The scenario


async def backlog(client: Mainstem) -> None:
    for customer in CUSTOMERS:
        await client.append_all(f"teams/backlog/{customer}", ["a", "b"], create=True)
        await client.append(f"teams/backlog/{customer}", "c")
    running = most = 0

    async def book(_: str) -> None:
        nonlocal running, most
        running += 1
        most = max(most, running)
        await until(lambda: most >= 16)
        await asyncio.sleep(0.01)
        running -= 1

    worker = Worker("backlog", book)
    await worker.stop_after(120)
    seen: dict[str, list[str]] = {}
    for charge, info in worker.booked:
        seen.setdefault(info.stream, []).append(f"{info.index} {charge} {info.up_to_date}")
    check("a backlog arrives in order", list(seen.values()), [["0 a False", "1 b False", "2 c True"]] * 40)
    check("16 streams are handled at once", most, 16)
    keys = {info.key for _, info in worker.booked if re.fullmatch(f"{info.stream}:[^:]+:{info.index}", info.key)}
    check("each message has its own key, with its stream and index", len(keys), 120)

    operate("subscription", "rewind", "backlog", "--all")
    worker = Worker("backlog")
    await worker.stop_after(120)
    check("a rewind repeats each key", sorted(info.key for _, info in worker.booked), sorted(keys))

    await client.append("teams/backlog/7", "new")
    check("a restart continues at the cursors", await Worker("backlog", start="now").stop_after(1), ["new"])
    (error,) = await asyncio.gather(Worker("backlog", wake_on="close").task, return_exceptions=True)
    check("another wake_on is refused", isinstance(error, MainstemError), True)


async def failures(client: Mainstem) -> None:
    failed: list[str] = []

    async def book(charge: str) -> None:
        if charge == "invalid" or (charge == "declined" and (len(failed) < 2 or len(worker.booked) < 2)):
            raise ValueError(charge)

    await client.append_all("teams/retry/ada", ["a", "declined", "c"], create=True)
    worker = Worker("retry", book, on_error=lambda error, info: info and failed.append(f"{error} {info.key}"))
    await until(lambda: failed)
    await client.append("teams/retry/bob", "other", create=True)
    check("a failure pauses only its stream", await worker.stop_after(4), ["a", "other", "declined", "c"])
    check("a retry has the same key", failed[:2], [f"declined {worker.booked[2][1].key}"] * 2)

    await client.append_all("teams/retry/ada", ["invalid", "same append"])
    await client.append("teams/retry/ada", "valid")
    has_failed = asyncio.Event()
    worker = Worker("retry", book, on_error=lambda *_: has_failed.set())
    await has_failed.wait()
    operate("subscription", "skip", "retry", "teams/retry/ada")
    check("an operator skips one message", await worker.stop_after(2), ["same append", "valid"])


async def deploy(client: Mainstem) -> None:
    has_begun, may_finish = asyncio.Event(), asyncio.Event()

    async def book(charge: str) -> None:
        if charge == "slow":
            has_begun.set()
            await may_finish.wait()

    # The lease outlasts the test, so only a clean stop lets the second worker take over.
    await client.append_all("teams/deploy/slow", ["slow", "rest"], create=True)
    first = Worker("deploy", book, lease_seconds=600)
    await has_begun.wait()
    second = Worker("deploy")
    for customer in CUSTOMERS:
        await client.append(f"teams/deploy/{customer}", "quick", create=True)
        await asyncio.sleep(0.05)
    await until(lambda: len(first.booked + second.booked) >= 40)
    check("one worker works at a time, also beside a slow stream", [len(first.booked), len(second.booked)], [40, 0])
    first.task.cancel()
    await client.append("teams/deploy/slow", "next")
    may_finish.set()
    await asyncio.wait([first.task])
    check("a cancellation finishes the current append", [charge for charge, _ in first.booked[40:]], ["slow", "rest"])
    check("the standby takes over, and repeats nothing", await second.stop_after(1), ["next"])


async def options(client: Mainstem) -> None:
    await client.append("teams/news/ada", "old", create=True)
    worker = Worker("news", start="now")
    while not worker.booked:
        await client.append("teams/news/ada", "new")
    check("a new consumer can omit stored messages", (await worker.stop_after(1))[0], "new")

    await client.append("teams/months/open", "early", create=True)
    await client.append_all("teams/months/past", ["a", "b"], create=True)
    worker = Worker("months", wake_on="close")
    await client.stop("teams/months/past")
    check("only a closed month is billed", await worker.stop_after(2), ["a", "b"])


async def sharing(client: Mainstem) -> None:
    streams = [f"teams/sellers/{seller}" for seller in range(6)]
    indexes = [await client.append(stream, n, id=f"payout-{n}", create=True) for stream in streams for n in "aab"]
    check("a repeated request stores nothing", indexes, [0, None, 1] * 6)
    busy: set[int] = set()

    def start(number: int) -> Worker:
        async def book(_: str) -> None:
            busy.add(number)
            await until(lambda: len(busy) == 2)

        return Worker("sellers", book, shared=True, concurrency=2)

    first, second = start(1), start(2)
    await until(lambda: len(first.booked + second.booked) >= 12)
    booked = await first.stop_after(0) + await second.stop_after(0)
    check("two shared workers book each charge once", sorted(booked), ["a"] * 6 + ["b"] * 6)


async def attempts(client: Mainstem) -> None:
    calls: list[str] = []

    async def book(charge: str) -> None:
        calls.append(charge)
        if len(calls) == 1:
            raise RetryAfterError(1)
        if len(calls) == 2:
            try:
                await asyncio.Event().wait()
            finally:
                calls.append("cancelled")

    await client.append_all("teams/bank/ada", ["a", "b"], create=True)
    worker = Worker("bank", book, shared=True, timeout_seconds=2, on_error=lambda *_: None)
    await worker.stop_after(2)
    check("a timeout cancels the call", calls, ["a", "a", "cancelled", "a", "b"])
    counts = [[info.attempt, info.crashes] for _, info in worker.booked]
    check("a chosen delay and a timeout are attempts, not crashes", counts, [[3, 0], [1, 0]])


async def archive(client: Mainstem) -> None:
    stop = asyncio.Event()
    batches: list[list[int]] = []

    async def insert_all(charges: list[int], infos: list[MessageInfo]) -> None:
        batches.append(list(charges))
        if infos[-1].up_to_date:
            stop.set()

    await client.append_all("teams/archive/ada", [1, 2, 3, 4], create=True)
    await client.consume_batches("archive", "teams/archive/*", insert_all, batch_size=2, shared=True, stop=stop)
    check("batches have all charges", batches, [[1, 2], [3, 4]])


def audit() -> None:
    stop, both = threading.Event(), threading.Barrier(2)
    seen: dict[str, list[str]] = {}

    def note(charge: str, info: MessageInfo) -> None:
        if info.index == 0:
            both.wait()
        stop.set()
        seen.setdefault(info.stream, []).append(charge)

    blocking.Mainstem(URLS, token=TOKEN).consume("audit", "teams/months/*", note, stop=stop)
    check(
        "the blocking client uses threads, and stops after the append", sorted(seen.values()), [["a", "b"], ["early"]]
    )


async def main() -> None:
    async with Mainstem(URLS, token=TOKEN) as client:
        for scenario in backlog, failures, deploy, options, sharing, attempts, archive:
            await scenario(client)


asyncio.run(main())
audit()
