"""Each answer begins with the state of the answer before it. Only backends can read this state."""

import asyncio
import operator
import secrets
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any

import pytest
from differential import Stage, stage
from jobs import outlast, reserve, retried, write
from providers import Step
from test_same_prompts_langgraph import Agent

from mainstem import Chats, Mainstem, create_token, parts

from support import send_to_node

pytestmark = pytest.mark.tier("release")

__all__ = ["stage"]


class Notebook:
    """The graph notes each question, and then says its notes. Each run gets a new graph, as on another worker."""

    def __init__(self, client: Mainstem, *, has_saver: bool = True, **options: Any) -> None:
        from langgraph.checkpoint.memory import InMemorySaver

        self.client, self.name = client, f"tests/{uuid.uuid4().hex}"
        self.chats = Chats(client, lease_seconds=3600, **options)
        self.new_saver: Any = InMemorySaver if has_saver else lambda: None
        self.options: dict[str, Any] = {}
        self.more: Callable[[Any], Any] = lambda _: {}
        self.states: list[Any] = []
        self.has_noted = asyncio.Event()

    def model(self, run: Any) -> Any:
        from langchain_core.messages import AIMessage
        from langgraph.channels import DeltaChannel, UntrackedValue
        from langgraph.graph import START, MessagesState, StateGraph
        from langgraph.types import interrupt

        from mainstem.frameworks import langgraph

        def merged(files: Any, updates: Any) -> Any:
            return {key: value for one in [files, *updates] for key, value in one.items()}

        class State(MessagesState):
            notes: Annotated[list[str], operator.add]
            files: Annotated[dict[str, str], DeltaChannel(merged)]
            calls: Annotated[int, UntrackedValue]
            other: object

        async def note(state: State) -> Any:
            self.states.append(state)
            return {"notes": [state["messages"][-1].text], "calls": 1, **self.more(state)}

        async def say(state: State) -> Any:
            self.has_noted.set()
            match state["notes"][-1]:
                case "hang":
                    await asyncio.Event().wait()
                case "ask":
                    interrupt("Go on?")
            return {"messages": [AIMessage(" ".join(state["notes"]))]}

        # As in LangChain's agents, the input and the output lack the other fields.
        builder = StateGraph(State, input_schema=MessagesState, output_schema=MessagesState)
        builder.add_sequence([note, say]).add_edge(START, "note")
        return langgraph.stream(builder.compile(self.new_saver()), run, **self.options)

    async def messages(self) -> list[Any]:
        return (await self.chats.history(self.name)).messages

    async def send(self, question: Any) -> str:
        job = await reserve(self.chats, self.name, question, format="parts")
        await write(self.chats, self.name, job, self.model)
        return parts.text_of((await self.messages())[-1])

    async def change(self, messages: list[Any], trigger: str, id: str) -> str:
        seen = [one["id"] for one in await self.messages()]
        body = {"id": "chat", "messages": messages, "trigger": trigger, "messageId": id, "seen": seen}
        return await self.send(body)

    async def approve(self) -> str:
        answer = (await self.messages())[-1]
        answer["parts"][-1].update(state="approval-responded")
        answer["parts"][-1]["approval"]["approved"] = True
        return await self.change([answer], "submit-message", answer["id"])

    async def streams_with(self, text: str) -> list[str]:
        names = []
        async for stream in self.client.list(f"{self.name}/"):
            if text in str([one async for one in self.client.messages(stream.name, live=False)]):
                names.append(stream.name.removeprefix(f"{self.name}/"))
        return names

    async def state_stream(self) -> Any:
        (stream,) = [one async for one in self.client.list(f"{self.name}/files/")]
        return stream


@pytest.mark.parametrize("has_saver", [pytest.param(True, marks=pytest.mark.tier("ci")), False])
async def test_each_branch_has_its_own_state(client: Mainstem, has_saver: bool) -> None:
    book = Notebook(client, has_saver=has_saver)
    book.more = lambda state: {"files": {state["messages"][-1].text: "text"}}
    assert [await book.send(text) for text in "ab"] == ["a", "a b"]
    assert (book.states[-1]["files"], book.states[-1].get("calls")) == ({"a": "text"}, None)
    *earlier, answer = await book.messages()
    assert await book.change(earlier, "regenerate-message", answer["id"]) == "a b"
    edited = {**earlier[-1], "parts": [{"type": "text", "text": "c"}]}
    assert await book.change([*earlier[:-1], edited], "submit-message", edited["id"]) == "a c"
    assert await book.send("d") == "a c d"
    assert [*book.states[-1]["files"]] == ["a", "c"]


async def test_state_is_kept_unless_the_option_is_off(client: Mainstem) -> None:
    book = Notebook(client)
    book.options = {"keep_state": False}
    assert [await book.send(text) for text in "ab"] == ["a", "b"]
    assert not [one async for one in client.list(f"{book.name}/files/")]
    book.options = {}
    assert [await book.send(text) for text in "cd"] == ["c", "c d"]


async def test_graph_that_refuses_a_checkpointer_keeps_its_state_but_no_thread(
    client: Mainstem, errors: list[Any]
) -> None:
    book = Notebook(client)
    book.new_saver = lambda: False
    assert [await book.send(text) for text in "ab"] == ["a", "a b"]
    await book.send("ask")
    assert "Compile it with a checkpointer" in str(errors.pop().exc_info[1])


async def test_state_outlasts_a_stop_and_an_approval(client: Mainstem) -> None:
    book = Notebook(client)
    hanging = asyncio.create_task(book.send("hang"))
    await book.has_noted.wait()
    await book.chats.stop(book.name)
    await hanging
    await book.send("ask")
    assert await book.approve() == "hang ask"
    await book.send("ask")
    assert await book.send("instead") == "hang ask ask instead"


async def test_attempt_that_ends_before_its_input_leaves_the_state(client: Mainstem) -> None:
    from langgraph.checkpoint.memory import InMemorySaver

    class Failing(InMemorySaver):
        def put(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
            if metadata["step"] >= -1:
                book.new_saver = InMemorySaver
                raise ConnectionError("The disk is away.")
            return super().put(config, checkpoint, metadata, new_versions)

    book = Notebook(client)
    await book.send("a")
    job, book.new_saver = await reserve(book.chats, book.name, "b", format="parts"), Failing
    assert await outlast(book.chats, book.name, job, retried(book.model)) == [2]
    assert parts.text_of((await book.messages())[-1]) == "a b"


async def test_limit_of_a_thread_covers_all_turns_and_attempts(stage: Stage) -> None:
    from langchain.agents.middleware import ModelCallLimitMiddleware

    agent = Agent(stage, "chat", ModelCallLimitMiddleware(thread_limit=3))
    agent.options = {"keep_state": True}
    script = [[Step(calls=("search",)), Step(says="Done.")]] * 2
    assert len((await stage.check(agent, script, "hand-over at tool 1_0_0 runs")).prompts) == 3


async def test_large_state_is_stored_once_and_reaches_another_worker(client: Mainstem) -> None:
    book, text = Notebook(client), secrets.token_hex(750_000)
    book.more = lambda state: {"files": {str(len(state["notes"])): "small" if state["notes"] else text}}
    for question in "a", "b", "ask":
        await book.send(question)
    assert await book.approve() == "a b ask"
    assert book.states[-1]["files"] == {"0": text, "1": "small"}
    assert (await book.state_stream()).size_bytes < 1.1 * len(text)


async def test_graph_gets_the_messages_before_the_window(client: Mainstem) -> None:
    book = Notebook(client, context_turns=2)
    for text in "abcd":
        await book.send(text)
    assert [len(state["messages"]) for state in book.states] == [1, 3, 5, 7]


async def test_unstorable_field_costs_only_itself(client: Mainstem, caplog: pytest.LogCaptureFixture) -> None:
    @dataclass
    class Local:
        city: str

    book = Notebook(client)
    book.more = lambda _: {"other": Local("Oslo")}
    assert [await book.send(text) for text in "ab"] == ["a", "a b"]
    assert "other" not in book.states[-1]
    assert "loses its field other" in caplog.text


async def test_table_with_an_empty_cell_is_kept(client: Mainstem) -> None:
    book, table = Notebook(client), {"rows": [{"price": float("nan")}], "price": {0: 1.5, 1: float("nan")}}
    book.more = lambda _: {"other": table}
    assert [await book.send(text) for text in "ab"] == ["a", "a b"]
    assert repr(book.states[-1].get("other")) == repr(table)


@pytest.mark.tier("ci")
async def test_only_streams_of_backends_have_the_state_and_hidden_messages(client: Mainstem) -> None:
    book = Notebook(client)
    book.more = lambda state: {} if state["notes"] else {"other": "bank-key", "messages": [("system", "document")]}
    await book.send("a")
    await book.send("ask")
    assert [one.text for one in book.states[-1]["messages"]] == ["a", "document", "a", "ask"]
    assert await book.streams_with("document") == ["files/__ds-backend.notes"]
    names = await book.streams_with("bank-key")
    assert [name.partition(".")[0] for name in names] == ["files/__ds-backend", "threads/__ds-backend"]
    await book.chats.delete(book.name)
    assert await book.streams_with("") == []


async def test_reader_of_a_chat_gives_the_state_the_lifetime_of_its_files(client: Mainstem, cluster: Any) -> None:
    book = Notebook(client)
    await book.send("a")
    await send_to_node("PATCH", client.url(f"{book.name}/log"), {"Stream-TTL": "40000"})
    async with Mainstem(cluster.urls, token=cluster.api_key) as other:
        await Chats(other).history(book.name)
    assert (await book.state_stream()).ttl_seconds == 50_000


async def test_field_with_nan_is_kept(client: Mainstem) -> None:
    book = Notebook(client)
    book.more = lambda _: {"other": {"rows": 2, "mean": float("nan")}}
    assert [await book.send(text) for text in "ab"] == ["a", "a b"]
    assert str(book.states[-1].get("other")) == "{'rows': 2, 'mean': nan}"


@pytest.mark.tier("ci")
async def test_server_with_the_token_of_a_user_stores_no_readable_thread(
    cluster: Any, end_of_runs: Any, caplog: pytest.LogCaptureFixture
) -> None:
    folder, scopes = f"tests/{uuid.uuid4().hex}", ["read", "append", "create", "delete"]
    token = create_token(
        private_key=cluster.private_key, subject="app", streams=[f"{folder}/**", "runs/**"], scopes=scopes
    )
    async with Mainstem(cluster.urls, token=token) as client:
        book = Notebook(client)
        book.name = f"{folder}/chat"
        await book.send("ask")
        assert [one.name async for one in client.list(f"{book.name}/threads/")] == []
        await end_of_runs()
    assert "auth.jwt.backend_subjects" in caplog.text
