"""An agent of the OpenAI Agents SDK gets the prompts that it gets alone with a `Session`."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from differential import DENIED, PNG, UNKNOWN, Stage, Subject, is_approved, stage
from providers import FORBIDDEN, Json, Step

from mainstem import ModelRun

__all__ = ["stage"]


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
            return agents.GuardrailFunctionOutput(None, FORBIDDEN in output)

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


async def test_answer_without_tools(stage: Stage) -> None:
    await stage.compare(Agents(stage, "chat"), [[Step(says="Done.")]], faults=2)
