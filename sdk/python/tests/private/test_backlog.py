"""The work of a server for the runs of others, and its share of the runs that need a server."""

import asyncio
import random
import sys
import uuid
from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any

import pytest

from mainstem import Mainstem, _reader, _times
from mainstem._chats.attempts.backlog import Backlog, Taker
from mainstem._chats.attempts.leases import LeaseFolder
from mainstem._chats.attempts.seats import Seats

pytestmark = pytest.mark.tier("release")


def entry(key: object, is_closed: bool) -> dict[str, Any]:
    return {"name": f"runs/{key}.new", "closed": is_closed, "created_at": "2026-01-01T00:00:00Z"}


async def follow(monkeypatch: pytest.MonkeyPatch, events: Any, limit: int | None) -> None:
    async def serve(*_: object) -> Any:
        return "done"

    monkeypatch.setattr(_reader, "_events", events)
    async with Mainstem("http://127.0.0.1:1") as client:
        taker = Taker(serve, client._connection.start, False, 600)
        with pytest.raises(EOFError):
            await Backlog(LeaseFolder(client, "runs/", 10), Seats(client, limit, None), taker).follow()


async def test_work_for_a_change_does_not_depend_on_the_number_of_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    lines: list[int] = []

    def count(frame: Any, *_: object) -> Any:
        lines[-1] += frame.f_globals.get("__name__") in (Backlog.__module__, _reader.__name__)
        return count

    async def events(*_: object) -> AsyncIterator[Any]:
        # Python misses some lines of generators that have begun before the first trace.
        for runs in 10, 10, 1000:
            yield [(b"listing", {"streams": [entry(key, key % 2 == 0) for key in range(runs)]})]
            lines.append(0)
            tracer = sys.gettrace()
            sys.settrace(count)
            try:
                for kind, is_closed in (b"stream", False), (b"stream", True), (b"deleted", True):
                    yield [(kind, entry("turn", is_closed))]
            finally:
                sys.settrace(tracer)
        raise EOFError

    await follow(monkeypatch, events, 0)
    assert lines[1] == lines[2] > 0


async def test_server_hears_only_of_closed_and_paused_lease_streams(client: Mainstem) -> None:
    folder = f"runs/{uuid.uuid4().hex}/"
    await client.create(f"{folder}held.1")
    await client.create(f"{folder}paused.1", labels={"paused": "true"})
    async with aclosing(LeaseFolder(client, folder, 10).changes()) as changes:
        [(_, listing)] = await anext(changes)
        await client.create(f"{folder}turn.1")
        await client.delete(f"{folder}turn.1")
        await client.create(f"{folder}z.1", headers={"Stream-Closed": "true"})
        entries = [*listing["streams"], *(data for _, data in await anext(changes))]
    assert [one["name"] for one in entries] == [f"{folder}paused.1", f"{folder}z.1"]


async def test_server_slows_down_with_its_share(monkeypatch: pytest.MonkeyPatch) -> None:
    delays, sleep = [], asyncio.sleep

    async def events(*_: object) -> AsyncIterator[Any]:
        with monkeypatch.context() as patch:
            patch.setattr(random, "random", lambda: 1)
            patch.setattr(asyncio, "sleep", lambda seconds: delays.append(seconds / _times.SPREAD_SECONDS) or sleep(0))
            yield [(b"listing", {"streams": [entry(key, True) for key in range(60)]})]
            while len(delays) < 60:
                await sleep(0)
        raise EOFError

    await follow(monkeypatch, events, None)
    assert (delays, delays[0], delays[-1]) == (sorted(delays), pytest.approx(1 / 15), 2)
