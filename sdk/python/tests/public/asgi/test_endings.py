"""The history says why an answer has ended, and an answer that was cut at the limit of tokens goes on."""

import asyncio
import json
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from functools import partial
from typing import Any

import pytest
from aiohttp import web
from chats import summary
from providers import Provider, Step, question
from test_answer import saying
from test_runs import Site, site
from workers import eventually

from mainstem import ModelRun, blocking, parts
from mainstem.frameworks.anthropic import prompt_of

from manual import blocks_of

__all__ = ["site"]

pytestmark = [pytest.mark.tier("release"), pytest.mark.usefixtures("errors")]

GO_ON = "Your answer was cut at the limit of tokens. Continue exactly where it ends, and repeat nothing."
# What each API has in place of its usual end.
CUTS = {
    '"finish_reason": "stop"': '"finish_reason": "length"',
    '"stop_reason": "end_turn"': '"stop_reason": "max_tokens"',
    '"type": "response.completed"': '"type": "response.incomplete"',
    '"auto", "tools": [], "status": "completed"': '"auto", "tools": [], "status": "incomplete", '
    '"incomplete_details": {"reason": "max_output_tokens"}',
}


async def go_on(site: Site, runs: Any) -> None:
    last = {**(await site.chats.history(site.name)).messages[-1], "parts": []}
    await site.ask(runs, fields={"messages": [last], "mainstem": {"answerId": uuid.uuid4().hex, "continues": True}})


async def endings(site: Site) -> list[Any]:
    await site.settled()
    return [*(await site.chats.history(site.name)).endings.values()]


async def model_of(framework: str, api: str, url: str, stack: AsyncExitStack) -> Any:
    import openai

    client = await stack.enter_async_context(openai.AsyncOpenAI(base_url=f"{url}/v1", api_key="dummy"))
    if framework.endswith(".md"):
        from anthropic import AsyncAnthropic

        claude = await stack.enter_async_context(AsyncAnthropic(base_url=url, api_key="dummy"))
        names = {"openai": client, "anthropic": claude, "client": claude, "prompt_of": prompt_of}
        [sample] = [block for block in blocks_of(framework) if api in block]
        exec(sample, names := {**names, "OPTIONS": {"model": "mock", "max_tokens": 2}})
        return names["model"]
    if framework == "pydantic-ai":
        from pydantic_ai import Agent
        from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
        from pydantic_ai.providers.openai import OpenAIProvider

        from mainstem.frameworks import pydantic_ai

        kind = OpenAIResponsesModel if api == "responses" else OpenAIChatModel
        agent = Agent(kind("mock", provider=OpenAIProvider(openai_client=client)))
        return partial(pydantic_ai.stream_ag_ui if api == "ag-ui" else pydantic_ai.stream, agent)
    if framework == "openai-agents":
        import agents

        from mainstem.frameworks import openai_agents

        kind = agents.OpenAIResponsesModel if api == "responses" else agents.OpenAIChatCompletionsModel
        settings = agents.ModelSettings(max_tokens=None if api == "limit of the server" else 2)
        agent = agents.Agent("a", model=kind("mock", client), model_settings=settings)
        return partial(openai_agents.stream, agent, run_config=agents.RunConfig(tracing_disabled=True))

    from langchain.agents import create_agent
    from langchain_openai import ChatOpenAI

    from mainstem.frameworks import langgraph

    clients = {"root_async_client": client, "async_client": client.chat.completions}
    model = ChatOpenAI(model="mock", api_key="dummy", base_url=f"{url}/v1", use_responses_api=api != "chat", **clients)
    if framework == "langgraph-node":
        from langchain_core.runnables import RunnableConfig
        from langgraph.graph import START, MessagesState, StateGraph

        async def node(state: MessagesState, config: RunnableConfig) -> None:
            await model.ainvoke(state["messages"], config)

        return partial(langgraph.stream, StateGraph(MessagesState).add_node(node).add_edge(START, "node").compile())
    return partial(langgraph.stream, create_agent(model))


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Provider:
    """Its first response ends at the token limit."""
    provider, write = Provider([[Step(says="One"), Step(says="Two")]]), web.StreamResponse.write

    def cut(text: str) -> str:
        for usual, other in {**CUTS, '"completion_tokens": 1': '"completion_tokens": 2'}.items():
            text = text.replace(usual, other) if len(provider.prompts) == 1 else text
        return text

    monkeypatch.setattr(web.StreamResponse, "write", lambda self, data: write(self, cut(data.decode()).encode()))
    monkeypatch.setattr(web, "json_response", partial(web.json_response, dumps=lambda body: cut(json.dumps(body))))
    return provider


@pytest.mark.parametrize(
    ("framework", "api"),
    [
        *((one, api) for one in ("pydantic-ai", "openai-agents", "langgraph") for api in ("chat", "responses")),
        ("openai-agents", "limit of the server"),
        ("langgraph-node", "chat"),
        ("docs/guides/fastapi.md", "completions.create"),
        ("docs/guides/fastapi.md", "messages.stream"),
        ("docs/python-chats.md", "messages.create"),
    ],
)
async def test_framework_reports_a_cut_answer_and_continues_it(
    site: Site, framework: str, api: str, provider: Provider
) -> None:
    async with provider, AsyncExitStack() as stack:
        model = await model_of(framework, api, provider.url, stack)
        runs = site.server(model, format="ai-sdk" if framework == "pydantic-ai" else "parts")
        await site.ask(runs, f"q={question(0)}")
        assert await endings(site) == [{"finishReason": "length"}]
        await go_on(site, runs)
        assert await site.settled() == ([question(0), "One [0_0]Two [0_1]"], [])
    assert (await endings(site), provider.refusals) == ([], [])
    assert GO_ON in json.dumps((provider.prompts[1].get("input") or provider.prompts[1]["messages"])[-1])


async def test_cut_answer_of_ag_ui_is_marked(site: Site, provider: Provider) -> None:
    fields = {"threadId": "c", "runId": "r", "state": {}, "tools": [], "context": [], "forwardedProps": {}}
    async with provider, AsyncExitStack() as stack:
        runs = site.server(await model_of("pydantic-ai", "ag-ui", provider.url, stack), format="ag-ui")
        await site.ask(runs, fields={**fields, "messages": [{"id": "q", "role": "user", "content": question(0)}]})
        assert await endings(site) == [{"finishReason": "length"}]


async def test_own_finish_event_gets_the_stated_reason(site: Site) -> None:
    async def model(run: ModelRun) -> AsyncIterator[dict[str, str]]:
        yield {"type": "data-note", "data": "one"}
        run.finish_reason = "length"
        yield {"type": "finish"}

    await site.ask(site.server(model, format="ai-sdk"))
    assert await endings(site) == [{"finishReason": "length"}]


async def test_own_loop_states_its_reason_and_a_later_attempt_gets_the_request_to_go_on(site: Site) -> None:
    def first(run: blocking.ModelRun) -> Iterator[str]:
        yield "one"
        run.finish_reason = "max_tokens"

    prompts = []

    async def second(run: ModelRun) -> AsyncIterator[str]:
        prompts.append(summary(run.messages))
        yield "two"
        if run.attempt == 1:
            raise ConnectionResetError

    await site.ask(site.server(first))
    assert await endings(site) == [{"finishReason": "length"}]
    await (runs := site.server(second, model_retry_seconds=3000)).start()
    await go_on(site, runs)
    assert await site.settled() == (["q", "onetwo"], [])
    assert prompts == [["q", "one", GO_ON]] * 2


@pytest.mark.tier("ci")
async def test_failure_has_only_a_text_that_the_model_has_yielded(site: Site, errors: list[Any]) -> None:
    await site.ask(site.server(saying({"type": "error", "errorText": "Too long."}), format="ai-sdk"), "q1")
    await site.settled()
    await site.ask(site.server(saying("a", RuntimeError("secret"))), "q2")
    texts = sorted(ending["errorText"] for ending in await endings(site))
    assert texts == ["The answer is incomplete, because its last attempt has failed.", "Too long."]
    assert str(errors.pop().exc_info[1]) == "secret"
    page = json.loads((await site.get("/c?after=&changes=1")).body)
    assert page["endings"] == (await site.chats.history(site.name)).endings


async def test_stop_leaves_no_open_reasoning(site: Site) -> None:
    asked = site.ask(site.server(saying(parts.Reasoning("hm"), asyncio.Event())))

    async def has_reasoning() -> bool:
        id = (await site.chats.history(site.name)).answer_id
        return bool(id) and "'hm'" in str(await site.records(id))

    await eventually(has_reasoning)
    await site.chats.stop(site.name)
    await asked
    part = (await site.chats.history(site.name)).messages[1]["parts"][-1]
    assert (part["type"], part["state"], await endings(site)) == ("reasoning", "done", [])
