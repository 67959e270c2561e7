"""An agent of the OpenAI Agents SDK gets the prompts that it gets alone with a `Session`."""

import asyncio
import re
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import pytest
from calls import Call
from differential import DENIED, PNG, UNKNOWN, Stage, Subject, is_approved, seeds, stage
from providers import FORBIDDEN, Json, Step, question, seeded_script
from workers import eventually

from mainstem import Chats, ModelRun

import times

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]


@dataclass
class Key:
    key: str


class Agents(Subject):
    def __init__(self, stage: Stage, api: str = "responses") -> None:
        import agents
        from openai import AsyncOpenAI

        def tool_of(name: str) -> agents.FunctionTool:
            async def tool(key: str) -> Any:
                result = await stage.tool(name, key)
                is_image = name == "screenshot" and UNKNOWN not in result
                return agents.ToolOutputImage(image_url=f"data:image/png;base64,{PNG}") if is_image else result

            return agents.function_tool(tool, name_override=name, needs_approval=name == "pay")

        @agents.output_guardrail
        async def guard(_: object, __: object, output: str) -> agents.GuardrailFunctionOutput:
            return agents.GuardrailFunctionOutput(None, self.forbidden in output)

        client = AsyncOpenAI(base_url=f"{stage.provider.url}/v1", api_key="dummy", max_retries=0)
        model = agents.OpenAIResponsesModel if api == "responses" else agents.OpenAIChatCompletionsModel
        self.agent = agents.Agent(
            name="travel",
            instructions="Help.",
            model=model("gpt-5", client),
            tools=[*map(tool_of, ["search", "screenshot", "pay", "finish"])],
            tool_use_behavior={"stop_at_tool_names": ["finish"]},
            output_guardrails=[guard],
        )
        self.options: Json = {}
        self.forbidden = FORBIDDEN

    def alone(self) -> Callable[[str], Awaitable[None]]:
        from agents import Runner, SQLiteSession

        session = SQLiteSession("alone")

        async def ask(input: Any) -> None:
            while input:
                result = Runner.run_streamed(self.agent, input, session=session, **self.options)
                _ = [event async for event in result.stream_events()]
                input = result.interruptions and result.to_state()
                for item in result.interruptions:
                    if is_approved(item.call_id.removeprefix("call_")):
                        input.approve(item)
                    else:
                        input.reject(item, rejection_message=DENIED)

        return ask

    def server(self) -> Callable[[ModelRun], AsyncIterator[Any]]:
        from mainstem.frameworks import openai_agents

        return lambda run: openai_agents.stream(self.agent, run, **self.options)


DONE, SEARCH = Step(says="Done."), Step(reasons=True, says="Wait.", calls=("search",))


@pytest.mark.parametrize("api", ["responses", "chat"])
@pytest.mark.parametrize("seed", seeds(1))
async def test_seeded_script(stage: Stage, api: str, seed: int) -> None:
    await stage.compare(Agents(stage, api), seeded_script(seed), faults=3)


async def test_approvals_beside_other_calls(stage: Stage) -> None:
    step = Step(reasons=True, searches_web=True, calls=("pay", "pay", "screenshot", "pay"))
    await stage.compare(Agents(stage), [[step, Step(calls=("finish", "pay")), DONE], [DONE]], faults=2)


async def test_approved_call_runs_after_a_crash_between_two_denials(stage: Stage) -> None:
    # The first eight values are the calls and their requests.
    play = await stage.check(Agents(stage), [[Step(calls=("pay",) * 4), DONE]], "crash at value 9")
    assert play.ledger == ["pay 0_0_1", "pay 0_0_2"]


async def test_step_with_only_a_hosted_tool(stage: Stage) -> None:
    subject, script, stage.provider.is_lenient = Agents(stage), [[Step(reasons=True, searches_web=True), DONE]], True
    await stage.check(subject, script, "hand-over at value 1", calm=await stage.play(subject, script))


async def test_text_that_a_guardrail_refuses_is_not_kept(stage: Stage) -> None:
    await stage.compare(Agents(stage), [[SEARCH, Step(reasons=True, says=FORBIDDEN)], [DONE]], faults=1)


@pytest.mark.parametrize("reasons", [False, True])
async def test_result_that_a_guardrail_refuses_is_not_kept(stage: Stage, reasons: bool) -> None:
    subject, script = Agents(stage), [[Step(reasons, calls=("search", "finish"))], [DONE]]
    subject.forbidden = "Result of finish"
    await stage.compare(subject, script, faults=0)
    await stage.check(subject, script, f"crash at value {4 + reasons}")


@pytest.mark.parametrize("is_function", [False, True])
async def test_crash_after_the_result_that_ends_the_loop(stage: Stage, is_function: bool) -> None:
    from agents import ToolsToFinalOutputResult

    subject, script = Agents(stage), [[Step(calls=("finish",))], [DONE]]
    if is_function:
        subject.agent.tool_use_behavior = lambda _, results: ToolsToFinalOutputResult(True, results[0].output)
    await stage.compare(subject, script, faults=0)
    await stage.check(subject, script, "crash at value 2")


async def test_second_agent_runs_after_a_crash_that_follows_the_first(stage: Stage) -> None:
    class Two(Agents):
        def server(self) -> Callable[[ModelRun], AsyncIterator[Any]]:
            async def model(run: ModelRun) -> AsyncIterator[Any]:
                for agent in self.agent, self.agent.clone(tool_use_behavior="run_llm_again"):
                    async for part in openai_agents.stream(agent, run):
                        yield part
                    stage.provider.script = [[DONE]]

            return model

    from mainstem.frameworks import openai_agents

    play = await stage.play(Two(stage), [[Step(calls=("finish",))]], "crash at value 3")
    assert (play.ledger, [part["type"] for part in play.messages[-1]["parts"]][-1]) == (["finish 0_0_0"], "text")


async def test_forced_tool_and_limit_of_turns_cover_all_attempts(stage: Stage) -> None:
    subject, script = Agents(stage), [[SEARCH, SEARCH, SEARCH], [DONE]]
    subject.agent.model_settings.tool_choice, subject.options["max_turns"] = "screenshot", 3
    await stage.compare(subject, script, faults=0)
    assert len((await stage.check(subject, script, "hand-over at tool 0_0_0 runs")).ledger) == 4
    assert (await stage.check(subject, script, "crash at tool 0_1_0 runs")).unknown == {"0_1_0"}


@pytest.mark.parametrize("filter", ["none", "remove", "nest"])
async def test_handoff_keeps_its_filter(stage: Stage, filter: str) -> None:
    from agents import handoff
    from agents.extensions.handoff_filters import remove_all_tools

    subject, stage.provider.is_lenient = Agents(stage, "chat"), True
    options = {"input_filter": remove_all_tools} if filter == "remove" else {"nest_handoff_history": filter == "nest"}
    target = subject.agent.clone(name="booking", instructions="Book.")
    subject.agent.handoffs = [target if filter == "none" else handoff(target, **options)]
    steps = [SEARCH, Step(says="Over.", calls=("transfer_to_booking",)), SEARCH, Step(calls=("pay",)), DONE]
    await stage.compare(subject, [steps, [DONE]], faults=0)
    await stage.check(subject, [steps, [DONE]], "hand-over at model 0_1 begins")


@pytest.mark.parametrize("fault", ["crash at tool 0_0_0 runs", "crash at value 4"])
async def test_transcript_of_a_handoff_outlasts_a_crash(stage: Stage, fault: str) -> None:
    from agents import handoff

    # The fourth value is the result of the handoff.
    subject, stage.provider.is_lenient = Agents(stage, "chat"), True
    subject.agent.handoffs = [handoff(subject.agent.clone(name="booking"), nest_handoff_history=True)]
    play = await stage.check(subject, [[Step(calls=("search",)), Step(calls=("transfer_to_booking",)), DONE]], fault)
    assert "0_1_0" not in play.unknown


async def test_function_of_a_handoff_does_not_run_again(stage: Stage) -> None:
    from agents import handoff

    async def book(_: object) -> None:
        await stage.tool("book", "0_0_0")

    subject, script = Agents(stage, "chat"), [[Step(calls=("transfer_to_booking",)), DONE]]
    subject.agent.handoffs = [handoff(subject.agent.clone(name="booking"), on_handoff=book)]
    play = await stage.play(subject, script, "crash at tool 0_0_0 runs")
    assert (play.unknown, play.ledger) == ({"0_0_0"}, ["book 0_0_0"])


@pytest.mark.parametrize("trips", [False, True])
async def test_input_guardrail_gets_each_question_once(stage: Stage, trips: bool) -> None:
    from agents import GuardrailFunctionOutput, input_guardrail

    @input_guardrail
    async def guard(_: object, __: object, input: Any) -> GuardrailFunctionOutput:
        seen.append(input[-1].get("content"))
        if is_refused := trips and seen[-1] == question(0):
            await eventually(lambda: stage.ledger)
        return GuardrailFunctionOutput(None, is_refused)

    subject, seen, script = Agents(stage), [], [[SEARCH, Step(calls=("pay",)), DONE], [DONE]]
    subject.agent.input_guardrails = [guard]
    await stage.check(subject, script, "hand-over at model 0_0 begins")
    assert seen == [question(0), question(1)] * 2


async def test_agent_within_an_approved_tool_uses_the_model_of_the_configuration(stage: Stage) -> None:
    from agents import Agent, RunConfig

    async def output_of(result: Any) -> str:
        return stage.result_of(re.findall(r"1_0_\d", str(result.input))[0], result.final_output)

    subject, options = Agents(stage), {"needs_approval": True, "parameters": Key, "custom_output_extractor": output_of}
    inner = Agent(name="inner").as_tool("pay", "Pays.", **options)
    subject.agent.tools[2], subject.options["run_config"] = inner, RunConfig(model=subject.agent.model)
    await stage.compare(subject, [[DONE], [Step(calls=("pay", "pay")), DONE]], faults=0)


@pytest.mark.parametrize("cause", ["age", "store"])
async def test_next_turn_refers_to_no_reasoning_that_openai_lacks(stage: Stage, cause: str) -> None:
    subject = Agents(stage)
    stage.provider.encrypts = False
    if cause == "age":
        times.change(provider_item=-1)
    else:
        subject.agent.model_settings.store = False
    play = await stage.play(subject, [[Step(reasons=True, says="Done.")], [DONE]])
    assert [(item["role"], item.get("id")) for item in play.prompts[1]["input"]] == [
        (role, None) for role in ("user", "assistant", "user")
    ]


async def test_result_of_a_thread_outlasts_a_new_message(stage: Stage, name: str) -> None:
    from agents import function_tool

    def search(key: str) -> str:
        started.set()
        assert gate.wait(90)
        return "receipt"

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        runs.append(run)
        async for part in subject.server()(run):
            yield part

    async def ask(turn: int) -> None:
        await Call(await chats.answer(name, question(turn), model, format="parts"), "POST /")

    subject, chats, runs = Agents(stage), Chats(stage.client, lease_seconds=3600), []
    started, gate = threading.Event(), threading.Event()
    subject.agent.tools[0], stage.provider.script = function_tool(search), [[SEARCH], [DONE]]
    first = asyncio.create_task(ask(0))
    await eventually(started.is_set)
    second = asyncio.create_task(ask(1))
    await runs[0].wait_for_stop()
    gate.set()
    await asyncio.gather(first, second)
    assert stage.provider.prompts[-1]["input"][-2]["output"] == "receipt"


@pytest.mark.parametrize("change", ["api", "name", "handoff"])
async def test_other_model_gets_no_reasoning_and_no_hosted_tool(stage: Stage, name: str, change: str) -> None:
    chats, first, second = (
        Chats(stage.client),
        Agents(stage),
        Agents(stage, "responses" if change == "name" else "chat"),
    )
    steps = [Step(reasons=True, searches_web=True, calls=("search",)), Step(searches_web=True, says="Done.")]
    stage.provider.script = [steps, [DONE], [DONE]]
    second.agent.model.model = "gpt-4.1"
    if change == "handoff":
        first.agent.name, second.agent.handoffs = "expert", [first.agent]
        steps.insert(0, Step(calls=("transfer_to_expert",)))
    for turn, subject in enumerate([second if change == "handoff" else first, second, first]):
        await Call(await chats.answer(name, question(turn), subject.server(), format="parts"), "POST /")
    assert ((await chats.history(name)).outcomes, stage.provider.refusals) == ({}, [])
    other, same = map(str, stage.provider.prompts[-2:])
    words = "Result of search", "web_search_call", "encrypted_content':"
    assert ([word in other for word in words], all(word in same for word in words)) == ([True, False, False], True)


async def test_handoff_with_a_filter_stores_no_copy_of_the_chat(stage: Stage, name: str) -> None:
    from agents import handoff
    from agents.extensions.handoff_filters import remove_all_tools

    chats, subject, stage.provider.is_lenient = Chats(stage.client), Agents(stage, "chat"), True
    subject.agent.handoffs = [handoff(subject.agent.clone(name="booking"), input_filter=remove_all_tools)]
    stage.provider.script = [[Step(says="Over.", calls=("transfer_to_booking",)), DONE]]
    await Call(await chats.answer(name, question(0) + " Word." * 3000, subject.server(), format="parts"), "POST /")
    assert (await chats.history(name)).outcomes == {}
    log = str((await stage.client.page(f"{name}/log")).messages)
    assert (len(stage.provider.prompts), log.count("Word.") < 6000) == (2, True)


async def test_provider_is_asked_for_a_model_only_by_the_sdk(stage: Stage, name: str) -> None:
    from agents import ModelProvider, RunConfig

    subject, names = Agents(stage), []
    model, subject.agent.model = subject.agent.model, "first"

    class Provider(ModelProvider):
        def get_model(self, model_name: str | None) -> Any:
            names.append(model_name)
            return model

    subject.options = {"run_config": RunConfig(model_provider=Provider())}
    stage.provider.script = [[Step(searches_web=True, says="Done.")], [DONE], [DONE]]
    await subject.alone()(question(0))
    count = len(names)
    names.clear()
    for turn, subject.agent.model in enumerate(["first", "second", "first"]):
        await Call(await Chats(stage.client).answer(name, question(turn), subject.server(), format="parts"), "POST /")
    assert len(names) == 3 * count
    assert ["web_search_call" in str(prompt["input"]) for prompt in stage.provider.prompts[-2:]] == [False, True]
