"""Which run a server takes, and when."""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator
from typing import Any

import pytest
from test_answer import saying
from test_queue import closed_leases
from test_run_faults import failing, overloaded, renewals
from test_runs import NEVER, Site, site
from workers import eventually

from mainstem import ModelRun, Runs, parts

import times
from support import collect

__all__ = ["site"]
pytestmark = pytest.mark.usefixtures("errors")


class Fleet:
    """Each run waits until the test lets it end. The first letter of its question names its chat."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.calls: list[str] = []
        """The question and the attempt of each call."""
        self.ends: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    async def model(self, run: ModelRun) -> AsyncIterator[str]:
        question = parts.text_of(run.messages[-1])
        self.calls.append(f"{question}{run.attempt}")
        await self.ends[question].wait()
        yield "whole"

    async def start(self, **options: Any) -> Runs:
        self.client = self.site.connect(self.site.proxy.url)
        await (runs := self.site.server(self.model, self.client, **options)).start()
        return runs

    async def crash(self) -> None:
        self.site.servers.clear()
        await self.client.aclose()
        await self.site.expire()

    async def ask(self, runs: Runs, *questions: str, **options: Any) -> None:
        for question in questions:
            await self.site.servers[runs].answer(self.site.prefix + question[0], question, runs, **options)

    async def strand(self, question: str) -> None:
        """Leaves a started run without a server."""
        await (runs := self.site.server()).hand_over()
        await self.ask(runs, question)
        await runs.idle()

    async def called(self, count: int) -> str:
        await eventually(lambda: len(self.calls) >= count)
        return self.calls[count - 1][:-1]


@pytest.fixture
def fleet(site: Site) -> Fleet:
    times.change(heartbeat=900)
    return Fleet(site)


@pytest.mark.parametrize("ending", ["room", "hand-over"])
async def test_waiting_message_has_a_seat_only_from_its_turn_on(site: Site, fleet: Fleet, ending: str) -> None:
    await fleet.ask(site.server(fleet.model), "a")
    await fleet.called(1)
    runs, site.name = await fleet.start(max_runs=1), f"{site.prefix}a"
    site.ask(runs, "qa", overlap="wait")
    await eventually(site.has_waiting)
    await fleet.ask(runs, "b")
    await fleet.called(2)
    fleet.ends["a"].set()

    async def has_turn() -> bool:
        return not await site.has_waiting() and len(await site.leases()) == 2

    await eventually(has_turn)
    assert fleet.calls == ["a1", "b1"]
    if ending == "room":
        fleet.ends["b"].set()
        assert await fleet.called(3) == "qa"
    else:
        leaving = asyncio.create_task(runs.hand_over())
        await closed_leases(site)
        fleet.ends["b"].set()
        await leaving
        assert fleet.calls == ["a1", "b1"]


async def test_full_server_keeps_a_started_run_and_takes_it_first(site: Site, fleet: Fleet) -> None:
    times.change(backlog=0.1)
    await fleet.ask(await fleet.start(max_runs=1), "a", "b")
    await fleet.strand("c")
    await eventually(lambda: len(renewals(site)) > 1)
    for count in 1, 2, 3:
        fleet.ends[await fleet.called(count)].set()
    assert (fleet.calls, set(renewals(site))) == (["a1", "c2", "b1"], {"c"})


async def test_full_server_removes_a_stopped_run(site: Site, fleet: Fleet) -> None:
    times.change(backlog=0.1)
    await fleet.ask(await fleet.start(max_runs=1), "a", "b")
    [lease] = await closed_leases(site)
    assert lease.ttl_seconds == 2 * NEVER + 86_400
    await site.chats.stop(f"{site.prefix}b")
    await closed_leases(site, 0)


async def test_stopped_run_does_not_stay_for_its_pause(site: Site) -> None:
    times.change(backlog=0.1)
    await site.ask(runs := site.server(failing(site, "<b", overloaded(1000)), model_retry_seconds=NEVER))
    await runs.idle()
    await runs.start()
    await site.chats.stop(site.name)
    assert ((await site.settled())[1], site.starts) == (["stopped"], [])


@pytest.mark.parametrize("is_long", [False, True])
async def test_runs_take_turns_after_their_third_crash_but_not_for_long(
    site: Site, fleet: Fleet, is_long: bool
) -> None:
    if is_long:
        times.change(backlog=0.2)
    await fleet.ask(await fleet.start(), "a", "b")
    for count in 2, 4, 6:
        await fleet.called(count)
        await fleet.crash()
        assert renewals(site) == []
        await fleet.start()
    first = await fleet.called(7)
    if not is_long:
        await eventually(lambda: renewals(site) or fleet.calls[7:])
        assert len(fleet.calls) == 7
        fleet.ends[first].set()
    assert await fleet.called(8) != first


async def test_run_is_not_blamed_for_a_crash_beside_a_first_attempt(site: Site, fleet: Fleet) -> None:
    await fleet.strand("c")
    runs = await fleet.start(max_attempts=2)
    await fleet.called(1)
    assert not any("shared" in lease.labels for lease in await collect(site.client.list(site.folder)))
    await fleet.ask(runs, "x")
    await fleet.called(2)
    await fleet.crash()
    await site.server(saying("a"), max_attempts=2).start()
    assert await site.settled() == (["c", "a"], [])
