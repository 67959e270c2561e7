"""Only a call whose tool has started can be unknown. The tools run one by one, so that the test knows which have."""

from typing import Any

import pytest
from differential import Stage, stage
from providers import Step
from test_pydantic_prompts import PydanticAI
from test_same_prompts_openai_agents import Agents

from mainstem.frameworks import openai_agents, pydantic_ai

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]

SCRIPT = [[Step(calls=("search", "search", "search")), Step(says="Done.")], [Step(says="Done.")]]
LEDGER = ["search 0_0_0", "search 0_0_1", "search 0_0_2"]


def subject_of(stage: Stage, framework: str, idempotent: list[str]) -> Any:
    from agents import RunConfig, ToolExecutionConfig
    from pydantic_ai import Agent, Tool

    async def search(key: str) -> str:
        return await stage.tool("search", key)

    if framework == "pydantic-ai":
        adapter, subject = pydantic_ai, PydanticAI(stage, "chat")
        subject.agent = Agent(subject.agent.model, tools=[Tool(search, sequential=True)])
    else:
        adapter, subject = openai_agents, Agents(stage)
        subject.options["run_config"] = RunConfig(tool_execution=ToolExecutionConfig(max_function_tool_concurrency=1))
    subject.server = lambda: lambda run: adapter.stream(subject.agent, run, idempotent=idempotent, **subject.options)
    return subject


@pytest.mark.parametrize("fault", ["crash", "expiry"])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents"])
async def test_only_the_running_call_is_unknown(stage: Stage, framework: str, fault: str) -> None:
    play = await stage.check(subject_of(stage, framework, []), SCRIPT, f"{fault} at tool 0_0_1 runs")
    assert (play.unknown, play.ledger) == ({"0_0_1"}, LEDGER)


@pytest.mark.parametrize(("framework", "fault"), [("pydantic-ai", "expiry"), ("openai-agents", "crash")])
async def test_idempotent_call_runs_again_and_leaves_no_trace(stage: Stage, framework: str, fault: str) -> None:
    subject = subject_of(stage, framework, ["search"])
    want, got = await stage.alone(subject, SCRIPT), await stage.play(subject, SCRIPT, f"{fault} at tool 0_0_1 runs")
    assert (got.prompts, got.ledger) == (want.prompts, [*LEDGER[:2], *LEDGER[1:]])
