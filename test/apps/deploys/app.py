"""What the guides deploys.md and jobs.md leave to the application. The model and the tools are those of world.mjs."""

import os
from collections.abc import AsyncIterator

import httpx
from pydantic_ai import Agent, RunContext
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

from mainstem import AttemptStart, ModelRun
from mainstem.frameworks import pydantic_ai

WORLD = os.environ["WORLD"]
client = httpx.AsyncClient(timeout=None, trust_env=False, limits=httpx.Limits(max_keepalive_connections=0))


async def call(ctx: RunContext[str], chat: str, step: int) -> str:
    body = {"chat": chat, "step": step, "name": ctx.tool_name, "user": ctx.deps, "key": ctx.tool_call_id}
    return (await client.post(f"{WORLD}/tool", json={**body, "process": os.getpid()})).text


agent = Agent(OpenAIChatModel("script", provider=OpenAIProvider(base_url=WORLD, api_key="dummy")), deps_type=str)
for name in "search", "pay":
    agent.tool(name=name)(call)


def tuning(option: str) -> dict[str, int]:
    """Returns the option, if the environment has its name in capitals."""
    return {option: int(value)} if (value := os.environ.get(option.upper())) else {}


def current_user() -> str:
    return "ada"


def user_of(_: object) -> str:
    return "ada"


def model(run: ModelRun) -> AsyncIterator[object]:
    return pydantic_ai.stream(agent, run, deps=run.data["user"], idempotent=["search"])


# Celery redirects sys.stdout to its log.
def log(start: AttemptStart) -> None:
    os.write(1, f"{start.chat} {start.attempt} {start.cause}\n".encode())
