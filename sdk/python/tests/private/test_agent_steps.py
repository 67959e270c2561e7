"""The agents of the frameworks wait for a store that is slow."""

import asyncio
from itertools import groupby

import pytest
from test_agent_attempts import Deploy, deploy
from test_agents import FRAMEWORKS, open_page

from mainstem._chats.run.run import Run

pytestmark = pytest.mark.tier("release")

__all__ = ["deploy", "open_page"]


@pytest.fixture
def slow_store(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Returns a list that gets "stored" for each call or result. An agent that does not wait has time to go ahead."""
    flush, steps = Run.flush, []

    async def slow_flush(run: Run) -> None:
        await asyncio.sleep(0.1)
        await flush(run)
        steps.append("stored")

    monkeypatch.setattr(Run, "flush", slow_flush)
    return steps


@pytest.mark.parametrize("agent", [*FRAMEWORKS, "langgraph subgraph"])
async def test_tool_and_next_step_wait_for_the_store(deploy: Deploy, agent: str, slow_store: list[str]) -> None:
    servers = await deploy(agent)
    search, respond = servers.script.search, servers.script.respond
    servers.script.search = lambda city: slow_store.append("tool") or search(city)
    servers.script.respond = lambda prompt: slow_store.append("model") or respond(prompt)
    await servers.ask("use search")
    assert [step for step, _ in groupby(slow_store)] == ["model", "stored", "tool", "stored", "model"]


async def test_langgraph_holds_back_a_subgraph_in_a_thread(deploy: Deploy, slow_store: list[str]) -> None:
    code = """
import asyncio
loop = asyncio.get_running_loop()
@tool("search")
def blocking(city: str) -> str:
    "Finds a flight."
    return asyncio.run_coroutine_threadsafe(search(city), loop).result()
def decide(state):
    return {"messages": [asyncio.run_coroutine_threadsafe(llm.ainvoke(state["messages"]), loop).result()]}
inner = StateGraph(MessagesState).add_sequence([decide, ToolNode([blocking])]).add_edge(START, "decide").compile()
builder = StateGraph(MessagesState).add_node("work", lambda state: inner.invoke(state)).add_edge(START, "work")
"""
    servers = await deploy("langgraph none", more=code)
    search = servers.script.search
    servers.script.search = lambda city: slow_store.append("tool") or search(city)
    await servers.ask("use search")
    assert slow_store == ["stored", "tool", "stored"]
