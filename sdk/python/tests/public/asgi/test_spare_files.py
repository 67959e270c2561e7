"""The hidden images of tools give way to all other data in a folder with a quota."""

import asyncio
import random
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from jobs import reserve, write
from pydantic_ai import Agent, BinaryContent, ToolReturn
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from test_graph_state import Notebook

from mainstem import Chats, Mainstem, MainstemError, path
from mainstem.frameworks import pydantic_ai

from cluster import PROGRAM, ROOT, free_address

pytestmark = pytest.mark.tier("release")

ADA = path("users/{}/", "ada/é 100%")
# With Base64, three screenshots fit into a quota, and four do not.
SCREENSHOT_BYTES = 210_000
UPLOAD = """
import { createChats, Mainstem } from "./src/adapters/ai-sdk.ts"
const [url, prefix, size] = process.argv.slice(1)
const chats = createChats(new Mainstem({ url, retrySeconds: 120 }), { prefix, history: true, onError() {} })
const request = new Request("http://localhost/?mainstem-file", { method: "PUT", body: "a".repeat(size) })
console.log(`${(await chats.serve("c", request)).status}`)
"""


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    address, config = free_address(), tmp_path / "node.toml"
    config.write_text('[[streams.quotas]]\nfolders = "users/*/"\nmax_bytes = "1MiB"\n')
    arguments = "dev", "--addr", address, "--config", config
    node = await asyncio.create_subprocess_exec(PROGRAM, *arguments, stdout=DEVNULL, stderr=DEVNULL)
    yield f"http://{address}"
    node.kill()
    await node.wait()


class Screens:
    """An agent that takes a numbered screenshot in each turn."""

    def __init__(self, client: Mainstem) -> None:
        self.chats, self.count, self.seen = Chats(client, lease_seconds=3600), 0, []
        self.agent = Agent(FunctionModel(stream_function=self.llm), tools=[self.look])

    async def llm(self, messages: list[Any], _: object) -> AsyncIterator[Any]:
        if any(part.part_kind == "tool-return" for part in messages[-1].parts):
            yield "I see it."
            return
        lists = [part.content for one in messages for part in one.parts if part.part_kind == "user-prompt"]
        self.seen = [item.data[0] for one in lists for item in one if isinstance(item, BinaryContent)]
        yield {0: DeltaToolCall("look", "{}", tool_call_id=f"call-{self.count}")}

    async def look(self) -> ToolReturn:
        self.count += 1
        data = bytes([self.count]) + random.Random(self.count).randbytes(SCREENSHOT_BYTES)
        return ToolReturn("Done.", content=[BinaryContent(data, media_type="image/png")])

    async def ask(self, name: str, times: int = 1) -> list[int]:
        """Returns the numbers of the earlier screenshots in the last turn."""
        for _ in range(times):
            id = await reserve(self.chats, name, "Look.", format="ai-sdk")
            outcome = await write(self.chats, name, id, lambda run: pydantic_ai.stream(self.agent, run))
            assert outcome == "finished"
        return self.seen


async def upload_in_javascript(url: str, prefix: str, size: int) -> bool:
    setup = await asyncio.create_subprocess_exec(ROOT / "sdk/js/setup.sh", "node", stdout=PIPE)
    program = (await setup.communicate())[0].decode().strip()
    arguments = "--input-type=module", "-e", UPLOAD, url, prefix, str(size)
    node = await asyncio.create_subprocess_exec(program, *arguments, stdout=PIPE, cwd=ROOT / "sdk/js")
    return {b"200": True, b"413": False}[(await node.communicate())[0].strip()]


@pytest.mark.parametrize("write", ["upload", "message", "javascript"])
async def test_oldest_screenshots_give_way(url: str, write: str) -> None:
    async def fits(size: int) -> bool:
        if write == "javascript":
            return await upload_in_javascript(url, f"{ADA}other/", size)
        try:
            if write == "upload":
                await screens.chats.add_file(f"{ADA}other/c", b"a" * size, "image/png")
            else:
                await screens.chats.add_messages(f"{ADA}other/c", [{"role": "user", "content": "a" * size}])
        except MainstemError as error:
            assert error.reason == "QUOTA_EXCEEDED"
            return False
        return True

    async with Mainstem(url, retry_seconds=120) as client:
        screens = Screens(client)
        await screens.ask("users/bob/chats/c")
        own = await screens.chats.add_file(f"{ADA}chats/c", b"{}", "application/json")
        assert await screens.ask(f"{ADA}chats/c", 5) == [3, 4, 5]
        # A file that cannot fit removes nothing. A message is written in pieces.
        assert write == "message" or not await fits(1_100_000)
        assert await screens.ask(f"{ADA}chats/c") == [4, 5, 6]
        assert await fits(600_000)
        assert await screens.ask(f"{ADA}chats/c") == [7]
        assert await screens.chats.read_file(f"{ADA}chats/c", own["url"])
        assert await screens.ask("users/bob/chats/c") == [1]


async def test_large_response_stays_with_what_the_graph_has_redacted(url: str) -> None:
    from langchain_core.messages import AIMessage, HumanMessage
    from langgraph.graph import START, MessagesState, StateGraph

    from mainstem.frameworks import langgraph

    async def say(state: MessagesState) -> Any:
        questions.append([one.text for one in state["messages"] if one.type == "human"])
        return {"messages": [AIMessage("essay " * 8000 if len(questions) == 1 else "Done.")]}

    async def redact(state: MessagesState) -> Any:
        return {"messages": [HumanMessage("[redacted]", id=state["messages"][-2].id)]}

    async def ask(text: str) -> None:
        id = await reserve(chats, name, text, format="parts")
        await write(chats, name, id, lambda run: langgraph.stream(graph, run, keep_state=True))

    graph = StateGraph(MessagesState).add_sequence([say, redact]).add_edge(START, "say").compile()
    async with Mainstem(url, retry_seconds=120) as client:
        chats, name, questions = Chats(client, lease_seconds=3600), f"{ADA}chats/c", []
        await ask("secret")
        # The screenshots are newer than the response.
        assert await Screens(client).ask(f"{ADA}chats/screens", 5) == [2, 3, 4]
        await ask("next")
        assert questions[-1] == ["[redacted]", "next"]


async def test_waiting_graph_keeps_the_results_whose_notes_give_way(url: str) -> None:
    from langchain_core.messages import AIMessage, ToolMessage
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.graph import START, MessagesState, StateGraph
    from langgraph.prebuilt import tools_condition
    from langgraph.types import interrupt

    from mainstem.frameworks import langgraph

    async def agent(state: MessagesState) -> Any:
        if (text := state["messages"][-1].text) == "ask":
            interrupt("Go on?")
        results[:] = [(one.tool_call_id, one.additional_kwargs) for one in state["messages"] if one.type == "tool"]
        calls = [{"id": id, "name": "read", "args": {}} for id in "ab" if text == "read"]
        return {"messages": [AIMessage("Yes.", tool_calls=calls)]}

    async def tools(_: MessagesState) -> Any:
        large = ToolMessage("page", tool_call_id="a", additional_kwargs={"scan": "a" * 50_000})
        return {"messages": [large, ToolMessage("page", tool_call_id="b")]}

    builder = StateGraph(MessagesState).add_node(agent).add_node(tools).add_edge(START, "agent")
    builder.add_conditional_edges("agent", tools_condition).add_edge("tools", "agent")
    async with Mainstem(url, retry_seconds=120) as client:
        book, results = Notebook(client), []
        book.name, book.model = f"{ADA}chats/c", lambda run: langgraph.stream(builder.compile(InMemorySaver()), run)
        await book.send("read")
        await book.send("ask")
        await Screens(client).ask(f"{ADA}chats/screens", 4)
        await book.approve()
        assert results == [("a", {}), ("b", {})]
