"""A run of `Runs` outlasts errors of its model, the crashes of its neighbours, and a store that stalls."""

import asyncio
import json
import logging
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from functools import partial
from typing import Any

import httpx
import pytest
from aiohttp import web
from chats import chunks_in, message, summary
from pydantic_ai import Agent
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.openai import OpenAIResponsesModel
from pydantic_ai.models.test import TestModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.openai import OpenAIProvider
from test_answer import saying, text_in
from test_runs import DONE, NEVER, WHOLE, Site, site
from workers import eventually

from mainstem import Chats, InvalidRequestError, ModelRun, Runs, blocking, parts
from mainstem.frameworks import pydantic_ai

import times
from cluster import Cluster
from support import collect, send_to_node

__all__ = ["site"]

pytestmark = [pytest.mark.tier("release"), pytest.mark.usefixtures("errors")]


def overloaded(retry_after: int = 0) -> Exception:
    response = httpx.Response(529, headers={"Retry-After": str(retry_after)})
    return httpx.HTTPStatusError("Overloaded", request=httpx.Request("POST", "http://127.0.0.1/"), response=response)


def failing(site: Site, at: str, *failures: Exception) -> Any:
    """Returns the agent of the site, which raises the next of these errors in place of a value."""
    left = [*failures]

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        async for value in site.agent(run):
            if value == at and left:
                raise left.pop(0)
            yield value

    return model


async def lose(site: Site, *names: str) -> None:
    for name in names:
        headers = {"Stream-Closed": "true", "Stream-Close-Reason": "lease_expired"}
        await send_to_node("POST", site.client.url(name), headers)


def renewals(site: Site) -> list[str]:
    """Returns the chat of each run whose deadline a server behind the proxy has renewed. Turn heartbeats off."""
    posts = (one for one in site.proxy.requests if one.method == "POST" and "/answers/" in one.path)
    return [one.path.split("/")[-3] for one in posts if "Stream-Lease" in one.headers and not one.content_length]


@pytest.mark.tier("ci")
async def test_pause_holds_no_process_and_counts_for_no_limit(site: Site) -> None:
    model = failing(site, ">", overloaded(1000), overloaded())
    asked = await site.ask(old := site.server(model, model_retry_seconds=NEVER, max_attempts=1))
    await old.hand_over()
    [lease] = await collect(site.client.list(site.folder))
    assert (lease.closed, lease.labels["paused"], b"error" in asked.body) == (False, "true", False)
    # The tab resumes after the messages that it has counted.
    records = await site.records(id := asked.headers["mainstem-answer"])
    assert chunks_in(asked.body)[-1]["mainstem"] == "pause"
    assert records[len(chunks_in(asked.body)) - 1 :] == [{"mainstem": "pause", "seconds": 1000, "spent": 1000}]

    await site.server(model, model_retry_seconds=NEVER, max_attempts=1).start()
    await lose(site, lease.name)
    assert (await site.settled(), site.agent.effects) == (WHOLE, ["a", "b"])
    assert [(start.attempt, start.cause) for start in site.starts] == [(2, "retry"), (3, "retry")]
    [_, second] = [record for record in await site.records(id) if record.get("mainstem") == "pause"]
    assert (second["seconds"], second["spent"] >= 1002) == (2, True)


@pytest.mark.parametrize(("is_writing", "want"), [(False, [1, 2]), (True, [1])])
async def test_own_timeout_is_retried_only_for_a_silent_model(
    site: Site, errors: list[logging.LogRecord], is_writing: bool, want: list[int]
) -> None:
    attempts: list[int] = []

    async def model(run: ModelRun) -> AsyncIterator[str]:
        attempts.append(run.attempt)
        yield "One"
        if is_writing:
            await asyncio.sleep(1)
            yield " two"
        if run.attempt == 1:
            await asyncio.wait_for(asyncio.Event().wait(), 0.001)

    await (runs := site.server(model, model_retry_seconds=NEVER)).start()
    await site.ask(runs)
    _, outcomes = await site.settled()
    assert (attempts, outcomes) == (want, ["failed"] if is_writing else [])
    errors.clear()


@pytest.mark.parametrize(("seconds", "retry_after", "attempts"), [(0, 0, 1), (2, 0, 2), (60, 61, 1), (1e9, 4000, 1)])
async def test_run_fails_when_it_has_waited_long_enough(
    site: Site, errors: list[logging.LogRecord], seconds: float, retry_after: int, attempts: int
) -> None:
    await (
        runs := site.server(failing(site, "<b", *[overloaded(retry_after)] * 3), model_retry_seconds=seconds)
    ).start()
    await site.ask(runs)
    assert (await site.settled(), len(site.agent.runs)) == ((["q", f"<a> {DONE}"], ["failed"]), attempts)
    assert errors.pop().exc_info[0] is httpx.HTTPStatusError


@pytest.mark.parametrize("last", ["tool-output-available", "finish-step", "start-step"])
async def test_failure_before_the_first_token_stores_no_copy(site: Site, last: str) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        call = {"type": "tool-input-available", "toolCallId": f"c{run.attempt}", "toolName": "pay", "input": {}}
        result = {"type": "tool-output-available", "toolCallId": f"c{run.attempt}", "output": "paid"}
        yield {"type": "start-step"}
        for event in [call, result, {"type": "finish-step"}, {"type": "start-step"}][: 4 if run.attempt == 1 else 3]:
            yield event
            if run.attempt == 1 and event["type"] == last:
                raise overloaded()

    await (runs := site.server(model, format="ai-sdk", model_retry_seconds=NEVER)).start()
    id = (await site.ask(runs)).headers["mainstem-answer"]
    assert await site.settled() == (["q", f"{DONE} {DONE}"], [])
    kinds = Counter(record.get("type") for record in await site.records(id))
    attempts = (await site.chats.history(site.name)).attempts
    assert (kinds["tool-output-available"], kinds["start-step"], [*attempts.values()]) == (2, 2, [2])


async def test_error_during_a_tool_fails_the_run(site: Site, errors: list[logging.LogRecord]) -> None:
    asked = await site.ask(site.server(saying(parts.ToolCall("c", "pay", {}), overloaded()), model_retry_seconds=NEVER))
    # Asking again would repeat the payment.
    assert chunks_in(asked.body)[-1]["errorText"] == "The answer is incomplete, because its last attempt has failed."
    assert ((await site.settled())[1], errors.pop().exc_info[0]) == (["failed"], httpx.HTTPStatusError)


@pytest.mark.parametrize(("at", "text", "last"), [("<b", "<a><b>end", "finish"), ("d", "<a><b>en", "error")])
async def test_plain_sender_reads_on_unless_it_has_shown_too_much(site: Site, at: str, text: str, last: str) -> None:
    await (runs := site.server(failing(site, at, overloaded()), model_retry_seconds=NEVER)).start()
    chunks = chunks_in((await site.ask(runs, fields={})).body)
    assert ("".join(chunk.get("delta", "") for chunk in chunks), chunks[-1]["type"]) == (text, last)
    assert [chunk["toolCallId"] for chunk in chunks if "output" in chunk] == ["a", "b"]
    assert await site.settled() == WHOLE


async def test_continuation_keeps_a_tool_after_an_error_without_the_stream(site: Site) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        for id in "ab" if len(run.messages) == 1 else "":
            yield {"type": "tool-input-available", "toolCallId": id, "toolName": "pay", "input": {}}
            yield {"type": "tool-output-available", "toolCallId": id, "output": "paid"}
            yield {"type": "error", "errorText": "overloaded"}

    id = (await site.ask(runs := site.server(model, format="ai-sdk"))).headers["mainstem-answer"]
    assert await site.settled() == (["q", DONE], ["failed"])
    await site.client.delete(f"{site.name}/answers/{id}")
    messages = [{"id": id, "role": "assistant", "parts": []}]
    await site.ask(runs, fields={"messages": messages, "mainstem": {"answerId": "a" * 32, "continues": True}})
    assert await site.settled() == (["q", f"{DONE} {DONE}"], [])


@pytest.mark.parametrize(
    ("api", "seconds", "text"), [("anthropic", 60, "2"), ("responses", 60, "2"), ("anthropic", 0, "1")]
)
async def test_response_without_its_end_is_an_outage(site: Site, api: str, seconds: int, text: str) -> None:
    async def respond(_: web.BaseRequest) -> web.StreamResponse:
        said, head = str(len(site.starts) + 1), {"id": "resp_1", "model": "m"}
        usage = {"input_tokens": 1, "output_tokens": 1}
        events: list[Any] = [
            {"type": "message_start", "message": {**head, "content": [], "usage": usage}},
            {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": said}},
            {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage},
        ]
        if api == "responses":
            events = [
                {"type": "response.created", "response": {**head, "output": [], "status": "in_progress"}},
                {"type": "response.output_text.delta", "item_id": "m", "content_index": 0, "delta": said},
                {"type": "response.completed", "response": {**head, "output": [], "status": "completed"}},
            ]
        lines = [f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events]
        return web.Response(text="".join(lines if site.starts else lines[:-1]), content_type="text/event-stream")

    site.proxy.handle = respond
    kinds: Any = (AnthropicModel, AnthropicProvider) if api == "anthropic" else (OpenAIResponsesModel, OpenAIProvider)
    async with Agent(kinds[0]("m", provider=kinds[1](base_url=site.proxy.url, api_key="dummy"))) as agent:
        runs = site.server(partial(pydantic_ai.stream, agent), format="ai-sdk", model_retry_seconds=seconds)
        await runs.start()
        await site.ask(runs)
        assert await site.settled() == (["q", text], [])


async def test_blocking_model_pauses(site: Site, cluster: Cluster) -> None:
    def model(run: blocking.ModelRun) -> Iterator[str]:
        yield f"attempt {run.attempt}"
        if run.attempt == 1:
            raise ConnectionResetError

    def answer() -> None:
        with blocking.Mainstem(cluster.urls, token=cluster.api_key, retry_seconds=120) as client:
            chats = blocking.Chats(client, lease_seconds=NEVER)
            options = {"folder": site.folder, "deadline_seconds": 2 * NEVER, "model_retry_seconds": 60}
            with blocking.Runs(chats, model, **options) as runs:
                chats.answer(site.name, "q", runs)
                next(folder for folder in client.follow(site.folder) if not folder.streams)

    await asyncio.to_thread(answer)
    assert await site.settled() == (["q", "attempt 2"], [])


@pytest.mark.parametrize("seconds", [-1, float("nan"), "60", None, True])
async def test_invalid_time_for_retries(site: Site, seconds: Any) -> None:
    with pytest.raises(InvalidRequestError, match="model_retry_seconds"):
        site.server(model_retry_seconds=seconds)


async def test_only_the_run_that_crashes_alone_fails(site: Site, errors: list[logging.LogRecord]) -> None:
    """A server crashes twice with three runs. Each then gets a further attempt, in which only x crashes again."""
    times.change(heartbeat=900)
    running: dict[str, int] = {}
    clients: list[Any] = []
    gates = {name: asyncio.Event() for name in "abx"}

    async def model(run: ModelRun) -> AsyncIterator[str]:
        running[name := run.name[-1]] = run.attempt
        await gates[name].wait()
        del running[name]
        yield "whole"

    async def open_leases() -> list[Any]:
        return [lease async for lease in site.client.list(site.folder) if not lease.closed]

    async def are_others_refused() -> bool:
        leases = await collect(site.client.list(site.folder))
        ended = {name for name, gate in gates.items() if gate.is_set()}
        return len(running) > 1 or len(leases) == len({*renewals(site), *running} - ended)

    async def crash_and_restart() -> None:
        site.servers.clear()
        await clients.pop().aclose()
        running.clear()
        await lose(site, *(lease.name for lease in await open_leases()))
        await start()

    async def start() -> Any:
        site.proxy.requests.clear()
        clients.append(site.connect(site.proxy.url))
        await (runs := site.server(model, clients[-1], max_attempts=2)).start()
        return runs

    runs = await start()
    for name in "abx":
        await site.servers[runs].answer(site.prefix + name, "q", runs)
    for attempt, label in (1, None), (2, "true"):
        await eventually(lambda attempt=attempt: running == dict.fromkeys("abx", attempt))
        assert [lease.labels.get("shared") for lease in await open_leases()] == [label] * 3
        await crash_and_restart()
    for _ in "abx":
        await eventually(lambda: any(not gates[name].is_set() for name in running))
        await eventually(are_others_refused)
        [(name, attempt)] = running.items()
        assert (attempt, [lease.labels.get("shared") for lease in await open_leases()]) == (3, [None])
        gates[name].set() if name != "x" else await crash_and_restart()
    await site.settled()
    histories = [await site.chats.history(site.prefix + name) for name in "abx"]
    assert [[*history.outcomes.values()] for history in histories] == [[], [], ["failed"]]
    assert "max_attempts" in errors[-1].getMessage()
    errors.clear()


async def question_with_file(site: Site) -> dict[str, Any]:
    question = message("q")
    question["parts"].append(await site.chats.add_file(site.name, b"\x89PNG\r\n\x1a\n", "image/png"))
    return question


async def test_store_that_is_away_before_each_request_fails_no_run(site: Site) -> None:
    """Each outage is longer than a waiting client would wait."""
    await site.chats.add_messages(site.name, [message("q0"), message("a0")])
    question = await question_with_file(site)
    failures: Counter[object] = Counter()
    seen: list[object] = []

    async def refuse_first(request: web.BaseRequest) -> web.StreamResponse:
        key = request.method, request.path, request.headers.get("Producer-Seq"), len(seen)
        failures[key] += 1
        if failures[key] > 3 or not any(one.method == "PUT" for one in site.proxy.requests):
            return await site.proxy.forward(request)
        times.change(impatient=0.01)
        await asyncio.sleep(0.02)
        return web.Response(status=503)

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        seen.append(run.messages[-1]["parts"][-1]["url"][:5])
        seen.append(summary(await run.load_older())[0])
        seen.append(await run.steering())
        yield "whole"

    site.proxy.handle = refuse_first
    runs = site.server(model, site.connect(site.proxy.url, retry_seconds=None))
    asked = await site.ask(runs, question, fields={"mainstem": {}})
    await runs.idle()
    times.reset()
    assert (asked.is_complete, seen, (await site.settled())[1], site.starts) == (True, ["data:", "q0", []], [], [])


@pytest.mark.tier("ci")
async def test_longer_outage_leaves_the_run_to_the_next_attempt(site: Site) -> None:
    async def refuse_files(request: web.BaseRequest) -> web.StreamResponse:
        is_file = request.method == "GET" and "/files/" in request.path
        return web.Response(status=503) if is_file else await site.proxy.forward(request)

    site.proxy.handle = refuse_files
    await site.ask(site.server(client=site.connect(site.proxy.url, retry_seconds=0)), await question_with_file(site))
    await site.server().start()
    assert ((await site.settled())[0][1], [start.cause for start in site.starts]) == (WHOLE[0][1], ["lost"])


async def test_run_begins_again_after_a_stall_has_outlasted_its_first_lease(site: Site) -> None:
    async def stall(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "POST" and "/answers/" in request.path and request.content_length:
            site.proxy.handle = site.proxy.forward
            await lose(site, request.path.removeprefix("/v1/stream/"), *await site.leases())
        return await site.proxy.forward(request)

    site.proxy.handle = stall
    await site.server().start()
    asked = await site.ask(site.fragile_server())
    assert (await site.settled(), asked.is_complete, site.starts) == (WHOLE, True, [])


@pytest.mark.parametrize("max_runs", [None, 0], ids=["attempt", "reservation"])
async def test_repetition_gets_an_answer_after_a_stall_has_hidden_the_stream(site: Site, max_runs: int | None) -> None:
    gate, created, fields = asyncio.Event(), asyncio.Event(), {"mainstem": {"answerId": "a" * 32}}

    async def stall(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PUT" and "/answers/" in request.path and not created.is_set():
            headers = {name: value for name, value in request.headers.items() if name.startswith("Stream-")}
            headers["Content-Type"] = request.content_type
            await send_to_node("PUT", site.client.url(request.path.removeprefix("/v1/stream/")), headers)
            created.set()
        await gate.wait()
        return await site.proxy.forward(request)

    await (other := site.server()).start()
    site.proxy.handle = stall
    times.change(impatient=0.2, entry=0.2)
    runs = site.server(None, site.connect(site.proxy.url, retry_seconds=None), max_runs=max_runs)
    first = site.ask(runs, fields=fields)
    await eventually(lambda: first.status and created.is_set())
    times.reset()
    second = site.ask(other, fields=fields)
    await eventually(lambda: second.status)
    gate.set()
    await eventually(lambda: second.is_complete)
    assert (first.status, text_in(second.body), await site.settled()) == (503, "<a><b>end", WHOLE)
    assert site.agent.effects == ["a", "b"]


async def test_run_begins_again_if_its_first_lease_has_ended_without_a_response(site: Site) -> None:
    async def stall(request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "PUT" and site.folder in request.path:
            site.proxy.handle = site.proxy.forward
            await site.client.create(name := request.path.removeprefix("/v1/stream/"))
            await site.client.append(name, *await request.json())
            await lose(site, name)
        return await site.proxy.forward(request)

    site.proxy.handle, gate = stall, site.agent.pause_at("in a")
    site.ask(site.fragile_server())
    await site.agent.reaches("in a")
    assert sorted([lease.closed async for lease in site.client.list(site.folder)]) == [False, True]
    gate.set()
    await site.server().start()
    assert (await site.settled(), site.starts) == (WHOLE, [])


async def test_run_begins_again_if_its_lease_stream_is_gone_when_its_description_arrives(site: Site) -> None:
    async def stall(request: web.BaseRequest) -> web.StreamResponse:
        if b'"job"' in await request.read():
            site.proxy.handle = site.proxy.forward
            # Another server does this if it has found the stream of the run empty.
            for name in await site.leases():
                await site.client.delete(name)
            await asyncio.sleep(2.1)
        return await site.proxy.forward(request)

    site.proxy.handle = stall
    await site.server(saying("a")).start()
    chats = Chats(site.connect(site.proxy.url), lease_seconds=2)
    await chats.answer(site.name, "q", runs := Runs(chats, saying("a"), folder=site.folder, format="parts"))
    await runs.idle()
    assert await site.settled() == (["q", "a"], [])


async def test_wait_for_the_store_is_no_silence(site: Site, errors: list[logging.LogRecord]) -> None:
    async def model(run: ModelRun) -> AsyncIterator[Any]:
        asyncio.get_running_loop().call_later(run.data * 1.25, site.proxy.hold().set)
        yield parts.ToolCall("c", "pay", {})
        yield parts.ToolResult("c", "ok")
        await asyncio.Event().wait()

    # On a busy machine, the model can really be silent for the first of these times.
    for seconds in 1, 8:
        site.name = f"{site.prefix}{seconds}"
        chats = Chats(site.connect(site.proxy.url), lease_seconds=NEVER, silence_seconds=seconds)
        runs = Runs(chats, model, folder=site.folder, format="parts", deadline_seconds=2 * NEVER)
        await chats.answer(site.name, "q", runs, data=seconds)
        texts, outcomes = await site.settled()
        assert "silence_seconds" in errors.pop().getMessage()
        if DONE in texts:
            break
    assert (texts, outcomes) == (["q", DONE], ["failed"])


async def test_tool_is_left_to_the_next_attempt_if_the_lease_ends_at_its_start(site: Site) -> None:
    agent, paid, back, is_away = Agent(TestModel(custom_output_text="end")), [], asyncio.Event(), False

    @agent.tool_plain
    async def pay() -> None:
        paid.append(len(site.starts) + 1)

    async def has_expired() -> bool:
        return all([lease.closed async for lease in site.client.list(site.folder)])

    async def stall(request: web.BaseRequest) -> web.StreamResponse:
        nonlocal is_away
        if is_away and site.folder in request.path:
            await back.wait()
        if b'"started"' in await request.read():
            is_away = True
            await asyncio.gather(eventually(has_expired), asyncio.sleep(2))
            is_away = False
        return await site.proxy.forward(request)

    site.proxy.handle, model = stall, partial(pydantic_ai.stream, agent)
    chats = Chats(site.connect(site.proxy.url), lease_seconds=2)
    await chats.answer(site.name, "q", runs := Runs(chats, model, folder=site.folder, format="ai-sdk"))
    await runs.idle()
    back.set()
    await site.server(model, format="ai-sdk").start()
    assert (await site.settled(), paid) == ((["q", f"{DONE} end"], []), [2])


async def test_other_server_adds_the_end_after_an_outage(site: Site, errors: list[logging.LogRecord]) -> None:
    async def model(_: ModelRun) -> AsyncIterator[str]:
        site.proxy.handle = refuse_log
        yield "whole"

    async def refuse_log(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=503) if request.path.endswith("/log") else await site.proxy.forward(request)

    await site.ask(runs := site.server(model, site.connect(site.proxy.url, retry_seconds=0)))
    await runs.idle()
    assert "lacks an answer" in errors.pop().getMessage()
    assert [lease.closed async for lease in site.client.list(site.folder)] == [True]
    await site.server().start()
    await eventually(lambda: has_no_lease(site))
    assert "whole" in str((await site.client.page(f"{site.name}/log")).messages)


async def has_no_lease(site: Site) -> bool:
    return not await site.leases()
