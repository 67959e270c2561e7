"""The stores for the sessions of agent SDKs, with the real SDKs where a test needs them."""

import asyncio
import json
import os
import re
import subprocess
import uuid
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import agents
import claude_agent_sdk
import pytest
from aiohttp import web
from claude_agent_sdk.testing import run_session_store_conformance
from openai import AsyncOpenAI

from mainstem import InvalidRequestError, Mainstem, MainstemError, UnavailableError, blocking, create_token
from mainstem.sessions import ClaudeSessionStore, OpenAISession

from cluster import ROOT, Cluster
from manual import blocks_of
from support import Connect, Proxy, collect, trim, until

KEY = {"project_key": "-app", "session_id": str(uuid.uuid4())}
TITLE = {"type": "custom-title", "customTitle": "Trip"}
# It needs three appends.
LARGE = 'é💥"\\' * 150_000


def item(content: object) -> dict[str, Any]:
    return {"role": "user", "content": str(content)}


def entry(content: str) -> dict[str, Any]:
    return {"type": "user", "uuid": str(uuid.uuid4()), "message": item(content)}


def reads(proxy: Proxy) -> int:
    return sum(request.method == "GET" and request.path != "/v1/streams" for request in proxy.requests)


def fail_after_append(proxy: Proxy) -> None:
    """Lets the node store the next append, and fails all appends from this one on."""

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if request.method != "POST":
            return await proxy.forward(request)
        if len(proxy.appends()) == 1:
            (await proxy.send(request)).release()
        return web.Response(status=503)

    proxy.requests.clear()
    proxy.handle = handle


def example(text: str, **names: object) -> Any:
    (block,) = (block for block in blocks_of("docs/guides/sessions.md") if text in block)
    exec(block, names)
    return names["ask"]


async def test_conformance_with_the_rights_of_one_user_and_a_rule(cluster: Cluster, connect: Connect) -> None:
    folder, scopes = f"ruled/{uuid.uuid4()}/", ["read", "append", "create", "delete"]
    client = connect(token=create_token(private_key=cluster.private_key, streams=f"{folder}**", scopes=scopes))
    await run_session_store_conformance(lambda: ClaudeSessionStore(client, prefix=f"{folder}{uuid.uuid4()}/"))
    assert {stream.ttl_seconds async for stream in client.list(folder)} == {3600}


@pytest.mark.parametrize("batch", [[entry("Hi"), TITLE], [TITLE]])
async def test_a_batch_that_the_sdk_repeats_is_stored_once(
    proxy: Proxy, connect: Connect, name: str, batch: list[Any]
) -> None:
    store, first = ClaudeSessionStore(connect(proxy.url, retry_seconds=0), prefix=f"{name}/"), entry("First")
    await store.append(KEY, [first])
    fail_after_append(proxy)
    for _ in range(2):
        with pytest.raises(UnavailableError):
            await store.append(KEY, batch)
        proxy.respond(503)
    proxy.handle = proxy.forward
    await store.append(KEY, batch)
    assert await store.load(KEY) == [first, *batch]
    await store.append(KEY, [TITLE])
    assert await store.load(KEY) == [first, *batch, TITLE]


async def test_a_uuid_has_its_last_content_at_its_first_place(client: Mainstem, name: str) -> None:
    store, a, b = ClaudeSessionStore(client, prefix=f"{name}/"), entry("a"), entry("b")
    await store.append(KEY, [a, b])
    await store.append(KEY, [{**a, "revised": True}])
    assert await store.load(KEY) == [{**a, "revised": True}, b]


async def test_a_cancelled_append_keeps_its_place(proxy: Proxy, connect: Connect, name: str) -> None:
    client, entries, gate = connect(proxy.url), [entry(str(i)) for i in range(5)], proxy.hold()
    appends = [asyncio.create_task(ClaudeSessionStore(client, prefix=f"{name}/").append(KEY, [e])) for e in entries]
    await until(lambda: proxy.requests)
    for append in appends:
        append.cancel()
    gate.set()
    assert await ClaudeSessionStore(client, prefix=f"{name}/").load(KEY) == entries


async def test_a_list_loads_only_the_sessions_with_a_long_summary(proxy: Proxy, connect: Connect, name: str) -> None:
    store = ClaudeSessionStore(connect(proxy.url), prefix=f"{name}/")
    await store.append(KEY, [entry("Where to?")])
    for title, wanted in ("Trip", 0), ("旅" * 400, 1), ("Short again", 0):
        await claude_agent_sdk.rename_session_via_store(store, KEY["session_id"], title, directory="/app")
        proxy.requests.clear()
        sessions = await claude_agent_sdk.list_sessions_from_store(store, directory="/app")
        assert ([(one.summary, one.first_prompt) for one in sessions], reads(proxy)) == ([(title, "Where to?")], wanted)


async def test_a_batch_that_a_crash_has_cut_stays_invisible(proxy: Proxy, connect: Connect, name: str) -> None:
    fail_after_append(proxy)
    dying = ClaudeSessionStore(connect(proxy.url, retry_seconds=0), prefix=f"{name}/")
    with pytest.raises(UnavailableError):
        await dying.append(KEY, [entry("Hi"), entry(LARGE)])
    store, next = ClaudeSessionStore(connect(), prefix=f"{name}/"), entry("Next")
    assert (await store.load(KEY), await store.list_sessions("-app")) == (None, [])
    await store.append(KEY, [next])
    assert await store.load(KEY) == [next]


@pytest.mark.tier("release")
async def test_each_key_has_its_own_stream_in_both_languages(cluster: Cluster, client: Mainstem, name: str) -> None:
    texts = [".", "..", "a", "a/b", "a%2Fb", "a/", "../a", "~", "%7E", "*!'() +?#\\", "\0\n", "é💥", "\ud83d", "\ufffd"]
    texts += ["x" * 200, "x" * 201, "é" * 3000]
    keys = [{"project_key": "", "session_id": text} for text in ["", *texts]]
    keys += [{"project_key": "", "session_id": "a", "subpath": text} for text in texts]
    keys += [{"project_key": text, "session_id": text, "subpath": text} for text in texts[-3:]]
    transcripts = [{"key": key, "entries": [entry(f"{i} \ud83d" if i else LARGE)]} for i, key in enumerate(keys)]
    prefix = name.ljust(399, "x") + "/"
    store = ClaudeSessionStore(client, prefix=prefix)
    await asyncio.gather(*(store.append(one["key"], one["entries"]) for one in transcripts))
    assert len(await store.list_session_summaries("")) == len(texts) + 1

    node = await asyncio.to_thread(subprocess.check_output, [ROOT / "sdk/js/setup.sh", "node"], text=True)
    task = json.dumps({"url": cluster.urls, "token": cluster.api_key, "prefix": prefix, "transcripts": transcripts})
    command = [node.splitlines()[-1], Path(__file__).with_name("sessions.mjs")]
    await asyncio.to_thread(subprocess.run, command, input=task, text=True, check=True)

    for one in transcripts:
        assert await store.load(one["key"]) == [one["entries"][0], {**one["entries"][0], "uuid": "javascript"}]
    assert sorted(one["session_id"] for one in await store.list_sessions("")) == sorted(["", *texts])
    assert sorted(await store.list_subkeys({"project_key": "", "session_id": "a"})) == sorted(texts)
    assert await store.list_session_summaries("") == []
    await store.delete({"project_key": "", "session_id": "a"})
    assert len(await collect(client.list(prefix))) == len(keys) - len(texts) - 1


async def test_each_change_happens_once_after_a_lost_response(proxy: Proxy, connect: Connect, name: str) -> None:
    proxy.lose_responses()
    client = connect(proxy.url)
    session = OpenAISession(client, "s", prefix=f"{name}/", ttl_seconds=3600, session_settings={"limit": 2})
    assert (await session.get_items(), await session.pop_item(), await collect(client.list(name))) == ([], None, [])
    await session.add_items([item(0), item(1)])
    await session.add_items([item("x" * 900_000), item(3)])
    assert [await session.pop_item(), await session.pop_item()] == [item(3), item("x" * 900_000)]
    await session.add_items([item(1)])
    assert await session.get_items(9) == [item(0), item(1), item(1)]
    assert [await session.get_items(limit) for limit in (None, 0, -1)] == [[item(1), item(1)], [], []]
    assert [stream.ttl_seconds async for stream in client.list(name)] == [3600]
    await session.clear_session()
    assert await collect(client.list(name)) == []


@pytest.mark.tier("release")
async def test_a_large_item_survives_a_killed_leader(fragile_cluster: Cluster, connect: Connect, name: str) -> None:
    client, items = connect(), [item("x" * (11 << 20)), item("last")]
    session, leader = OpenAISession(client, "s", prefix=f"{name}/"), fragile_cluster.leader()
    adding = asyncio.create_task(session.add_items(items))
    while not adding.done() and not await client.info(f"{name}/s"):
        pass
    leader.kill()
    await adding
    is_equal = await session.get_items() == items
    assert is_equal


async def test_the_last_items_need_one_read(proxy: Proxy, connect: Connect, name: str) -> None:
    await OpenAISession(connect(), "s", prefix=f"{name}/").add_items([item(LARGE), *map(item, range(300))])
    assert await OpenAISession(connect(proxy.url), "s", prefix=f"{name}/").get_items(2) == [item(298), item(299)]
    assert [request.query["limit"] for request in proxy.requests] == ["4"]


async def test_two_clients_keep_batches_whole_and_pop_different_items(connect: Connect, name: str) -> None:
    sessions = [OpenAISession(connect(), "s", prefix=f"{name}/") for _ in range(2)]
    batches = [[item(f"{i}.{j}") for j in range(70)] for i in range(2)]
    await asyncio.gather(*(session.add_items(batch) for session, batch in zip(sessions, batches, strict=True)))
    stored = await sessions[0].get_items()
    assert stored in (batches[0] + batches[1], batches[1] + batches[0])
    popped = await asyncio.gather(*(session.pop_item() for session in sessions * 2))
    assert (sorted(popped, key=str), await sessions[0].get_items()) == (stored[-4:], stored[:-4])


async def test_a_read_begins_again_after_a_clear(proxy: Proxy, connect: Connect, name: str) -> None:
    other = OpenAISession(connect(), "s", prefix=f"{name}/")
    await other.add_items([item(LARGE)])

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        if len(proxy.requests) == 2:
            await other.clear_session()
            await other.add_items([item("new")])
        return await proxy.forward(request)

    proxy.handle = handle
    assert await OpenAISession(connect(proxy.url), "s", prefix=f"{name}/").get_items() == [item("new")]


async def test_a_session_begins_after_a_trim(client: Mainstem, name: str) -> None:
    session = OpenAISession(client, "s", prefix=f"{name}/")
    await session.add_items([item("old")])
    earliest = (await client.info(f"{name}/s")).offset
    await session.add_items([item("new")])
    await trim(client, f"{name}/s", earliest)
    assert await session.get_items() == [item("new")]
    assert [await session.pop_item(), await session.pop_item()] == [item("new"), None]


async def test_a_compaction_of_the_sdk_is_one_append(proxy: Proxy, connect: Connect, name: str) -> None:
    async def compact(**_: object) -> object:
        return SimpleNamespace(output=[{"type": "compaction", "encrypted_content": "summary"}], usage=None)

    session = OpenAISession(connect(proxy.url), "s", prefix=f"{name}/")
    await session.add_items([item("a"), item("b")])
    proxy.requests.clear()
    model = SimpleNamespace(responses=SimpleNamespace(compact=compact))
    compacting = agents.OpenAIResponsesCompactionSession("s", session, client=model, compaction_mode="input")
    await compacting.run_compaction({"force": True})
    assert await session.get_items() == [{"type": "compaction", "encrypted_content": "summary"}]
    assert [request.method for request in proxy.requests if request.method != "GET"] == ["POST"]


@pytest.mark.tier("release")
async def test_the_sample_of_the_format(client: Mainstem, name: str) -> None:
    lines = re.findall(r"^\d  (.*)", (ROOT / "docs/design/session-format.md").read_text(), re.MULTILINE)
    await client.append_all(f"{name}/s", map(json.loads, lines), create=True)
    assert await OpenAISession(client, "s", prefix=f"{name}/").get_items() == [{"text": "A"}, {"text": "C"}]


async def test_bad_input_names_its_cause(client: Mainstem, name: str) -> None:
    for arguments, options, cause in [
        ((client, ""), {}, "session_id is empty"),
        ((client, None), {}, "NoneType"),
        ((client, "s"), {"prefix": "users/1"}, "End it with a slash"),
        ((client, "s"), {"ttl_seconds": 0}, "ttl_seconds"),
        ((blocking.Mainstem("http://127.0.0.1:1"), "s"), {}, "client for asyncio"),
    ]:
        with pytest.raises(InvalidRequestError, match=cause):
            OpenAISession(*arguments, **options)
    with pytest.raises(InvalidRequestError, match="subpath is empty"):
        await ClaudeSessionStore(client).load({**KEY, "subpath": ""})
    await client.append(f"{name}/s", "other", create=True)
    with pytest.raises(MainstemError, match="not in the format of sessions"):
        await OpenAISession(client, "s", prefix=f"{name}/").add_items([item("a")])


@pytest.mark.tier("release")
async def test_the_guide_resumes_a_claude_session_on_an_empty_disk(connect: Connect, tmp_path: Path) -> None:
    async def ask(*arguments: str) -> Any:
        home = str(tmp_path / uuid.uuid4().hex)
        model = {"ANTHROPIC_BASE_URL": "http://127.0.0.1:1", "ANTHROPIC_API_KEY": "dummy", "DISABLE_TELEMETRY": "1"}
        variables = {"PATH": os.environ["PATH"], "HOME": home, "CLAUDE_CONFIG_DIR": home, **model}
        settings = {"cli_path": ROOT / "sdk/js/test/public/claude-program.mjs", "env": variables}
        return await example("ClaudeSessionStore", mainstem=connect(), settings=settings)(*arguments)

    user = uuid.uuid4().hex
    session_id = (await ask(user, "one")).session_id
    assert (await ask(user, "two", session_id)).result == "one two"
    assert (await ask(user, "three", session_id)).result == "one two three"


@pytest.mark.tier("release")
async def test_the_guide_continues_an_openai_session(proxy: Proxy, connect: Connect) -> None:
    async def count_messages(request: web.BaseRequest) -> web.StreamResponse:
        message = {"role": "assistant", "content": str(len((await request.json())["messages"]))}
        return web.json_response({"id": "1", "choices": [{"message": message}]})

    proxy.handle = count_messages
    agents.set_tracing_disabled(True)
    async with AsyncOpenAI(base_url=proxy.url, api_key="dummy") as model:
        assistant = agents.Agent("assistant", model=agents.OpenAIChatCompletionsModel("mock", model))
        ada, bob = uuid.uuid4().hex, uuid.uuid4().hex
        answers = [
            await example("OpenAISession", mainstem=connect(), assistant=assistant)(user, "a/1", "Hi")
            for user in (ada, ada, bob)
        ]
    assert answers == ["1", "3", "1"]
    assert isinstance(OpenAISession(connect(), "s"), agents.Session)
