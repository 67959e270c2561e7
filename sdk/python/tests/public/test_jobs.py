"""Answers that jobs write, with both clients. test_celery.py has real workers."""

import asyncio
import re
from collections.abc import AsyncIterator, Iterator
from typing import Any
from wsgiref.util import setup_testing_defaults
from wsgiref.validate import validator

import pytest

from mainstem import AnswerResponse, Chats, GoneError, InvalidRequestError, Mainstem, NotFoundError, blocking

import times
from cluster import Cluster
from support import Connect, Model, Proxy, expire, trim, until, values_of


class Page:
    """Shows the events of an answer, and notes those with a name."""

    def __init__(self) -> None:
        self.values: list[str] = []
        self.names: list[str] = []
        self.ids: list[str] = []
        self.last_id: str | None = None

    def take(self, chunk: bytes) -> None:
        for name, data, self.last_id in re.findall(r"(?:event: (.*)\n)?data: (.*)\nid: (.*)\n\n", chunk.decode()):
            (self.names if name else self.values).append(name or data)
            self.ids.append(self.last_id)
            if name == "reset":
                self.values.clear()

    async def read(self, response: AnswerResponse, until: str | None = None) -> "Page":
        async for chunk in response:
            self.take(chunk)
            if until in self.values:
                break
        return self


@pytest.fixture
def chats(connect: Connect) -> Chats:
    return Chats(connect(), deadline_seconds=3600)


async def history_of(chats: Chats, name: str) -> tuple[list[str], list[str]]:
    history = await chats.history(name)
    return [part["text"] for one in history.messages for part in one["parts"]], list(history.outcomes.values())


async def unused() -> AsyncIterator[object]:
    raise AssertionError("The model was called.")
    yield


async def test_a_new_attempt_replaces_and_fences_the_old_one(chats: Chats, client: Mainstem, name: str) -> None:
    id = await chats.reserve(name, "q")
    live, response = Page(), await chats.response(name, id)
    old = Model(1, 2)
    writing = asyncio.create_task(chats.write(name, id, old))
    await live.read(response, until="2")
    offline = Page()
    offline.values, offline.last_id = live.values.copy(), live.last_id

    with pytest.raises(NotFoundError, match="of the model"):
        await chats.write(name, id, Model(3, error=NotFoundError("of the model")))
    assert (await writing, old.has_ended) == ("replaced", True)
    assert await chats.write(name, id, values_of(4, "a\n\nb")) == "complete"
    await live.read(response)
    await offline.read(await chats.response(name, id, offline.last_id))
    fresh = await Page().read(await chats.response(name, id))
    assert live.values == offline.values == fresh.values == ["4", '"a\\n\\nb"']
    assert (offline.names, fresh.names) == (["reset", "complete"], ["complete"])

    rest = await Page().read(await chats.response(name, id, fresh.ids[0]))
    assert (rest.values, rest.names) == (fresh.values[1:], ["complete"])
    assert await chats.write(name, id, unused()) == "replaced"
    # The history does not need the stream of the answer.
    await client.delete(f"{name}/answers/{id}")
    assert await history_of(chats, name) == (["q", "4a\n\nb"], [])


async def test_attempts_that_begin_together_never_mix(chats: Chats, name: str) -> None:
    async def model(attempt: int) -> AsyncIterator[int]:
        for i in range(10):
            await asyncio.sleep(0.005)
            yield attempt * 10 + i

    id = await chats.reserve(name, "q")
    reading = asyncio.create_task(Page().read(await chats.response(name, id)))
    outcomes = await asyncio.gather(*(chats.write(name, id, model(attempt)) for attempt in range(6)))
    assert sorted(outcomes) == ["complete"] + ["replaced"] * 5
    assert (await reading).values == [str(outcomes.index("complete") * 10 + i) for i in range(10)]


async def test_lost_responses_double_nothing(connect: Connect, proxy: Proxy, name: str) -> None:
    proxy.lose_responses()
    chats = Chats(connect(proxy.url), deadline_seconds=3600)
    id = await chats.reserve(name, "q")
    assert await chats.write(name, id, values_of(1, 2)) == "complete"
    assert await history_of(chats, name) == (["q", "12"], [])
    page = await Page().read(await chats.response(name, id))
    assert (page.values, page.names) == (["1", "2"], ["complete"])


@pytest.mark.parametrize("when", ["in the queue", "while it runs", "by a deletion"])
async def test_a_stop_reaches_the_job(chats: Chats, client: Mainstem, name: str, when: str) -> None:
    id = await chats.reserve(name, "q")
    page, response = Page(), await chats.response(name, id)
    if when != "in the queue":
        writing = asyncio.create_task(chats.write(name, id, Model(1)))
        await page.read(response, until="1")
    await chats.delete(name) if when == "by a deletion" else await chats.stop(name)
    assert (await page.read(response)).names == ["stopped"]
    assert when == "in the queue" or await writing == "stopped"
    assert (await chats.write(name, id, unused()), await chats.stop(name)) == ("stopped", False)
    histories = {"in the queue": (["q"], ["stopped"]), "while it runs": (["q", "1"], ["stopped"])}
    assert await history_of(chats, name) == histories.get(when, ([], []))


async def test_the_next_user_message_stops_a_job(chats: Chats, name: str) -> None:
    first, second = await chats.reserve(name, "q1"), await chats.reserve(name, "q2")
    assert (await chats.history(name)).answer_id == second
    assert not await chats.stop(name, first)
    assert [await chats.write(name, id, values_of("a")) for id in (first, second)] == ["stopped", "complete"]
    assert await history_of(chats, name) == (["q1", "q2", "a"], ["stopped"])


@pytest.mark.parametrize("why", ["never starts", "is not repeated", "fails for the last time"])
async def test_a_lost_job_ends_its_answer(chats: Chats, client: Mainstem, name: str, why: str) -> None:
    id = await chats.reserve(name, "q")
    if why != "never starts":
        with pytest.raises(RuntimeError):
            await chats.write(name, id, Model(error=RuntimeError()), is_last=why != "is not repeated")
    if why != "fails for the last time":
        # A short deadline could pass before the first message on a slow machine.
        await expire(client, f"{name}/answers/{id}")
    assert (await Page().read(await chats.response(name, id))).names == ["incomplete"]
    assert await chats.write(name, id, unused()) == "expired"
    assert await history_of(chats, name) == (["q"], ["failed" if why == "fails for the last time" else "lost"])


@pytest.mark.parametrize("rest", [[], ["b"]])
async def test_a_cut_answer_does_not_look_complete(chats: Chats, client: Mainstem, name: str, rest: list[str]) -> None:
    id = await chats.reserve(name, "q")
    stream = f"{name}/answers/{id}"

    async def model() -> AsyncIterator[str]:
        yield "a"
        await Page().read(await chats.response(name, id), until='"a"')
        earliest = (await client.info(stream)).offset
        await trim(client, stream, earliest)
        with pytest.raises(GoneError, match="A retention has removed"):
            await chats.write(name, id, unused())
        for value in rest:
            yield value

    assert await chats.write(name, id, model()) == "complete"
    assert [(await chats.response(name, id, last)).status for last in (None, f"job.{id}.2")] == [404, 404]
    assert await history_of(chats, name) == (["q", *rest], ["lost"])


async def test_the_response_is_an_asgi_application(chats: Chats, name: str) -> None:
    times.change(keep_alive=0.01)
    id = await chats.reserve(name, "q")
    sent: list[Any] = []

    async def receive() -> dict[str, str]:
        await until(lambda: len(sent) > 3)
        return {"type": "http.disconnect"}

    async def send(message: Any) -> None:
        sent.append(message)

    await (await chats.response(name, id))({}, receive, send)
    assert (sent[0]["status"], dict(sent[0]["headers"])[b"content-type"]) == (200, b"text/event-stream")
    assert {message["body"] for message in sent[1:]} == {f"id: job.{id}.0\n: keep-alive\n".encode()}
    ids = {"7": 400, "job.00000000.1": 400, f"job.{id}.end": 204}
    assert {one: (await chats.response(name, id, one)).status for one in ids} == ids
    for missing in "missing", "..", ".", "", "x" * 5000:
        assert (await chats.response(name, missing)).status == 404
        assert not (missing and await chats.stop(name, missing))


def test_the_blocking_response_is_a_wsgi_application(cluster: Cluster, name: str) -> None:
    def fails() -> Iterator[int]:
        yield 1
        raise RuntimeError

    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        chats = blocking.Chats(client, deadline_seconds=3600)
        id = chats.reserve(name, "q")
        with pytest.raises(RuntimeError):
            chats.write(name, id, fails())
        setup_testing_defaults(environ := {"QUERY_STRING": ""})
        statuses, page = [], Page()
        body = validator(chats.response(name, id))(environ, lambda status, _: statuses.append(status))
        for chunk in body:
            page.take(chunk)
            if page.values == ["1"]:
                assert chats.write(name, id, [2, 3]) == "complete"
        body.close()
        assert (statuses, page.values, page.names) == (["200 OK"], ["2", "3"], ["reset", "complete"])
        assert (chats.write(name, id, fails()), chats.stop(name)) == ("replaced", False)
        assert chats.history(name).messages[1]["parts"][0]["text"] == "23"


def test_bad_options_are_named(cluster: Cluster) -> None:
    client = Mainstem(cluster.urls)
    for option in {"mainstem": blocking.Mainstem(cluster.urls)}, {"deadline_seconds": 0.5}, {"ttl_seconds": 10}:
        with pytest.raises(InvalidRequestError, match=f"^{next(iter(option))} is "):
            Chats(**{"mainstem": client} | option)
    with pytest.raises(InvalidRequestError, match=r"^mainstem is "):
        blocking.Chats(client)
