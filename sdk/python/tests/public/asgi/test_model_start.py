"""What a model gets at each entrance: a server that continues it, fresh connections, and time for its tools."""

import asyncio
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from calls import Call
from chats import summary
from differential import UNKNOWN, Stage, stage
from providers import Step, question
from test_pydantic_prompts import PydanticAI
from test_same_prompts_langgraph import Graph
from test_same_prompts_openai_agents import Agents
from test_shutdown import GUNICORN, UVICORN, server
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, Runs, parts

import times
from cluster import Cluster
from support import variables_with

__all__ = ["stage"]

pytestmark = [pytest.mark.tier("release"), pytest.mark.usefixtures("errors")]


async def unused(_: object) -> AsyncIterator[str]:
    yield "unused"


@pytest.mark.parametrize(
    ("command", "method"),
    [(f"{UVICORN} unstarted:starlette", "POST"), (f"{GUNICORN} unstarted:flask() --threads 4", "GET")],
    ids=["answer", "serve"],
)
async def test_runs_start_with_the_first_request(
    cluster: Cluster, client: Mainstem, name: str, tmp_path: Path, command: str, method: str
) -> None:
    chats = Chats(client, lease_seconds=3600)
    await (old := Runs(chats, unused, folder=f"{name}-runs/", format="parts", deadline_seconds=7200)).hand_over()
    await chats.answer(name, "q", old)
    await old.idle()

    async def has_ended() -> bool:
        return not (await chats.history(name)).answer_id

    async with server(command, cluster, name, tmp_path) as (_, session):
        await (await session.request(method, "/?after=")).read()
        await eventually(has_ended)
    assert summary((await chats.history(name)).messages) == ["q", "continued"]


@pytest.mark.parametrize("is_started", [False, True])
async def test_runs_without_a_server_warn_once(
    client: Mainstem, name: str, caplog: pytest.LogCaptureFixture, is_started: bool
) -> None:
    runs = Runs(chats := Chats(client, lease_seconds=3600), unused, folder=f"{name}-runs/", deadline_seconds=7200)
    if is_started:
        await runs.start()
    for _ in range(2):
        await Call(await chats.answer(name, "q", runs), "POST /")
    await runs.hand_over()
    assert caplog.text.count("Call Runs.start") == (not is_started)


@pytest.mark.parametrize("is_started", [False, True])
async def test_runs_of_each_request_follow_their_folder_once(
    client: Mainstem, name: str, caplog: pytest.LogCaptureFixture, is_started: bool
) -> None:
    import uvicorn

    chats = Chats(client, lease_seconds=3600)
    many = [Runs(chats, unused, folder=f"{name}-runs/", deadline_seconds=7200) for _ in range(3)]
    if is_started:
        await many[0].start()
    with uvicorn.Server(uvicorn.Config(unused, log_config=None)).capture_signals():
        for runs in many[1:]:
            await Call(await chats.answer(name, "q", runs), "POST /")
    for runs in many:
        await runs.hand_over()
    assert caplog.text.count("Runs starts only now") == (not is_started)


@pytest.mark.parametrize("kind", ["threads", "gevent"])
async def test_django_keeps_no_dead_connection(cluster: Cluster, name: str, tmp_path: Path, kind: str) -> None:
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, Path(__file__).with_name("django_models.py"), tmp_path / "db", name, kind),
        env=variables_with(Path(__file__).parents[1], DS_URL=",".join(cluster.urls), DS_TOKEN=cluster.api_key),
        stdout=asyncio.subprocess.PIPE,
    )
    try:
        output, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 0
    assert int(output) == (14 if kind == "threads" else 0)


def model_of(stage: Stage, framework: str, tool: Any) -> tuple[Any, Any]:
    if framework == "langgraph":
        from langchain.agents import create_agent
        from langchain_core.tools import StructuredTool

        from mainstem.frameworks import langgraph

        graph = create_agent(Graph(stage, "chat").llm, [StructuredTool.from_function(None, tool, "pay", "A tool.")])
        return lambda run: langgraph.stream(graph, run), "parts"
    subject = (PydanticAI if framework == "pydantic-ai" else Agents)(stage, "chat")
    if framework == "pydantic-ai":
        from pydantic_ai import Agent, Tool

        subject.agent = Agent(subject.agent.model, tools=[Tool(tool, name="pay")])
    else:
        from agents import function_tool

        subject.agent.tools = [function_tool(tool, name_override="pay")]
    return subject.server(), subject.format


@pytest.mark.parametrize("has_runs", [False, True])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents", "langgraph"])
async def test_async_tools_of_an_agent_finish_after_a_stop(
    stage: Stage, name: str, framework: str, has_runs: bool
) -> None:
    async def pay(key: str) -> str:
        gates.append(gate := asyncio.Event())
        await gate.wait()
        receipts.append(key)
        return "receipt"

    def model(run: ModelRun) -> AsyncIterator[Any]:
        runs.append(run)
        return agent(run)

    async def ask(turn: int) -> None:
        await Call(await chats.answer(name, question(turn), source, format=format), "POST /")

    times.change(late_result=100, late_end=100)
    gates, receipts, runs, (agent, format) = [], [], [], model_of(stage, framework, pay)
    chats = Chats(stage.client, lease_seconds=3600)
    source = Runs(chats, model, folder=f"{name}-runs/", deadline_seconds=7200) if has_runs else model
    stage.provider.script = [[Step(calls=("pay", "pay")), Step(says="Too late.")], [Step(says="Done.")]]
    first = asyncio.create_task(ask(0))
    await eventually(lambda: len(gates) == 2)
    second = asyncio.create_task(ask(1))
    await runs[0].wait_for_stop()
    for count, gate in enumerate(gates, 1):
        gate.set()
        await eventually(lambda count=count: len(receipts) == count)
    await asyncio.gather(first, second)
    if has_runs:
        await source.hand_over()
    results = [one["content"] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "tool"]
    assert (["receipt" in one for one in results], len(stage.provider.prompts)) == ([True, True], 2)


@pytest.mark.parametrize("is_slow", [False, True])
async def test_own_loop_finishes_its_tool_in_time_and_starts_no_other(
    client: Mainstem, name: str, is_slow: bool
) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        yield parts.ToolCall("a", "pay", {})
        yield parts.ToolCall("b", "pay", {})
        try:
            for id in "ab":
                started.append(id)
                await (gate.wait() if is_slow else run.wait_for_stop())
                yield parts.ToolResult(id, "receipt")
        finally:
            ended.set()

    async def later(run: ModelRun) -> AsyncIterator[str]:
        results.extend(part.get("output") or part["errorText"] for part in run.messages[1]["parts"] if "state" in part)
        yield "Done."

    times.change(late_result=0.1 if is_slow else 100, late_end=100)
    chats, started, results, ended = Chats(client, lease_seconds=3600), [], [], asyncio.Event()
    gate = asyncio.Event()
    first = Call(await chats.answer(name, "q", model, format="parts"), "POST /")
    await eventually(lambda: started)
    await chats.stop(name)
    await eventually(lambda: first.is_complete)
    await Call(await chats.answer(name, "next", later, format="parts"), "POST /")
    assert not (is_slow and ended.is_set())
    gate.set()
    await first
    assert ended.is_set()
    assert (started, [UNKNOWN in one for one in results]) == (["a"], [is_slow, True])
