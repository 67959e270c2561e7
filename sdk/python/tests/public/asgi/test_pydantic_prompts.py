"""Each call of the model of Pydantic AI gets what it would get without Mainstem, in one process."""

import base64
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import pytest
from calls import Call
from differential import DENIED, PNG, UNKNOWN, Stage, Subject, is_approved, seeds, stage
from jobs import reserve, write
from providers import FORBIDDEN, Step, question, seeded_script
from pydantic_ai import (
    Agent,
    BinaryContent,
    DeferredToolRequests,
    DeferredToolResults,
    ModelRequest,
    ModelRetry,
    RunContext,
    ToolDenied,
    ToolOutput,
    ToolReturn,
    UsageLimits,
    UserPromptPart,
    WebSearchTool,
)
from pydantic_ai.capabilities import Hooks, NativeTool, ProcessHistory
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.openai import OpenAIProvider

from mainstem import Chats
from mainstem.frameworks import pydantic_ai

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]


class PydanticAI(Subject):
    format = "ai-sdk"

    def __init__(self, stage: Stage, api: str, *, forces_search: bool = False, **options: Any) -> None:
        self.options = options
        if api == "messages":
            provider = AnthropicProvider(base_url=stage.provider.url, api_key="dummy")
            model: Any = AnthropicModel("claude-sonnet-5-5", provider=provider)
        else:
            kind, name = (OpenAIResponsesModel, "gpt-6.1-sol") if api == "responses" else (OpenAIChatModel, "mock")
            model = kind(name, provider=OpenAIProvider(base_url=f"{stage.provider.url}/v1", api_key="dummy"))

        async def finish(key: str) -> str:
            # An interrupted call has given the agent no output, so the loop goes on.
            if UNKNOWN in (text := await stage.tool("finish", key)):
                raise ModelRetry(text)
            return text

        def settings(context: RunContext[None]) -> Any:
            return {"tool_choice": ["search"]} if forces_search and context.run_step == 1 else {}

        output_type = [str, ToolOutput(finish, name="finish"), DeferredToolRequests]
        agent = self.agent = Agent(
            model,
            system_prompt="Be brief.",
            instructions="Use tools.",
            output_type=output_type,
            model_settings=settings,
            retries=2,
            capabilities=[] if api == "chat" else [NativeTool(WebSearchTool())],
        )

        @agent.tool_plain
        async def search(key: str) -> str:
            return await stage.tool("search", key)

        @agent.tool_plain(requires_approval=True)
        async def pay(key: str) -> str:
            return await stage.tool("pay", key)

        @agent.tool_plain
        async def screenshot(key: str) -> Any:
            text, image = (
                await stage.tool("screenshot", key),
                BinaryContent(base64.b64decode(PNG), media_type="image/png"),
            )
            # These are the two ways to return an image.
            return text if UNKNOWN in text else ToolReturn(text, content=[image]) if key[-1] == "0" else [text, image]

        @agent.output_validator
        def guard(context: RunContext[None], output: Any) -> Any:
            if FORBIDDEN in str(output) and not context.partial_output:
                raise ModelRetry("Say something else.")
            return output

    def alone(self) -> Callable[[str], Awaitable[None]]:
        history: list[Any] = []

        async def ask(text: str | None, results: DeferredToolResults | None = None) -> None:
            arguments = {"message_history": [*history], "deferred_tool_results": results, **self.options}
            async with self.agent.run_stream_events(text, **arguments) as events:
                result = [event async for event in events][-1].result
            history[:] = result.all_messages()
            if isinstance(result.output, DeferredToolRequests):
                keys = {call.tool_call_id: call.args_as_dict()["key"] for call in result.output.approvals}
                approvals = {id: is_approved(key) or ToolDenied(DENIED) for id, key in keys.items()}
                await ask(None, DeferredToolResults(approvals=approvals))

        return ask

    def server(self) -> Any:
        return lambda run: pydantic_ai.stream(self.agent, run, **self.options)


@pytest.mark.parametrize("seed", seeds(1))
@pytest.mark.parametrize("api", ["responses", "messages", "chat"])
async def test_same_prompts(stage: Stage, api: str, seed: int) -> None:
    await stage.compare(PydanticAI(stage, api), seeded_script(seed + len(api)), faults=2)


EVERYTHING = [
    [
        Step(reasons=True, searches_web=True, says="Wait.", calls=("pay", "screenshot", "screenshot", "pay")),
        Step(says=FORBIDDEN),
        Step(calls=("finish",)),
    ],
    [Step(says="Done.")],
]


async def test_same_prompts_with_all_features(stage: Stage) -> None:
    await stage.compare(PydanticAI(stage, "responses"), EVERYTHING, faults=3)


async def test_model_is_asked_again_after_a_crash_in_the_output_tool(stage: Stage) -> None:
    script = [[Step(calls=("finish",)), Step(says="Done.")]]
    play = await stage.check(PydanticAI(stage, "chat"), script, "crash at tool 0_0_0 runs")
    assert (play.unknown, len(play.prompts)) == ({"0_0_0"}, 2)


@pytest.mark.parametrize("fault", ["hand-over at tool 0_f0_0 runs", "crash at model 0_0 begins"])
async def test_forced_tool_runs_only_in_the_first_step(stage: Stage, fault: str) -> None:
    play = await stage.check(PydanticAI(stage, "chat", forces_search=True), [[Step(says="Done.")]], fault)
    assert play.ledger == ["search 0_f0_0"]


async def test_limit_covers_all_attempts(stage: Stage) -> None:
    subject = PydanticAI(stage, "chat", usage_limits=UsageLimits(request_limit=2))
    play = await stage.check(subject, [[Step(calls=("search",))] * 3], "hand-over at tool 0_0_0 runs")
    assert (len(play.prompts), play.failed) == (2, [True])


@pytest.mark.parametrize("is_job", [False, True])
async def test_system_note_keeps_its_role_beside_the_system_prompt(stage: Stage, name: str, is_job: bool) -> None:
    chats, model = Chats(stage.client), PydanticAI(stage, "chat").server()
    await chats.add_messages(name, [{"role": "system", "content": "Answer in French."}])
    for text in "Hi", "Thanks":
        if is_job:
            await write(chats, name, await reserve(chats, name, text, format="ai-sdk"), model)
        else:
            await Call(await chats.answer(name, text, model, format="ai-sdk"), "POST /")
    for prompt in stage.provider.prompts:
        notes = [one["content"] for one in prompt["messages"] if one["role"] in ("system", "developer")]
        assert sorted(notes) == ["Answer in French.", "Be brief.", "Use tools."]
    assert len(stage.provider.prompts) == 2


DONE, SEARCH = Step(says="Done."), Step(calls=("search",))


async def ask(stage: Stage, name: str, agents: list[Any]) -> int:
    """Returns the bytes of the log after one turn of each agent."""
    chats = Chats(stage.client)
    for turn, agent in enumerate(agents):
        await Call(
            await chats.answer(name, question(turn), partial(pydantic_ai.stream, agent), format="ai-sdk"), "POST /"
        )
    assert ((await chats.history(name)).outcomes, stage.provider.refusals) == ({}, [])
    names = [one async for one in stage.client.list(f"{name}/") if one.name.endswith("/log") or "/files/" in one.name]
    return sum(one.size_bytes for one in names)


@pytest.mark.parametrize(
    "metadata", [{"row": object()}, b"\xff", {"rows": "Row. " * 6000}], ids=["object", "bytes", "large"]
)
async def test_step_stores_no_instructions_no_odd_metadata_and_no_copy(stage: Stage, name: str, metadata: Any) -> None:
    async def search(key: str) -> Any:
        return ToolReturn("Row. " * 4000, content="Look closely.", metadata=metadata)

    agent = Agent(PydanticAI(stage, "chat").agent.model, instructions="A rule. " * 3000, tools=[search])
    stage.provider.script = [[SEARCH, DONE], [DONE]]
    assert await ask(stage, name, [agent, agent]) < 30_000
    _, second, last = (prompt["messages"] for prompt in stage.provider.prompts)
    assert last[: len(second)] == second


@pytest.mark.parametrize("apis", [("responses", "messages", "chat"), ("messages", "responses", "chat")])
async def test_model_changes_between_turns(stage: Stage, name: str, apis: tuple[str, ...]) -> None:
    stage.provider.script = [[Step(reasons=True, searches_web=True, calls=("search",)), DONE]] * 3
    await ask(stage, name, [PydanticAI(stage, api).agent for api in apis])


needs_hook = pytest.mark.skipif(not hasattr(Hooks().on, "process_history"), reason="Pydantic AI is too old")


@needs_hook
@pytest.mark.parametrize("fault", ["hand-over at tool 0_2_0 runs", "crash at model 0_2 begins"])
async def test_summary_of_a_processor_lasts_within_its_answer(stage: Stage, fault: str) -> None:
    def summarize(messages: list[Any]) -> list[Any]:
        if len(messages) < 5:
            return messages
        earlier = [part.content for one in messages[:-2] for part in one.parts if part.part_kind == "user-prompt"]
        summary = UserPromptPart(f"{earlier[-1]} Summary of {len(messages) - 2} messages.")
        prompts = [part for part in messages[0].parts if part.part_kind == "system-prompt"]
        return [ModelRequest([*prompts, summary]), *messages[-2:]]

    subject = PydanticAI(stage, "chat", capabilities=[ProcessHistory(summarize)])
    await stage.check(subject, [[SEARCH, SEARCH, SEARCH, DONE]], fault)


@needs_hook
async def test_changes_of_a_processor_end_with_their_answer(stage: Stage, name: str) -> None:
    def mask(messages: list[Any]) -> list[Any]:
        messages[-1].parts[-1].content += " Masked."
        return messages

    def retrieve(messages: list[Any]) -> list[Any]:
        return [*messages[:-1], ModelRequest([UserPromptPart("Document. " * 2000), *messages[-1].parts])]

    stage.provider.script, model = [[DONE]] * 4, PydanticAI(stage, "chat").agent.model
    processors = mask, retrieve, lambda messages: messages[-1:], retrieve
    agents = [Agent(model, capabilities=[ProcessHistory(one)]) for one in processors]
    assert await ask(stage, name, agents) < 13_000
    texts = [one["content"][:19] for one in stage.provider.prompts[-1]["messages"] if one["role"] == "user"]
    assert texts == ["Question 0.", "Question 1.", "Question 2.", "Document. Document.", "Question 3."]
    assert "Masked" in str(stage.provider.prompts[0])


async def test_system_prompt_runs_once_beside_a_processor(stage: Stage, name: str) -> None:
    agent = Agent(PydanticAI(stage, "chat").agent.model, capabilities=[ProcessHistory(lambda messages: messages[-9:])])
    questions = []

    @agent.system_prompt
    def documents(context: RunContext[Any]) -> str:
        questions.append(context.messages[-1].parts[-1].content)
        return "Documents."

    stage.provider.script = [[DONE]]
    await ask(stage, name, [agent])
    assert questions == [question(0)]


async def test_result_and_enqueued_message_of_a_tool_last(stage: Stage, name: str) -> None:
    async def search(context: RunContext[None], key: str) -> str:
        context.enqueue("Later. " * 1000)
        return "Found."

    agent = Agent(PydanticAI(stage, "chat").agent.model, tools=[search])
    stage.provider.script = [[SEARCH, DONE], [DONE]]
    await ask(stage, name, [agent, agent])
    _, second, last = (prompt["messages"] for prompt in stage.provider.prompts)
    assert last[: len(second)] == second
