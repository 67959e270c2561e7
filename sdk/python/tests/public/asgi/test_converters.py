"""The converters for plain clients give the strict mock what its APIs accept."""

import base64
import json
from typing import Any

import pytest
from differential import PNG, Stage, Subject, stage
from providers import APIS, Json, Provider, Step

from mainstem import ModelRun, parts
from mainstem.frameworks import anthropic, openai

from manual import blocks_of

__all__ = ["stage"]

URL = f"data:image/png;base64,{PNG}"
OUTPUTS = {
    "OpenAI Agents": [{"type": "input_image", "image_url": URL}],
    "Chat Completions": [{"type": "image_url", "image_url": {"url": URL}}],
    "LangChain": [{"type": "text", "text": "See"}, {"type": "image", "base64": PNG, "mime_type": "image/png"}],
    "Anthropic": [{"type": "image", "source": {"type": "base64", "media_type": "image/png", "data": PNG}}],
    "MCP": {"content": [{"type": "image", "data": PNG, "mimeType": "image/png"}], "isError": False},
    "AI SDK": {"type": "content", "value": [{"type": "file", "mediaType": "image/png", "data": {"data": PNG}}]},
    "Pydantic AI in AG-UI": json.dumps({"kind": "binary", "data": PNG, "media_type": "image/png"}),
    "field": {"title": "See", "picture": URL},
    "URL": URL,
}


def message(role: str, *all_parts: Any) -> Json:
    return {"id": role, "role": role, "parts": [text(one) if isinstance(one, str) else one for one in all_parts]}


def text(value: str) -> Json:
    return {"type": "text", "text": value}


def call(id: str, state: str = "output-available", **fields: Any) -> Json:
    return {"type": "tool-search", "toolCallId": id, "state": state, "input": {"key": "k"}, **fields}


def file(media_type: str, data: bytes) -> Json:
    return {
        "type": "file",
        "mediaType": media_type,
        "url": f"data:{media_type};base64,{base64.b64encode(data).decode()}",
    }


async def sent(api: str, messages: list[Json]) -> str:
    """Returns the request that the real client has sent, and the mock has accepted."""
    from anthropic import AsyncAnthropic
    from openai import AsyncOpenAI

    async with Provider() as provider:
        if api == "messages":
            system, converted = anthropic.prompt_of(messages)
            async with AsyncAnthropic(base_url=provider.url, api_key="dummy") as client:
                await client.messages.create(model="m", max_tokens=9, system=system, messages=converted)
        else:
            async with AsyncOpenAI(base_url=f"{provider.url}/v1", api_key="dummy") as client:
                if api == "chat":
                    await client.chat.completions.create(model="m", messages=openai.messages_of(messages))
                else:
                    await client.responses.create(model="m", input=openai.input_of(messages))
        return json.dumps(provider.prompts)


@pytest.mark.parametrize("api", APIS.values())
async def test_image_of_a_tool_is_no_text(api: str) -> None:
    calls = [call(f"c{i}", output=output) for i, output in enumerate(OUTPUTS.values())]
    request = await sent(api, [message("user", "Look."), message("assistant", *calls)])
    assert (request.count(PNG), request.count("See")) == (len(OUTPUTS), 2)


@pytest.mark.parametrize("output", OUTPUTS.values(), ids=OUTPUTS)
def test_each_framework_gets_the_image_of_another(output: object) -> None:
    from mainstem.frameworks import langgraph, openai_agents, pydantic_ai

    messages = [message("assistant", call("c", output=output))]
    assert openai_agents.messages_of(messages)[-1]["output"][-1] == {"type": "input_image", "image_url": URL}
    assert langgraph.messages_of(messages)[-1].content[-1]["base64"] == PNG
    (result,) = pydantic_ai.messages_of(messages)[-1].parts
    assert [file.base64 for file in result.files] == [PNG]


@pytest.mark.parametrize(
    "output",
    [
        [{"type": "input_image", "image_url": "https://example.com/a.png"}],
        {"type": "text", "media_type": "text/plain", "data": "word"},
        {"data": "1234", "mimeType": "image/png", "owner": "Ada"},
        ["a", "b"],
        [],
    ],
)
def test_other_output_stays_json(output: object) -> None:
    assert openai.input_of([message("assistant", call("c", output=output))])[1]["output"] == json.dumps(output)


@pytest.mark.parametrize("api", APIS.values())
async def test_each_kind_of_part(api: str) -> None:
    step, steering = {"type": "step-start"}, {"type": "steering-message", "id": "s", "parts": [text("Cheaper.")]}
    files = (
        file("image/png", b"png"),
        file("application/pdf", b"pdf"),
        file("text/csv", b"a,b"),
        file("video/mp4", b"v"),
    )
    denied = call("c", "output-denied", approval={"id": "a", "approved": False, "reason": "Too dear."})
    answer = [step, {"type": "reasoning", "text": "Unsigned."}, " ", call("functions.search:0", output={"a": 1})]
    answer += [call("e", "output-error", errorText="Broken."), steering, step, "Wait.", denied, step]
    answer += [
        call("c", output=""),
        call("w", output="Of provider.", providerExecuted=True),
        step,
        call("o", "input-available"),
    ]
    messages = [message("system", "In French."), message("user", "Book.", *files), message("assistant", *answer)]
    request = await sent(api, [*messages, message("assistant", step), message("user", {"type": "data-x", "data": 1})])
    wanted = ["In French.", "Book.", "cG5n", "cGRm", "a,b", "video/mp4 is omitted", "Broken.", "Cheaper.", "Wait."]
    places = [request.index(one) for one in [*wanted[1:], "Too dear.", "has no text"]]
    assert (places, wanted[0] in request) == (sorted(places), True)
    assert "Unsigned." not in request and "Of provider." not in request


def test_claude_gets_the_signed_reasoning_of_the_ai_sdk() -> None:
    metadata = {"signature": "s"}, {"redactedData": "r"}
    reasoning = [{"type": "reasoning", "text": "Hm.", "providerMetadata": {"anthropic": one}} for one in metadata]
    _, (answer,) = anthropic.prompt_of([message("assistant", *reasoning, "Yes.")])
    thinking = {"type": "thinking", "thinking": "Hm.", "signature": "s"}
    assert answer["content"] == [thinking, {"type": "redacted_thinking", "data": "r"}, text("Yes.")]


class PlainLoop(Subject):
    """A loop around the client of Anthropic, with extended thinking."""

    def __init__(self, stage: Stage) -> None:
        from anthropic import AsyncAnthropic

        self.stage, self.client = stage, AsyncAnthropic(base_url=stage.provider.url, api_key="dummy")

    async def steps(self, messages: list[Json]) -> Any:
        while messages[-1]["role"] == "user":
            options = {"model": "m", "max_tokens": 9, "thinking": {"type": "adaptive"}}
            blocks = [
                one.to_dict() for one in (await self.client.messages.create(messages=messages, **options)).content
            ]
            messages.append({"role": "assistant", "content": blocks})
            yield "".join(block.get("text", "") for block in blocks)
            for block in (block for block in blocks if block["type"] == "tool_use"):
                thinking = {"anthropic": {"reasoning": [one for one in blocks if one["type"] == "thinking"]}}
                yield parts.ToolCall(block["id"], block["name"], block["input"], thinking)
                result = await self.stage.tool(block["name"], **block["input"])
                yield parts.ToolResult(block["id"], result)
                content = [{"type": "tool_result", "tool_use_id": block["id"], "content": result}]
                messages.append({"role": "user", "content": content})

    def alone(self) -> Any:
        async def ask(question: str) -> None:
            messages.append({"role": "user", "content": [text(question)]})
            _ = [value async for value in self.steps(messages)]

        messages: list[Json] = []
        return ask

    def server(self) -> Any:
        def model(run: ModelRun) -> Any:
            return self.steps(anthropic.prompt_of(run.messages)[1])

        return model


@pytest.mark.parametrize("fault", ["crash at model 0_1 begins", "hand-over at tool 0_0_0 runs"])
async def test_loop_around_a_plain_client_gets_the_same_prompts(stage: Stage, fault: str) -> None:
    script = [[Step(reasons=True, says="Wait.", calls=("search",)), Step(says="Done.")], [Step(says="Done.")]]
    subject = PlainLoop(stage)
    async with subject.client:
        await stage.check(subject, script, fault)


@pytest.mark.tier("release")
async def test_loop_of_the_manual_keeps_all_calls_of_a_response(stage: Stage) -> None:
    [sample] = [one for one in blocks_of("docs/python-chats.md") if "run_tool(" in one]
    subject, script = PlainLoop(stage), [[Step(reasons=True, calls=("search", "search")), Step(says="Done.")]]
    options = {"model": "m", "max_tokens": 9, "thinking": {"type": "adaptive"}}
    names = {"parts": parts, "prompt_of": anthropic.prompt_of, "client": subject.client, "OPTIONS": options}
    exec(sample, names := {**names, "run_tool": lambda name, input: stage.tool(name, **input)})
    subject.server = lambda: names["model"]
    async with subject.client:
        calm, got = [await stage.play(subject, script, fault) for fault in ("", "hand-over at tool 0_0_0 runs")]
    assert (got.prompts, got.ledger) == (calm.prompts, ["search 0_0_0", "search 0_0_1"])
