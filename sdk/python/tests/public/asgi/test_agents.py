"""Runs the code of docs/guides/frameworks.md with the real frameworks, and checks what their models get."""

import asyncio
import re
import uuid
from collections.abc import AsyncIterator, Callable
from types import SimpleNamespace
from typing import Any

import pytest
from calls import Call
from chats import chunks_in, summary
from jobs import outlast, queued, reserve, retried
from scripted import Script, langchain_model, openai_model, pydantic_ai_model
from workers import eventually

from mainstem import Chats, Mainstem

import times
from cluster import ROOT

pytestmark = pytest.mark.tier("release")

GUIDE = (ROOT / "docs" / "guides" / "frameworks.md").read_text()
COMMON, PYDANTIC_AI, AG_UI, LANGGRAPH, OPENAI_AGENTS, PARTS, RUNS = re.findall(
    r"^```python\n(.*?)^```", GUIDE, re.M | re.S
)
SETUPS = {
    "pydantic-ai": (PYDANTIC_AI, pydantic_ai_model),
    "ag-ui": (PYDANTIC_AI + AG_UI, pydantic_ai_model),
    "langgraph": (LANGGRAPH, langchain_model),
    "openai-agents": (OPENAI_AGENTS, openai_model),
    "parts": (PARTS, lambda _: None),
}
INTERRUPTED = "result: The tool call was interrupted. It is unknown whether the call took effect."
FRAMEWORKS = [name for name in SETUPS if name != "parts"]
SEARCH = ["user: use search", "assistant: Wait.", "call: search Oslo"]
PAY = ["user: use pay", "assistant: Wait.", "call: pay 90"]
RAINS = "assistant: It rains."


class Page:
    """Asks as the hook or as a client of AG-UI does."""

    def __init__(self, client: Mainstem, setup: str, change: Callable[[str], str]) -> None:
        (code, llm), user = SETUPS[setup], uuid.uuid4().hex
        self.script, self.is_ag_ui, self.name = Script(), setup == "ag-ui", f"users/{user}/chats/c"
        # A long lease survives a stall of the machine.
        self.client, self.chats = client, Chats(client, lease_seconds=3600)
        self.names = {
            "given": self.chats,
            "airline": self.script,
            "llm": llm(self.script),
            "current_user": lambda: user,
        }
        exec(re.sub("mainstem = .*\nchats = Chats.*(\n .*)*", "chats = given", COMMON) + change(code), self.names)
        self.app = self.names["app"]
        self.shown: list[Any] = []
        """The messages before the next one."""

    def post(self, *messages: Any, **fields: Any) -> Call:
        body = {"messages": [*self.shown, *messages], **fields}
        if self.is_ag_ui:
            fixed = {"threadId": "c", "runId": uuid.uuid4().hex, "state": {}, "tools": [], "context": []}
            return Call(self.app, "POST /api/agent", body={**fixed, "forwardedProps": {}, **body})
        return Call(self.app, "POST /api/chat", body={"id": "c", "trigger": "submit-message", **body})

    def ask(self, text: str, **fields: Any) -> Call:
        content = {"content": text} if self.is_ag_ui else {"parts": [{"type": "text", "text": text}]}
        return self.post({"id": text, "role": "user", **content}, **fields)

    async def decision(self, *approved: bool, **fields: str) -> Callable[[], Call]:
        """Returns a function that sends the decisions on the open approvals."""
        answer = (await self.chats.history(self.name)).messages[-1]
        calls = [part for part in answer["parts"] if part.get("state") == "approval-requested"]
        resume = []
        for call, is_approved in zip(calls, approved, strict=True):
            call.update(state="approval-responded", approval={**call["approval"], "approved": is_approved, **fields})
            payload = {"approved": is_approved, **fields}
            resume.append({"interruptId": call["approval"]["id"], "status": "resolved", "payload": payload})
        return (lambda: self.post(resume=resume)) if self.is_ag_ui else lambda: self.post(answer)

    async def next_prompt(self) -> list[str]:
        """Returns what the model gets before a further user message."""
        assert (await self.ask("next")).status == 200
        assert self.script.prompts[-1][-1] == "user: next"
        return self.script.prompts[-1][:-1]

    async def texts(self) -> list[str]:
        await eventually(self._is_idle)
        return summary((await self.chats.history(self.name)).messages)

    async def state(self) -> str:
        return (await self.chats.list(self.name.removesuffix("c"))).chats[0].state

    async def has_waiting(self) -> bool:
        return bool((await self.chats.history(self.name)).waiting)

    async def stop_after(self, text: str) -> None:
        async def is_stored() -> bool:
            id = (await self.chats.history(self.name)).answer_id
            return bool(id) and text in str((await self.client.page(f"{self.name}/answers/{id}")).messages)

        await eventually(is_stored)
        assert (await Call(self.app, "DELETE /api/chat/c/stream")).status == 204

    async def _is_idle(self) -> bool:
        return not (await self.chats.history(self.name)).answer_id


Open = Callable[..., Page]


@pytest.fixture
async def open_page(client: Mainstem, monkeypatch: pytest.MonkeyPatch, errors: object) -> AsyncIterator[Open]:
    for variable in "LANGSMITH_TRACING", "LANGCHAIN_TRACING_V2":
        monkeypatch.setenv(variable, "false")
    monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
    monkeypatch.setenv("OTEL_SDK_DISABLED", "true")
    before = asyncio.all_tasks()
    yield lambda setup, change=str: Page(client, setup, change)
    await eventually(lambda: times.tasks() <= before | {asyncio.current_task()})


def with_denials(prompt: list[str]) -> list[str]:
    """The frameworks have their own words for a denial."""
    return ["result: denied" if re.match("result: .*denied", line) else line for line in prompt]


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_tool(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    await page.ask("use search")
    assert await page.texts() == ["use search", "Wait. output-available It rains."]
    assert await page.next_prompt() == [*SEARCH, "result: found", RAINS]
    assert page.script.effects == ["search Oslo"]


@pytest.mark.parametrize("approved", [True, False])
@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_approval(open_page: Open, framework: str, approved: bool) -> None:
    page, result = open_page(framework), "result: receipt" if approved else "result: denied"
    await page.ask("use pay")
    assert (await page.texts(), await page.state()) == (["use pay", "Wait. approval-requested"], "needs-approval")
    assert page.script.effects == []

    send = await page.decision(approved)
    await send()
    assert with_denials(page.script.prompts[-1]) == [*PAY, result]
    assert await page.texts() == ["use pay", f"Wait. output-{'available' if approved else 'denied'} It rains."]

    again = await send()
    assert (
        [event["code"] for event in chunks_in(again.body)] == ["interrupts"] if page.is_ag_ui else again.status == 409
    )
    assert with_denials(await page.next_prompt()) == [*PAY, result, RAINS]
    assert (page.script.effects, len(page.script.prompts)) == (["pay 90"] * approved, 3)


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_approvals_beside_a_finished_call(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    await page.ask("use search pay pay")
    await page.texts()
    await (await page.decision(False, True))()
    assert (await page.texts())[1] == "Wait. output-available output-denied output-available It rains."
    results = [line for line in with_denials(await page.next_prompt()) if line.startswith("result")]
    assert (results, page.script.effects) == (
        ["result: found", "result: denied", "result: receipt"],
        ["search Oslo", "pay 90"],
    )


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_user_message_in_place_of_an_approval(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    asked = await page.ask("use pay")
    await page.texts()
    fields = {}
    if page.is_ag_ui:
        assert chunks_in((await page.ask("other")).body)[0]["code"] == "interrupts"
        (interrupt,) = chunks_in(asked.body)[-1]["outcome"]["interrupts"]
        fields["resume"] = [{"interruptId": interrupt["id"], "status": "cancelled"}]
    await page.ask("other", **fields)
    *before, result, question = page.script.prompts[-1]
    assert (before, question, page.script.effects) == (PAY, "user: other", [])
    assert re.match("result: .*(denied|not responded)", result)


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_stop(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    asked = page.ask("hang")
    await page.stop_after("Half")
    await asked
    await eventually(lambda: page.script.effects == ["model cancelled"])

    page.script.gate.clear()
    asked = page.ask("use search")
    await eventually(lambda: "search Oslo" in page.script.effects)
    await page.stop_after("TOOL_CALL_END" if page.is_ag_ui else "tool-input-available")
    await eventually(lambda: asked.is_complete)
    assert [*(await page.chats.history(page.name)).outcomes.values()] == ["stopped"] * 2
    assert await page.next_prompt() == ["user: hang", "assistant: Half", *SEARCH, INTERRUPTED]

    # The tool outlasts the next answer. When it has finished, its agent does not call the model again.
    page.script.gate.set()
    await asked
    assert (page.script.effects, len(page.script.prompts)) == (["model cancelled", "search Oslo"], 3)


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_steering(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    page.script.gate.clear()
    asked = page.ask("use search")
    await eventually(lambda: page.script.effects)
    # This user message makes the model search again, so it must also be in the request after that.
    steering = page.ask("use  search")
    await eventually(page.has_waiting)
    page.script.gate.set()
    await asked, await steering
    steered = [*SEARCH, "result: found", "user: use  search", *SEARCH[1:], "result: found"]
    assert page.script.prompts[1:] == [steered[:5], steered]
    assert (await page.texts())[1:] == ["Wait. output-available (use  search) Wait. output-available It rains."]
    assert await page.next_prompt() == [*steered, RAINS]


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_job_runs_the_same_model(open_page: Open, framework: str) -> None:
    tasks: list[asyncio.Task[None]] = []
    page = open_page(framework, lambda code: code.replace("request, model, format", "request, runs, format"))
    page.names["runs"] = queued(page.chats, page.names["model"], tasks)
    await page.ask("use pay")
    await page.texts()
    await (await page.decision(True))()
    await page.ask("next")
    await asyncio.gather(*tasks)
    assert (page.script.prompts[-1], page.script.effects) == (
        [*PAY, "result: receipt", RAINS, "user: next"],
        ["pay 90"],
    )


def fail_once(script: Script, last_line: str) -> None:
    respond = script.respond

    def failing(prompt: list[str]) -> Any:
        if prompt[-1] != last_line:
            return respond(prompt)
        script.respond = respond
        raise ConnectionError("overloaded")

    script.respond = failing


@pytest.mark.parametrize("framework", ["pydantic-ai", "langgraph", "openai-agents"])
async def test_job_retries_after_an_error_of_the_model(open_page: Open, framework: str) -> None:
    page = open_page(framework)
    fail_once(page.script, "user: hello")
    id = await reserve(page.chats, page.name, "hello", format="ai-sdk" if framework == "pydantic-ai" else "parts")
    assert await outlast(page.chats, page.name, id, page.names["model"]) == [2]
    assert await page.texts() == ["hello", "It rains."]


@pytest.mark.parametrize("last_line", ["result: receipt", "result: found"])
async def test_langgraph_continues_an_approval_in_the_retry_of_a_job(open_page: Open, last_line: str) -> None:
    page = open_page("langgraph")
    await page.ask("use pay")
    await page.texts()
    answer, respond = (await page.chats.history(page.name)).messages[-1], page.script.respond
    answer["parts"][-1]["state"], answer["parts"][-1]["approval"]["approved"] = "approval-responded", True
    page.script.respond = lambda prompt: respond(["user: use search"] if prompt[-1] == "result: receipt" else prompt)
    fail_once(page.script, last_line)
    id = await reserve(page.chats, page.name, {"messages": [answer]}, format="parts")
    assert await outlast(page.chats, page.name, id, page.names["model"]) == [2]
    assert page.script.effects == ["pay 90", "search Oslo"]
    assert await page.next_prompt() == [*PAY, "result: receipt", *SEARCH[1:], "result: found", RAINS]


async def reserve_approved_payment(page: Page) -> str:
    await page.ask("use pay")
    await page.texts()
    answer = (await page.chats.history(page.name)).messages[-1]
    answer["parts"][-1]["state"], answer["parts"][-1]["approval"]["approved"] = "approval-responded", True
    return await reserve(page.chats, page.name, {"messages": [answer]}, format="parts")


@pytest.mark.parametrize("case", ["subgraph", "durability"])
async def test_langgraph_keeps_a_result_that_its_checkpoints_lack(open_page: Open, case: str) -> None:
    outer = "StateGraph(MessagesState).add_node('inner', builder.compile()).add_edge(START, 'inner')"
    code = f"\ngraph = {outer}.compile(InMemorySaver())" if case == "subgraph" else ""
    page = open_page("langgraph", lambda guide: guide + code)

    async def model(run: Any) -> AsyncIterator[object]:
        options = {"durability": "exit"} if case == "durability" else {}
        async for part in page.names["langgraph"].stream(page.names["graph"], run, **options):
            yield part

    id = await reserve_approved_payment(page)
    for _ in range(2):
        fail_once(page.script, "result: receipt")
    assert await outlast(page.chats, page.name, id, model) == [3]
    assert (await page.texts(), page.script.effects) == (["use pay", "Wait. output-available It rains."], ["pay 90"])


async def test_langgraph_retries_a_job_that_fails_after_the_graph(open_page: Open) -> None:
    page = open_page("langgraph")

    async def failing(run: Any) -> AsyncIterator[object]:
        async for part in page.names["model"](run):
            yield part
        if run.attempt == 1:
            raise ConnectionError("The usage is not saved.")

    id = await reserve_approved_payment(page)
    assert await outlast(page.chats, page.name, id, failing) == [2]
    assert (await page.texts(), page.script.effects) == (["use pay", "Wait. output-available It rains."], ["pay 90"])
    assert (len(page.script.prompts), page.names["graph"].checkpointer.storage) == (2, {})


async def test_langgraph_repeats_a_subgraph_only_from_its_interrupt(open_page: Open) -> None:
    code = """
failures = [ConnectionError("The usage is not saved.")]
def save(state):
    if failures: raise failures.pop()
outer = StateGraph(MessagesState).add_sequence([("inner", builder.compile()), save])
graph = outer.add_edge(START, "inner").compile(InMemorySaver())
"""
    page = open_page("langgraph", lambda guide: guide + code)
    id = await reserve_approved_payment(page)
    assert await outlast(page.chats, page.name, id, retried(page.names["model"])) == [2]
    assert await page.texts() == ["use pay", "Wait. output-available It rains."]


async def test_langgraph_does_not_repeat_a_node_beside_an_interrupt(open_page: Open) -> None:
    code = """
def review(state): interrupt("Go on?")
both = StateGraph(MessagesState).add_node(agent).add_node(review)
graph = both.add_edge(START, "agent").add_edge(START, "review").compile(InMemorySaver())
"""
    page = open_page("langgraph", lambda guide: guide + code)
    await page.ask("hello")
    await page.texts()
    await (await page.decision(True))()
    assert await page.texts() == ["hello", "It rains. output-available"]


@pytest.mark.parametrize(
    ("approved", "text"), [(True, "output-available Your flight is booked."), (False, "output-denied")]
)
async def test_model_without_a_framework(open_page: Open, approved: bool, text: str) -> None:
    page = open_page("parts")
    await page.ask("book")
    await page.texts()
    await (await page.decision(approved))()
    assert (await page.texts(), page.script.effects) == (["book", text], ["pay 90"] * approved)


@pytest.mark.parametrize("framework", FRAMEWORKS)
async def test_denial_with_a_reason_reads_as_a_denial(open_page: Open, framework: str) -> None:
    page, denial = open_page(framework), "result: The user has denied this call."
    await page.ask("use pay")
    await page.texts()
    await (await page.decision(False, reason="Too dear."))()
    assert page.script.prompts[-1][-1].startswith(denial)
    assert await page.next_prompt() == [*PAY, f"{denial} Too dear.", RAINS]


async def test_openai_agents_keeps_calls_with_the_same_id(open_page: Open, monkeypatch: pytest.MonkeyPatch) -> None:
    from mainstem.frameworks import openai_agents

    monkeypatch.setattr("scripted.uuid", SimpleNamespace(uuid4=lambda: SimpleNamespace(hex="call_0")))
    page = open_page("openai-agents")
    await page.ask("use search")
    await page.ask("use pay")
    await page.texts()
    await (await page.decision(True))()
    both = [*SEARCH, "result: found", RAINS, *PAY, "result: receipt"]
    assert page.script.prompts[-1] == both
    await page.ask("use  search")
    assert page.script.prompts[-1] == [*both, RAINS, "user: use  search", *SEARCH[1:], "result: found"]
    items = openai_agents.messages_of((await page.chats.history(page.name)).messages)
    assert [item["call_id"] for item in items if "output" in item] == ["call_0_h0", "call_0_h1", "call_0"]


async def test_openai_agents_keeps_a_finished_parallel_tool_at_a_stop(open_page: Open) -> None:
    from agents import RunHooks

    class Hooks(RunHooks):
        async def on_tool_start(self, *_: object) -> None:
            seen.append("start")

        async def on_tool_end(self, *_: object) -> None:
            seen.append("end")

    page, seen = open_page("openai-agents", lambda code: code.replace("agent, run", "agent, run, hooks=hooks")), []
    page.names["hooks"], page.names["agent"].tools[1].needs_approval = Hooks(), False
    page.script.gate.clear()
    asked = page.ask("use search pay")
    await page.stop_after("receipt")
    await eventually(lambda: asked.is_complete)
    assert (await page.next_prompt())[-2:] == [INTERRUPTED, "result: receipt"]
    assert sorted(seen) == ["end", "start", "start"]
    page.script.gate.set()
    await asked


async def test_openai_agents_continues_an_approval_after_a_handoff(open_page: Open) -> None:
    class Forwarding(Script):
        def respond(self, prompt: list[str]) -> Any:
            is_new = len(prompt) == 1
            return super().respond(["user: use transfer_to_travel"] if is_new else ["user: use pay"])

    front = "\nagent = Agent(name='front', model=first, handoffs=[handoff(agent)])\ntravel.model = first\n"
    page = open_page("openai-agents")
    page.names["first"] = openai_model(Forwarding())
    exec(f"from agents import handoff\ntravel = agent{front}", page.names)
    await page.ask("book")
    assert (await page.texts())[1] == "Wait. output-available Wait. approval-requested"
    page.names["travel"].model = page.names["llm"]
    await (await page.decision(True))()
    assert (page.script.effects, page.script.prompts[-1][-1]) == (["pay 90"], "result: receipt")


async def test_openai_agents_runs_an_approved_call_once_whose_tool_no_longer_asks(open_page: Open) -> None:
    page = open_page("openai-agents")
    await page.ask("use pay pay")
    await page.texts()
    page.names["agent"].tools[1].needs_approval = False
    await (await page.decision(True, False))()
    assert (await page.texts())[1] == "Wait. output-available output-denied It rains."
    assert (page.script.effects, len(page.script.prompts)) == (["pay 90"], 2)


HUMAN_IN_THE_LOOP = """
def review(state):
    calls = state["messages"][-1].tool_calls
    responses.append(interrupt({"action_requests": [{"name": call["name"], "args": call["args"]} for call in calls]}))
    return {"messages": [state["messages"][-1]]}
"""


@pytest.mark.parametrize(
    ("review", "question", "decisions", "response"),
    [
        (HUMAN_IN_THE_LOOP, "use search pay", [False, True], ["reject", "approve"]),
        ("def review(state): responses.append(interrupt('Go on?'))", "use search pay", [False, True], False),
        ("def review(state): responses.append(interrupt('Go on?'))", "hello", [True], True),
        (
            "def review(s): responses.append(interrupt({'tool_call_id': s['messages'][-1].tool_calls[1]['id']}))",
            "use search pay",
            [True],
            True,
        ),
    ],
    ids=["middleware", "all calls", "no call", "one call"],
)
async def test_langgraph_resumes_each_form_of_interrupt(
    open_page: Open, review: str, question: str, decisions: list[bool], response: object
) -> None:
    graph = "StateGraph(MessagesState).add_sequence([agent, review]).add_edge(START, 'agent').compile(InMemorySaver())"
    page = open_page("langgraph", lambda code: f"{code}\nresponses = []\n{review}\ngraph = {graph}")
    await page.ask(question)
    await page.texts()
    assert await page.state() == "needs-approval"
    await (await page.decision(*decisions))()
    (got,) = page.names["responses"]
    assert ([one["type"] for one in got["decisions"]] if isinstance(got, dict) else got) == response
    assert (await page.texts())[1].count("Wait." if question != "hello" else "It rains.") == 1
    assert not page.names["graph"].checkpointer.storage
    page.names["graph"] = page.names["builder"].compile()
    assert not [line for line in await page.next_prompt() if line.startswith("call: interrupt")]


async def test_langgraph_omits_the_text_of_a_model_within_a_tool(open_page: Open) -> None:
    page = open_page("langgraph")

    async def search(_: str) -> str:
        return (await page.names["llm"].ainvoke("inner")).text.upper()

    page.script.search = search
    await page.ask("use search")
    assert await page.next_prompt() == [*SEARCH, "result: IT RAINS.", RAINS]


def test_each_framework_gets_the_files_of_a_user_message_and_no_unknown_part() -> None:
    from mainstem.frameworks import langgraph, openai_agents, pydantic_ai

    image = {"type": "file", "mediaType": "image/png", "url": "data:image/png;base64,QQ==", "later": 1}
    unknown = [{"type": "future", "text": "no"}, {"type": "data-note", "data": "no"}]
    messages = [
        {"id": "q", "role": "user", "parts": [{"type": "text", "text": "See"}, image, *unknown]},
        {"id": "a", "role": "assistant", "parts": [*unknown, {"type": "text", "text": "Nice", "citations": []}]},
    ]
    request, response = pydantic_ai.messages_of(messages)
    text, file = request.parts[0].content
    assert (text, file.data, [part.content for part in response.parts]) == ("See", b"A", ["Nice"])
    human, ai = langgraph.messages_of(messages)
    assert ([block.get("text") or block["base64"] for block in human.content], ai.content) == (["See", "QQ=="], "Nice")
    user, assistant = openai_agents.messages_of(messages)
    assert [one.get("text") or one["image_url"] for one in user["content"]] == ["See", image["url"]]
    assert assistant == {"role": "assistant", "content": "Nice"}
