"""The routes of four agent frameworks, with their real packages and scripted models."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from fastapi import BackgroundTasks, FastAPI, Request
from fastapi.responses import Response, StreamingResponse
from fastapi.sse import EventSourceResponse
from starlette.background import BackgroundTask
from workers import Model, Reading

from mainstem.asgi import stoppable

# Each framework is imported by its own test, because the imports take seconds.


@dataclass
class Route:
    app: Any
    # A text in the last event before a tool runs.
    before_tool: str
    # Returns the body of a user message in a chat.
    body: Callable[[str], object] = lambda _: None
    path: str = "/chat"
    stopped: tuple[str, ...] = ("event: stopped\ndata: {}",)


def tool_of(model: Model) -> Callable[[], Awaitable[str]]:
    async def count() -> str:
        """Counts to ten."""
        return await model.tool()

    return count


async def save(model: Model) -> None:
    """A background task, such as one that saves the answer."""
    await asyncio.sleep(0.01)
    model.note("background task", "complete")


def pydantic_ai_app(model: Model, adapter: Any) -> FastAPI:
    from pydantic_ai import Agent
    from pydantic_ai.models.function import DeltaToolCall, FunctionModel

    async def stream(*_: object) -> AsyncIterator[object]:
        if model.calls_tool:
            yield {0: DeltaToolCall("count", "{}", tool_call_id="call")}
            return
        async for token in model.tokens():
            yield token

    app, agent = FastAPI(), Agent(FunctionModel(stream_function=stream), tools=[tool_of(model)])

    async def on_complete(result: Any) -> None:
        model.note("on_complete", result.output)

    async def on_cancel(_: object) -> None:
        model.note("on_cancel", True)

    @app.post("/chat")
    async def chat(request: Request) -> Response:
        response = await adapter.dispatch_request(request, agent=agent, on_complete=on_complete, on_cancel=on_cancel)
        response.background = BackgroundTask(save, model)
        return response

    return app


def ag_ui(model: Model, _: Path) -> Route:
    from ag_ui.core import RunErrorEvent
    from pydantic_ai.ui.ag_ui import AGUIAdapter

    messages = [{"id": "m", "role": "user", "content": "Count"}]
    body = {"threadId": "t", "runId": "r", "messages": messages, "state": {}, "tools": [], "context": []}
    body["forwardedProps"] = {}
    stopped = RunErrorEvent(message="The answer was stopped.", code="stopped")
    event = f"data: {stopped.model_dump_json(by_alias=True, exclude_none=True)}"
    return Route(pydantic_ai_app(model, AGUIAdapter), "TOOL_CALL_END", lambda _: body, stopped=(event,))


def vercel(model: Model, _: Path) -> Route:
    from pydantic_ai.ui.vercel_ai import VercelAIAdapter
    from pydantic_ai.ui.vercel_ai.response_types import AbortChunk, DoneChunk

    messages = [{"id": "m", "role": "user", "parts": [{"type": "text", "text": "Count"}]}]
    body = {"trigger": "submit-message", "id": "c", "messages": messages}
    stopped = tuple(f"data: {chunk.encode(6)}" for chunk in (AbortChunk(), DoneChunk()))
    return Route(pydantic_ai_app(model, VercelAIAdapter), "tool-input-available", lambda _: body, stopped=stopped)


def langgraph(model: Model, _: Path) -> Route:
    from langchain_core.language_models import GenericFakeChatModel
    from langchain_core.messages import AIMessageChunk
    from langchain_core.outputs import ChatGenerationChunk
    from langchain_core.runnables import RunnableConfig
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import ToolNode, tools_condition

    class Scripted(GenericFakeChatModel):
        async def _astream(self, *_: object, **__: object) -> AsyncIterator[ChatGenerationChunk]:
            if model.calls_tool:
                call = {"name": "count", "args": "{}", "id": "call"}
                yield ChatGenerationChunk(
                    message=AIMessageChunk("tool", tool_call_chunks=[call], chunk_position="last")
                )
                return
            async for token in model.tokens():
                yield ChatGenerationChunk(message=AIMessageChunk(token))

    # Before Python 3.11, LangGraph streams tokens only if the model gets the config.
    async def answer(state: MessagesState, config: RunnableConfig) -> dict[str, object]:
        model.note("history", [(message.type, message.text) for message in state["messages"]])
        return {"messages": [await Scripted(messages=iter([])).ainvoke(state["messages"], config)]}

    builder = StateGraph(MessagesState).add_node(answer).add_node(ToolNode([tool_of(model)])).add_edge(START, "answer")
    app, graph = FastAPI(), builder.add_conditional_edges("answer", tools_condition).compile(InMemorySaver())

    @app.post("/chat", response_class=EventSourceResponse)
    async def chat(background: BackgroundTasks) -> AsyncIterator[str]:
        background.add_task(save, model)
        question, config = {"messages": [("user", "Count")]}, {"configurable": {"thread_id": model.chat}}
        async for chunk, _ in stoppable(graph.astream(question, config, stream_mode="messages")):
            yield chunk.text

    return Route(app, "tool")


def openai_agents(model: Model, _: Path) -> Route:
    from agents import Agent, RunConfig, Runner, function_tool
    from agents.testing import ModelStep, ScriptedModel, assistant_message, function_call
    from openai.types import responses

    tool = function_tool(tool_of(model))

    async def script(_: object) -> AsyncIterator[object]:
        output = function_call("count", {}, call_id="call") if model.calls_tool else assistant_message("Done")
        if not model.calls_tool:
            async for token in model.tokens():
                yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta=token)
        response = responses.Response.model_construct(id="r", output=[output], usage=None)
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)

    async def events() -> AsyncIterator[str]:
        agent = Agent(name="counter", model=ScriptedModel([ModelStep.stream(script)]), tools=[tool])
        result = Runner.run_streamed(agent, "Count", run_config=RunConfig(tracing_disabled=True))
        try:
            async for event in result.stream_events():
                data = getattr(event, "data", event)
                yield f"event: {data.type}\ndata: {json.dumps(getattr(data, 'delta', None))}\n\n"
        finally:
            model.note("result", (result.is_complete, result.final_output, [item.type for item in result.new_items]))

    app = FastAPI()

    @app.post("/chat")
    async def chat() -> Response:
        return StreamingResponse(events(), media_type="text/event-stream", background=BackgroundTask(save, model))

    return Route(app, "run_item_stream_event")


def google_adk(model: Model, directory: Path) -> Route:
    from google.adk.agents import LlmAgent
    from google.adk.cli.fast_api import get_fast_api_app
    from google.adk.cli.utils.base_agent_loader import BaseAgentLoader
    from google.adk.models import BaseLlm, LlmResponse
    from google.genai.types import ModelContent, Part

    class Scripted(BaseLlm):
        async def generate_content_async(self, request: Any, **_: object) -> AsyncIterator[LlmResponse]:
            parts = [(content.role, part) for content in request.contents for part in content.parts]
            model.note(
                "history", [(role, part.text, sorted(part.model_dump(exclude_none=True))) for role, part in parts]
            )
            if model.calls_tool:
                yield LlmResponse(content=ModelContent(Part.from_function_call(name="count", args={})))
                return
            async for token in model.tokens():
                yield LlmResponse(content=ModelContent(token), partial=True)
            yield LlmResponse(content=ModelContent("Done"))

    class Loader(BaseAgentLoader):
        def load_agent(self, agent_name: str) -> LlmAgent:
            return LlmAgent(name=agent_name, model=Scripted(model="scripted"), tools=[tool_of(model)])

        def list_agents(self) -> list[str]:
            return ["counter"]

    app = get_fast_api_app(
        agents_dir=str(directory), agent_loader=Loader(), web=False, use_local_storage=False, auto_create_session=True
    )
    message = {"role": "user", "parts": [{"text": "Count"}]}
    body = {"appName": "counter", "userId": "u", "newMessage": message, "streaming": True}
    return Route(app, "functionCall", lambda chat: {**body, "sessionId": chat}, "/run_sse")


FRAMEWORKS = [ag_ui, vercel, langgraph, openai_agents, google_adk]


def stable(reading: Reading) -> list[str]:
    """Returns the events without the IDs and times that differ between two runs."""
    # The middleware gives the message of useChat an ID if the framework does not.
    texts = [re.sub(r'(?<="type":"start"),"messageId":"[\w-]*"', "", event.text) for event in reading.events]
    return [re.sub(r'("\w*(?:[iI]d|timestamp)": ?)("[^"]*"|[\d.]+)', r"\1", text) for text in texts]
