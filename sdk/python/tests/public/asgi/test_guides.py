"""Runs the code of the guides for FastAPI and for jobs. test/apps and test_celery.py run their examples."""

import asyncio
import json
import re
import uuid
from collections.abc import AsyncIterator, Callable
from types import SimpleNamespace
from typing import Any

import pytest
from calls import Call, streaming
from chats import summary
from fastapi import FastAPI, Request
from fastapi.responses import StreamingResponse
from openai import AsyncOpenAI
from providers import Provider
from workers import eventually

from mainstem import Chats, Mainstem, blocking, parts, path

from cluster import ROOT, Cluster
from manual import blocks_of

pytestmark = pytest.mark.tier("release")

GUIDE, JOBS = "docs/guides/fastapi.md", "docs/guides/jobs.md"


def block_with(text: str, page: str = GUIDE) -> str:
    (block,) = (block for block in blocks_of(page) if text in block)
    return block


class Server:
    """The server of the guide for FastAPI, and one of its users."""

    def __init__(self, client: Mainstem, variant: str = "", **names: Any) -> None:
        """`variant` replaces the model or the route for a new message."""
        self.names: dict[str, Any] = {"__file__": str(ROOT / "examples" / "fastapi" / "app.py"), **names}
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("DS_URL", "http://127.0.0.1:1")
            exec(block_with("def current_user"), self.names)
        # These limits outlast each stall of a busy machine.
        self.chats = self.names["chats"] = Chats(client, lease_seconds=3600)
        self.app, self.user = self.names["app"], uuid.uuid4().hex
        if "@app.post" in variant:
            self.app.router.routes[:] = [one for one in self.app.routes if one.name != "ask"]
        exec(variant, self.names)

    def call(self, line: str, body: object = None) -> Call:
        return Call(self.app, line, {"cookie": f"user={self.user}"}, body=body)

    def ask(self, text: str) -> Call:
        return self.call("POST /api/chat", {"id": "c", "messages": [{"role": "user", "content": text}]})

    async def page(self) -> Any:
        return json.loads((await self.call("GET /api/chat/c/stream?after=")).body)

    async def until_stored(self, texts: list[str]) -> None:
        async def is_stored() -> bool:
            return summary((await self.page())["messages"]) == texts

        await eventually(is_stored)


def text_of(call: Call) -> str:
    return "".join(json.loads(data).get("delta", "") for data in re.findall(rb"^data: (\{.*)", call.body, re.M))


@pytest.mark.filterwarnings("error")
async def test_each_route_checks_the_login_and_is_in_openapi(client: Mainstem) -> None:
    server = Server(client)
    paths = server.app.openapi()["paths"]
    routes = [f"{method.upper()} {one.format(id='c')}" for one in paths if one != "/" for method in paths[one]]
    assert [(await Call(server.app, line, body={"id": "c"})).status for line in routes] == [401] * 9
    bodies = {}, {"id": ""}, {"id": "c"}
    assert [(await server.call("POST /api/chat", body)).status for body in bodies] == [400] * 3


async def test_routes_of_the_guide_take_each_id(client: Mainstem) -> None:
    server, id = Server(client), "a/b\nc"
    await server.chats.add_messages(path("users/{}/chats/{}", server.user, id), ["Hi"])
    assert summary(json.loads((await server.call(f"GET /api/chat/{id}/stream?after=")).body)["messages"]) == ["Hi"]


@pytest.mark.parametrize("target", ["/api/chat/c/stream", "/api/chat"])
async def test_poll_ends_when_its_tab_leaves(client: Mainstem, target: str) -> None:
    server = Server(client)
    position = json.loads((await server.call(f"GET {target}?after=")).body)["position"]
    poll = server.call(f"GET {target}?after={position}")
    poll.left.set()
    assert (await poll).status == 499


async def test_model_of_openai_gets_the_stored_chat(client: Mainstem, start: Callable[..., str]) -> None:
    provider, prompts = FastAPI(), []

    @provider.post("/chat/completions")
    async def complete(body: dict[str, Any]) -> StreamingResponse:
        prompts.append([(message["role"], message["content"]) for message in body["messages"]])
        choices = [], *([{"delta": delta}] for delta in ({"content": "It "}, {"content": "rains."}, {}))
        return streaming(b"data: %b\n\n" % json.dumps({"choices": one}).encode() for one in choices)

    async with AsyncOpenAI(base_url=start(provider), api_key="a", timeout=None) as openai:
        server = Server(client, block_with("openai"), openai=openai)
        assert text_of(await server.ask("Oslo?")) == "It rains."
        await server.until_stored(["Oslo?", "It rains."])
        await server.ask("Rome?")
    assert prompts[1] == [("user", "Oslo?"), ("assistant", "It rains."), ("user", "Rome?")]


async def test_model_of_anthropic_gets_the_stored_chat(client: Mainstem) -> None:
    from anthropic import AsyncAnthropic

    async with Provider() as provider, AsyncAnthropic(base_url=provider.url, api_key="dummy") as anthropic:
        server = Server(client, block_with("anthropic"), anthropic=anthropic)
        text = text_of(await server.ask("Oslo?"))
        await server.until_stored(["Oslo?", "The script has ended. [0_0]"])
        await server.ask("Rome?")
    assert [one["content"][0]["text"] for one in provider.prompts[1]["messages"]] == ["Oslo?", text, "Rome?"]


async def test_refused_message_changes_nothing(client: Mainstem) -> None:
    credit = [True]

    async def has_credit(_: str) -> bool:
        return bool(credit and credit.pop())

    server = Server(client, block_with("has_credit"), has_credit=has_credit)
    asked = server.ask("Count to 9999")
    await eventually(lambda: text_of(asked))
    assert (await server.ask("More")).status == 402
    page = await server.page()
    assert (summary(page["messages"]), page["answerId"]) == (["Count to 9999"], asked.headers["mainstem-answer"])
    await server.call("DELETE /api/chat/c/stream")
    assert b'"abort"' in (await asked).body


async def test_model_takes_a_message_during_its_answer(client: Mainstem) -> None:
    gate, prompts = asyncio.Event(), []

    async def step(messages: list[Any]) -> AsyncIterator[str]:
        prompts.append(summary(messages))
        yield f"about {summary(messages)[-1]}"
        await gate.wait()

    async def waits() -> bool:
        return "waiting" in await server.page()

    server = Server(client, block_with("run.steering"), agent=SimpleNamespace(step=step))
    asked = server.ask("one")
    await eventually(lambda: text_of(asked))
    steered = server.ask("two")
    await eventually(waits)
    gate.set()
    assert (text_of(await asked), text_of(await steered)) == ("about oneabout two", "")
    await server.until_stored(["one", "about one (two) about two"])
    assert prompts == [["one"], ["two"]]


async def test_route_of_the_readme(client: Mainstem) -> None:
    names: dict[str, Any] = {"client": client, "current_user": lambda: uuid.uuid4().hex}
    code = block_with("chats.answer", "sdk/python/README.md")
    exec(code.replace('Mainstem("http://127.0.0.1:4437")', "client, lease_seconds=3600"), names)
    body = {"id": "c", "messages": [{"role": "user", "content": "Hi"}]}
    assert text_of(await Call(names["app"], "POST /api/chat", body=body)) == "You wrote: Hi"


async def test_erase_of_the_guide_removes_the_chats_of_a_user(client: Mainstem) -> None:
    server = Server(client)
    await server.chats.add_messages(f"users/{server.user}/chats/c", ["Hi"])
    names = {"mainstem": client, "path": path, "user": server.user}
    await eval(block_with("delete_prefix").removeprefix("await "), names)
    assert (await server.chats.list(f"users/{server.user}/chats/")).chats == []
    assert (await server.ask("Hi")).status == 409


async def test_fastapi_sends_the_task_of_the_guide(client: Mainstem, cluster: Cluster) -> None:
    names: dict[str, Any] = {"re": re, "parts": parts}
    exec(f"from __future__ import annotations\n{block_with('def model', JOBS)}", names)
    queue: list[str] = []
    folder = f"runs/{uuid.uuid4().hex}/"
    route = block_with("@app.post", JOBS).replace('"runs/chat/"', f'"{folder}", deadline_seconds=7200')
    route = route.replace("from tasks import model, take_run", "")
    server = Server(client, route, take_run=SimpleNamespace(delay=queue.append))
    asked = server.ask("Count to 2")
    await eventually(lambda: queue)
    with blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120) as store:
        runs = blocking.Runs(blocking.Chats(store, lease_seconds=300), names["model"], folder=folder, job=queue.append)
        await asyncio.to_thread(runs.take, queue[0])
    assert text_of(await asked) == "1 2 "
    await server.until_stored(["Count to 2", "1 2 "])


async def test_middleware_of_the_guide_serves_only_the_owner(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    async def current_user(request: Request) -> object:
        return SimpleNamespace(id=request.headers["user"]) if "user" in request.headers else None

    app, ada = FastAPI(), {"user": uuid.uuid4().hex}
    app.post("/chat")(lambda: StreamingResponse(["data: a\n\n"], media_type="text/event-stream"))
    monkeypatch.setenv("DS_URL", ",".join(cluster.urls))
    monkeypatch.setenv("DS_TOKEN", cluster.api_key)
    names: dict[str, Any] = {"app": app, "current_user": current_user}
    exec(block_with("Resumable", "docs/guides/resumable.md"), names)
    async with names["mainstem"]:
        asked = await Call(app, "POST /chat", ada, body={"id": "c", "messages": []})
        resumed = [await Call(app, "GET /chat/c/stream", headers) for headers in (ada, {"user": "bob"}, {})]
    assert ([call.status for call in resumed], resumed[0].body) == ([200, 204, 403], asked.body)
    assert asked.body.startswith(b"data: a\n")
