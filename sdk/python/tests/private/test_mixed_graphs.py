"""Servers of version 0.3.0 and of today continue each other's graphs. Only today's know the thread in the folder."""

import asyncio
import os
import sys
import uuid
from pathlib import Path
from typing import Any

from test_mixed_releases import old_source
from workers import eventually

from mainstem import Chats, Mainstem

from cluster import Cluster

__all__ = ["old_source"]

# The graph makes four calls, and then says their results.
SERVER = """
import asyncio, sys
from langchain_core.language_models import FakeListChatModel
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from mainstem import Chats, Mainstem, Runs
from mainstem.frameworks import langgraph

def server(client, name, act):
    @tool
    async def search(step: int) -> str:
        "Searches."
        return await act(step)
    async def agent(state):
        await FakeListChatModel(responses=["x"]).ainvoke("x", {"tags": ["nostream"]})
        results = [one for one in state["messages"] if one.type == "tool"]
        results = [one.text if one.status == "success" else "unknown" for one in results]
        call = {"id": f"call{len(results)}", "name": "search", "args": {"step": len(results)}}
        return {"messages": [AIMessage("", tool_calls=[call]) if len(results) < 4 else AIMessage(" ".join(results))]}
    builder = StateGraph(MessagesState).add_node(agent).add_node(ToolNode([search])).add_edge(START, "agent")
    graph = builder.add_conditional_edges("agent", tools_condition).add_edge("tools", "agent").compile()
    options = {"folder": f"{name}-runs/", "format": "parts", "deadline_seconds": 7200}
    return Runs(Chats(client, lease_seconds=3600), lambda run: langgraph.stream(graph, run), **options)
"""
# It finishes one call, and ends within the next one.
OLD_MAIN = """
async def main(url, key, name):
    assert not hasattr(langgraph, "Loop"), "this is today's package"
    is_due = asyncio.Event()
    async def act(step):
        print(step)
        if step == 2:
            is_due.set()
            await asyncio.Event().wait()
        return f"old{step}"
    async with Mainstem(url, token=key) as client:
        await (runs := server(client, name, act)).start()
        await is_due.wait()
        await runs.hand_over(grace_seconds=0)

asyncio.run(main(*sys.argv[1:]))
"""


async def test_graph_goes_to_the_previous_release_and_back(
    client: Mainstem, cluster: Cluster, old_source: Path
) -> None:
    names: dict[str, Any] = {}
    exec(SERVER, names)
    name, chats, steps = f"tests/{uuid.uuid4().hex}", Chats(client, lease_seconds=3600), []
    leaving = asyncio.get_running_loop().create_future()

    async def act(step: int) -> str:
        steps.append(step)
        if not step:
            leaving.set_result(asyncio.create_task(first.hand_over(grace_seconds=3600)))
            await asyncio.sleep(0)
        return f"new{step}"

    async def has_ended() -> bool:
        return not ((await chats.history(name)).answer_id or [one async for one in client.list(f"{name}/threads/")])

    await chats.answer(name, "Search.", first := names["server"](client, name, act))
    await (await leaving)
    assert steps == [0]
    old = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", SERVER + OLD_MAIN, cluster.urls[0], cluster.api_key, name),
        env={**os.environ, "PYTHONPATH": str(old_source)},
        stdout=asyncio.subprocess.PIPE,
    )
    assert (await old.communicate())[0].split() == [b"1", b"2"]
    async with names["server"](client, name, act):
        await eventually(has_ended)
    answer: Any = (await chats.history(name)).messages[-1]
    assert (steps, answer["parts"][-1]["text"]) == ([0, 3], "new0 old1 unknown new3")
