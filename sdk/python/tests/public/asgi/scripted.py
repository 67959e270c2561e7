"""One mock model in the form of each agent framework. Each is imported by its own test, as the imports take seconds."""

import asyncio
import json
import uuid
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

SIGNATURES = "__gemini_function_call_thought_signatures__"
THINKING = {"type": "thinking", "thinking": "Hm.", "signature": "thought"}
ARGUMENTS = {"search": {"city": "Oslo"}, "pay": {"euros": 90}}


@dataclass
class Call:
    id: str
    name: str
    arguments: str


class Script:
    """The model, and the airline of its tools. The last user message decides what the model does."""

    def __init__(self) -> None:
        self.prompts: list[list[str]] = []
        """What each request of the model had: "user: …", "assistant: …", "call: …" and "result: …"."""
        self.signatures: list[str] = []
        """The thought signatures and the signatures of reasoning in all requests."""
        self.signs = False
        """The models of LangGraph and the OpenAI Agents SDK sign each call like Gemini, and reasoning like Claude."""
        self.effects: list[str] = []
        self.gate = asyncio.Event()
        """A search waits for it."""
        self.gate.set()

    async def respond(self, prompt: list[str]) -> AsyncIterator[str | Call]:
        self.prompts.append(prompt)
        role, _, text = prompt[-1].partition(": ")
        if role == "user" and text == "hang":
            yield "Half"
            await self._wait(asyncio.Event(), "model")
        elif role == "user" and text.startswith("use "):
            yield "Wait."
            for name in text.split()[1:]:
                yield Call(uuid.uuid4().hex, name, json.dumps(ARGUMENTS.get(name, {})))
        else:
            yield "It"
            yield " rains."

    async def search(self, city: str) -> str:
        self.effects.append(f"search {city}")
        await self._wait(self.gate, "search")
        return "found"

    async def pay(self, euros: int) -> str:
        self.effects.append(f"pay {euros}")
        return "receipt"

    async def _wait(self, gate: asyncio.Event, name: str) -> None:
        try:
            await gate.wait()
        except asyncio.CancelledError:
            self.effects.append(f"{name} cancelled")
            raise


def line_of_call(name: str, arguments: dict[str, Any]) -> str:
    return " ".join(["call:", name, *map(str, arguments.values())])


def pydantic_ai_model(script: Script) -> object:
    from pydantic_ai.models.function import DeltaToolCall, FunctionModel

    def line_of(part: Any) -> str:
        if part.part_kind == "tool-call":
            return line_of_call(part.tool_name, part.args_as_dict())
        role = {"user-prompt": "user", "text": "assistant", "tool-return": "result"}[part.part_kind]
        return f"{role}: {part.content}"

    async def stream(messages: list[Any], _: object) -> AsyncIterator[object]:
        async for value in script.respond([line_of(part) for message in messages for part in message.parts]):
            is_text = isinstance(value, str)
            yield value if is_text else {value.id: DeltaToolCall(value.name, value.arguments, tool_call_id=value.id)}

    return FunctionModel(stream_function=stream)


def langchain_model(script: Script) -> object:
    from langchain_core.language_models import GenericFakeChatModel
    from langchain_core.messages import AIMessageChunk
    from langchain_core.outputs import ChatGenerationChunk

    def lines_of(message: Any) -> list[str]:
        role = {"human": "user", "ai": "assistant", "tool": "result"}[message.type]
        calls = [line_of_call(call["name"], call["args"]) for call in getattr(message, "tool_calls", ())]
        script.signatures += message.additional_kwargs.get(SIGNATURES, {}).values()
        script.signatures += [
            one["extras"]["signature"] for one in message.content_blocks if one["type"] == "reasoning"
        ]
        content = message.text if role == "assistant" else message.content
        return [f"{role}: {content}", *calls] if content else calls

    class Scripted(GenericFakeChatModel):
        def bind_tools(self, *_: object, **__: object) -> "Scripted":
            return self

        async def _astream(self, messages: list[Any], *_: object, **__: object) -> AsyncIterator[ChatGenerationChunk]:
            async for value in script.respond([line for message in messages for line in lines_of(message)]):
                if isinstance(value, str):
                    yield ChatGenerationChunk(message=AIMessageChunk(value))
                else:
                    call = {"id": value.id, "name": value.name, "args": value.arguments}
                    signed = {SIGNATURES: {value.id: value.name}} if script.signs else {}
                    chunk = AIMessageChunk("", tool_call_chunks=[call], additional_kwargs=signed)
                    if script.signs:
                        chunk.content = [THINKING]
                        chunk.response_metadata = {"model_provider": "anthropic"}
                    yield ChatGenerationChunk(message=chunk)

    return Scripted(messages=iter([]))


def openai_model(script: Script) -> object:
    from agents import set_tracing_disabled
    from agents.models.chatcmpl_converter import Converter
    from agents.testing import ModelStep, ScriptedModel, assistant_message, function_call
    from openai.types import responses

    def line_of(item: dict[str, Any]) -> str:
        if item.get("type") == "function_call":
            script.signatures += item.get("provider_data", {}).values()
            return line_of_call(item["name"], json.loads(item["arguments"]))
        if item.get("type") == "function_call_output":
            return f"result: {item['output']}"
        content = item["content"]
        return f"{item['role']}: {content if isinstance(content, str) else content[0].get('text', content)}"

    async def stream(request: Any) -> AsyncIterator[object]:
        text, calls = "", []
        if script.signs:
            for message in Converter.items_to_messages(request.input, "claude", preserve_thinking_blocks=True):
                script.signatures += [block["signature"] for block in message.get("thinking_blocks", ())]
        async for value in script.respond([line_of(one) for one in request.input if one.get("type") != "reasoning"]):
            if isinstance(value, str):
                text += value
                yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta=value)
            else:
                calls.append(function_call(value.name, value.arguments, call_id=value.id))
                if script.signs:
                    calls[-1].provider_data = {"thought_signature": value.name}
                kind = "response.function_call_arguments.delta"
                yield responses.ResponseFunctionCallArgumentsDeltaEvent.model_construct(
                    type=kind, delta=value.arguments
                )
        output = [assistant_message(text, item_id=uuid.uuid4().hex), *calls]
        if script.signs and calls:
            data = {"model": "claude", "thinking_blocks": [THINKING]}
            output.insert(0, responses.ResponseReasoningItem(id="r", type="reasoning", summary=[], provider_data=data))
        response = responses.Response.model_construct(id="r", output=output, usage=None)
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)

    set_tracing_disabled(True)
    return ScriptedModel([ModelStep.stream(stream) for _ in range(20)])
