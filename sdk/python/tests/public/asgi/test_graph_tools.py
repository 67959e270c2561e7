"""A task of a graph has several calls, and LangGraph resumes it from its beginning. No finished tool runs again."""

import asyncio
import itertools
import operator
import uuid
from typing import Annotated, Any

import pytest
from calls import Call
from jobs import reserve, write

from mainstem import Chats, Mainstem, parts

pytestmark = pytest.mark.tier("release")


class Shop:
    """The LLM makes all calls in one response. Each run gets a new checkpointer, as on another worker."""

    def __init__(self, client: Mainstem, calls: list[tuple[str, int]], *, is_subgraph: bool = False) -> None:
        self.chats, self.name = Chats(client, lease_seconds=3600), f"tests/{uuid.uuid4().hex}"
        self.calls, self.is_subgraph = calls, is_subgraph
        self.ledger: list[Any] = []
        self.last_state: Any = None
        self.own_node: Any = None

    def tools(self) -> list[Any]:
        from langchain_core.messages import ToolMessage
        from langchain_core.tools import tool
        from langgraph.func import task
        from langgraph.prebuilt import ToolRuntime
        from langgraph.types import Command, interrupt

        def book(euros: int, is_approved: bool) -> str:
            self.ledger += [euros] * is_approved
            return f"paid {euros}" if is_approved else f"denied {euros}"

        async def pause(turns: int) -> None:
            for _ in range(turns):
                await asyncio.sleep(0)

        @tool
        async def pay(euros: int, runtime: ToolRuntime) -> str:
            """The calls reach their interrupts in another order in each run."""
            await pause(euros if next(self.orders) else 100 - euros)
            is_approved = interrupt({"tool_call_id": runtime.tool_call_id})
            await pause(500)
            return book(euros, is_approved)

        @tool
        def blocking(euros: int, runtime: ToolRuntime) -> str:
            """Runs in a thread."""
            return book(euros, interrupt({"tool_call_id": runtime.tool_call_id}))

        @tool
        async def twice(euros: int, runtime: ToolRuntime) -> str:
            """Asks two times."""
            value = {"tool_call_id": runtime.tool_call_id}
            return book(euros, interrupt(value) and interrupt(value))

        @tool
        async def failing(euros: int, runtime: ToolRuntime) -> str:
            """Fails after its payment."""
            raise ValueError(book(euros, interrupt({"tool_call_id": runtime.tool_call_id})))

        @task
        async def charge(euros: int) -> str:
            return book(euros, True)

        @tool
        async def inner(euros: int, runtime: ToolRuntime) -> str:
            """Pays in a task of LangGraph."""
            return await charge(euros) if interrupt({"tool_call_id": runtime.tool_call_id}) else book(euros, False)

        @tool
        async def add(euros: int, runtime: ToolRuntime) -> Command:
            """Outlasts the interrupt of another call."""
            await pause(2000)
            result = ToolMessage(book(euros, True), tool_call_id=runtime.tool_call_id)
            return Command(update={"cart": [euros], "messages": [result]})

        return [pay, blocking, twice, failing, inner, add]

    def model(self, run: Any) -> Any:
        from langchain_core.messages import AIMessage
        from langgraph.checkpoint.memory import InMemorySaver
        from langgraph.graph import START, MessagesState, StateGraph
        from langgraph.prebuilt import ToolNode, tools_condition

        from mainstem.frameworks import langgraph

        class State(MessagesState):
            cart: Annotated[list[int], operator.add]

        async def agent(state: State) -> Any:
            self.last_state = state
            calls = [{"id": f"c{euros}", "name": name, "args": {"euros": euros}} for name, euros in self.calls]
            return {
                "messages": [AIMessage("", tool_calls=calls) if len(state["messages"]) == 1 else AIMessage("Done.")]
            }

        self.orders = itertools.repeat(len(self.asked) % 2)
        node = self.own_node or ToolNode(self.tools(), handle_tool_errors=lambda error: error.args[0])
        builder = (
            StateGraph(State)
            .add_node(agent)
            .add_node("tools", node)
            .add_edge(START, "agent")
            .add_edge("tools", "agent")
        )
        builder.add_conditional_edges("agent", tools_condition)
        if self.is_subgraph:
            builder = StateGraph(State).add_node("inner", builder.compile()).add_edge(START, "inner")
        return langgraph.stream(builder.compile(InMemorySaver()), run)

    async def play(self, *, denied: tuple[int, ...] = (), continues: bool = True) -> None:
        self.asked: list[int] = []
        question: Any = "Pay."
        for _ in range(8):
            if continues:
                job = await reserve(self.chats, self.name, question, format="parts")
                await write(self.chats, self.name, job, self.model)
            else:
                await Call(await self.chats.answer(self.name, question, self.model, format="parts"), "POST /")
            answer: Any = (await self.chats.history(self.name)).messages[-1]
            if not (requests := [part for part in answer["parts"] if part.get("state") == "approval-requested"]):
                break
            for part in requests:
                self.asked.append(euros := part["input"]["euros"])
                part["state"], part["approval"]["approved"] = "approval-responded", euros not in denied
            question = {"id": "chat", "trigger": "submit-message", "messageId": answer["id"], "messages": [answer]}
        assert parts.text_of(answer) == "Done."

    @property
    def results(self) -> list[str]:
        return [message.text for message in self.last_state["messages"][2:]]


@pytest.mark.parametrize(
    ("name", "is_subgraph"),
    [
        ("pay", False),
        ("pay", True),
        ("blocking", False),
        ("failing", False),
        ("inner", True),
    ],
)
async def test_each_decision_covers_its_own_call_once(client: Mainstem, name: str, is_subgraph: bool) -> None:
    shop = Shop(client, [(name, 90), (name, 40), (name, 10)], is_subgraph=is_subgraph)
    await shop.play(denied=(40,))
    assert (sorted(shop.asked), sorted(shop.ledger)) == ([10, 40, 90], [10, 90])
    assert shop.results == ["paid 90", "denied 40", "paid 10"]


async def test_call_can_ask_twice_after_a_finished_one(client: Mainstem) -> None:
    shop = Shop(client, [("twice", 90), ("twice", 40)])
    await shop.play()
    assert (shop.asked, shop.ledger) == ([90, 90, 40, 40], [90, 40])


async def test_tool_beside_an_interrupt_runs_once_and_keeps_its_command(client: Mainstem) -> None:
    shop = Shop(client, [("pay", 90), ("add", 5)])
    await shop.play()
    assert (shop.ledger, shop.results, shop.last_state["cart"]) == ([5, 90], ["paid 90", "paid 5"], [5])


@pytest.mark.parametrize("order", ["each in turn", "approvals first", "review afterwards"])
async def test_own_node_for_tools_gets_each_decision(client: Mainstem, order: str) -> None:
    from langchain_core.messages import ToolMessage
    from langchain_core.tools import tool
    from langgraph.types import interrupt

    @tool
    async def pay(euros: int) -> str:
        """Pays."""
        shop.ledger.append(euros)
        return "paid"

    async def run(call: Any, is_approved: bool) -> Any:
        return await pay.ainvoke(call) if is_approved else ToolMessage("denied", tool_call_id=call["id"])

    async def node(state: Any) -> Any:
        calls = state["messages"][-1].tool_calls
        if order == "review afterwards":
            results = [await run(call, True) for call in calls]
            return {"messages": results if interrupt("Show them?") else [await run(call, False) for call in calls]}
        decisions: Any = (interrupt({"tool_call_id": call["id"]}) for call in calls)
        pairs = zip(calls, [*decisions] if order == "approvals first" else decisions, strict=True)
        return {"messages": [await run(*pair) for pair in pairs]}

    shop = Shop(client, [("pay", 90), ("pay", 40)])
    shop.own_node = node
    # A run that continues stores each result at once, so the review would find no open call.
    await shop.play(denied=(40,), continues=order != "review afterwards")
    if order == "review afterwards":
        assert shop.results == ["denied", "denied"]
    else:
        assert (shop.ledger, shop.results) == ([90], ["paid", "denied"])
