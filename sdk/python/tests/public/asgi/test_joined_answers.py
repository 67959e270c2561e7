"""A framework's model gets a cut answer and its continuation as one message."""

import json
import re
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from itertools import count, pairwise
from typing import Any

import pytest
from aiohttp import web
from providers import Provider, Step, question
from test_endings import CUTS, go_on
from test_runs import Site, approving, site

pytestmark = pytest.mark.tier("release")

__all__ = ["site"]


def cut_responses(provider: Provider, monkeypatch: pytest.MonkeyPatch, cuts: int = 1) -> None:
    plain = web.StreamResponse.write

    async def write(response: web.StreamResponse, data: bytes) -> None:
        for usual, cut in CUTS.items() if len(provider.prompts) <= cuts else ():
            data = data.replace(usual.encode(), cut.encode())
        await plain(response, data)

    monkeypatch.setattr(web.StreamResponse, "write", write)


def model_of(framework: str, api: str, client: Any, calls: list[str], has_saver: bool = False, **options: Any) -> Any:
    async def search(key: str) -> str:
        """Searches."""
        calls.append(key)
        return "found"

    if framework == "pydantic-ai":
        from pydantic_ai import Agent, TextPart
        from pydantic_ai.capabilities import AbstractCapability
        from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
        from pydantic_ai.providers.openai import OpenAIProvider

        from mainstem.frameworks import pydantic_ai

        class Guard(AbstractCapability[Any]):
            async def after_model_request(self, _context: Any, *, response: Any, **_: Any) -> Any:
                return replace(response, parts=[TextPart("Removed")]) if "Secret" in (response.text or "") else response

        kind: Any = OpenAIChatModel if api == "chat" else OpenAIResponsesModel
        model = kind("gpt-5", provider=OpenAIProvider(openai_client=client))
        return partial(pydantic_ai.stream, Agent(model, tools=[search], capabilities=[Guard()]))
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
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.types import interrupt

    from mainstem.frameworks import langgraph

    def pay(key: str) -> str:
        """Pays."""
        return str(interrupt(key))

    def guard(state: Any, _runtime: Any) -> Any:
        last = state["messages"][-1]
        if "Redact" in last.text:
            first = state["messages"][1]
            return {"messages": [first.model_copy(update={"content": first.text.replace("One", "Blank")})]}
        return {"messages": [RemoveMessage(last.id)], "jump_to": "end"} if "Secret" in last.text else None

    clients = {"root_async_client": client, "async_client": client.chat.completions, "base_url": str(client.base_url)}
    model = ChatOpenAI(model="mock", api_key="dummy", use_responses_api=api != "chat", **clients)
    saver = InMemorySaver() if has_saver else None
    graph = create_agent(model, [search, pay], middleware=[after_model(guard, can_jump_to=["end"])], checkpointer=saver)
    return partial(langgraph.stream, graph, **options)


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

    cut_responses(provider, monkeypatch)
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


def said_in(prompt: Any) -> list[str]:
    """Returns the scripted words of each assistant message."""
    messages = [one for one in prompt.get("input") or prompt["messages"] if one.get("role") == "assistant"]
    return [" ".join(re.findall(r"(\w+) \[\d_\d]", json.dumps(one))) for one in messages]


async def converse(site: Site, provider: Provider, framework: str, api: str, actions: str, **options: Any) -> None:
    """Asks the first question, and then performs each action: "continue", "approve" or "ask"."""
    import openai

    async with provider, openai.AsyncOpenAI(base_url=f"{provider.url}/v1", api_key="dummy", max_retries=0) as client:
        model = model_of(framework, api, client, [], **options)
        runs = site.server(model, format="ai-sdk" if framework == "pydantic-ai" else "parts")
        await runs.start()
        turns = count()
        for action in "ask", *actions.split():
            if action == "continue":
                await go_on(site, runs)
            elif action == "approve":
                await site.ask(runs, approving((await site.chats.history(site.name)).messages[-1]))
            else:
                turn = next(turns)
                await site.ask(runs, f"q{turn}={question(turn)}")
            await site.settled()
    assert provider.refusals == []


@pytest.mark.parametrize("api", ["chat", "responses"])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents", "langgraph"])
async def test_three_pieces_are_one_message(
    site: Site, framework: str, api: str, monkeypatch: pytest.MonkeyPatch, errors: list[Any]
) -> None:
    provider = Provider([[Step(reasons=True, says=word) for word in ("One", "Two", "Three")]])
    cut_responses(provider, monkeypatch, 2)
    await converse(site, provider, framework, api, "continue continue ask")
    errors[:] = [one for one in errors if one.name != "openai.agents"]
    assert [*map(said_in, provider.prompts)] == [[], ["One"], ["One Two"], ["One Two Three"]]


@pytest.mark.parametrize("cuts", [1, 2])
@pytest.mark.parametrize("api", ["chat", "responses"])
@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents", "langgraph"])
async def test_later_prompts_lack_a_continuation_that_a_guardrail_has_refused(
    site: Site, framework: str, api: str, cuts: int, monkeypatch: pytest.MonkeyPatch, errors: list[Any]
) -> None:
    kept = ["One", "Two"][:cuts]
    provider = Provider([[Step(says=word) for word in (*kept, "Secret")]])
    cut_responses(provider, monkeypatch, cuts)
    await converse(site, provider, framework, api, "continue " * cuts + "ask")
    errors.clear()  # The refusal fails the answer.
    assert "Secret" in str(await site.settled())
    assert "Secret" not in json.dumps(provider.prompts[-1])
    assert said_in(provider.prompts[-1])[0] == " ".join(kept)


@pytest.mark.parametrize("framework", ["pydantic-ai", "langgraph"])
async def test_second_continue_lacks_a_removed_piece(
    site: Site, framework: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = Provider([[Step(says="One"), Step(says="Secret")]])
    cut_responses(provider, monkeypatch, 2)
    await converse(site, provider, framework, "chat", "continue continue ask")
    assert ["".join(said_in(prompt)) for prompt in provider.prompts] == ["", "One", "One", "One"]


@pytest.mark.parametrize("keep_state", [False, True])
async def test_guardrail_applies_after_a_checkpoint(
    site: Site, keep_state: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = [Step(says="One"), Step(says="Two"), Step(says="Three", calls=("pay",)), Step(says="Secret")]
    provider = Provider([first, [Step(says="Four", calls=("pay",)), Step(says="Five")]])
    cut_responses(provider, monkeypatch, 2)
    actions = "continue continue approve ask approve ask"
    await converse(site, provider, "langgraph", "chat", actions, has_saver=True, keep_state=keep_state)
    assert "Secret" in str(await site.settled())
    kept = ["One Two Three"]
    assert [*map(said_in, provider.prompts[4:])] == [kept, [*kept, "Four"], [*kept, "Four", "Five"]]


async def test_later_turn_redacts_a_joined_answer(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    provider = Provider([[Step(says="One"), Step(says="Two")], [Step(says="Redact")]])
    cut_responses(provider, monkeypatch)
    await converse(site, provider, "langgraph", "chat", "continue ask ask", has_saver=True)
    assert said_in(provider.prompts[-1]) == ["Blank Two", "Redact"]
