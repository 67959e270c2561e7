"""What a later turn of a graph gets of the earlier ones, if the graph counts on a new thread for each answer."""

import json
import uuid
from typing import Any

import pytest
from differential import Stage, stage
from providers import Json, Step, question
from test_same_prompts_langgraph import Graph

from mainstem import Chats, Runs

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]

DONE = [Step(says="Done.")]


def graph_of(llm: Any, prepare: Any, *, has_saver: bool) -> Any:
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import START, MessagesState, StateGraph

    async def first(state: Json) -> Json:
        return {"messages": prepare(state["messages"])}

    async def agent(state: Json) -> Json:
        return {"messages": [await llm.ainvoke(state["messages"])]}

    builder = StateGraph(MessagesState)
    for node in first, agent:
        builder.add_node(node, input_schema=MessagesState)
    return builder.add_edge(START, "first").add_edge("first", "agent").compile(InMemorySaver() if has_saver else None)


async def ask_each(stage: Stage, graphs: list[Any], keep_state: bool = False) -> str:
    """Returns the log of the chat."""
    from mainstem.frameworks import langgraph

    name, chats, rest = f"tests/{uuid.uuid4().hex}", Chats(stage.client, lease_seconds=300), iter(graphs)
    runs = Runs(
        chats,
        lambda run: langgraph.stream(next(rest), run, keep_state=keep_state),
        folder=f"{name}-runs/",
        format="parts",
    )
    for turn in range(len(graphs)):
        await chats.answer(name, question(turn), runs)
        await runs.idle()
    await runs.hand_over(grace_seconds=0)
    assert ((await chats.history(name)).outcomes, stage.provider.refusals) == ({}, [])
    return str([(await stage.client.page(one.name)).messages async for one in stage.client.list(f"{name}/")])


@pytest.mark.parametrize(
    ("change", "has_saver"),
    [("system", True), ("system", False), ("user", True), ("question", True), ("trim", True), ("window", False)],
)
async def test_what_a_node_adds_lasts_for_one_answer(stage: Stage, change: str, has_saver: bool) -> None:
    from langchain_core.messages import HumanMessage, RemoveMessage, SystemMessage

    sizes = []

    def prepare(messages: list[Any]) -> list[Any]:
        sizes.append(len(messages))
        text, older = f"{messages[-1].text} Documents", [RemoveMessage(one.id) for one in messages[:-1]]
        return {
            "system": [SystemMessage(text)],
            "user": [HumanMessage(text)],
            "question": [HumanMessage(text, id=messages[-1].id)],
            "trim": [*older, SystemMessage(text)],
            "window": [*older, HumanMessage(text)],
        }[change]

    stage.provider.script, stage.provider.is_lenient = [DONE] * 3, True
    stored = await ask_each(stage, [graph_of(Graph(stage, "chat").llm, prepare, has_saver=has_saver)] * 3)
    assert [json.dumps(prompt).count("Documents") for prompt in stage.provider.prompts] == [1, 1, 1]
    assert sizes == [1, 3, 5]
    assert "Done." in stored
    assert "Documents" not in stored


@pytest.mark.parametrize("notes", [["system"], ["user"] * 3])
async def test_removed_response_stays_removed_beside_other_messages(stage: Stage, notes: list[str]) -> None:
    from langchain_core.messages import RemoveMessage
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import ToolNode

    subject = Graph(stage, "chat")

    async def agent(state: Json) -> Json:
        return {"messages": [await subject.llm.ainvoke(state["messages"])]}

    async def guard(state: Json) -> Json:
        removals = [RemoveMessage(one.id) for one in state["messages"][1:]]
        return {"messages": [*removals, *((role, "Refused.") for role in notes)]}

    builder = StateGraph(MessagesState).add_sequence([agent, ToolNode(subject.tools), guard]).add_edge(START, "agent")
    stage.provider.script, stage.provider.is_lenient = [[Step(says="Secret.", calls=("search",))], DONE], True
    await ask_each(stage, [builder.compile(), graph_of(subject.llm, lambda _: [], has_saver=False)])
    assert [one["content"] for one in stage.provider.prompts[-1]["messages"]] == [question(0), question(1)]


@pytest.mark.parametrize(("role", "has_saver"), [("user", False), ("system", True)])
async def test_steps_stay_if_their_summary_does_not_last(stage: Stage, role: str, has_saver: bool) -> None:
    from langchain_core.messages import RemoveMessage
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import ToolNode

    subject = Graph(stage, "chat")

    async def agent(state: Json) -> Json:
        return {"messages": [await subject.llm.ainvoke(state["messages"])]}

    async def summarize(state: Json) -> Json:
        return {"messages": [RemoveMessage("__remove_all__"), (role, "Summary."), state["messages"][-1]]}

    builder = StateGraph(MessagesState).add_sequence([agent, ToolNode(subject.tools), ("last", agent), summarize])
    graph = builder.add_edge(START, "agent").compile(InMemorySaver() if has_saver else None)
    stage.provider.script = [[Step(calls=("search",)), *DONE], DONE]
    await ask_each(stage, [graph, graph_of(subject.llm, lambda _: [], has_saver=False)])
    roles = [one["role"] for one in stage.provider.prompts[-1]["messages"]]
    assert roles == ["user", "assistant", "tool", "assistant", "user"]


async def test_response_stays_removed_if_a_refusal_replaces_its_turn(stage: Stage) -> None:
    from langchain_core.messages import AIMessage, RemoveMessage
    from langgraph.graph import START, MessagesState, StateGraph

    subject = Graph(stage, "chat")

    async def agent(state: Json) -> Json:
        return {"messages": [await subject.llm.ainvoke(state["messages"])]}

    async def guard(state: Json) -> Json:
        return {"messages": [*(RemoveMessage(one.id) for one in state["messages"]), AIMessage("Refused.")]}

    graph = StateGraph(MessagesState).add_sequence([agent, guard]).add_edge(START, "agent").compile()
    stage.provider.script = [DONE, DONE]
    await ask_each(stage, [graph, graph_of(subject.llm, lambda _: [], has_saver=False)])
    assert [one["content"] for one in stage.provider.prompts[-1]["messages"]] == [question(0), "Refused.", question(1)]


@pytest.mark.parametrize("apis", ["responses messages", "responses chat", "messages responses"])
@pytest.mark.parametrize("keep_state", [False, True])
async def test_only_its_own_model_gets_the_blocks_of_a_response(stage: Stage, apis: str, keep_state: bool) -> None:
    llms = [Graph(stage, api).llm for api in apis.split()]
    search = {"type": "web_search_20250305", "name": "web_search"} if apis[0] == "m" else {"type": "web_search"}
    first, other = (graph_of(llm, lambda _: [], has_saver=True) for llm in (llms[0].bind_tools([search]), llms[1]))
    stage.provider.script = [[Step(reasons=True, searches_web=True, says="Found.")], DONE, DONE]
    await ask_each(stage, [first, other, first], keep_state=keep_state)
    prompts = [json.dumps(one.get("input") or one["messages"]) for one in stage.provider.prompts[1:]]
    assert [("Found." in prompt, "web_search" in prompt) for prompt in prompts] == [(True, False), (True, True)]
