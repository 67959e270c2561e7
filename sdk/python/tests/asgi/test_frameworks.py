"""The routes of four agent frameworks, with their real packages and scripted models."""

import itertools
import json
import re
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from fastapi import FastAPI, Request
from fastapi.responses import Response, StreamingResponse
from fastapi.sse import EventSourceResponse
from workers import Model, Reading, User, eventually

from mainstem.asgi import stoppable

# Each framework is imported by its own test, because the imports take seconds.


@dataclass
class Route:
    app: Any
    body: object = None
    path: str = "/chat"
    stopped: tuple[str, ...] = ("event: stopped\ndata: {}",)


def pydantic_ai_app(model: Model, adapter: Any) -> FastAPI:
    from pydantic_ai import Agent
    from pydantic_ai.models.function import FunctionModel

    async def stream(*_: object) -> AsyncIterator[str]:
        async for token in model.tokens():
            yield token

    app, agent = FastAPI(), Agent(FunctionModel(stream_function=stream))

    @app.post("/chat")
    async def chat(request: Request) -> Response:
        return await adapter.dispatch_request(request, agent=agent)

    return app


def ag_ui(model: Model, _: Path) -> Route:
    from ag_ui.core import RunErrorEvent
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    messages = [{"id": "m", "role": "user", "content": "Count"}]
    body = {"threadId": "t", "runId": "r", "messages": messages, "state": {}, "tools": [], "context": []}
    stopped = RunErrorEvent(message="The answer was stopped.", code="stopped")
    event = f"data: {stopped.model_dump_json(by_alias=True, exclude_none=True)}"
    return Route(pydantic_ai_app(model, AGUIAdapter), {**body, "forwardedProps": {}}, stopped=(event,))


def vercel(model: Model, _: Path) -> Route:
    from pydantic_ai.ui.vercel_ai import VercelAIAdapter
    from pydantic_ai.ui.vercel_ai.response_types import AbortChunk, DoneChunk

    messages = [{"id": "m", "role": "user", "parts": [{"type": "text", "text": "Count"}]}]
    body = {"trigger": "submit-message", "id": "c", "messages": messages}
    stopped = tuple(f"data: {chunk.encode(6)}" for chunk in (AbortChunk(), DoneChunk()))
    return Route(pydantic_ai_app(model, VercelAIAdapter), body, stopped=stopped)


def langgraph(model: Model, _: Path) -> Route:
    from langchain_core.language_models import GenericFakeChatModel
    from langchain_core.messages import AIMessageChunk
    from langchain_core.outputs import ChatGenerationChunk
    from langgraph.graph import START, MessagesState, StateGraph

    class Scripted(GenericFakeChatModel):
        async def _astream(self, *_: object, **__: object) -> AsyncIterator[ChatGenerationChunk]:
            async for token in model.tokens():
                yield ChatGenerationChunk(message=AIMessageChunk(token))

    async def answer(state: MessagesState) -> dict[str, object]:
        return {"messages": [await Scripted(messages=iter([])).ainvoke(state["messages"])]}

    app, graph = FastAPI(), StateGraph(MessagesState).add_node(answer).add_edge(START, "answer").compile()

    @app.post("/chat", response_class=EventSourceResponse)
    async def chat() -> AsyncIterator[str]:
        async for chunk, _ in stoppable(graph.astream({"messages": [("user", "Count")]}, stream_mode="messages")):
            yield chunk.text

    return Route(app)


def openai_agents(model: Model, _: Path) -> Route:
    from agents import Agent, RunConfig, Runner
    from agents.testing import ModelStep, ScriptedModel, assistant_message
    from openai.types import responses

    async def script(_: object) -> AsyncIterator[object]:
        async for token in model.tokens():
            yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta=token)
        response = responses.Response.model_construct(id="r", output=[assistant_message("Done")], usage=None)
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)

    async def events() -> AsyncIterator[str]:
        agent = Agent(name="counter", model=ScriptedModel([ModelStep.stream(script)]))
        result = Runner.run_streamed(agent, "Count", run_config=RunConfig(tracing_disabled=True))
        async for event in result.stream_events():
            data = getattr(event, "data", event)
            yield f"event: {data.type}\ndata: {json.dumps(getattr(data, 'delta', None))}\n\n"

    app = FastAPI()
    app.post("/chat")(lambda: StreamingResponse(events(), media_type="text/event-stream"))
    return Route(app)


def google_adk(model: Model, directory: Path) -> Route:
    from google.adk.agents import LlmAgent
    from google.adk.cli.fast_api import get_fast_api_app
    from google.adk.cli.utils.base_agent_loader import BaseAgentLoader
    from google.adk.models import BaseLlm, LlmResponse
    from google.genai.types import ModelContent

    class Scripted(BaseLlm):
        async def generate_content_async(self, *_: object, **__: object) -> AsyncIterator[LlmResponse]:
            async for token in model.tokens():
                yield LlmResponse(content=ModelContent(token), partial=True)
            yield LlmResponse(content=ModelContent("Done"))

    class Loader(BaseAgentLoader):
        def load_agent(self, agent_name: str) -> LlmAgent:
            return LlmAgent(name=agent_name, model=Scripted(model="scripted"))

        def list_agents(self) -> list[str]:
            return ["counter"]

    app = get_fast_api_app(
        agents_dir=str(directory), agent_loader=Loader(), web=False, use_local_storage=False, auto_create_session=True
    )
    message = {"role": "user", "parts": [{"text": "Count"}]}
    body = {"appName": "counter", "userId": "u", "sessionId": "s", "newMessage": message, "streaming": True}
    return Route(app, body, "/run_sse")


def stable(reading: Reading) -> list[str]:
    """Returns the events without the IDs and times that differ between two runs."""
    return [re.sub(r'("\w*(?:[iI]d|timestamp)":)("[^"]*"|[\d.]+)', r"\1", event.text) for event in reading.events]


@pytest.mark.parametrize("framework", [ag_ui, vercel, langgraph, openai_agents, google_adk])
async def test_framework(
    framework: Callable[[Model, Path], Route], start: Callable[..., str], model: Model, user: User, tmp_path: Path
) -> None:
    route = framework(model, tmp_path)
    user.path = route.path
    a, b, alone = (start(route.app, paths=[route.path], is_wrapped=wraps) for wraps in (True, True, False))

    # A reload on another worker has the events and headers of the framework alone.
    model.allowed = 3
    asked = await (await user.ask(a, json=route.body)).until(2)
    resumed = await user.follow(b, asked.answer, asked.leave())
    model.finish()
    assert asked.tokens + (await resumed.to_end()).tokens == list(range(10))
    plain = await (await user.ask(alone, json=route.body)).to_end()
    assert stable(asked) + stable(resumed) == stable(plain)
    assert set(asked.response.headers) == {*plain.response.headers, "answer-id"}
    for name, reading in itertools.product(["content-type", "x-vercel-ai-ui-message-stream"], [asked, resumed]):
        assert reading.response.headers.get(name) == plain.response.headers.get(name)

    # A stop on another worker ends the model, and the events end as the protocol of the framework requires.
    model.allowed = 3
    asked = await user.ask(a, json=route.body)
    tab = await (await user.follow(b, asked.answer)).until(2)
    assert await user.stop(b, asked.answer) == 204
    assert (await asked.to_end()).events == (await tab.to_end()).events
    assert tuple(event.text for event in tab.events[-len(route.stopped) :]) == route.stopped
    await eventually(lambda: model.runs == ["complete", "complete", "interrupted"])
