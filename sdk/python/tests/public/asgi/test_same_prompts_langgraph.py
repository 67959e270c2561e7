"""A graph gets the prompts that it gets alone, with one thread for the whole chat."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import Any

import pytest
from differential import DENIED, IS_SOAK, PNG, UNKNOWN, Stage, Subject, is_approved, seeds, stage
from providers import FEATURES, FORBIDDEN, Json, Step, seeded_script

from mainstem import ModelRun, parts

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]

APIS = ["messages", "responses", "chat"]


class Graph(Subject):
    """Each server compiles its own graph, and has its own `InMemorySaver`."""

    acts_on_denial = False

    def __init__(self, stage: Stage, api: str) -> None:
        from langchain_core.tools import StructuredTool, ToolException

        def tool_of(name: str) -> StructuredTool:
            async def tool(key: str) -> Any:
                # A crash can also come before the interrupt.
                if name == "pay" and key not in stage.unknown and not self.may_pay(key):
                    if self.acts_on_denial:
                        return await stage.tool("decline", key)
                    # The model gets the same error if a crash has interrupted the tool after its denial.
                    raise ToolException(DENIED)
                result = await stage.tool(name, key)
                # Chat Completions takes no image from a tool.
                is_image = name == "screenshot" and api != "chat" and UNKNOWN not in result
                return [{"type": "image", "base64": PNG, "mime_type": "image/png"}] if is_image else result

            is_last = name == "finish"
            return StructuredTool.from_function(None, tool, name, "A tool.", is_last, handle_tool_error=True)

        self.tools = [*map(tool_of, ["search", "screenshot", "pay", "finish"])]
        self.config: Json = {}
        self.options: Json = {}
        options = {"api_key": "dummy", "max_retries": 0, "streaming": True}
        if api == "messages":
            from langchain_anthropic import ChatAnthropic

            self.llm = ChatAnthropic(model="claude-sonnet-4-5", base_url=stage.provider.url, **options)
        else:
            from langchain_openai import ChatOpenAI

            options |= {"base_url": f"{stage.provider.url}/v1", "use_responses_api": api == "responses"}
            self.llm = ChatOpenAI(model="gpt-5", **options)

    def compile(self, saver: object) -> Any:
        raise NotImplementedError

    def may_pay(self, key: str) -> bool:
        return True

    def alone(self) -> Callable[[str], Awaitable[None]]:
        from langgraph.checkpoint.memory import InMemorySaver
        from langgraph.types import Command

        graph, config = self.compile(InMemorySaver()), {**self.config, "configurable": {"thread_id": "alone"}}

        def response_to(value: Json) -> object:
            if "tool_call_id" in value:
                return is_approved(value["tool_call_id"].removeprefix("call_"))
            keys = [action["args"]["key"] for action in value["action_requests"]]
            rejection = {"type": "reject", "message": DENIED}
            return {"decisions": [{"type": "approve"} if is_approved(key) else rejection for key in keys]}

        async def ask(text: str) -> None:
            result = await graph.ainvoke({"messages": [("user", text)]}, config)
            while interrupts := result.get("__interrupt__"):
                responses = {one.id: response_to(one.value) for one in interrupts}
                result = await graph.ainvoke(Command(resume=responses), config)

        return ask

    def server(self) -> Callable[[ModelRun], AsyncIterator[Any]]:
        from langgraph.checkpoint.memory import InMemorySaver

        from mainstem.frameworks import langgraph

        graph = self.compile(InMemorySaver())
        return lambda run: langgraph.stream(graph, run, config=self.config, **self.options)


class Agent(Graph):
    """LangChain's agent with approvals and a guardrail. It begins each turn with a forced search."""

    def __init__(self, stage: Stage, api: str, *middleware: object, forces: bool = False) -> None:
        from langchain.agents.middleware import HumanInTheLoopMiddleware, after_model, wrap_model_call
        from langchain_core.messages import AIMessage

        super().__init__(stage, api)

        @after_model
        async def guard(state: Json, _: object) -> Json | None:
            last = state["messages"][-1]
            return {"messages": [AIMessage("I cannot say this.", id=last.id)]} if FORBIDDEN in last.text else None

        @wrap_model_call
        async def force(request: Any, call: Any) -> Any:
            is_first = forces and request.messages[-1].type == "human"
            return await call(request.override(tool_choice="search") if is_first else request)

        self.middleware = [*middleware, guard, force, HumanInTheLoopMiddleware({"pay": True})]

    def compile(self, saver: object) -> Any:
        from langchain.agents import create_agent

        return create_agent(self.llm, self.tools, system_prompt="Help.", middleware=self.middleware, checkpointer=saver)


class Workflow(Graph):
    """A node adds a hidden message, and a subgraph loops. Its prompt depends on a field of the state."""

    def may_pay(self, key: str) -> bool:
        from langgraph.types import interrupt

        return interrupt({"tool_call_id": f"call_{key}"})

    def compile(self, saver: object) -> Any:
        from langchain_core.messages import HumanMessage
        from langgraph.graph import END, START, MessagesState, StateGraph
        from langgraph.prebuilt import ToolNode
        from langgraph.types import Send

        class State(MessagesState):
            round: int

        async def plan(_: State) -> Json:
            return {"round": 0, "messages": [HumanMessage("Be brief.")]}

        async def agent(state: State) -> Json:
            prompt = [("system", f"This is round {state['round']}."), *state["messages"]]
            return {"round": state["round"] + 1, "messages": [await self.llm.bind_tools(self.tools).ainvoke(prompt)]}

        def each_call(state: State) -> Any:
            return [Send("tools", [call]) for call in state["messages"][-1].tool_calls] or END

        inner = StateGraph(State).add_node(agent).add_node(ToolNode(self.tools)).add_edge(START, "agent")
        inner.add_conditional_edges("agent", each_call).add_edge("tools", "agent")
        return StateGraph(State).add_sequence([plan, ("work", inner.compile())]).add_edge(START, "plan").compile(saver)


@pytest.mark.parametrize("seed", seeds(0))
async def test_agent(stage: Stage, seed: int) -> None:
    await stage.compare(Agent(stage, APIS[seed % 3], forces=seed % 4 == 3), seeded_script(seed), faults=2)


@pytest.mark.parametrize("seed", seeds(1))
async def test_workflow(stage: Stage, seed: int) -> None:
    features = [one for one in FEATURES if one not in ("finish", "forbidden")]
    workflow = Workflow(stage, APIS[seed % 3])
    workflow.options = {"keep_state": True}
    await stage.compare(workflow, seeded_script(seed, features), faults=1)


async def check(stage: Stage, subject: Subject, script: Any, *faults: str) -> None:
    """Checks these faults, or all of them in a soak."""
    if IS_SOAK:
        await stage.compare(subject, script)
    for fault in faults:
        await stage.check(subject, script, fault)


async def test_approval_after_a_deploy_keeps_the_other_calls_of_its_step(stage: Stage) -> None:
    script = [[Step(reasons=True, calls=("pay", "pay", "screenshot")), Step(says=FORBIDDEN)], [Step(says="Done.")]]
    await check(stage, Agent(stage, "messages"), script, "hand-over at model 0_0 begins")


class Watched(Subject):
    """Each kind of value is a point, such as "ToolDenied"."""

    def __init__(self, stage: Stage, graph: Graph, *, saves_denial: bool = False) -> None:
        self._stage, self._graph, self._saves_denial = stage, graph, saves_denial

    def alone(self) -> Callable[[str], Awaitable[None]]:
        return self._graph.alone()

    def server(self) -> Callable[[ModelRun], AsyncIterator[Any]]:
        values_of = self._graph.server()

        async def model(run: ModelRun) -> AsyncIterator[Any]:
            async with aclosing(values_of(run)) as values:
                async for value in values:
                    yield value
                    if self._saves_denial and isinstance(value, parts.ToolDenied):
                        await run.save()
                    await self._stage.reach(type(value).__name__)

        return model


# The user denies the call "0_0_0".
DENIAL = [[Step(calls=("pay",)), Step(says="Done.")], [Step(says="Done.")]]


async def test_later_turn_gets_the_rejection_after_a_crash_behind_the_denial(stage: Stage) -> None:
    await stage.check(Watched(stage, Agent(stage, "chat"), saves_denial=True), DENIAL, "crash at ToolDenied")


async def test_tool_gets_its_denial_once(stage: Stage) -> None:
    workflow = Workflow(stage, "chat")
    workflow.options, workflow.acts_on_denial = {"keep_state": True}, True
    for fault in "crash at ToolDenied", "hand-over at ToolDenied":
        assert (await stage.check(Watched(stage, workflow), DENIAL, fault)).ledger == ["decline 0_0_0"]
    cut = await stage.play(workflow, DENIAL[:1], "crash at tool 0_0_0 runs")
    assert (cut.ledger, cut.prompts[-1]["messages"][-1]["content"]) == (["decline 0_0_0"], DENIED)


async def test_crash_does_not_divide_the_approvals_of_a_step(stage: Stage) -> None:
    script = [[Step(calls=("pay", "pay")), Step(says="Done.")]]
    play = await stage.check(Watched(stage, Workflow(stage, "chat")), script, "crash at ApprovalRequest")
    assert (play.unknown, play.ledger) == (set(), ["pay 0_0_1"])


async def test_limit_of_calls_covers_all_attempts(stage: Stage) -> None:
    from langchain.agents.middleware import ModelCallLimitMiddleware

    agent = Agent(stage, "chat", ModelCallLimitMiddleware(run_limit=2), forces=True)
    await check(stage, agent, [[Step(calls=("search",))] * 4], "hand-over at tool 0_f0_0 runs")


async def test_recursion_limit_covers_all_attempts(stage: Stage) -> None:
    agent = Agent(stage, "chat")
    agent.config = {"recursion_limit": 7}
    await check(stage, agent, [[Step(calls=("search",))] * 4], "hand-over at tool 0_0_0 runs")


async def test_later_turn_gets_the_summary_in_place_of_its_messages(stage: Stage) -> None:
    from langchain.agents.middleware import before_model
    from langchain_core.messages import HumanMessage, RemoveMessage

    @before_model
    async def summarize(state: Json, _: object) -> Json | None:
        messages = state["messages"]
        summary = HumanMessage(f"Question 0. It had {len(messages)} messages.")
        is_due = len(messages) == 5 and messages[-1].type == "tool"
        return {"messages": [RemoveMessage("__remove_all__"), summary, *messages[-2:]]} if is_due else None

    script = [[Step(calls=("search",)), Step(calls=("search",)), Step(says="Done.")], [Step(says="Done.")]]
    await check(stage, Agent(stage, "chat", summarize), script, "crash at model 0_2 begins")


async def test_only_a_started_call_that_cannot_run_again_is_unknown(stage: Stage) -> None:
    agent, script = Agent(stage, "chat"), [[Step(calls=("search",)), Step(says="Done.")]]
    want, calm = await stage.alone(agent, script), await stage.play(agent, script)
    before = calm.points[calm.points.index("tool 0_0_0 runs") - 1]
    unstarted = await stage.check(agent, script, f"crash at {before}", want)
    assert (unstarted.prompts[-1], unstarted.ledger) == (want.prompts[-1], want.ledger)
    assert UNKNOWN in str((await stage.check(agent, script, "crash at tool 0_0_0 runs")).prompts[-1])
    agent.options = {"idempotent": ["search"]}
    repeated = await stage.play(agent, script, "crash at tool 0_0_0 runs")
    assert (repeated.prompts, repeated.ledger) == (want.prompts, want.ledger * 2)


@pytest.mark.parametrize(("point", "unknown"), [("tool 0_0_0 runs", {"0_0_0"}), ("model 0_1 begins", set())])
async def test_expired_grace_loses_only_what_was_running(stage: Stage, point: str, unknown: set[str]) -> None:
    script = [[Step(calls=("search",)), Step(says="Done.")]]
    assert (await stage.check(Agent(stage, "chat"), script, f"expiry at {point}")).unknown == unknown
