"""The agents of docs/guides/frameworks.md continue at another server. Checks their effects and prompts."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from calls import Call
from chats import chunks_in
from jobs import reserve, write
from scripted import Script, openai_model
from test_agents import FRAMEWORKS, PAY, RAINS, RUNS, SEARCH, Page, open_page
from workers import eventually

from mainstem import Runs

from support import broken_response

pytestmark = pytest.mark.tier("release")

__all__ = ["open_page"]

UNKNOWN = "result: The server stopped while this tool was running. It is unknown whether the call took effect."
SHARED_TASK = """
from langgraph.prebuilt import tools_condition
builder = StateGraph(MessagesState).add_sequence([langgraph.steering, agent]).add_node(ToolNode(tools))
builder.add_edge(START, "steering").add_conditional_edges("agent", tools_condition).add_edge("tools", "steering")
"""
SUBGRAPH = """
builder = StateGraph(MessagesState).add_node("inner", builder.compile()).add_edge(START, "inner")
"""
SHARED = "saver = InMemorySaver()\nnew_saver = lambda: saver\n"
IN_MEMORY = "new_saver = InMemorySaver\n"
GRAPHS = {
    "langgraph": IN_MEMORY,
    "langgraph shared": SHARED,
    "langgraph none": "new_saver = lambda: None\n",
    "langgraph off": "new_saver = lambda: False\n",
    "langgraph one task": SHARED_TASK + SHARED,
    "langgraph subgraph": SUBGRAPH + SHARED,
    "langgraph subgraph in memory": SUBGRAPH + IN_MEMORY,
}


class Servers:
    """The servers of an application, one after the other. Each compiles its own graph."""

    def __init__(self, page: Page, idempotent: list[str]) -> None:
        self.page, self.script, self.idempotent = page, page.script, idempotent
        self.options: dict[str, Any] = {}
        self.all: list[Runs] = []
        self.requests: list[Call] = []

    def model(self, run: Any) -> Any:
        names = self.page.names
        module = names.get("langgraph") or names.get("openai_agents") or names["pydantic_ai"]
        stream = module.stream_ag_ui if self.page.is_ag_ui else module.stream
        return stream(names.get("graph") or names["agent"], run, idempotent=self.idempotent, **self.options)

    async def start(self) -> None:
        names = self.page.names
        if "builder" in names:
            names["graph"] = names["builder"].compile(names["new_saver"]())
        options = {"folder": f"runs/{self.page.name}/", "deadline_seconds": 7200, "model_retry_seconds": 3600}
        names["runs"] = Runs(self.page.chats, self.model, **options)
        self.all.append(names["runs"])
        await names["runs"].start()

    async def kill(self) -> None:
        """Ends the server without a grace for its tools."""
        await self.all[-1].hand_over(grace_seconds=0)

    def ask(self, text: str) -> Call:
        self.requests.append(self.page.ask(text))
        return self.requests[-1]

    async def decide(self, *approved: bool) -> None:
        await self.page.texts()
        self.requests.append((await self.page.decision(*approved))())

    async def until(self, effect: str, count: int = 1) -> None:
        await eventually(lambda: self.script.effects.count(effect) == count)

    async def stored(self) -> str:
        id = (await self.page.chats.history(self.page.name)).answer_id
        return str((await self.page.client.page(f"{self.page.name}/answers/{id}")).messages) if id else ""

    async def until_stored(self, text: str) -> None:
        async def is_stored() -> bool:
            return text in await self.stored()

        await eventually(is_stored)

    async def finish(self) -> list[str]:
        """Starts the next server, and returns the last request of its model. The next turn must get the same."""
        self.script.gate.set()
        await self.start()
        await self.page.texts()
        prompt = self.script.prompts[-1]
        assert (await self.page.chats.history(self.page.name)).outcomes == {}
        assert sorted(await self.page.next_prompt()) == sorted([*prompt, RAINS])
        return prompt

    @property
    def effects(self) -> list[str]:
        return [effect for effect in self.script.effects if not effect.endswith("cancelled")]


Deploy = Callable[..., Any]


@pytest.fixture
async def deploy(open_page: Callable[..., Page]) -> AsyncIterator[Deploy]:
    made: list[Servers] = []

    async def deploy(agent: str, idempotent: list[str] | None = None, more: str = "") -> Servers:
        def change(code: str) -> str:
            return code.replace("request, model, format", "request, runs, format") + GRAPHS.get(agent, "") + more

        made.append(Servers(open_page(agent.split()[0], change), idempotent or []))
        await made[-1].start()
        return made[-1]

    yield deploy
    for servers in made:
        for runs in servers.all:
            await runs.hand_over(grace_seconds=0)
        for request in servers.requests:
            with broken_response():
                await request


def then(script: Script, last_line: str, question: str, times: int = 1) -> None:
    """Lets the model respond to this line as it does to the user message."""
    respond, left = script.respond, [question] * times

    async def changed(prompt: list[str]) -> Any:
        async for value in respond([*prompt, f"user: {left.pop()}"] if prompt[-1] == last_line and left else prompt):
            yield value

    script.respond = changed


def slow_payment(script: Script) -> None:
    pay = script.pay

    async def slow(euros: int) -> str:
        receipt = await pay(euros)
        await script.gate.wait()
        return receipt

    script.pay = slow
    script.gate.clear()


@pytest.mark.parametrize("agent", ["pydantic-ai", "langgraph none", "openai-agents"])
async def test_unfinished_text_is_replaced(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    then(servers.script, "result: found", "hang")
    servers.ask("use search")
    await servers.until_stored("Half")
    await servers.kill()
    assert (await servers.finish(), servers.effects) == ([*SEARCH, "result: found"], ["search Oslo"])
    assert (await servers.page.texts())[1] == "Wait. output-available It rains."


@pytest.mark.parametrize("agent", [*FRAMEWORKS, "langgraph subgraph"])
async def test_broken_response_of_the_model_is_repeated(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    respond, errors = servers.script.respond, [httpx.ReadError("broken")]

    async def breaking(prompt: list[str]) -> Any:
        if prompt[-1] == "result: found" and errors:
            yield "Half"
            raise errors.pop()
        async for value in respond(prompt):
            yield value

    servers.script.respond = breaking
    servers.ask("use search")
    await eventually(lambda: len(servers.script.prompts) == 2)
    assert (await servers.page.texts())[1] == "Wait. output-available It rains."
    assert (servers.script.prompts[1], servers.effects) == ([*SEARCH, "result: found"], ["search Oslo"])


OTHER_NODE = """
async def lookup(state):
    await airline.search("Rome")
builder = StateGraph(MessagesState).add_sequence([lookup, agent]).add_edge(START, "lookup")
"""
RAISING_TOOL = "agent.tools[:] = [function_tool(search, failure_error_function=None)]"


@pytest.mark.parametrize(
    ("agent", "more"),
    [("pydantic-ai", ""), ("langgraph", ""), ("langgraph", OTHER_NODE), ("openai-agents", RAISING_TOOL)],
    ids=["pydantic-ai", "langgraph", "langgraph node", "openai-agents"],
)
async def test_error_of_a_tool_is_no_error_of_the_model(
    deploy: Deploy, errors: list[Any], agent: str, more: str
) -> None:
    servers = await deploy(agent, ["search"], more)

    async def search(city: str) -> str:
        servers.script.effects.append(city)
        raise httpx.ReadError("broken")

    servers.script.search = search
    with broken_response():
        await servers.ask("use search")
    await servers.page.texts()
    history = await servers.page.chats.history(servers.page.name)
    assert ([*history.outcomes.values()], history.attempts, len(servers.effects)) == (["failed"], {}, 1)
    assert "broken" in str(errors.pop().exc_info[1])


@pytest.mark.parametrize(
    ("agent", "is_idempotent"),
    [
        *((agent, False) for agent in [*FRAMEWORKS, "langgraph subgraph"]),
        *((agent, True) for agent in [*FRAMEWORKS[:2], "openai-agents", "langgraph one task"]),
        ("langgraph subgraph in memory", True),
    ],
)
async def test_interrupted_call_beside_a_finished_one(deploy: Deploy, agent: str, is_idempotent: bool) -> None:
    servers = await deploy(agent, ["search"] * is_idempotent)
    search, cities = servers.script.search, ["Rome"]

    async def first_is_fast(city: str) -> str:
        return f"flight to {cities.pop()}" if cities else await search(city)

    servers.script.search = first_is_fast
    servers.script.gate.clear()
    servers.ask("use search search")
    await servers.until("search Oslo")
    await servers.until_stored("flight to Rome")
    await servers.kill()
    result = "result: found" if is_idempotent else UNKNOWN
    assert sorted((await servers.finish())[1:]) == sorted([*SEARCH[1:], SEARCH[-1], "result: flight to Rome", result])
    assert (servers.effects, len(servers.script.prompts)) == (["search Oslo"] * (1 + is_idempotent), 3)


ASKING_TOOL = """
from pydantic_ai import ApprovalRequired, RunContext
agent = Agent(llm, tools=[search], output_type=[str, DeferredToolRequests])
@agent.tool
async def pay(context: RunContext, euros: int) -> str:
    if not context.tool_call_approved:
        raise ApprovalRequired
    return await airline.pay(euros)
"""
KEYS = {
    "pydantic-ai": "from pydantic_ai import RunContext\n@agent.tool\nasync def keyed(context: RunContext) -> str:",
    "langgraph": "@tools.append\nasync def keyed(runtime: ToolRuntime) -> str:\n    'Books.'\n    context = runtime",
    "openai-agents": "from agents.tool_context import ToolContext\n@agent.tools.append\n@function_tool\n"
    "async def keyed(context: ToolContext) -> str:",
}


@pytest.mark.parametrize("agent", ["pydantic-ai", "langgraph none", "openai-agents"])
async def test_idempotent_tool_gets_the_same_key_in_each_attempt(deploy: Deploy, agent: str) -> None:
    code = KEYS.get(agent.split()[0], KEYS["pydantic-ai"]) + "\n    return await airline.search(context.tool_call_id)\n"
    servers = await deploy(agent, ["keyed"], code + SHARED_TASK * agent.startswith("langgraph"))
    servers.script.gate.clear()
    servers.ask("use keyed")
    await eventually(lambda: servers.effects)
    await servers.kill()
    await servers.start()
    await servers.until(servers.effects[0], 2)
    await servers.kill()
    assert await servers.finish() == ["user: use keyed", "assistant: Wait.", "call: keyed", "result: found"]
    answer = (await servers.page.chats.history(servers.page.name)).messages[1]
    assert servers.effects == [f"search {part['toolCallId']}" for part in answer["parts"] if "toolCallId" in part] * 3


@pytest.mark.parametrize("agent", [*FRAMEWORKS, "langgraph subgraph"])
async def test_hand_over_lets_a_tool_finish_and_starts_no_other(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    then(servers.script, "result: found", "use search")
    servers.script.gate.clear()
    servers.ask("use search")
    await servers.until("search Oslo")
    leaving = asyncio.create_task(servers.all[0].hand_over(grace_seconds=3600))
    await asyncio.sleep(0)
    servers.script.gate.set()
    await leaving
    assert (servers.script.effects, len(servers.script.prompts)) == (["search Oslo"], 1)
    assert await servers.finish() == [*SEARCH, "result: found", *SEARCH[1:], "result: found"]
    assert servers.script.effects == ["search Oslo"] * 2


@pytest.mark.parametrize(
    ("agent", "is_idempotent"),
    [*itertools.product(FRAMEWORKS, [False, True]), ("langgraph shared", False), ("langgraph subgraph", True)],
)
async def test_approval_is_used_once(deploy: Deploy, agent: str, is_idempotent: bool) -> None:
    servers = await deploy(agent, ["pay"] * is_idempotent)
    slow_payment(servers.script)
    await servers.ask("use pay")
    await servers.decide(True)
    await servers.until("pay 90")
    await servers.kill()
    assert await servers.finish() == [*PAY, "result: receipt" if is_idempotent else UNKNOWN]
    assert servers.effects == ["pay 90"] * (1 + is_idempotent)


@pytest.mark.parametrize("agent", ["ag-ui", "langgraph"])
async def test_decisions_reach_another_server_and_survive_it(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    await servers.ask("use pay pay")
    await servers.kill()
    await servers.start()
    then(servers.script, "result: receipt", "hang")
    await servers.decide(False, True)
    await servers.until_stored("Half")
    await servers.kill()
    results = [line for line in await servers.finish() if line.startswith("result")]
    assert ("denied" in results[0], results[1:], servers.effects) == (True, ["result: receipt"], ["pay 90"])


@pytest.mark.parametrize("agent", ["pydantic-ai", "langgraph", "openai-agents"])
async def test_idempotent_tool_still_needs_its_approval(deploy: Deploy, agent: str) -> None:
    # Pydantic AI stores the call of a tool with requires_approval only together with its request.
    servers = await deploy(agent, ["search", "pay"], ASKING_TOOL * (agent == "pydantic-ai"))
    servers.script.gate.clear()
    # The request for the approval comes after the result of the search.
    servers.ask("use search pay")
    await servers.until("search Oslo")
    await servers.kill()
    servers.script.gate.set()
    await servers.start()
    assert (await servers.page.texts())[1] == "Wait. output-available approval-requested"
    assert servers.effects == ["search Oslo"] * 2
    await servers.decide(True)
    await servers.requests[-1]
    assert (servers.effects[2:], servers.script.prompts[-1][-1]) == (["pay 90"], "result: receipt")


@pytest.mark.parametrize("agent", ["openai-agents", "langgraph", "langgraph shared", "langgraph subgraph"])
async def test_call_that_only_waited_asks_for_its_approval(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    servers.script.gate.clear()
    servers.ask("use search pay")
    await servers.until("search Oslo")
    await servers.until_stored("pay" if agent == "openai-agents" else "saved")
    await servers.kill()
    await servers.start()
    assert (await servers.page.texts())[1] == "Wait. output-error approval-requested"
    await servers.decide(True)
    await servers.requests[-1]
    assert (servers.effects, servers.script.prompts[-1][-1]) == (["search Oslo", "pay 90"], "result: receipt")


@pytest.mark.parametrize("agent", ["langgraph", "openai-agents"])
async def test_call_keeps_its_signature_and_reasoning(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent, ["search"])
    servers.script.signs = True
    servers.script.gate.clear()
    servers.ask("use search")
    await servers.until("search Oslo")
    await servers.kill()
    await servers.finish()
    assert sorted(servers.script.signatures) == ["search", "search", "thought", "thought"]


async def test_openai_agents_keeps_a_repeated_call_in_its_response(deploy: Deploy) -> None:
    servers = await deploy("openai-agents", ["search"], "agent.tools[1].needs_approval = False")
    servers.script.gate.clear()
    servers.ask("use search pay")
    await servers.until_stored("receipt")
    await servers.kill()
    assert (await servers.finish())[1:] == [*SEARCH[1:], PAY[-1], "result: found", "result: receipt"]


@pytest.fixture
def same_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scripted.uuid", SimpleNamespace(uuid4=lambda: SimpleNamespace(hex="call_0")))


@pytest.mark.usefixtures("same_ids")
@pytest.mark.parametrize("agent", ["langgraph", "langgraph shared", "langgraph subgraph"])
async def test_call_with_a_used_id_runs_once(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    search = servers.script.search

    async def second_is_slow(city: str) -> str:
        if servers.effects:
            servers.script.gate.clear()
        return await search(city)

    servers.script.search = second_is_slow
    then(servers.script, "result: found", "use search")
    servers.ask("use search")
    await servers.until("search Oslo", 2)
    await servers.kill()
    assert await servers.finish() == [*SEARCH, "result: found", *SEARCH[1:], UNKNOWN]
    assert servers.effects == ["search Oslo"] * 2


@pytest.mark.usefixtures("same_ids")
@pytest.mark.parametrize("agent", ["pydantic-ai", "langgraph", "langgraph subgraph"])
async def test_approved_call_with_a_used_id_runs(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    then(servers.script, "result: found", "use pay")
    await servers.ask("use search")
    await servers.decide(True)
    await servers.requests[-1]
    assert servers.effects == ["search Oslo", "pay 90"]
    assert (await servers.page.texts())[1] == "Wait. output-available Wait. output-available It rains."


@pytest.mark.usefixtures("same_ids")
async def test_langgraph_refuses_one_id_for_parallel_calls(deploy: Deploy, errors: list[Any]) -> None:
    servers = await deploy("langgraph")
    await servers.ask("use search search")
    await servers.all[-1].idle()
    assert (servers.effects, "for two calls" in str(errors.pop().exc_info[1])) == ([], True)


@pytest.mark.parametrize(
    ("agent", "moment"),
    [
        ("pydantic-ai", "answered"),
        ("ag-ui", "taken"),
        ("langgraph", "answered"),
        ("langgraph shared", "taken"),
        ("openai-agents", "waiting"),
    ],
)
async def test_steering_reaches_the_model_once(deploy: Deploy, agent: str, moment: str) -> None:
    servers = await deploy(agent)
    then(servers.script, "user: cheaper", "hang" if moment == "taken" else "use search", times=moment != "waiting")
    then(servers.script, "result: found", "hang", times=moment == "answered")
    servers.script.gate.clear()
    servers.ask("use search")
    await servers.until("search Oslo")
    servers.ask("cheaper")
    await eventually(servers.page.has_waiting)
    if moment != "waiting":
        servers.script.gate.set()
        await servers.until_stored("Half")
    await servers.kill()
    steered = [*SEARCH, UNKNOWN if moment == "waiting" else "result: found", "user: cheaper"]
    assert await servers.finish() == [*steered, *[*SEARCH[1:], "result: found"] * (moment == "answered")]


async def test_client_of_ag_ui_reconnects_without_the_replaced_text(deploy: Deploy) -> None:
    servers, question = await deploy("ag-ui"), {"id": "hello", "role": "user", "content": "hello"}
    then(servers.script, "user: hello", "hang")
    asked = servers.ask("hello")
    await servers.until_stored("Half")
    await servers.kill()

    def reconnect(*messages: Any) -> Call:
        body = {"threadId": "c", "runId": "r", "messages": [question, *messages]}
        return Call(servers.page.app, "POST /api/chat/c/stream", body=body)

    following = reconnect()
    await eventually(lambda: b"Half" in following.body and b"Half" in asked.body)
    await servers.start()
    assert [event["code"] for event in chunks_in((await following).body) if "code" in event] == ["continued"]
    half = {"id": chunks_in(asked.body)[1]["messageId"], "role": "assistant", "content": "Half"}
    events = chunks_in((await reconnect(half)).body)
    assert events[1] == {"type": "MESSAGES_SNAPSHOT", "messages": [question]}
    assert "".join(event.get("delta", "") for event in events) == "It rains."
    assert [event["type"] for event in events if "RUN" in event["type"]] == ["RUN_STARTED", "RUN_FINISHED"]


async def test_openai_agents_continues_at_the_agent_of_the_last_handoff(deploy: Deploy) -> None:
    servers, front = await deploy("openai-agents"), Script()
    then(front, "user: book", "use transfer_to_travel")
    then(servers.script, 'result: {"assistant": "travel"}', "hang")
    names = servers.page.names
    names["agent"] = names["Agent"](name="front", model=openai_model(front), handoffs=[names["agent"]])
    servers.ask("book")
    await servers.until_stored("Half")
    await servers.kill()
    await servers.start()
    assert (await servers.page.texts())[1] == "Wait. output-available It rains."
    assert (len(front.prompts), len(servers.script.prompts)) == (1, 2)


@pytest.mark.parametrize("agent", ["pydantic-ai", "langgraph", "openai-agents"])
async def test_agent_within_a_tool_does_not_wait_for_calls_of_its_own(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    names, asked = servers.page.names, []

    async def search(_: str) -> str:
        asked.append(True)
        if len(asked) > 1:
            return "inner"
        if agent == "langgraph":
            return (await names["builder"].compile().ainvoke({"messages": ["use search"]}))["messages"][-1].text
        if agent == "openai-agents":
            from agents import Runner

            result = Runner.run_streamed(names["agent"], "use search")
            _ = [event async for event in result.stream_events()]
            return result.final_output
        async with names["agent"].run_stream_events("use search") as events:
            return [event async for event in events][-1].result.output

    servers.script.search = search
    await servers.ask("use search")
    assert await servers.page.next_prompt() == [*SEARCH, "result: It rains.", RAINS]


WORKFLOW = """
class State(MessagesState):
    plan: str
def plan(state):
    airline.effects.append("plan")
    return {"plan": "cheap", "messages": [AIMessage("I plan.")]}
async def report(state):
    await airline.search(state["plan"])
    return {"messages": [AIMessage("Done.")]}
from langchain_core.messages import AIMessage
builder = StateGraph(State).add_sequence([plan, agent, report]).add_edge(START, "plan")
"""


@pytest.mark.parametrize(("agent", "plans"), [("langgraph shared", 1), ("langgraph", 1), ("langgraph off", 2)])
async def test_langgraph_resumes_a_thread_that_is_ahead_of_the_chat(deploy: Deploy, agent: str, plans: int) -> None:
    servers = await deploy(agent, more=WORKFLOW)
    servers.script.gate.clear()
    servers.ask("hello")
    await servers.until("search cheap")
    await servers.kill()
    servers.script.gate.set()
    await servers.start()
    assert await servers.page.texts() == ["hello", "I plan. It rains. Done."]
    assert (servers.effects.count("plan"), len(servers.script.prompts)) == (plans, plans)
    await eventually(lambda: not getattr(servers.page.names["graph"].checkpointer, "storage", None))


async def test_langgraph_begins_again_if_its_thread_lacks_a_call(deploy: Deploy) -> None:
    servers = await deploy("langgraph shared")
    then(servers.script, "result: found", "hang")
    servers.ask("use search")
    await servers.until_stored("Half")
    await servers.kill()
    (thread,) = servers.page.names["saver"].storage.values()
    for id in sorted(thread[""])[2:]:
        del thread[""][id]
    assert (await servers.finish(), servers.effects) == ([*SEARCH, "result: found"], ["search Oslo"])


async def test_langgraph_reports_a_call_that_its_node_cannot_repeat(deploy: Deploy) -> None:
    code = """
from langgraph.types import Command
async def route(state, config):
    update = await agent(state, config)
    return Command(update=update, goto="tools" if update["messages"][0].tool_calls else END)
builder = StateGraph(MessagesState).add_node(route).add_node(ToolNode(tools))
builder.add_edge(START, "route").add_edge("tools", "route")
"""
    servers = await deploy("langgraph off", ["search"], code)
    servers.script.gate.clear()
    servers.ask("use search")
    await servers.until("search Oslo")
    await servers.kill()
    assert (await servers.finish(), servers.effects) == ([*SEARCH, UNKNOWN], ["search Oslo"])


async def test_code_of_the_guide_answers(open_page: Callable[..., Page]) -> None:
    code = RUNS.replace('"runs/chat/"', 'f"runs/{current_user()}/", deadline_seconds=7200')
    page = open_page("pydantic-ai", lambda guide: guide.replace("request, model", "request, runs") + code)
    async with page.names["runs"]:
        await page.ask("use search")
        assert await page.texts() == ["use search", "Wait. output-available It rains."]


async def test_one_name_in_place_of_a_list_is_an_error(open_page: Callable[..., Page], errors: list[Any]) -> None:
    page = open_page("pydantic-ai")
    id = await reserve(page.chats, page.name, "hello", format="ai-sdk")
    assert await write(page.chats, page.name, id, Servers(page, "search").model) == "failed"
    assert "no list of names" in str(errors.pop().exc_info[1])
