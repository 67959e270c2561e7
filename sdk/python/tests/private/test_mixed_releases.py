"""Servers of the previous release and of today continue each other's runs, because each deploy has both."""

import asyncio
import os
import re
import subprocess
import sys
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from differential import EXPIRED, UNKNOWN, Stage, stage
from providers import Step, question
from pydantic_ai import Agent, ToolReturn
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider
from test_queue import closed_leases
from test_run_faults import overloaded
from test_runs import Site, site
from workers import eventually

from mainstem import Chats, ModelRun, Runs, parts
from mainstem.frameworks import pydantic_ai

from cluster import ROOT, Cluster
from support import send_to_node

pytestmark = pytest.mark.tier("release")

__all__ = ["site", "stage"]

RELEASE = "cd8817d4"
# It continues the run for one step, and then prints the roles of the history that it reads.
OLD_SERVER = """
import asyncio, sys
from pydantic_ai import Agent, ToolReturn
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider
from mainstem import Chats, Mainstem, Runs
from mainstem.frameworks import pydantic_ai

async def main(url, key, provider, name):
    assert sys.modules["mainstem"].__file__.startswith(sys.path[1]), "this is today's package"
    leaving = asyncio.get_running_loop().create_future()
    async def search(key: str) -> ToolReturn:
        leaving.set_result(asyncio.create_task(runs.hand_over(grace_seconds=3600)))
        await asyncio.sleep(0)
        return ToolReturn(f"old {key}", content=f"hidden {key}")
    model = OpenAIChatModel("mock", provider=OpenAIProvider(base_url=provider, api_key="dummy"))
    async with Mainstem(url, token=key) as client:
        chats, agent = Chats(client, lease_seconds=3600), Agent(model, tools=[search])
        runs = Runs(chats, lambda run: pydantic_ai.stream(agent, run), folder=f"{name}-runs/", deadline_seconds=7200)
        await runs.start()
        await (await leaving)
        print(*(message["role"] for message in (await chats.history(name)).messages))

asyncio.run(main(*sys.argv[1:]))
"""


@pytest.fixture
def old_source(tmp_path: Path) -> Path:
    archive = subprocess.run(["git", "archive", RELEASE, "sdk/python/src"], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"Git lacks the commit {RELEASE}")
    subprocess.run(["tar", "-x"], cwd=tmp_path, input=archive.stdout, check=True)
    return tmp_path / "sdk/python/src"


async def test_run_goes_to_a_release_and_back(stage: Stage, old_source: Path) -> None:
    step = Step(calls=("search",))
    stage.provider.script = [[step, Step(says="Done.")], [step, step, step, Step(says="Done.")], []]
    name, url, chats = f"tests/{uuid.uuid4().hex}", f"{stage.provider.url}/v1", Chats(stage.client, lease_seconds=3600)
    leaving = []

    async def search(key: str) -> ToolReturn:
        if key == "1_0_0":
            leaving.append(asyncio.create_task(first.hand_over(grace_seconds=3600)))
            await asyncio.sleep(0)
        return ToolReturn(f"new {key}", content=f"hidden {key}".ljust(50_000 if key == "0_0_0" else 0))

    def server() -> Runs:
        agent = Agent(OpenAIChatModel("mock", provider=OpenAIProvider(base_url=url, api_key="dummy")), tools=[search])
        options = {"folder": f"{name}-runs/", "format": "ai-sdk", "deadline_seconds": 7200}
        return Runs(chats, lambda run: pydantic_ai.stream(agent, run), **options)

    async def ask(runs: Runs, turn: int) -> None:
        await chats.answer(name, question(turn), runs)
        await runs.idle()

    async def has_ended() -> bool:
        return not (await chats.history(name)).answer_id

    await ask(first := server(), 0)
    await ask(first, 1)
    await leaving[0]
    old = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", OLD_SERVER, stage.cluster.urls[0], stage.cluster.api_key, url, name),
        env={**os.environ, "PYTHONPATH": str(old_source)},
        stdout=subprocess.PIPE,
    )
    assert (await old.communicate())[0] == b"user assistant user\n"
    async with server() as last:
        await eventually(has_ended)
        await ask(last, 2)
    prompts = [prompt["messages"] for prompt in stage.provider.prompts]
    results = [message["content"] for message in prompts[-1] if message["role"] == "tool"]
    assert (results, stage.provider.refusals) == (["new 0_0_0", "new 1_0_0", "old 1_1_0", "new 1_2_0"], [])
    shown = [[one for one in prompt if "hidden" not in str(one["content"])] for prompt in prompts]
    assert [*map(len, shown)] == [1, 3, 5, 7, 9, 11, 13]
    assert re.findall(r"hidden (\w+)", str(prompts[-1])) == ["0_0_0", "1_0_0", "1_1_0", "1_2_0"]


# It answers with the results that its model gets, until the folder is empty.
OLD_WORKER = """
import asyncio, sys
from mainstem import Chats, Mainstem, Runs

async def model(run):
    results = [part["output"] for part in run.messages[-1]["parts"] if "output" in part]
    yield f"attempt {run.attempt} after {results}"

async def main(url, key, folder):
    assert sys.modules["mainstem"].__file__.startswith(sys.path[1]), "this is today's package"
    async with Mainstem(url, token=key) as client:
        async with Runs(Chats(client, lease_seconds=3600), model, folder=folder, deadline_seconds=7200):
            async for state in client.follow(folder):
                if not state.streams:
                    break

asyncio.run(main(*sys.argv[1:]))
"""


async def test_previous_release_takes_pauses_continuations_and_reservations(
    site: Site, cluster: Cluster, old_source: Path
) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        if run.messages[-1]["role"] == "user":
            yield parts.ToolCall("c", "pay", {})
            yield parts.ToolResult("c", "paid")
        raise overloaded()

    async def last_text(chat: str) -> str:
        history = await site.chats.history(site.prefix + chat)
        assert (len(history.messages), history.outcomes) == (2, {})
        return parts.text_of(history.messages[-1])

    pausing, failing, web = site.server(model), site.server(model, model_retry_seconds=0), site.server(max_runs=0)
    for chat, runs in ("reserved", web), ("paused", pausing), ("c", failing):
        await site.servers[runs].answer(site.prefix + chat, "q", runs)
        await runs.idle()
    failed = (await site.chats.history(site.name)).messages[-1]
    site.ask(pausing, {**failed, "parts": []}, {"mainstem": {"answerId": uuid.uuid4().hex, "continues": True}})
    await closed_leases(site, 3)
    old = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", OLD_WORKER, cluster.urls[0], cluster.api_key, site.folder),
        env={**os.environ, "PYTHONPATH": str(old_source)},
    )
    assert (await old.wait(), len(await site.leases())) == (0, 0)
    assert [await last_text("paused"), await last_text("c")] == ["attempt 2 after ['paid']"] * 2
    assert await last_text("reserved") == "attempt 1 after []"


# It answers until the tool with a key begins. The process then dies, unless the script has ended before.
DYING_SERVER = """
import asyncio, os, sys
from mainstem import Chats, Mainstem, Runs

async def main(url, token, provider, name, framework, last_key, text):
    async def search(key: str) -> str:
        "Searches."
        print(key, flush=True)
        if key == last_key:
            os._exit(0)
        return f"Result {key}."

    options = {"base_url": provider, "api_key": "dummy"}
    if framework == "openai_agents":
        from agents import Agent, OpenAIResponsesModel, function_tool
        from openai import AsyncOpenAI
        from mainstem.frameworks.openai_agents import stream
        agent = Agent("a", model=OpenAIResponsesModel("gpt-5", AsyncOpenAI(**options)), tools=[function_tool(search)])
    elif framework == "langgraph":
        from langchain.agents import create_agent
        from langchain_openai import ChatOpenAI
        from mainstem.frameworks.langgraph import stream
        agent = create_agent(ChatOpenAI(model="mock", streaming=True, **options), [search])
    else:
        from pydantic_ai import Agent
        from pydantic_ai.models.openai import OpenAIChatModel
        from pydantic_ai.providers.openai import OpenAIProvider
        from mainstem.frameworks.pydantic_ai import stream
        agent = Agent(OpenAIChatModel("mock", provider=OpenAIProvider(**options)), tools=[search])
    async with Mainstem(url, token=token) as client:
        chats, format = Chats(client, lease_seconds=3600), "ai-sdk" if framework == "pydantic_ai" else "parts"
        runs = Runs(chats, lambda run: stream(agent, run), folder=f"{name}-runs/", format=format, deadline_seconds=7200)
        await (chats.answer(name, text, runs) if text else runs.start())
        while (await chats.history(name)).answer_id:
            await asyncio.sleep(0.05)
        await runs.hand_over()

asyncio.run(main(*sys.argv[1:]))
"""


@pytest.mark.tier("soak")  # Three processes import a framework.
@pytest.mark.parametrize("framework", ["openai_agents", "langgraph", "pydantic_ai"])
async def test_releases_continue_after_each_others_crash(stage: Stage, old_source: Path, framework: str) -> None:
    name, cluster = f"tests/{uuid.uuid4().hex}", stage.cluster
    stage.provider.script = [[*[Step(calls=("search",))] * 4, Step(says="Done.")]]
    ledger = []
    for source, last_key, text in (None, "0_1_0", question(0)), (old_source, "0_3_0", ""), (None, "", ""):
        async for lease in stage.client.list(f"{name}-runs/"):
            await send_to_node("POST", stage.client.url(lease.name), EXPIRED)
        server = await asyncio.create_subprocess_exec(
            *(sys.executable, "-c", DYING_SERVER, cluster.urls[0], cluster.api_key, f"{stage.provider.url}/v1"),
            *(name, framework, last_key, text),
            env={**os.environ, **({"PYTHONPATH": str(source)} if source else {})},
            stdout=subprocess.PIPE,
        )
        ledger.append((await server.communicate())[0].decode().split())
    assert ledger == [["0_0_0", "0_1_0"], ["0_2_0", "0_3_0"], []]
    assert re.findall(f"Result 0_._0|{UNKNOWN}", str(stage.provider.prompts[-1])) == [
        *("Result 0_0_0", UNKNOWN, "Result 0_2_0", UNKNOWN)
    ]
    history = await Chats(stage.client).history(name)
    assert (history.outcomes, stage.provider.refusals, len(stage.provider.prompts)) == ({}, [], 5)
