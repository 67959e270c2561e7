"""Runs that their first server only reserves: `max_runs`, and `job` with `take`. See also test_celery_runs.py."""

import asyncio
import logging
import signal
from collections.abc import AsyncIterator
from typing import Any

import pytest
from test_answer import saying, text_in
from test_runs import WHOLE, Site, site
from workers import eventually

from mainstem import InvalidRequestError, ModelRun, Runs, parts

import times

__all__ = ["site"]
pytestmark = pytest.mark.usefixtures("errors")


async def closed_leases(site: Site, count: int = 1) -> list[Any]:
    streams: list[Any] = []

    async def are_there() -> bool:
        streams[:] = [stream async for stream in site.client.list(site.folder) if stream.closed]
        return len(streams) == count

    await eventually(are_there)
    return streams


@pytest.mark.parametrize("fields", [None, {}], ids=["hook", "useChat"])
async def test_reservation_is_no_attempt(site: Site, fields: Any) -> None:
    asked = site.ask(site.server(max_runs=0), fields=fields, data=[1])
    [lease] = await closed_leases(site)
    assert (lease.name[-4:], lease.labels["take_within"], site.agent.runs) == (".new", "120", [])
    await site.server(max_attempts=1).start()
    assert (await site.settled(), text_in((await asked).body), site.starts) == (WHOLE, "<a><b>end", [])
    assert [(run.attempt, run.data) for run in site.agent.runs] == [(1, [1])]
    head, attempt, *_ = await site.records(asked.headers["mainstem-answer"])
    assert (head["job"]["reserved"], attempt) == (True, {"mainstem": "attempt", "number": 1, "kept": 0})


async def test_reservation_does_not_count_as_an_attempt_without_a_step(site: Site) -> None:
    site.agent.pause_at("before a")
    site.ask(site.server(max_runs=0))
    await (old := site.server()).start()
    await site.agent.reaches("before a")
    await old.hand_over(grace_seconds=0)
    await site.server(max_attempts=2).start()
    assert (await site.settled(), [start.attempt for start in site.starts]) == (WHOLE, [2])


async def test_full_server_takes_the_oldest_run_when_it_has_room(site: Site) -> None:
    gate, steps = asyncio.Event(), []

    async def model(run: ModelRun) -> AsyncIterator[str]:
        steps.append(text := parts.text_of(run.messages[-1]))
        await gate.wait()
        yield text
        steps.append(text)

    await (runs := site.server(model, max_runs=1)).start()
    calls = []
    for number in range(5):
        site.name = f"{site.prefix}{number}"
        calls.append(site.ask(runs, f"q{number}"))
        await eventually(lambda: calls[-1].status)
    await closed_leases(site, 4)
    gate.set()
    assert [text_in((await call).body) for call in calls] == [f"q{number}" for number in range(5)]
    assert steps == [f"q{number}" for number in range(5) for _ in range(2)]


async def test_second_task_does_nothing_and_a_cancellation_hands_over(site: Site) -> None:
    names: list[str] = []
    gate, runs = site.agent.pause_at("in a"), site.server(job=names.append)
    site.ask(runs)
    await eventually(lambda: names)
    tasks = [asyncio.create_task(runs.take(names[0])) for _ in range(3)]
    await site.agent.reaches("in a")
    await eventually(lambda: sum(task.done() for task in tasks) == 2)
    [winner] = [task for task in tasks if task.cancel()]
    # The cancellation passes through a few tasks, and waits for no request.
    for _ in range(10):
        await asyncio.sleep(0)
    gate.set()
    await asyncio.wait([winner])
    [lease] = [stream async for stream in site.client.list(site.folder)]
    assert (lease.name[-2:], lease.close_reason, site.agent.effects, len(names)) == (".1", "request", ["a"], 1)
    await runs.take(lease.name)
    assert (await site.leases(), await site.settled(), site.agent.effects) == ([], WHOLE, ["a", "b"])


async def test_lost_task_is_sent_again(site: Site, errors: list[logging.LogRecord]) -> None:
    names: list[str] = []

    def job(name: str) -> None:
        names.append(name)
        if len(names) < 3:
            raise ConnectionError("The broker is away.")

    times.change(resend=0.01)
    await (runs := site.server(job=job)).start()
    asked = site.ask(runs)
    await eventually(lambda: len(names) >= 5)
    assert (len(set(names)), site.agent.runs, len(errors)) == (1, [], 2)
    errors.clear()
    await runs.take(names[0])
    assert (await site.settled(), (await asked).is_complete) == (WHOLE, True)


@pytest.mark.parametrize("action", ["stop", "delete"])
async def test_task_of_an_ended_run_only_deletes_its_lease(site: Site, action: str) -> None:
    names: list[str] = []
    asked = site.ask(runs := site.server(job=names.append))
    await eventually(lambda: names and asked.status)
    await getattr(site.chats, action)(site.name)
    await runs.take(names[0])
    await asked
    assert (await site.leases(), site.agent.runs) == ([], [])
    assert await site.settled() == ((["q"], ["stopped"]) if action == "stop" else ([], []))


async def test_waiting_message_frees_the_only_worker_for_the_run_before_it(site: Site) -> None:
    times.change(resend=0.01)
    names: list[str] = []
    runs = site.server(saying("a"), job=names.append, max_attempts=2)
    site.ask(runs, "q1")
    await eventually(lambda: names)
    site.ask(runs, "q2", overlap="wait")
    await eventually(lambda: len(names) == 2)
    *waits, last = (names[1].replace(".new", f".{number}") for number in ("new", 1, 2, 3))
    for name in *waits, names[0], last:
        await runs.take(name)
    assert await site.settled() == (["q1", "a", "q2", "a"], [])


async def test_broker_that_hangs_gets_few_calls_and_delays_no_end(site: Site) -> None:
    names: list[str] = []

    async def job(name: str) -> None:
        names.append(name)
        await asyncio.Event().wait()

    runs, calls = site.server(job=job), []
    for number in range(6):
        site.name = f"{site.prefix}{number}"
        calls.append(site.ask(runs))
        await eventually(lambda: calls[-1].status)
    await eventually(lambda: len(names) >= 4)
    assert len(names) == 4
    times.change(flush=0.01)
    await runs.hand_over()
    times.reset()
    await site.server(saying("a")).start()
    assert [text_in((await call).body) for call in calls] == ["a"] * 6


async def test_web_server_does_not_wait_for_the_answers_of_workers(site: Site) -> None:
    class Server:
        should_exit = False

        def on_signal(self, *_: object) -> None:
            self.should_exit = True

    times.change(keep_alive=0.01)
    handler = signal.signal(signal.SIGTERM, Server().on_signal)
    try:
        asked = site.ask(site.server(job=lambda _: None))
        await eventually(lambda: asked.status)
        reading = site.get(f"/c/stream?answer={asked.headers['mainstem-answer']}&from=0")
        await eventually(lambda: reading.status)
        signal.raise_signal(signal.SIGTERM)
        await eventually(lambda: reading.is_complete)
    finally:
        signal.signal(signal.SIGTERM, handler)
    assert (reading.status, b"[DONE]" in reading.body) == (200, False)


async def test_bad_arguments(site: Site) -> None:
    for options, text in [
        ({"max_runs": -1}, "max_runs is"),
        ({"max_runs": 1.5}, "max_runs is"),
        ({"job": "task"}, "job is no function"),
        ({"job": print, "max_runs": 1}, "no effect"),
    ]:
        with pytest.raises(InvalidRequestError, match=text):
            Runs(site.chats, site.agent, folder="runs/", **options)
    for name in None, "", site.folder, "runs/other/key.1", f"{site.folder}../key.1":
        with pytest.raises(InvalidRequestError, match="is no run of the folder"):
            await site.server(job=print).take(name)
