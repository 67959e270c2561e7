"""The thread of a graph in the folder of its chat, and what a graph does without one."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any

import pytest
from test_agent_attempts import SUBGRAPH, UNKNOWN, Deploy, Servers, deploy, then
from test_agents import PAY, RAINS, SEARCH, Page, open_page
from workers import eventually

from mainstem import NotFoundError, parts

pytestmark = pytest.mark.tier("release")

__all__ = ["deploy", "open_page"]

AGENT = """
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
builder = create_agent(llm, [search, pay], middleware=[HumanInTheLoopMiddleware({"pay": True})]).builder
"""
PLANNER = """
class State(MessagesState):
    plan: object
def plan(state):
    airline.effects.append("plan")
    return {"plan": new_plan()}
async def report(state):
    await airline.search(type(state["plan"]).__name__)
builder = StateGraph(State).add_sequence([plan, agent, report]).add_edge(START, "plan")
"""


@dataclass
class Plan:
    cities: tuple[str, ...] | list[str]


async def threads_of(page: Page) -> list[Any]:
    return [stream async for stream in page.client.list(f"{page.name}/threads/")]


async def has_no_thread(page: Page) -> bool:
    return not await threads_of(page)


async def stop_in_report(servers: Servers, new_plan: Callable[[], object]) -> None:
    servers.page.names["new_plan"] = new_plan
    servers.script.gate.clear()
    servers.ask("hello")
    await eventually(lambda: len(servers.effects) == 2)


@pytest.mark.parametrize("is_approved", [True, False])
async def test_approval_without_its_thread_keeps_the_other_calls(deploy: Deploy, is_approved: bool) -> None:
    """A server of version 0.3.0 leaves no thread."""
    servers = await deploy("langgraph", more=AGENT)
    await servers.ask("use pay search")
    await servers.kill()
    await servers.page.client.delete_prefix(f"{servers.page.name}/threads/")
    await servers.start()
    await servers.decide(is_approved)
    await servers.requests[-1]
    assert sorted(servers.effects) == [*["pay 90"] * is_approved, "search Oslo"]
    assert servers.script.prompts[-1][-1] == "result: found"
    assert "approval" not in (await servers.page.texts())[1]


async def test_approval_reaches_another_process_without_runs(open_page: Callable[..., Page]) -> None:
    page = open_page("langgraph")
    await page.ask("use search")
    assert await has_no_thread(page)
    await page.ask("use pay")
    await page.texts()
    assert [stream.ttl_seconds for stream in await threads_of(page)] == [30 * 86_400]
    page.names["graph"] = page.names["builder"].compile(page.names["InMemorySaver"]())
    await (await page.decision(True))()
    assert page.script.prompts[-1][-4:] == [*PAY, "result: receipt"]
    assert await has_no_thread(page)


@pytest.mark.parametrize(
    ("change", "plans"), [("none", 1), ("unstorable value", 2), ("removed class", 2), ("removed node", 2)]
)
async def test_graph_begins_again_without_a_usable_thread(
    deploy: Deploy, monkeypatch: pytest.MonkeyPatch, change: str, plans: int
) -> None:
    servers = await deploy("langgraph none", more=PLANNER)
    kind = threading.Event if change == "unstorable value" else Plan
    await stop_in_report(servers, kind if kind is not Plan else lambda: kind(["Oslo"]))

    async def is_stored() -> bool:
        try:
            pages = [await servers.page.client.page(stream.name) for stream in await threads_of(servers.page)]
        except NotFoundError:  # The server has deleted the thread with the unstorable value after the listing.
            return False
        return "rains" in str(await servers.stored()) and (not pages or "branch:to:report" in str(pages[0].messages))

    await eventually(is_stored)
    await servers.kill()
    if change == "removed class":
        monkeypatch.setitem(globals(), "Plan", print)
    if change == "removed node":
        exec(PLANNER.replace("report", "finish"), servers.page.names)
    servers.script.gate.set()
    await servers.start()
    assert await servers.page.texts() == ["hello", "It rains."]
    assert (servers.effects.count("plan"), servers.effects[-1]) == (plans, f"search {kind.__name__}")
    await eventually(lambda: has_no_thread(servers.page))


async def test_stop_deletes_the_thread(deploy: Deploy) -> None:
    servers = await deploy("langgraph none")
    then(servers.script, "result: found", "hang")
    servers.ask("use search")
    await servers.until_stored("Half")
    assert await threads_of(servers.page)
    await servers.page.stop_after("Half")
    await eventually(lambda: has_no_thread(servers.page))


async def test_new_message_deletes_the_thread_of_an_approval(deploy: Deploy) -> None:
    servers = await deploy("langgraph", more=AGENT)
    await servers.ask("use pay")
    await servers.page.texts()
    assert await threads_of(servers.page)
    await servers.ask("hello")
    await eventually(lambda: has_no_thread(servers.page))


async def test_later_attempt_deletes_the_thread_of_an_approval(deploy: Deploy) -> None:
    async def model_without_graph(run: Any) -> Any:
        yield "Wait."
        await run.save()
        saved.set()
        await run.wait_for_stop()

    servers, saved = await deploy("langgraph", more=AGENT), asyncio.Event()
    await servers.ask("use pay")
    await servers.page.texts()
    await servers.kill()
    servers.model = model_without_graph
    await servers.start()
    servers.ask("hello")
    await saved.wait()
    await servers.kill()
    assert await threads_of(servers.page)
    del servers.model
    await servers.start()
    await eventually(lambda: has_no_thread(servers.page))


async def test_failure_deletes_the_thread(deploy: Deploy, errors: list[Any]) -> None:
    code = """
async def fail(state):
    await airline.search("Oslo")
    raise ValueError("The provider is away.")
builder = StateGraph(MessagesState).add_node(fail).add_edge(START, "fail")
"""
    servers = await deploy("langgraph none", more=code)
    servers.script.gate.clear()
    servers.ask("hello")
    await eventually(lambda: threads_of(servers.page))
    servers.script.gate.set()
    await eventually(lambda: has_no_thread(servers.page))
    await eventually(lambda: errors)
    errors.clear()


@pytest.mark.parametrize("size", [10_000, 60_000])
async def test_thread_has_what_the_state_gains_up_to_a_limit(deploy: Deploy, size: int) -> None:
    code = """
import secrets
from langgraph.types import interrupt
class State(MessagesState):
    pages: list
    text: str
async def fetch(state):
    pages = [*state.get("pages", []), *(secrets.token_hex(size // 200) for _ in range(50))]
    return {"pages": pages, "text": "".join(pages)}
async def report(state):
    interrupt("Go on?")
    airline.effects.append((len(state["text"]), state["text"] == "".join(state["pages"])))
builder = StateGraph(State).add_node(fetch).add_node(report).add_edge(START, "fetch")
builder.add_conditional_edges("fetch", lambda state: "fetch" if len(state["pages"]) < 1000 else "report")
"""
    servers = await deploy("langgraph", more=f"size = {size}{code}")
    servers.options = {"keep_state": size == 10_000}  # A graph that keeps its state has no limit.
    await servers.ask("hello")
    await servers.page.texts()
    if size == 10_000:
        (thread,) = await threads_of(servers.page)
        assert thread.size_bytes < 400_000
        await servers.kill()
        await servers.start()
    else:
        await eventually(lambda: has_no_thread(servers.page))
    await servers.decide(True)
    await servers.requests[-1]
    assert servers.script.effects == [(size * 10, True)]


async def test_unstorable_state_logs_nothing_if_no_other_server_needs_it(
    open_page: Callable[..., Page], caplog: pytest.LogCaptureFixture
) -> None:
    code = """
from pydantic import BaseModel
class Local(BaseModel):
    city: str
class State(MessagesState):
    plan: object
builder = StateGraph(State).add_sequence([("plan", lambda _: {"plan": Local(city="Oslo")}), agent])
graph = builder.add_edge(START, "plan").compile(InMemorySaver())
"""
    page = open_page("langgraph", lambda guide: guide + code)
    await page.ask("hello")
    assert await page.texts() == ["hello", "It rains."]
    assert "is not stored" not in caplog.text


async def test_thread_has_each_message_once_and_no_earlier_turn(deploy: Deploy) -> None:
    servers = await deploy("langgraph", more=AGENT)
    await servers.ask("secret")

    async def search(_: str) -> str:
        return "x" * 100_000

    servers.script.search = search
    then(servers.script, f"result: {await search('')}", "use pay")
    await servers.ask("use search")
    (thread,) = await threads_of(servers.page)
    # The messages are in Base64.
    assert 133_000 < thread.size_bytes < 200_000
    records = [record async for record in servers.page.client.messages(thread.name, live=False)]
    assert [record for record in records if record["type"] == "message"][0] == {"type": "message", "id": "secret"}  # noqa: RUF015


async def test_node_of_another_kind_does_not_run_its_tool_again(deploy: Deploy) -> None:
    code = """
async def act(state):
    call = state["messages"][-1].tool_calls[0]
    return {"messages": [{"role": "tool", "tool_call_id": call["id"], "content": await search(**call["args"])}]}
builder = StateGraph(MessagesState).add_node(agent).add_node(act).add_node(ToolNode(tools)).add_edge(START, "agent")
builder.add_conditional_edges("agent", lambda state: "act" if state["messages"][-1].tool_calls else END)
builder.add_edge("act", "agent")
"""
    servers = await deploy("langgraph none", more=code)
    servers.script.gate.clear()
    servers.ask("use search")
    await servers.until("search Oslo")
    await servers.kill()
    assert (await servers.finish(), servers.effects) == ([*SEARCH, UNKNOWN], ["search Oslo"])


async def test_result_of_a_tool_in_a_thread_outlasts_a_new_message(open_page: Callable[..., Page]) -> None:
    code = """
@tool("search")
def blocking(city: str) -> str:
    "Finds a flight."
    airline.effects.append("search")
    may_end.wait()
    return "found"
builder.nodes.pop("tools")
graph = builder.add_node(ToolNode([blocking])).compile()
"""
    page, may_end = open_page("langgraph", lambda guide: guide + code), threading.Event()
    page.names["may_end"] = may_end
    runs = []
    page.names["model"] = lambda run: runs.append(run) or page.names["langgraph"].stream(page.names["graph"], run)
    asked = page.ask("use search")
    try:
        await eventually(lambda: page.script.effects)
        stopping = asyncio.create_task(page.stop_after("search"))
        await eventually(lambda: runs[0].is_stopped)
    finally:
        may_end.set()
    await asyncio.gather(asked, stopping)
    assert await page.next_prompt() == [*SEARCH, "result: found"]


async def test_response_with_the_id_of_an_earlier_turn_is_shown(open_page: Callable[..., Page]) -> None:
    code = """
from langchain_core.messages import AIMessage
async def cached(state):
    await llm.ainvoke(state["messages"], {"tags": ["nostream"]})
    return {"messages": [AIMessage("It rains.", id="cached")]}
graph = StateGraph(MessagesState).add_node(cached).add_edge(START, "cached").compile()
"""
    page = open_page("langgraph", lambda guide: guide + code)
    await page.ask("first")
    await page.ask("second")
    assert await page.next_prompt() == ["user: first", RAINS, "user: second", RAINS]
    assert (await page.texts())[1::2] == ["It rains."] * 3


def test_stored_image_of_a_tool_stays_an_image() -> None:
    from mainstem.frameworks import langgraph

    image = [{"type": "image", "base64": "QQ==", "mime_type": "image/png", "extras": {}}]
    call = {"type": "tool-look", "toolCallId": "c", "state": "output-available", "input": {}}
    parts = [{**call, "output": output} for output in (image, [{"type": "hotel"}], [])]
    _, *results = langgraph.messages_of([{"id": "a", "role": "assistant", "parts": parts}])
    assert [result.content for result in results] == [image, '[{"type": "hotel"}]', "[]"]


@pytest.mark.parametrize(("nodes", "is_subgraph"), [(1, False), (2, False), (2, True)])
async def test_decision_does_not_answer_the_next_interrupt(deploy: Deploy, nodes: int, is_subgraph: bool) -> None:
    code = """
from langgraph.types import interrupt
async def book(state):
    interrupt("Book?")
    interrupt("Pay?")
    airline.effects.append("paid")
builder = StateGraph(MessagesState).add_node(book).add_edge(START, "book")
if nodes == 2:
    builder.add_node("other", lambda _: interrupt("Insure?") and {}).add_edge(START, "other")
"""

    async def model(run: Any) -> Any:
        async with aclosing(Servers.model(servers, run)) as values:
            async for value in values:
                if isinstance(value, parts.ToolCall) and value.input == "Pay?" and run.attempt == 1:
                    reached.set()
                    await run.wait_for_stop()
                yield value

    servers = await deploy("langgraph", more=f"nodes = {nodes}{code}{SUBGRAPH * is_subgraph}")
    reached = asyncio.Event()
    await servers.ask("hello")
    await servers.page.texts()
    await servers.kill()
    servers.model = model
    await servers.start()
    await servers.decide(*[True] * nodes)
    await reached.wait()
    await servers.kill()
    await servers.start()
    await servers.page.texts()
    assert servers.effects == []
    await servers.decide(True)
    await servers.requests[-1]
    await servers.page.texts()
    assert servers.effects == ["paid"]
