"""The agents of the frameworks wait for a store that is slow."""

import asyncio

import pytest
from test_agent_attempts import Deploy, deploy
from test_agents import FRAMEWORKS, open_page

from mainstem._jobs.run import JobRun

__all__ = ["deploy", "open_page"]


@pytest.fixture
def slow_store(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Returns a list that gets "stored" for each call or result. An agent that does not wait has time to go ahead."""
    flush, steps = JobRun.flush, []

    async def slow_flush(run: JobRun) -> None:
        await asyncio.sleep(0.1)
        await flush(run)
        steps.append("stored")

    monkeypatch.setattr(JobRun, "flush", slow_flush)
    return steps


@pytest.mark.parametrize("agent", [*FRAMEWORKS, "langgraph subgraph"])
async def test_tool_and_next_step_wait_for_the_store(deploy: Deploy, agent: str, slow_store: list[str]) -> None:
    servers = await deploy(agent)
    search, respond = servers.script.search, servers.script.respond
    servers.script.search = lambda city: slow_store.append("tool") or search(city)
    servers.script.respond = lambda prompt: slow_store.append("model") or respond(prompt)
    await servers.ask("use search")
    assert slow_store == ["model", "stored", "tool", "stored", "model"]
