"""A new message cancels an async tool at once. A tool without `async` runs in a thread, and keeps its result."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from calls import Call
from differential import UNKNOWN, Stage, stage
from providers import Step, question
from test_pydantic_prompts import PydanticAI
from test_same_prompts_openai_agents import Agents

from mainstem import Chats, ModelRun

import times

__all__ = ["stage"]


@pytest.mark.parametrize("is_async", [True, False])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents"])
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
    await (second if is_async else runs[0].wait_for_stop())
    gate.set()
    await asyncio.gather(first, second)
    [result] = [one["content"] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "tool"]
    assert (UNKNOWN if is_async else "receipt") in result
    assert receipts == ([] if is_async else ["0_0_0"])
