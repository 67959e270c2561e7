"""The agents of docs/guides/frameworks.md continue an answer that has not finished, as the hook asks them to."""

import uuid
from typing import Any

import pytest
from calls import Call
from jobs import reserve, write
from test_agent_attempts import Deploy, deploy, slow_payment, then
from test_agents import INTERRUPTED, PAY, RAINS, SEARCH, Open, Page, fail_once, open_page
from workers import eventually

pytestmark = pytest.mark.tier("release")

__all__ = ["deploy", "open_page"]

AGENTS = ["pydantic-ai", "langgraph", "openai-agents"]


async def request_of(page: Page) -> dict[str, object]:
    await page.texts()
    id = (await page.chats.history(page.name)).messages[-1]["id"]
    messages = [{"id": id, "role": "assistant", "parts": []}]
    return {"id": "c", "messages": messages, "mainstem": {"answerId": uuid.uuid4().hex, "continues": True}}


@pytest.mark.parametrize("agent", AGENTS)
async def test_model_gets_the_prompt_of_the_cut_step_again(open_page: Open, agent: str) -> None:
    page = open_page(agent)
    page.script.signs = True
    then(page.script, "result: found", "hang")
    asked = page.ask("use search")
    await page.stop_after("Half")
    await asked
    signatures = [*page.script.signatures]
    body = await request_of(page)
    assert [(await Call(page.app, "POST /api/chat", body=body)).status for _ in range(2)] == [200, 200]
    _, answer = await page.texts()
    assert answer.replace("Hm. ", "") == "Wait. output-available It rains."
    assert (page.script.prompts[2:], page.script.signatures) == ([[*SEARCH, "result: found"]], signatures * 2)
    assert await page.next_prompt() == [*SEARCH, "result: found", RAINS]
    assert page.script.effects == ["search Oslo", "model cancelled"]


@pytest.mark.parametrize("agent", [*AGENTS, "langgraph shared"])
async def test_approved_call_does_not_run_again_also_after_a_crash(deploy: Deploy, agent: str) -> None:
    servers = await deploy(agent)
    page, script = servers.page, servers.script
    await servers.ask("use pay")
    slow_payment(script)
    then(script, INTERRUPTED, "hang")
    await servers.decide(True)
    await servers.until("pay 90")
    await page.chats.stop(page.name)
    servers.requests.append(Call(page.app, "POST /api/chat", body=await request_of(page)))
    await servers.until_stored("Half")
    await servers.kill()
    assert (await servers.finish(), servers.effects) == ([*PAY, INTERRUPTED], ["pay 90"])
    assert (await page.texts())[1] == "Wait. output-error It rains."


async def test_job_continues_after_its_last_attempt_has_failed(open_page: Open, errors: list[Any]) -> None:
    page = open_page("pydantic-ai")
    chats, model = page.chats, page.names["model"]
    fail_once(page.script, "result: found")
    id = await reserve(chats, page.name, "use search", format="ai-sdk")
    assert await write(chats, page.name, id, model) == "failed"
    assert "overloaded" in str(errors.pop().exc_info[1])
    id = await reserve(chats, page.name, await request_of(page), format="ai-sdk")
    assert await write(chats, page.name, id, model) == "finished"
    assert (await page.texts())[1] == "Wait. output-available It rains."
    assert (page.script.prompts[-1], page.script.effects) == ([*SEARCH, "result: found"], ["search Oslo"])


REVIEW = """
def review(state):
    calls = state["messages"][-1].tool_calls
    if calls:
        interrupt({"tool_call_id": calls[0]["id"]})
builder = StateGraph(MessagesState).add_sequence([agent, review]).add_node(ToolNode([search, tool(pay)]))
builder.add_edge(START, "agent").add_conditional_edges("review", each_call).add_edge("tools", "agent")
"""


async def test_graph_does_not_start_a_call_again_that_has_waited(deploy: Deploy, errors: list[object]) -> None:
    page = (await deploy("langgraph", more=REVIEW)).page
    await page.ask("use pay search")
    assert (await page.texts())[1] == "Wait. approval-requested output-error"
    search = page.script.search

    async def failing(city: str) -> str:
        await search(city)
        raise RuntimeError("The graph fails.")

    page.script.search = failing
    await (await page.decision(True))()
    page.script.search = search
    await eventually(lambda: errors)
    errors.clear()
    await Call(page.app, "POST /api/chat", body=await request_of(page))
    assert (await page.texts())[1].endswith("output-error It rains.")
    assert page.script.effects.count("search Oslo") == 1
