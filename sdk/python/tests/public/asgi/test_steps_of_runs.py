"""What a hand-over, a stop and a further user message do to a step."""

import asyncio
import threading
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
from chats import summary
from pydantic_ai import Agent
from scripted import Script, pydantic_ai_model
from test_runs import DONE, Site, approving, site
from workers import eventually

from mainstem import ModelRun, parts
from mainstem.frameworks import pydantic_ai

import times

__all__ = ["site"]

pytestmark = pytest.mark.usefixtures("errors")


class Bank:
    """Its payment runs in a thread, so no stop ends it."""

    def __init__(self) -> None:
        self.runs: list[ModelRun] = []
        self.is_paying, self.gate = threading.Event(), threading.Event()

    def pay(self, euros: int) -> str:
        self.is_paying.set()
        self.gate.wait(60)
        return "receipt"

    def loop(self, run: ModelRun) -> Iterator[Any]:
        self.runs.append(run)
        if len(self.runs) == 1:
            yield parts.ToolCall("c", "pay", 5)
            yield parts.ToolResult("c", self.pay(5))

    def agent(self, run: ModelRun) -> AsyncIterator[Any]:
        self.runs.append(run)
        return pydantic_ai.stream(Agent(pydantic_ai_model(Script()), tools=[self.pay]), run)


@pytest.mark.parametrize(
    ("kind", "has_runs", "is_in_time"),
    [("loop", False, True), ("loop", True, True), ("loop", True, False), ("agent", True, True)],
)
async def test_message_during_a_payment(site: Site, kind: str, has_runs: bool, is_in_time: bool) -> None:
    if is_in_time:
        times.change(late_result=100, late_end=100)
    bank, format = Bank(), "parts" if kind == "loop" else "ai-sdk"
    model = site.server(getattr(bank, kind), format=format) if has_runs else getattr(bank, kind)
    first = await site.chats.answer(site.name, "use pay", model, format=format)
    await eventually(bank.is_paying.is_set)
    await site.until_stored(bank.runs[0].answer_id, "tool-input-available")
    second = asyncio.create_task(site.chats.answer(site.name, "thanks", model, format=format))
    await eventually(lambda: bank.runs[0].is_stopped)
    if is_in_time:
        bank.gate.set()
    await eventually(lambda: len(bank.runs) == 2)
    bank.gate.set()
    assert first and await second
    [call] = [part for part in bank.runs[1].messages[1]["parts"] if "toolCallId" in part]
    unknown = "The tool call was interrupted. It is unknown whether the call took effect."
    assert call.get("output", call.get("errorText")) == ("receipt" if is_in_time else unknown)


async def test_late_result_stays_before_a_message_of_the_application(site: Site) -> None:
    times.change(late_result=100, late_end=100, local_run=1)
    bank = Bank()
    first = await site.chats.answer(site.name, "use pay", bank.loop, format="parts")
    await eventually(bank.is_paying.is_set)
    await site.until_stored(bank.runs[0].answer_id, "tool-input-available")
    await site.chats.stop(site.name)
    await site.chats.add_messages(site.name, [{"role": "system", "content": "note"}])
    second = asyncio.create_task(site.chats.answer(site.name, "thanks", bank.loop, format="parts"))
    bank.gate.set()
    await eventually(lambda: len(bank.runs) == 2)
    assert first and await second
    assert summary(bank.runs[1].messages) == ["use pay", DONE, "note", "thanks"]


async def test_late_steering_message_waits_for_the_approval(site: Site) -> None:
    gate, steered = asyncio.Event(), []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        if run.messages[-1]["role"] == "user":
            await gate.wait()
            yield parts.ToolCall("c", "pay", 5)
            yield parts.ApprovalRequest("c")
        else:
            yield parts.ToolResult("c", "receipt")
            steered.extend(await run.steering())

    first = site.ask(runs := site.server(model))
    await eventually(lambda: first.status)
    second = site.ask(runs, "q2", overlap="steer")
    await eventually(site.has_waiting)
    gate.set()
    await asyncio.gather(first, second)
    assert await site.settled() == (["q", "approval-requested"], [])
    page = await site.chats.history(site.name)
    assert summary(page.waiting) == ["q2"]
    await site.ask(runs, approving(page.messages[-1]))
    assert (await site.settled(), summary(steered)) == ((["q", f"{DONE} (q2)"], []), ["q2"])


async def test_hand_over_lets_a_generator_end_after_its_last_tool(site: Site) -> None:
    is_running, gate = asyncio.Event(), asyncio.Event()

    async def model(_: ModelRun) -> AsyncIterator[Any]:
        yield parts.ToolCall("c", "finish", {})
        is_running.set()
        await gate.wait()
        yield parts.ToolResult("c", "ok")

    asked = site.ask(runs := site.server(model))
    await is_running.wait()
    leaving = asyncio.create_task(runs.hand_over())
    await asyncio.sleep(0)
    gate.set()
    await asyncio.gather(leaving, asked)
    assert (await site.leases(), await site.settled()) == ([], (["q", DONE], []))


async def test_hand_over_cancels_a_generator_at_its_first_wait_after_a_result(site: Site) -> None:
    is_running, gate, steps = asyncio.Event(), asyncio.Event(), []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        if run.attempt > 1:
            return
        yield parts.ToolCall("c", "search", {})
        is_running.set()
        await gate.wait()
        yield parts.ToolResult("c", "ok")
        try:
            # HTTP clients wait like this before they write to an open connection.
            await asyncio.sleep(0)
            steps.append("request")
        finally:
            await asyncio.sleep(0.01)
            steps.append("cleanup")

    asked = site.ask(runs := site.server(model))
    await is_running.wait()
    leaving = asyncio.create_task(runs.hand_over())
    await asyncio.sleep(0)
    gate.set()
    await asyncio.gather(leaving, asked)
    await site.server(model).start()
    assert await site.settled() == (["q", DONE], [])
    await eventually(lambda: steps)
    assert steps == ["cleanup"]
