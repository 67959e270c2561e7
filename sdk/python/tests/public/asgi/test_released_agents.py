"""Agents get what a release has stored for them: the own messages of their framework, and the thread of a graph.

RECORD=COMMIT writes the sample of this version.
"""

import os
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from chats import message, summary
from samples import read_samples, read_streams, restore_streams, write_sample
from scripted import Script, langchain_model, openai_model, pydantic_ai_model
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, Runs

from cluster import Cluster

DIRECTORY = Path(__file__).with_name("released") / "agents"
SAMPLES = read_samples(DIRECTORY)
Model = Callable[[ModelRun], Any]

# Each search returns something that only the own messages of its framework have.


def with_pydantic_ai(script: Script) -> Model:
    from pydantic_ai import Agent, DeferredToolRequests, Tool, ToolReturn

    from mainstem.frameworks import pydantic_ai

    async def search(city: str) -> ToolReturn:
        return ToolReturn(await script.search(city), content="a map")

    tools = [search, Tool(script.pay, requires_approval=True)]
    agent = Agent(pydantic_ai_model(script), tools=tools, output_type=[str, DeferredToolRequests])
    return lambda run: pydantic_ai.stream(agent, run)


def with_openai_agents(script: Script) -> Model:
    from agents import Agent, ToolOutputImage, function_tool

    from mainstem.frameworks import openai_agents

    async def search(city: str) -> ToolOutputImage:
        return ToolOutputImage(image_url=f"http://127.0.0.1/{await script.search(city)}.png", detail="low")

    tools = [function_tool(search), function_tool(script.pay, needs_approval=True)]
    agent = Agent(name="travel", model=openai_model(script), tools=tools)
    return lambda run: openai_agents.stream(agent, run)


def with_langgraph(script: Script, keep_state: bool = False) -> Model:
    """Without its thread, the graph would plan again."""
    from langchain_core.runnables import RunnableConfig
    from langchain_core.tools import tool
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import ToolNode, ToolRuntime, tools_condition
    from langgraph.types import interrupt

    from mainstem.frameworks import langgraph

    class State(MessagesState):
        cities: set[str]

    @tool
    async def search(city: str) -> list[dict[str, str]]:
        """Finds a flight."""
        return [{"type": "image", "url": f"http://127.0.0.1/{await script.search(city)}.png"}]

    @tool
    async def pay(euros: int, runtime: ToolRuntime) -> str:
        """Pays for a flight."""
        return await script.pay(euros) if interrupt({"tool_call_id": runtime.tool_call_id}) else "denied"

    def plan(state: State) -> dict[str, Any]:
        script.effects.append("plan with the kept state" if state.get("cities") else "plan")
        return {"cities": {"Oslo"}}

    async def agent(state: State, config: RunnableConfig) -> dict[str, Any]:
        assert state["cities"] == {"Oslo"}
        return {"messages": [await llm.ainvoke(state["messages"], config)]}

    llm: Any = langchain_model(script)
    builder = StateGraph(State).add_sequence([plan, agent]).add_node(ToolNode([search, pay])).add_edge(START, "plan")
    graph = builder.add_conditional_edges("agent", tools_condition).add_edge("tools", "agent").compile()
    return lambda run: langgraph.stream(graph, run, keep_state=keep_state)


FRAMEWORKS = {"pydantic-ai": with_pydantic_ai, "openai-agents": with_openai_agents, "langgraph": with_langgraph}
FRAMEWORKS["langgraph-state"] = lambda script: with_langgraph(script, keep_state=True)


class Server:
    """It serves one chat, whose ID has the framework and the state of the last answer."""

    def __init__(self, client: Mainstem, folder: str, id: str) -> None:
        self.id, self.name, self.script = id, folder + id, Script()
        self.chats = Chats(client, lease_seconds=3600)
        framework = id.partition(".")[0]
        model, format = FRAMEWORKS[framework](self.script), "ai-sdk" if framework == "pydantic-ai" else "parts"
        self.runs = Runs(self.chats, model, folder=f"{self.name}.runs/", format=format, deadline_seconds=7200)

    async def post(self, last: dict[str, Any]) -> None:
        await self.chats.answer(self.name, {"id": self.id, "messages": [last]}, self.runs)

    async def ask(self, text: str) -> None:
        await self.post(message(f"q{uuid.uuid4().hex}={text}"))

    async def ended(self) -> list[Any]:
        async def is_idle() -> bool:
            return not (await self.chats.history(self.name)).answer_id

        await eventually(is_idle)
        await self.runs.idle()
        return (await self.chats.history(self.name)).messages


async def finish(cluster: Cluster, client: Mainstem, streams: list[Any], id: str) -> dict[str, Any]:
    """Finishes the last answer in a copy of the chat, and asks again. Returns the prompts and the effects."""
    folder = f"released/{uuid.uuid4().hex}/"
    await restore_streams(cluster, folder, [one for one in streams if one["name"].startswith(id)])
    server = Server(client, folder, id)
    async with server.runs:
        answer = (await server.ended())[-1]
        if id.endswith("approval"):
            call = answer["parts"][-1]
            call.update(state="approval-responded", approval={**call["approval"], "approved": True})
            await server.post(answer)
            await server.ended()
        await server.ask("next")
        texts = summary(await server.ended())
    return {"prompts": server.script.prompts, "effects": server.script.effects, "texts": texts}


@pytest.fixture(autouse=True)
def without_tracing(monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in "LANGSMITH_TRACING", "LANGCHAIN_TRACING_V2":
        monkeypatch.setenv(variable, "false")


if os.environ.get("RECORD"):

    async def test_record(cluster: Cluster, client: Mainstem) -> None:
        ids = [f"{framework}.{state}" for framework in FRAMEWORKS for state in ("approval", "handed-over")]
        ids.append("langgraph-state.finished")
        for id in ids:
            server = Server(client, "agents/", id)
            await server.ask("use search")
            assert summary(await server.ended())[-1].endswith("It rains.")
            server.script.gate.clear()
            if id.endswith("approval"):
                await server.ask("use pay")
                await server.ended()
            elif id.endswith("handed-over"):
                await server.ask("use search")
                await eventually(lambda effects=server.script.effects: effects.count("search Oslo") == 2)
            await server.runs.hand_over(grace_seconds=0)
        streams = await read_streams(cluster, client, "agents/")
        shown = {id: await finish(cluster, client, streams, id) for id in ids}
        await write_sample(DIRECTORY, {"streams": streams, "shown": shown})


@pytest.mark.parametrize(("source", "id"), [(source, id) for source, one in SAMPLES.items() for id in one["shown"]])
async def test_agent_goes_on(cluster: Cluster, client: Mainstem, source: str, id: str) -> None:
    assert await finish(cluster, client, SAMPLES[source]["streams"], id) == SAMPLES[source]["shown"][id]
