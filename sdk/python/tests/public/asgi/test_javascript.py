"""The JavaScript package, the chat class of useChat and the client of AG-UI share chats with this package."""

import asyncio
import json
import os
import subprocess
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
from calls import Call
from chats import SCENARIOS, Application, chunks_in, events_of, message, say, summary
from followers import poll
from jobs import queued, reserve
from test_chats import unfinished
from test_guides import Server
from workers import eventually

from mainstem import Chats, Mainstem, MainstemError, ModelRun, Runs, parts, path

from cluster import ROOT, Cluster
from support import Connect, Proxy, collect, until

pytestmark = pytest.mark.tier("release")

JavaScript = Callable[..., Awaitable[Any]]
Start = Callable[..., str]


@pytest.fixture(scope="module")
def node(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[subprocess.Popen[bytes]]:
    modules, bundle = ROOT / "sdk" / "js" / "node_modules", tmp_path_factory.mktemp("javascript") / "bundle.mjs"
    program = subprocess.check_output([modules.parent / "setup.sh", "node"], text=True).splitlines()[-1]
    # Some dependencies of the AI SDK use require.
    banner = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);"
    flags = [
        "--bundle",
        "--platform=node",
        "--format=esm",
        f"--banner:js={banner}",
        f"--outfile={bundle}",
        "--log-level=error",
    ]
    variables = os.environ | {
        "NODE_PATH": str(modules),
        "DS_URL": ",".join(cluster.urls),
        "DS_TOKEN": cluster.api_key,
    }
    subprocess.run(
        [modules / ".bin" / "esbuild", Path(__file__).with_name("javascript.mjs"), *flags], check=True, env=variables
    )
    with subprocess.Popen([program, bundle], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=variables) as process:
        yield process
        process.kill()


@pytest.fixture
def client(connect: Connect) -> Mainstem:
    """It ends after the workers that use it, and before the search for open sockets."""
    return connect()


@pytest.fixture
def js(node: subprocess.Popen[bytes]) -> JavaScript:

    async def call(*arguments: object) -> Any:
        node.stdin.write(json.dumps(arguments).encode() + b"\n")
        node.stdin.flush()
        return json.loads(await asyncio.to_thread(node.stdout.readline))

    return call


async def until_shown(js: JavaScript, page: str, texts: list[str], status: str | None = None) -> dict[str, Any]:
    async def is_shown() -> bool:
        shown.update(await js("show", page))
        assert "error" not in shown
        return summary(shown["messages"]) == texts and status in (None, shown["status"])

    shown: dict[str, Any] = {}
    await eventually(is_shown)
    return shown


async def step_in_javascript(js: JavaScript, app: Application, step: dict[str, Any], options: object) -> None:
    if "request" in step:
        request = {**step["request"], "messages": [*map(message, step["request"]["messages"])]}
        assert await js("answer", app.folder, options, request, events_of(step)) != ("refused" in step)
        await js("idle")
    if "add" in step:
        await js("chats", app.folder, "addMessages", [*map(message, step["add"])])
    if "delete" in step:
        await js("chats", app.folder, "deleteMessages", step["delete"])
    if "openBranch" in step:
        await js(
            "chats", app.folder, "openBranch", (await js("chats", app.folder, "branches"))[step["openBranch"]]["id"]
        )
    if "rename" in step:
        await js("chats", app.folder, "rename", step["rename"])
    for method, body in ("serve", app.followers.patch_of(step)), ("serveList", step.get("patchListed")):
        assert body is None or await js("route", app.folder, method, {"id": "c"}, body) == step.get("status", 204)


def is_sequential(scenario: dict[str, Any]) -> bool:
    """No request outlasts its step."""
    return all("as" not in step for step in scenario["steps"])


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("title", [title for title, one in SCENARIOS.items() if is_sequential(one)])
async def test_packages_take_turns_in_a_scenario(js: JavaScript, client: Mainstem, title: str, first: int) -> None:
    scenario = SCENARIOS[title]
    app = Application(client, **scenario.get("options", {}))
    await app.load(scenario)
    for i, step in enumerate(scenario["steps"], first):
        await (step_in_javascript(js, app, step, scenario.get("options")) if i % 2 else app.run_step(step))
        await app.check_step(step)
        assert (await js("list", app.folder))["chats"] == (await poll(app.worker(), path="/chat"))["chats"]
        for after in "", *(page["position"] for page in app.followers.pages[-2:-1]):
            # A reader can store the end of a dead writer between the requests.
            earlier = await poll(app.worker(), after)
            view = await js("route", app.folder, "serve", {"after": after, "changes": 1, "wait": 0})
            assert view == (earlier or 204) or earlier != await poll(app.worker(), after)


async def test_packages_resume_stop_and_replace_the_answers_of_each_other(js: JavaScript, client: Mainstem) -> None:
    app = Application(client)

    async def ask_javascript(question: str, text: str) -> None:
        await js("answer", app.folder, {}, {"messages": [message(question)]}, say(text)[:2], True)
        await app.until_stored(text)

    await ask_javascript("q1", "a1")
    resumed = Call(app.worker(), "GET /chat/c/stream")
    await eventually(lambda: b"a1" in resumed.body)
    assert (await Call(app.worker(), "DELETE /chat/c/stream")).headers["answer-stopped"] == "true"
    assert chunks_in((await resumed).body)[1:] == [*say("a1")[:2], {"type": "abort"}]
    await js("idle")

    asked = app.ask(["q2"], unfinished("a2"))
    await app.until_stored("a2")
    await js("chats", app.folder, "stop")
    assert chunks_in((await js("chats", app.folder, "resume", {"ended": True})).encode()) == chunks_in(
        (await asked).body
    )

    asked = app.ask(["q3"], unfinished("a3"))
    await app.until_stored("a3")
    await ask_javascript("q4", "a4")
    await asked
    await app.ask(["q5"], say("a5"))
    await js("idle")
    history = await app.chats.history(app.name)
    assert summary(history.messages) == [f"{kind}{i}" for i in range(1, 6) for kind in "qa"]
    assert (await js("chats", app.folder, "history"))["outcomes"] == history.outcomes
    assert list(history.outcomes.values()) == ["stopped"] * 4


def tool(kind: str, id: str, **fields: object) -> dict[str, object]:
    return {"type": f"tool-{kind}", "toolCallId": id, **fields}


META = {"providerMetadata": {"p": {"a": 1}}}
ALL_KINDS = [
    {"type": "start", "messageId": "a", "messageMetadata": {"a": {"b": 1}}},
    {"type": "start-step"},
    *({"type": f"reasoning-{step}", "id": "r", "delta": "hm", **META} for step in ("start", "delta", "delta", "end")),
    *say("text"),
    {"type": "source-url", "sourceId": "s", "url": "https://example.com/"},
    {"type": "source-document", "sourceId": "d", "mediaType": "text/plain", "title": "d"},
    {"type": "file", "url": "data:,", "mediaType": "text/plain"},
    *({"type": "data-x", "id": "x", "data": i} for i in (1, 2)),
    {"type": "data-x", "data": None},
    {"type": "data-y", "data": 1, "transient": True},
    tool("input-start", "1", toolName="a", title="A"),
    tool("input-delta", "1", inputTextDelta='{"a":'),
    tool("input-available", "1", toolName="a", input={"a": None}, **META),
    tool("output-available", "1", output=1, preliminary=True),
    tool("output-available", "1", output=None, **META),
    tool("input-available", "2", toolName="b", input={}, dynamic=True),
    tool("output-error", "2", errorText="down", dynamic=True),
    tool("input-error", "3", toolName="a", input="{", errorText="invalid"),
    tool("input-available", "4", toolName="a", input={}),
    tool("approval-request", "4", approvalId="p", reason="costly"),
    {"type": "tool-approval-response", "approvalId": "p", "approved": False},
    tool("output-denied", "4"),
    {"type": "start-step"},
    *say("dropped"),
    {"type": "reset-step"},
    tool("input-available", "5", toolName="look", input={}),
    {"type": "finish", "messageMetadata": {"a": {"c": 2}}},
]


async def test_history_and_reload_equal_the_tab_that_has_asked(js: JavaScript, client: Mainstem, start: Start) -> None:
    app = Application(client)
    api = start(app.worker(poll_seconds=0.5)) + "/chat"
    app.scripts = [ALL_KINDS, unfinished("more", gate := asyncio.Event(), say("")[2])]
    await js("open", "asking", api, [])
    await js("call", "asking", "sendMessage", {"text": "q"})

    async def has_ended() -> bool:
        return len((await app.chats.history(app.name)).messages) == 2

    await eventually(has_ended)
    shown = await js("show", "asking")
    assert (await app.chats.history(app.name)).messages == shown["messages"] and "error" not in shown

    # The tab completes its tool, and reloads while the answer continues.
    await js("call", "asking", "addToolOutput", {"tool": "look", "toolCallId": "5", "output": "seen"})
    await js("begin", "asking", "sendMessage")
    await app.until_stored("more")
    await js("open", "reloaded", api, (await app.chats.history(app.name)).messages)
    await js("begin", "reloaded", "resumeStream")
    texts = ["q", f"{summary(shown['messages'])[1].removesuffix('input-available')}output-available more"]
    await until_shown(js, "reloaded", texts)
    gate.set()
    asking, reloaded = [await until_shown(js, page, texts, "ready") for page in ("asking", "reloaded")]
    await eventually(has_ended)
    assert ((await app.chats.history(app.name)).messages, reloaded["calls"]) == (asking["messages"], 0)


async def test_plain_tab_resumes_without_doubled_text(js: JavaScript, client: Mainstem, start: Start) -> None:
    app = Application(client)
    first, second = (start(app.worker(poll_seconds=0.5)) + "/chat" for _ in "ab")
    app.scripts = [unfinished("a", gate := asyncio.Event(), {**say("b")[1]})]
    await js("open", "page", first, [])
    await js("begin", "page", "sendMessage", {"text": "q"})
    shown = await until_shown(js, "page", ["q", "a"])
    await js("call", "page", "stop")
    await eventually(lambda: client.info(f"{app.name}/log"))

    # One tab has kept the beginning of the answer.
    for count in 1, 2:
        await js("open", count, second, shown["messages"][:count])
        await js("begin", count, "resumeStream")
        await until_shown(js, count, ["q", "a"], "streaming")
    gate.set()
    for count in 1, 2:
        await until_shown(js, count, ["q", "ab"], "ready")

    async def has_ended() -> bool:
        return not (await app.chats.history(app.name)).answer_id

    # This tab loads the whole answer from the history.
    await eventually(has_ended)
    loaded = (await app.chats.history(app.name)).messages
    await js("open", "later", second, loaded)
    await js("call", "later", "resumeStream")
    assert summary((await js("show", "later"))["messages"]) == ["q", "ab"]


async def test_sidebar_follows_renames_and_deletes(js: JavaScript, client: Mainstem, start: Start) -> None:
    async def shows(*rows: list[str]) -> bool:
        return await js("showList") == list(rows)

    app = Application(client)
    await js("followList", start(app.worker(poll_seconds=0.5)) + "/chat")
    try:
        await eventually(shows)
        asked = app.ask(["q"], unfinished("a"))
        await eventually(lambda: shows(["c", "q", "running"]))
        await js("changeList", "rename", "c", "Trip")
        await eventually(lambda: shows(["c", "Trip", "running"]))
        await js("changeList", "remove", "c")
        await eventually(shows)
        await asked
    finally:
        await js("closeList")


async def test_client_of_ag_ui_reconnects(js: JavaScript, client: Mainstem, start: Start) -> None:
    def text(step: str, **fields: str) -> dict[str, str]:
        return {"type": f"TEXT_MESSAGE_{step}", "messageId": "m", **fields}

    async def contents(name: object, waits: bool = False) -> list[str]:
        shown = await js("showAgent", name, waits)
        assert not shown["error"]
        return [one["content"] for one in shown["messages"]]

    async def has_beginning(name: object) -> bool:
        return await contents(name) == ["q", "a"]

    app, gate, ids = Application(client), asyncio.Event(), {"threadId": "c", "runId": "r"}
    events = [
        text("START", role="assistant"),
        text("CONTENT", delta="a"),
        gate,
        text("CONTENT", delta="b"),
        text("END"),
    ]
    app.scripts = [[{"type": "RUN_STARTED", **ids}, *events, {"type": "RUN_FINISHED", **ids}]]
    first, second = (start(app.worker(format="ag-ui", poll_seconds=0.5)) + "/chat" for _ in "ab")
    question = {"id": "q", "role": "user", "content": "q"}
    await js("runAgent", "early", f"{second}/c/stream", [question])
    assert await contents("early", True) == ["q"]
    await js("runAgent", "asking", first, [question])
    await eventually(lambda: has_beginning("asking"))
    messages = (await js("showAgent", "asking"))["messages"]
    await js("leaveAgent", "asking")
    await js("runAgent", "reloaded", f"{second}/c/stream", [question])
    await eventually(lambda: has_beginning("reloaded"))
    await js("runAgent", "broken", f"{second}/c/stream", messages)
    gate.set()
    assert [await contents(name, True) for name in ("reloaded", "broken")] == [["q", "ab"]] * 2
    assert len(app.answers) == 1


async def test_erase_reaches_a_late_run_of_javascript(js: JavaScript, client: Mainstem, name: str) -> None:
    user = f"{name}/é*(a@b)/"
    await js("answerLate", f"{user}chats/", {"messages": [message("q")]}, say("a"))
    await client.delete_prefix(user, erase=True, block_seconds=600)
    await js("release")
    await js("idle")
    assert await collect(client.list(user)) == []


@pytest.mark.parametrize("run", ["starts late", "catches up", "is reserved"])
async def test_erase_of_javascript_reaches_a_late_run(
    js: JavaScript, client: Mainstem, proxy: Proxy, connect: Connect, errors: list[Any], run: str
) -> None:
    app, end = Application(connect(proxy.url)), asyncio.Event()
    user, gate = path("users/{}/", f"{app.owner}é*(a@b)"), proxy.hold()
    app.folder = f"{user}chats/"
    if run == "catches up":
        proxy.respond(507)
    if run == "is reserved":
        asked = asyncio.create_task(reserve(app.chats, f"{user}chats/c", "q"))
    else:
        asked = app.ask(["q"], [*say("a"), end]).task
    await until(lambda: errors if run == "catches up" else proxy.requests)
    errors.clear()
    await js("erase", user)
    proxy.handle = proxy.forward
    gate.set()
    if run == "catches up":
        end.set()
    with pytest.raises(MainstemError, match="FOLDER_BLOCKED") if run == "is reserved" else nullcontext():
        await asked
    assert await collect(client.list(user)) == []

    await client.unblock_prefix(user)
    app.scripts = []
    await app.ask(["q"], say("a"))
    assert summary((await app.chats.history(f"{user}chats/c")).messages) == ["q", "a"]


class Tabs:
    """Two SharedChat objects, each with its own worker of the guide's server. Jobs can write the answers."""

    def __init__(self, js: JavaScript, client: Mainstem, has_jobs: bool) -> None:
        self.js, self.gate = js, asyncio.Event()
        self.runs: list[ModelRun] = []
        self.jobs: list[asyncio.Task[None]] = []
        route = """
@app.post("/api/chat")
async def ask(request: Request, user: User):
    body = await request.json()
    name, overlap = path("users/{}/chats/{}", user, body["id"]), body.get("overlap", "replace")
    return await chats.answer(name, body, source, format="parts", overlap=overlap)
"""
        self.source = queued(Chats(client, lease_seconds=3600), self._model, self.jobs) if has_jobs else self._model
        self.servers = {tab: Server(client, route, source=self.source) for tab in "ab"}

    async def until(self, texts: list[str], status: str = "ready", **fields: object) -> dict[str, Any]:
        """Waits until both tabs show the same chat, and returns the state of the first."""
        want = {"messages": texts, "status": status, "failed": [], "pending": [], **fields}
        for tab in "ba":
            deadline = time.monotonic() + 90
            while True:
                state = await self.js("showTab", tab)
                lists = {key: summary(state[key]) for key in ("messages", "waiting")}
                got = {key: lists.get(key, state[key]) for key in want}
                if got == want:
                    break
                assert time.monotonic() < deadline, (tab, got, state.get("error"))
                await asyncio.sleep(0.02)
        return state

    async def _model(self, run: ModelRun) -> AsyncIterator[object]:
        self.runs.append(run)
        last, text = run.messages[-1], parts.text_of(run.messages[-1])
        if last["role"] == "assistant":
            for decision in parts.decisions_of(run.messages):
                yield parts.ToolResult(decision.call.id, decision.is_approved)
            yield f"after {[part['output'] for part in last['parts'] if 'output' in part]}"
        elif text in ("pay", "locate"):
            yield parts.ToolCall(text, text, {"n": 1})
            if text == "pay":
                yield parts.ApprovalRequest(text)
        else:
            yield f"{len(self.runs)}"
            if text in ("slow", "fail") and len(self.runs) == 1:
                await self.gate.wait()
                if text == "fail":
                    raise ConnectionError("overloaded")
                yield "".join(summary(await run.steering()))


@pytest.fixture(params=["route", "job"])
async def tabs(js: JavaScript, client: Mainstem, start: Start, request: pytest.FixtureRequest) -> AsyncIterator[Tabs]:
    tabs = Tabs(js, client, request.param == "job")
    for tab, server in tabs.servers.items():
        cookie = {"cookie": f"user={tabs.servers['a'].user}"}
        await js("openTab", tab, f"{start(server.app)}/api/chat", cookie)
    await tabs.until([])
    yield tabs
    await js("closeTabs")
    tabs.gate.set()
    await asyncio.gather(*tabs.jobs)
    if isinstance(tabs.source, Runs):
        await tabs.source.hand_over()


async def test_shared_chat_stops_edits_and_shows_versions(js: JavaScript, tabs: Tabs) -> None:
    assert await js("act", "a", "send", {"text": "slow"})
    await tabs.until(["slow", "1"], "streaming")
    assert await js("act", "b", "stop")
    state = await tabs.until(["slow", "1"])
    question, answer = (one["id"] for one in state["messages"])
    await tabs.until(["slow", "1"], outcomes={answer: "stopped"})
    assert await js("act", "b", "regenerate")
    second = (await tabs.until(["slow", "2"]))["messages"][1]["id"]
    await tabs.until(["slow", "2"], versions={second: {"index": 1, "count": 2}})
    assert await js("act", "a", "showVersion", second, 0)
    await tabs.until(["slow", "1"], versions={answer: {"index": 0, "count": 2}})
    assert await js("act", "a", "setMetadata", {"vote": 1}, answer) and await js("act", "b", "setMetadata", {"pin": 1})
    await tabs.until(["slow", "1"], metadata={"pin": 1}, messageMetadata={answer: {"vote": 1}})
    assert await js("act", "a", "edit", question, {"text": "quick"})
    await tabs.until(["quick", "3"])
    assert [summary(run.messages) for run in tabs.runs] == [["slow"], ["slow"], ["quick"]]
    assert [run.body["tone"] for run in tabs.runs] == ["dry"] * 3


async def test_shared_chat_approves_runs_tools_and_sends_files(js: JavaScript, tabs: Tabs) -> None:
    assert await js("act", "a", "send", {"text": "pay"})
    state = await tabs.until(["pay", "approval-requested"])
    assert await js("act", "b", "approve", state["messages"][1]["parts"][-1]["approval"]["id"], True)
    await tabs.until(texts := ["pay", "output-available after []"])
    assert await js("act", "b", "send", {"text": "locate"})
    await tabs.until(texts := [*texts, "locate", "output-available after ['Oslo']"])
    assert [call for tab in "ab" for call in (await js("showTab", tab))["calls"]] == [{"n": 1}]
    assert await js("sendFile", "b", "read", "Hi")
    state = await tabs.until([*texts, "read", "5"])
    shown = next(part["url"] for part in state["messages"][-2]["parts"] if part["type"] == "file")
    given = next(part["text"] for part in tabs.runs[-1].messages[-1]["parts"] if part["text"] != "read")
    assert (await js("readFile", "a", shown), given) == ("Hi", "[File a.txt]\nHi")


@pytest.mark.parametrize(("overlap", "texts"), [("wait", ["1", "next", "2"]), ("steer", ["1 (next) next"])])
async def test_shared_chat_sends_during_an_answer(js: JavaScript, tabs: Tabs, overlap: str, texts: list[str]) -> None:
    assert await js("act", "a", "send", {"text": "slow"})
    await tabs.until(["slow", "1"], "streaming")
    assert await js("act", "b", "send", {"text": "next"}, {"body": {"overlap": overlap}})
    await tabs.until(["slow", "1"], "streaming", waiting=["next"])
    tabs.gate.set()
    await tabs.until(["slow", *texts], waiting=[])


async def test_shared_chat_shows_a_failure_or_the_next_attempt(js: JavaScript, tabs: Tabs, errors: list[Any]) -> None:
    if isinstance(tabs.source, Runs):
        await tabs.source.start()
    assert await js("act", "a", "send", {"text": "fail"})
    answer = (await tabs.until(["fail", "1"], "streaming"))["messages"][1]["id"]
    tabs.gate.set()
    if tabs.jobs:
        await tabs.until(["fail", "2"], outcomes={})
        # The response to the user message breaks at the new attempt, and uvicorn reports this.
        errors[:] = [one for one in errors if "without completing response" not in one.getMessage()]
    else:
        await tabs.until(["fail", "1"], "error", outcomes={answer: "failed"})
        await eventually(lambda: errors)
        assert "overloaded" in repr(errors.pop().exc_info)


async def test_both_languages_continue_the_runs_of_the_other(js: JavaScript, client: Mainstem, name: str) -> None:
    chats, chat, folder = Chats(client, lease_seconds=3600), f"{name}/c", f"{name}-runs/"

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        id = f"py{sum('toolCallId' in part for part in run.messages[-1]['parts'])}"
        yield parts.ToolCall(id, "note", {})
        yield parts.ToolResult(id, run.data)
        await run.wait_for_stop(0 if is_last else None)

    async def has_result(id: str) -> bool:
        running = (await chats.history(chat)).answer_id
        records = await collect(client.messages(f"{chat}/answers/{running}", live=False)) if running else []
        return any(one.get("toolCallId") == id and "output" in one for one in records)

    def server() -> Runs:  # The models pause for ever, so no step would end within a grace.
        return Runs(chats, model, folder=folder, format="parts", deadline_seconds=7200, grace_seconds=0)

    async def has_no_runs() -> bool:
        return not await collect(client.list(folder))

    # Each language begins one run, and the second run waits for the first.
    is_last = False
    async with server() as runs:
        await chats.answer(chat, message("q1"), runs, data="of Python")
        await eventually(lambda: has_result("py0"))
    await js("startRuns", folder)
    await eventually(lambda: has_result("js1"))
    await js("askRuns", f"{name}/", message("q2"), "of JavaScript")
    await js("handOver")
    is_last = True
    async with server() as runs:
        await eventually(has_no_runs)
    history = await chats.history(chat)
    calls = [
        [(part["toolCallId"], part["output"]) for part in one["parts"] if "output" in part] for one in history.messages
    ]
    assert calls == [[], [(id, "of Python") for id in ("py0", "js1", "py2")], [], [("py0", "of JavaScript")]]
    assert (await js("chats", f"{name}/", "history"))["attempts"] == history.attempts
    assert sorted(history.attempts.values()) == [2, 3]
