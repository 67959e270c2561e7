"""A new message cancels an async tool at once. A tool without `async` runs in a thread, and keeps its result."""

import asyncio
import threading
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


@pytest.mark.parametrize("case", ["usual", "tool raises errors", "tool is in a hook"])
async def test_async_tool_is_cancelled_while_a_thread_runs(stage: Stage, name: str, case: str) -> None:
    from agents import RunHooks, function_tool

    async def search(key: str) -> str:
        searching.set()
        try:
            return await asyncio.Future()
        finally:
            cancelled.set()

    def pay(key: str) -> str:
        loop.call_soon_threadsafe(paying.set)
        gate.wait()
        return "receipt"

    class Hooks(RunHooks):
        async def on_tool_start(self, _: object, __: object, tool: Any) -> None:
            if (tool.name, case) == ("search", "tool is in a hook"):
                await search("")

    async def ask(turn: int) -> None:
        await Call(await chats.answer(name, question(turn), subject.server(), format="parts"), "POST /")

    times.change(late_result=1000, late_end=1000)
    loop, gate = asyncio.get_running_loop(), threading.Event()
    searching, paying, cancelled = asyncio.Event(), asyncio.Event(), asyncio.Event()
    subject, chats = Agents(stage, "chat"), Chats(stage.client, lease_seconds=3600)
    options = {"failure_error_function": None} if case == "tool raises errors" else {}
    subject.agent.tools, subject.options["hooks"] = [function_tool(search, **options), function_tool(pay)], Hooks()
    stage.provider.script = [[Step(calls=("search", "pay"))], [Step(says="Done.")]]
    first = asyncio.create_task(ask(0))
    try:
        await asyncio.gather(searching.wait(), paying.wait())
        second = asyncio.create_task(ask(1))
        await asyncio.wait_for(cancelled.wait(), 60)
        # In the other cases, the SDK can cancel the tool only together with its step.
        if case != "usual":
            await second
    finally:
        gate.set()
    await asyncio.gather(first, second)
    found, paid = [one["content"] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "tool"]
    assert UNKNOWN in found
    assert ("receipt" if case == "usual" else UNKNOWN) in paid
