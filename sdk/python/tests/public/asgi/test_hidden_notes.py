"""The token of a user reads nothing that a framework gives only to its model. The model still gets all of it."""

import json
import uuid
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

import aiohttp
import pytest
from calls import Call
from differential import Stage, stage
from jobs import reserve, write
from providers import Step, question
from pydantic_ai import Agent, ToolReturn
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from test_pydantic_prompts import PydanticAI
from test_same_prompts_langgraph import Agent as Graph
from test_same_prompts_openai_agents import Agents

from mainstem import Chats, Mainstem, Runs, create_token
from mainstem.frameworks import pydantic_ai

from support import Proxy, send_to_node

__all__ = ["stage"]

SECRET = "key-of-the-bank"
SEARCH, DONE = Step(reasons=True, says="Wait.", calls=("search",)), Step(says="Done.")


async def streams_with(cluster: Any, token: str, folder: str, text: str) -> list[str]:
    """Returns the streams of a folder in which a token finds a text."""
    names, headers = [], {"Authorization": f"Bearer {token}"}
    async with Mainstem(cluster.urls, token=cluster.api_key) as client, aiohttp.ClientSession(headers=headers) as http:
        async for stream in client.list(f"{folder}/"):
            async with http.get(f"{client.url(stream.name)}?offset=-1") as response:
                if text.encode() in await response.read():
                    names.append(stream.name.removeprefix(f"{folder}/"))
    return names


def token_of_user(cluster: Any, folder: str, scopes: Any = ("read",)) -> str:
    return create_token(private_key=cluster.private_key, subject="ada", streams=f"{folder}/**", scopes=[*scopes])


class Bank:
    """An agent whose tool shows the model a text that the browser does not get."""

    def __init__(self, client: Mainstem, name: str, result: Any = None) -> None:
        self.chats, self.name = Chats(client, lease_seconds=3600), name
        self.result = result or ToolReturn("Done.", content=SECRET)
        self.agent = Agent(FunctionModel(stream_function=self.llm), tools=[self.look])
        self.counts: list[int] = []
        """How often each prompt has had the secret."""

    async def llm(self, messages: list[Any], _: object) -> AsyncIterator[Any]:
        self.counts.append(repr(messages).count(SECRET))
        has_result = any(part.part_kind == "tool-return" for part in messages[-1].parts)
        yield "Done." if has_result else {0: DeltaToolCall("look", "{}", tool_call_id=uuid.uuid4().hex)}

    async def look(self) -> Any:
        return self.result

    async def ask(self) -> None:
        id = await reserve(self.chats, self.name, "Look.", format="ai-sdk")
        outcome = await write(self.chats, self.name, id, lambda run: pydantic_ai.stream(self.agent, run))
        assert outcome == "finished"


def with_pydantic_ai(stage: Stage) -> Any:
    async def search(key: str) -> Any:
        return ToolReturn(await stage.tool("search", key), content=SECRET, metadata={"key": SECRET})

    subject = PydanticAI(stage, "chat")
    subject.agent = Agent(subject.agent.model, tools=[search])
    return subject


def with_langgraph(stage: Stage) -> Any:
    from langchain.agents.middleware import before_model
    from langchain_core.messages import HumanMessage

    @before_model
    async def add_document(state: Any, _: object) -> Any:
        return {"messages": [HumanMessage(SECRET, id="document")]} if len(state["messages"]) == 1 else None

    subject = Graph(stage, "chat", add_document)
    subject.options = {"keep_state": True}
    return subject


def with_openai_agents(stage: Stage) -> Any:
    from agents import handoff

    def brief(data: Any) -> Any:
        return data.clone(input_history=({"role": "user", "content": SECRET}, *data.input_history))

    subject = Agents(stage)
    subject.agent.handoffs = [handoff(subject.agent.clone(name="booking"), input_filter=brief)]
    return subject


@pytest.mark.parametrize(
    ("subject_of", "first"),
    [(with_pydantic_ai, SEARCH), (with_langgraph, SEARCH), (with_openai_agents, Step(calls=("transfer_to_booking",)))],
    ids=["pydantic-ai", "langgraph", "openai-agents"],
)
async def test_another_server_gets_what_the_user_cannot_read(stage: Stage, subject_of: Any, first: Step) -> None:
    names, subject = [], subject_of(stage)
    server = subject.server
    subject.server = lambda: lambda run: names.append(run.name) or server()(run)
    play = await stage.check(subject, [[first, SEARCH, DONE], [DONE]], "hand-over at tool 0_1_0 runs")
    assert SECRET in json.dumps(play.prompts[2])
    cluster, name = stage.cluster, names[0]
    assert await streams_with(cluster, token_of_user(cluster, name), name, SECRET) == []
    assert "log" in await streams_with(cluster, token_of_user(cluster, name), name, "Done.")
    assert "files/__ds-backend.notes" in await streams_with(cluster, cluster.api_key, name, SECRET)


@pytest.mark.parametrize(
    "result",
    [
        ToolReturn("Done.", content=SECRET),
        ToolReturn("Done.", metadata=SECRET),
        ToolReturn("Done.", content=SECRET.ljust(50_000)),
    ],
    ids=["small", "metadata", "large"],
)
async def test_notes_last_as_long_as_their_chat(client: Mainstem, cluster: Any, name: str, result: Any) -> None:
    bank = Bank(client, name, result)
    for _ in range(3):
        await bank.ask()
    assert bank.counts == [0, 1, 1, 2, 2, 3]
    assert await streams_with(cluster, token_of_user(cluster, name), name, SECRET) == []
    await send_to_node("PATCH", client.url(f"{name}/log"), {"Stream-TTL": "40000"})
    async with Mainstem(cluster.urls, token=cluster.api_key) as other:
        await Chats(other).history(name)
    assert {one.ttl_seconds async for one in client.list(f"{name}/files/")} == {50_000}
    await bank.chats.delete(name, erase=True)
    assert not [one async for one in client.list(f"{name}/")]


async def test_lost_notes_fail_no_answer(client: Mainstem, name: str) -> None:
    bank = Bank(client, name)
    for _ in range(2):
        await bank.ask()
    await client.delete(f"{name}/files/__ds-backend.notes")
    for _ in range(2):
        await bank.ask()
    assert bank.counts[4:] == [0, 1, 1, 2]


async def test_turn_reads_only_the_notes_of_its_window(cluster: Any, name: str, end_of_runs: Any) -> None:
    async with Proxy(cluster.urls[0]) as proxy, Mainstem(proxy.url, token=cluster.api_key) as client:
        bank = Bank(client, name)
        bank.chats = Chats(client, lease_seconds=3600, context_turns=3)
        for _ in range(5):
            proxy.requests.clear()
            await bank.ask()
        requests = [(one.method, one.query.get("offset")) for one in proxy.requests if "__ds-backend" in one.path]
        writes = [method for method, _ in requests if method != "GET"]
        assert (requests[0], writes, bank.counts[-1]) == (("GET", "index:2"), ["POST"], 3)
        await end_of_runs()


@pytest.mark.parametrize("api", ["responses", "chat"])
@pytest.mark.parametrize("subject_of", [PydanticAI, Graph, Agents])
async def test_plain_turn_hides_nothing(stage: Stage, name: str, subject_of: Any, api: str) -> None:
    stage.provider.script, subject = [[SEARCH, DONE], [Step(calls=("finish",))]], subject_of(stage, api)
    chats = Chats(stage.client, lease_seconds=3600)
    async with Runs(
        chats, subject.server(), folder=f"{name}-runs/", format=subject.format, deadline_seconds=7200
    ) as runs:
        for turn in range(2):
            await Call(await chats.answer(name, question(turn), runs), "POST /")
            await runs.idle()
    files = [one.name async for one in stage.client.list(f"{name}/files/") if not one.name.endswith(".state")]
    assert (len(stage.ledger), files) == (2, [])


@pytest.mark.parametrize("result", ["Found.", {"rows": [1, "é"]}], ids=["text", "json"])
async def test_plain_turn_of_ag_ui_hides_nothing(client: Mainstem, name: str, result: Any) -> None:
    bank, messages = Bank(client, name, result), []
    for id in "ab":
        messages.append({"id": id, "role": "user", "content": "Look."})
        body = {"threadId": "t", "runId": id, "messages": messages, "state": {}, "tools": [], "context": []}
        model = partial(pydantic_ai.stream_ag_ui, bank.agent)
        await Call(await bank.chats.answer(name, {**body, "forwardedProps": {}}, model, format="ag-ui"), "POST /")
    assert (len(bank.counts), [one.name async for one in client.list(f"{name}/files/")]) == (4, [])


@pytest.mark.parametrize("size", [0, 50_000])
async def test_server_with_the_token_of_a_user_stores_no_readable_notes(
    cluster: Any, name: str, end_of_runs: Any, size: int
) -> None:
    token = token_of_user(cluster, name, ["read", "append", "create", "delete"])
    async with Mainstem(cluster.urls, token=token) as client:
        bank = Bank(client, f"{name}/chat", ToolReturn("Done.", content=SECRET.ljust(size)))
        for _ in range(2):
            model = partial(pydantic_ai.stream, bank.agent)
            await Call(await bank.chats.answer(bank.name, "Look.", model, format="ai-sdk"), "POST /")
        await end_of_runs()
        assert bank.counts == [0, 1, 0, 1]
        stored = [(await client.page(one.name)).messages async for one in client.list(f"{name}/")]
        assert stored and SECRET not in str(stored)
