"""The steps of an agent within a tool of the OpenAI Agents SDK are not those of the answer.

RECORD=COMMIT writes the sample of this version. With version 0.30 of the SDK, 0.4.0 has confused both.
"""

import os
import uuid
from pathlib import Path
from typing import Any

import pytest
from jobs import reserve, write
from samples import read_samples, read_streams, restore_streams, write_sample

from mainstem import Chats, Mainstem

from cluster import Cluster

pytestmark = pytest.mark.tier("release")

DIRECTORY = Path(__file__).with_name("released") / "agents-as-tools"
# The calls of each step. "ask" and "check" are other agents, and "again" is the agent itself.
SCRIPTS = {
    "one": [["ask"]],
    "parallel": [["look", "ask"], ["look"]],
    "two agents": [["look"], ["ask"], ["check"]],
    "twice": [["ask"], ["ask"], ["look"]],
    "itself": [["again"], ["guarded"]],
}


def agent_with(script: list[list[str]], prompts: list[Any]) -> Any:
    import agents
    from openai.types import responses

    def text(id: str) -> Any:
        content = [responses.ResponseOutputText(type="output_text", text=f"Text {id}.", annotations=[])]
        return responses.ResponseOutputMessage(
            id=id, type="message", role="assistant", status="completed", content=content
        )

    def output_for(input: list[Any]) -> list[Any]:
        if input[0]["content"] == "inner":
            return [text("inner")]
        prompts.append(input)
        step = len(prompts) - 1
        if step >= len(script):
            return [text(f"msg_{step}")]
        fields = {"type": "function_call", "arguments": '{"input": "inner"}'}
        return [
            responses.ResponseReasoningItem(id=f"rs_{step}", type="reasoning", summary=[], encrypted_content="x"),
            *(
                responses.ResponseFunctionToolCall(id=f"fc_{name}{step}", call_id=f"{name}{step}", name=name, **fields)
                for name in script[step]
            ),
        ]

    class Model(agents.Model):
        async def get_response(self, system_instructions: Any, input: Any, *_: Any, **__: Any) -> Any:
            return agents.ModelResponse(output_for(input), agents.Usage(), None)

        async def stream_response(self, system_instructions: Any, input: Any, *_: Any, **__: Any) -> Any:
            response = responses.Response.model_construct(id="resp", output=output_for(input), usage=None)
            yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)

    async def look(input: str) -> str:
        return "Seen."

    @agents.tool_input_guardrail
    async def guard(data: Any) -> Any:
        await agents.Runner.run(agents.Agent("guard", model=Model()), "inner", run_config=data.context.run_config)
        return agents.ToolGuardrailFunctionOutput.allow()

    agent = agents.Agent("outer", model=Model())
    agent.tools = [
        agents.function_tool(look),
        agents.function_tool(look, name_override="guarded", tool_input_guardrails=[guard]),
        agent.as_tool("again", "Asks again."),
        *(agents.Agent(name, model=Model()).as_tool(name, "Asks.") for name in ("ask", "check")),
    ]
    return agent


async def ask(client: Mainstem, name: str, agent: Any, question: str, **options: Any) -> None:
    from mainstem.frameworks import openai_agents

    chats = Chats(client, lease_seconds=3600)
    reserved = await reserve(chats, name, question, format="parts")
    await write(chats, name, reserved, lambda run: openai_agents.stream(agent, run, **options))


async def prompts_alone(script: list[list[str]], **options: Any) -> list[Any]:
    from agents import Runner, SQLiteSession

    session, prompts = SQLiteSession("alone"), []
    agent = agent_with(script, prompts)
    for question in "first", "next":
        _ = [_ async for _ in Runner.run_streamed(agent, question, session=session, **options).stream_events()]
    return prompts


def outline_of(prompt: list[Any]) -> list[Any]:
    """Omits the reasoning, which needs the ID of the item after it."""
    for item, following in zip(prompt, [*prompt[1:], {}], strict=True):
        assert item.get("type") != "reasoning" or following.get("id"), prompt
    kept = [item for item in prompt if item.get("type") != "reasoning"]
    return [(item.get("type"), item.get("call_id"), item.get("output") or item.get("content")) for item in kept]


@pytest.fixture(autouse=True)
def without_tracing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")


@pytest.mark.parametrize("id", SCRIPTS)
async def test_model_and_tab_get_the_results(client: Mainstem, name: str, id: str) -> None:
    from agents import RunConfig

    def note(data: Any) -> Any:
        filtered.append(data.agent.name)
        return data.model_data

    filtered, prompts, config = [], [], RunConfig(call_model_input_filter=note)
    wanted = await prompts_alone(SCRIPTS[id], run_config=config)
    filtered_alone, filtered, agent = filtered, [], agent_with(SCRIPTS[id], prompts)
    for question in "first", "next":
        await ask(client, name, agent, question, run_config=config)
    assert (prompts, filtered) == (wanted, filtered_alone)
    answer = (await Chats(client).history(name)).messages[1]
    results = [item["output"] for item in wanted[-1] if "output" in item]
    assert [part["output"] for part in answer["parts"] if "toolCallId" in part] == results


if os.environ.get("RECORD"):

    async def test_record(cluster: Cluster, client: Mainstem) -> None:
        for id, script in SCRIPTS.items():
            await ask(client, f"tools/{id.replace(' ', '-')}", agent_with(script, []), "first")
        await write_sample(DIRECTORY, {"streams": await read_streams(cluster, client, "tools/")})


@pytest.mark.parametrize("id", SCRIPTS)
async def test_stored_chat_goes_on(cluster: Cluster, client: Mainstem, id: str) -> None:
    folder, chat, prompts = f"released/{uuid.uuid4().hex}/", id.replace(" ", "-"), []
    streams = read_samples(DIRECTORY)["python-224a57c2"]["streams"]
    await restore_streams(cluster, folder, [one for one in streams if one["name"].startswith(f"{chat}/")])
    await ask(client, folder + chat, agent_with([], prompts), "next")
    wanted = outline_of((await prompts_alone(SCRIPTS[id]))[-1])
    # Of two steps in a row with the same agent, the release has not stored the first result.
    assert outline_of(prompts[0]) == [item for item in wanted if (id, item[1]) != ("twice", "ask0")]
