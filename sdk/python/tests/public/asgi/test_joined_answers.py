"""A framework's model gets a cut answer and its continuation as one message."""

import json
from contextlib import AsyncExitStack
from functools import partial
from itertools import pairwise
from typing import Any

import pytest
from aiohttp import web
from providers import Provider, Step, question
from test_endings import CUTS, go_on
from test_runs import Site, site

__all__ = ["site"]


def cut_first_response(provider: Provider, monkeypatch: pytest.MonkeyPatch) -> None:
    plain = web.StreamResponse.write

    async def write(response: web.StreamResponse, data: bytes) -> None:
        for usual, cut in CUTS.items() if len(provider.prompts) == 1 else ():
            data = data.replace(usual.encode(), cut.encode())
        await plain(response, data)

    monkeypatch.setattr(web.StreamResponse, "write", write)


def model_of(framework: str, api: str, client: Any, calls: list[str]) -> Any:
    async def search(key: str) -> str:
        """Searches."""
        calls.append(key)
        return "found"

    if framework == "pydantic-ai":
        from pydantic_ai import Agent
        from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
        from pydantic_ai.providers.openai import OpenAIProvider

        from mainstem.frameworks import pydantic_ai

        kind: Any = OpenAIChatModel if api == "chat" else OpenAIResponsesModel
        model = kind("gpt-5", provider=OpenAIProvider(openai_client=client))
        return partial(pydantic_ai.stream, Agent(model, tools=[search]))
    if framework == "openai-agents":
        import agents

        from mainstem.frameworks import openai_agents

        async def check(_context: Any, _agent: Any, output: str) -> Any:
            return agents.GuardrailFunctionOutput(None, "Secret" in output)

        kind = agents.OpenAIChatCompletionsModel if api == "chat" else agents.OpenAIResponsesModel
        agent = agents.Agent("a", model=kind("mock", client), tools=[agents.function_tool(search)])
        agent.output_guardrails = [agents.output_guardrail(check)]
        return partial(openai_agents.stream, agent, run_config=agents.RunConfig(tracing_disabled=True))

    from langchain.agents import create_agent
    from langchain.agents.middleware import after_model
    from langchain_core.messages import RemoveMessage
    from langchain_openai import ChatOpenAI

    from mainstem.frameworks import langgraph

    def guard(state: Any, _runtime: Any) -> Any:
        last = state["messages"][-1]
        return {"messages": [RemoveMessage(last.id)]} if "Secret" in last.text else None

    clients = {"root_async_client": client, "async_client": client.chat.completions, "base_url": str(client.base_url)}
    model = ChatOpenAI(model="mock", api_key="dummy", use_responses_api=api != "chat", **clients)
    return partial(langgraph.stream, create_agent(model, [search], middleware=[after_model(guard)]))


@pytest.mark.parametrize("rest", ["text", "call", "text and call"])
@pytest.mark.parametrize("api", ["chat", "responses"])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents", "langgraph"])
async def test_later_prompts_have_one_message(
    site: Site, framework: str, api: str, rest: str, monkeypatch: pytest.MonkeyPatch, errors: list[Any]
) -> None:
    import openai

    second = Step(reasons=True, says="Two" * ("text" in rest), calls=("search",) * ("call" in rest))
    provider = Provider([[Step(reasons=True, says="One"), second]])
    calls: list[str] = []

    # The failure after the tool makes a second attempt build the prompt.
    async def fail_once(_: str) -> None:
        if calls and len(provider.prompts) == 3:
            raise web.HTTPServiceUnavailable

    cut_first_response(provider, monkeypatch)
    provider.on_point = fail_once
    async with provider, AsyncExitStack() as stack:
        client = openai.AsyncOpenAI(base_url=f"{provider.url}/v1", api_key="dummy", max_retries=0)
        model = model_of(framework, api, await stack.enter_async_context(client), calls)
        runs = site.server(model, format="ai-sdk" if framework == "pydantic-ai" else "parts", model_retry_seconds=3000)
        await runs.start()
        await site.ask(runs, f"q={question(0)}")
        await site.settled()
        await go_on(site, runs)
        await site.settled()
        await site.ask(runs, f"q2={question(1)}")
        await site.settled()
    errors[:] = [one for one in errors if one.name != "openai.agents"]  # It logs the status 503.
    assert (provider.refusals, len(calls), len(provider.prompts)) == ([], len(second.calls), 5 if calls else 3)
    for prompt in provider.prompts:
        roles = [one.get("role") for one in prompt.get("input") or prompt["messages"] if one.get("type") != "reasoning"]
        assert ("assistant", "assistant") not in pairwise(roles)
    assert ("One [0_0]Two [0_1]" if second.says else "One [0_0]") in json.dumps(provider.prompts[-1])


@pytest.mark.parametrize("framework", ["openai-agents", "langgraph"])
async def test_later_prompts_lack_a_continuation_that_a_guardrail_has_refused(
    site: Site, framework: str, monkeypatch: pytest.MonkeyPatch, errors: list[Any]
) -> None:
    import openai

    provider = Provider([[Step(says="One"), Step(says="Secret")]])
    cut_first_response(provider, monkeypatch)
    async with provider, openai.AsyncOpenAI(base_url=f"{provider.url}/v1", api_key="dummy", max_retries=0) as client:
        await (runs := site.server(model_of(framework, "chat", client, []), format="parts")).start()
        await site.ask(runs, f"q={question(0)}")
        await site.settled()
        await go_on(site, runs)
        assert "Secret" in str(await site.settled())
        await site.ask(runs, f"q2={question(1)}")
        await site.settled()
    errors.clear()  # The refusal fails the answer.
    prompt = json.dumps(provider.prompts[2])
    assert ("One [0_0]" in prompt, "Secret" in prompt) == (True, False)
