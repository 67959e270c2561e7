"""A new message lets a started tool finish, whether it is async or runs in a thread, and gets its result."""

import asyncio
import threading
from collections.abc import AsyncIterator
from typing import Any

import pytest
from calls import Call
from differential import Stage, stage
from providers import Step, question
from test_pydantic_prompts import PydanticAI
from test_same_prompts_openai_agents import Agents

from mainstem import Chats, ModelRun

import times

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]


@pytest.mark.parametrize(
    ("framework", "is_async"),
    [
        pytest.param("pydantic-ai", True, marks=pytest.mark.tier("ci")),
        ("pydantic-ai", False),
        ("openai-agents", True),
        ("openai-agents", False),
    ],
)
async def test_message_during_a_payment(stage: Stage, name: str, framework: str, is_async: bool) -> None:
    from agents import function_tool
    from pydantic_ai import Agent, Tool

    async def pay(key: str) -> str:
        started.set()
        await gate.wait()
        receipts.append(key)
        return "receipt"

    def pay_in_thread(key: str) -> str:
        return asyncio.run_coroutine_threadsafe(pay(key), loop).result()

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        runs.append(run)
        async for value in subject.server()(run):
            yield value

    async def ask(turn: int) -> None:
        await Call(await chats.answer(name, question(turn), model, format=subject.format), "POST /")

    times.change(late_result=100, late_end=100)
    loop, started, gate, receipts, runs = asyncio.get_running_loop(), asyncio.Event(), asyncio.Event(), [], []
    tool, chats = pay if is_async else pay_in_thread, Chats(stage.client, lease_seconds=3600)
    subject: Any = (PydanticAI if framework == "pydantic-ai" else Agents)(stage, "chat")
    if framework == "pydantic-ai":
        subject.agent = Agent(subject.agent.model, tools=[Tool(tool, name="pay")])
    else:
        subject.agent.tools = [function_tool(tool, name_override="pay")]
    stage.provider.script = [[Step(calls=("pay",))], [Step(says="Done.")]]
    first = asyncio.create_task(ask(0))
    await started.wait()
    second = asyncio.create_task(ask(1))
    await runs[0].wait_for_stop()
    gate.set()
    await asyncio.gather(first, second)
    [result] = [one["content"] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "tool"]
    assert "receipt" in result
    assert receipts == ["0_0_0"]


async def test_async_tool_finishes_beside_one_in_a_thread(stage: Stage, name: str) -> None:
    from agents import function_tool

    async def search(key: str) -> str:
        searching.set()
        await runs[0].wait_for_stop()
        gate.set()
        return "found"

    def pay(key: str) -> str:
        loop.call_soon_threadsafe(paying.set)
        gate.wait()
        return "receipt"

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        runs.append(run)
        async for value in subject.server()(run):
            yield value

    async def ask(turn: int) -> None:
        await Call(await chats.answer(name, question(turn), model, format="parts"), "POST /")

    times.change(late_result=1000, late_end=1000)
    loop, gate, runs = asyncio.get_running_loop(), threading.Event(), []
    searching, paying = asyncio.Event(), asyncio.Event()
    subject, chats = Agents(stage, "chat"), Chats(stage.client, lease_seconds=3600)
    subject.agent.tools = [function_tool(search), function_tool(pay)]
    stage.provider.script = [[Step(calls=("search", "pay"))], [Step(says="Done.")]]
    first = asyncio.create_task(ask(0))
    try:
        await asyncio.gather(searching.wait(), paying.wait())
        await asyncio.gather(first, ask(1))
    finally:
        gate.set()
    results = [one["content"] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "tool"]
    assert results == ["found", "receipt"]
