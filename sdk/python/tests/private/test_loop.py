"""What an adapter stores with `Loop`, and where a hand-over releases its run."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest
from jobs import reserve, write
from test_runs import Agent, Site, site

from mainstem import Chats, ModelRun, parts
from mainstem._chats.format.own_messages import Notes, digests_of, record_of, sections_of
from mainstem.frameworks._loop import Loop

__all__ = ["site"]

pytestmark = pytest.mark.usefixtures("errors")


class Adapter(Agent):
    """Calls a tool, and then answers. Its own messages have what the browser must not get."""

    def __init__(self, framework: str = "toy", result: Any = "secret result") -> None:
        super().__init__()
        self.framework, self.result, self.ends_after_tool = framework, result, False
        self.can_take: Any = None
        self.histories: list[list[Any]] = []

    def __call__(self, run: ModelRun) -> AsyncIterator[Any]:
        loop = Loop(run, self.framework)
        return loop.watch(self._values(loop))

    async def _values(self, loop: Loop) -> Any:
        steps = await loop.history(can_take=self.can_take)
        self.histories.append(
            [step.message["role"] if step.own is None else (step.own, step.results) for step in steps]
        )
        if not any(step.is_of_run for step in steps):
            await loop.next_step()
            yield "<"
            await self._pass("in text")
            loop.hold()
            yield parts.ToolCall("a", "a", {"n": 1.0})
            await loop.keep(["secret call"])
            result = await self._tool("a")
            loop.hold()
            yield result
            await loop.keep_result("a", [self.result])
        if not self.ends_after_tool:
            await loop.next_step()
            self.effects.append("model")
            yield "end"
            await loop.keep(["secret end"])


FIRST = (["secret call"], {"a": ["secret result"]})
LAST = (["secret end"], {})


async def test_hand_over_lets_the_step_finish_and_passes_its_messages_on(site: Site) -> None:
    agent = Adapter()
    gate, first = agent.pause_at("in text"), site.server(agent)
    call = site.ask(first)
    await agent.reaches("in text")
    leaving = asyncio.create_task(first.hand_over())
    await asyncio.sleep(0)
    gate.set()
    await leaving
    assert agent.effects == ["a"]
    id = (await site.chats.history(site.name)).answer_id
    await (second := site.server(agent)).start()
    await site.settled()
    await site.ask(second, "q2")
    assert agent.histories == [["user"], ["user", FIRST], ["user", FIRST, LAST, "user"]]
    bodies = [(await one).body for one in (call, site.get(f"/c/stream?answer={id}"), site.get("/c/stream?after="))]
    assert [b"secret" in body for body in bodies] == [False] * 3
    assert b'"mainstem":"own"' in bodies[1]


async def test_hand_over_lets_a_loop_end_that_asks_for_no_further_step(site: Site) -> None:
    agent = Adapter()
    agent.ends_after_tool = True
    gate, first = agent.pause_at("in a"), site.server(agent)
    call = site.ask(first)
    await agent.reaches("in a")
    leaving = asyncio.create_task(first.hand_over())
    await asyncio.sleep(0)
    gate.set()
    await asyncio.gather(leaving, call)
    page = await site.chats.history(site.name)
    assert (page.answer_id, page.outcomes, page.attempts) == (None, {}, {})


async def answer(site: Site, model: Any, chats: Chats | None = None) -> None:
    chats = chats or site.chats
    await write(chats, site.name, await reserve(chats, site.name, "q", format="parts"), model)


async def test_large_messages_are_files_that_last_as_long_as_the_chat(site: Site) -> None:
    agent = Adapter(result="x" * 100_000)
    await answer(site, agent)
    [file] = [one async for one in site.client.list(f"{site.name}/files/") if not one.name.endswith(".notes")]
    assert file.closed
    assert len(json.dumps((await site.client.page(f"{site.name}/log")).messages)) < 10_000
    await answer(site, agent)
    await answer(site, agent, Chats(site.client, max_context_file_bytes=150_000))
    whole = (FIRST[0], {"a": [agent.result]})
    assert agent.histories[1] == ["user", whole, LAST, "user"]
    assert agent.histories[2] == ["user", (FIRST[0], {}), LAST, "user", whole, LAST, "user"]
    await site.client.delete(file.name)
    await answer(site, agent)
    assert agent.histories[3][1] == (FIRST[0], {})


@pytest.mark.parametrize("can_take", [lambda step: not step.results, lambda step: not step.results or step.own[9]])
async def test_step_that_the_model_cannot_take_has_no_messages(site: Site, can_take: Any) -> None:
    agent = Adapter()
    agent.can_take = can_take
    await answer(site, agent)
    await answer(site, agent)
    assert agent.histories[1] == ["user", "assistant", LAST, "user"]


async def test_messages_that_are_no_json_fail_no_answer(site: Site) -> None:
    agent = Adapter(result=object())
    await answer(site, agent)
    await answer(site, agent)
    assert agent.histories[1] == ["user", (FIRST[0], {}), LAST, "user"]


async def test_another_framework_and_a_changed_value_get_no_messages(site: Site) -> None:
    agent, other = Adapter(), Adapter("other")

    async def censored(run: ModelRun) -> AsyncIterator[Any]:
        async for value in agent(run):
            if not isinstance(value, parts.ToolCall | parts.ToolResult):
                yield value

    await answer(site, other)
    await answer(site, censored)
    await answer(site, agent)
    assert agent.histories[1] == ["user", "assistant", "user", "assistant", "user"]


def text(value: str) -> dict[str, Any]:
    return {"type": "text", "text": value}


def note(*texts: str) -> dict[str, Any]:
    return {"parts": digests_of({"parts": [*map(text, texts)]}), "messages": "".join(texts) or "hidden"}


@pytest.mark.parametrize(
    ("texts", "notes", "expected"),
    [
        ("abc", [note("a", "b"), note(), note("c")], ["ab: ab hidden", "c: c"]),
        ("axc", [note("a", "b"), note(), note("c")], ["ax: ", "c: c"]),
        ("axyc", [note("a"), note("b"), note(), note("c")], ["a: a", "xy: ", "c: c"]),
        ("aa", [note(), note("a")], [": hidden", "a: a", "a: "]),
    ],
)
def test_note_counts_only_where_the_answer_has_its_parts(texts: str, notes: list[Any], expected: list[str]) -> None:
    [sections] = sections_of([{"parts": [*map(text, texts)]}], notes, 0)
    shown = ["".join(part["text"] for part in one.message["parts"]) for one in sections]
    own = [" ".join(note["messages"] for note in one.notes) for one in sections]
    assert [*map("{}: {}".format, shown, own)] == expected


def test_attempt_overwrites_the_notes_of_discarded_steps() -> None:
    notes = Notes()
    for index, name in (0, "a"), (1, "b"), (2, "c"), (1, "d"):
        notes.add(record_of({"index": index, "messages": name}))
    assert [one["messages"] for one in notes.list] == ["a", "d"]
