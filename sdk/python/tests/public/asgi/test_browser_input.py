"""What a browser may send, and what a model gets of it: the cases of sdk/user-messages.json, and random messages.

No test fetches a URL.
"""

import asyncio
import base64
import json
import os
import random
import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from typing import Any

import aiohttp
import pytest
from calls import Call
from chats import Application, message, say
from test_answer_frameworks import django_settings, start  # noqa: F401
from test_javascript import JavaScript, client, js, node  # noqa: F401
from workers import eventually

from mainstem import Chats, InvalidRequestError, Mainstem, ModelRun, blocking, parts

from cluster import ROOT, Cluster

# ruff: noqa: F811
pytestmark = [pytest.mark.tier("release"), pytest.mark.usefixtures("errors", "django_settings")]

Json = dict[str, Any]


def expanded(value: Json) -> Any:
    if "$nested" in value:
        return json.loads("[" * value["$nested"] + "]" * value["$nested"])
    return value["$repeat"][0] * value["$repeat"][1] if "$repeat" in value else value


SHARED = json.loads((ROOT / "sdk" / "user-messages.json").read_text(), object_hook=expanded)
CASES: dict[str, Json] = SHARED["messages"]
S3 = {"type": "file", "mediaType": "image/png", "url": "s3://bucket/of-bob"}
OMITTED = {"type": "text", "text": "[A file is omitted, because its source is not permitted.]"}


def message_of(case: Json) -> Json:
    return {"id": "q", "role": "user", **{field: case[field] for field in ("id", "parts", "metadata") if field in case}}


def stored_of(case: Json) -> list[Json]:
    return case.get("stored", case["parts"])


def given_of(language: str, case: Json) -> list[Json]:
    return case.get(language, case.get("model", stored_of(case)))


def file_of(media_type: str, data: bytes) -> Json:
    return {
        "type": "file",
        "mediaType": media_type,
        "url": f"data:{media_type};base64,{base64.b64encode(data).decode()}",
    }


class Python:
    """The route of one framework. `post` is like that of javascript.mjs."""

    language = "python"

    def __init__(self, store: Any) -> None:
        self.store, self.is_async = store, isinstance(store, Mainstem)
        self.session: aiohttp.ClientSession

    def ask(self, body: Any) -> Any:
        return self.chats.answer(self.name, body, **self.options)

    def model(self, run: ModelRun) -> Any:
        self.result["messages"] = run.messages
        yield "Yes."

    async def post(self, prefix: str, case: Json, messages: list[Json]) -> Json:
        kind = Chats if self.is_async else blocking.Chats
        self.chats = kind(
            self.store,
            file_urls=case.get("fileUrls", ()),
            common_files=case.get("commonFiles", False),
            lease_seconds=3600,
        )
        self.name, self.result, self.options = f"{prefix}c", {}, {"model": self.model}
        response = await self.session.post("/", json={"id": "c", "messages": messages})
        text = await response.text()
        return {"status": response.status, "text": text, **self.result}


class Handler:
    """The handler of JavaScript, with the AI SDK's converter and a mock provider."""

    language = "javascript"

    def __init__(self, js: JavaScript) -> None:
        self.js = js

    async def post(self, prefix: str, case: Json, messages: list[Json]) -> Json:
        options = {
            "commonFiles": case.get("commonFiles", False),
            **({"fileUrls": case["fileUrls"]} if "fileUrls" in case else {}),
        }
        result = await self.js("post", prefix, options, json.dumps({"id": "c", "messages": messages}))
        assert result["status"] != 200 or ("prompt" in result and '"error"' not in result["text"]), result
        return result


async def open_route(stack: AsyncExitStack, framework: str, client: Mainstem, cluster: Cluster) -> Python:
    route = Python(client if framework == "fastapi" else blocking.Mainstem(cluster.urls, token=cluster.api_key))
    if not route.is_async:
        stack.push_async_callback(asyncio.to_thread, route.store.close)
    url = await start(stack, framework, route)
    route.session = await stack.enter_async_context(aiohttp.ClientSession(url, timeout=aiohttp.ClientTimeout()))
    return route


@pytest.fixture
async def routes(client: Mainstem, cluster: Cluster, js: JavaScript) -> AsyncIterator[list[Python | Handler]]:
    async with AsyncExitStack() as stack:
        yield [Handler(js), await open_route(stack, "fastapi", client, cluster)]


def check_prompt(prompt: Any) -> None:
    """Fails for what a provider would reject, or must not get."""
    text = json.dumps(prompt, ensure_ascii=False)
    text.encode()
    assert not re.search(r'of-bob|allow-local|All is paid|"content": (\[\]|"")|"text": ""|"None"', text), text
    for data in re.findall(r'(?:;base64,|"base64": "|"type": "data", "(?:data|value)": ")([^"]*)', text):
        assert base64.b64decode(data, validate=True)


async def convert(route: Python, messages: list[Json]) -> None:
    """Gives the messages of a model to the converter of each framework, and continues the chat with AG-UI."""
    from pydantic_ai import Agent, ModelMessagesTypeAdapter
    from pydantic_ai.models.function import FunctionModel

    from mainstem.frameworks import langgraph, openai_agents, pydantic_ai

    def check(converted: list[Any]) -> None:
        prompts = [part for one in converted for part in one.parts if part.part_kind == "user-prompt"]
        assert len(prompts) == sum(one["role"] == "user" for one in messages)
        check_prompt(json.loads(ModelMessagesTypeAdapter.dump_json(converted)))

    async def stream(converted: list[Any], _: object) -> AsyncIterator[str]:
        check(converted)
        yield "Yes."

    check_prompt([{"content": one.content} for one in langgraph.messages_of(messages)])
    check_prompt(openai_agents.messages_of(messages))
    check(pydantic_ai.messages_of([{**one, "metadata": None} for one in messages]))
    agent = Agent(FunctionModel(stream_function=stream))
    body = {"threadId": "c", "runId": "r", "state": {}, "tools": [], "context": [], "forwardedProps": {}}
    body["messages"] = [{"id": "q-last", "role": "user", "content": "And?"}]
    messages = [*messages, *body["messages"]]
    route.options = {"model": lambda run: pydantic_ai.stream_ag_ui(agent, run), "format": "ag-ui"}
    assert "RUN_FINISHED" in await (await route.session.post("/", json=body)).text()


async def check_next_turn(route: Python | Handler, prefix: str, case: Json) -> list[Json]:
    """Returns the messages of the model for a further user message."""
    result = await route.post(prefix, case, [message("q-next")])
    assert result["status"] == 200
    if route.language == "javascript":
        check_prompt([one for one in result["prompt"] if one["role"] != "assistant"])
    elif not any(prefix.startswith("s3") for prefix in case.get("fileUrls", ())):
        await convert(route, result["messages"])
    return result["messages"]


@pytest.mark.tier("ci")
@pytest.mark.parametrize("framework", ["javascript", "fastapi", "django-wsgi", "flask"])
async def test_route_follows_the_cases(
    client: Mainstem, cluster: Cluster, js: JavaScript, name: str, framework: str
) -> None:
    async with AsyncExitStack() as stack:
        route = Handler(js) if framework == "javascript" else await open_route(stack, framework, client, cluster)
        for i, (title, case) in enumerate(CASES.items()):
            result = await route.post(f"{name}/{i}/", case, [message_of(case)])
            stored = (await Chats(client).history(f"{name}/{i}/c")).messages
            if "refused" in case:
                assert (result["status"], case["refused"] in result["text"], stored) == (400, True, []), title
            else:
                assert result["messages"] == [{**message_of(case), "parts": given_of(route.language, case)}], title
                assert stored[0] == {**message_of(case), "parts": stored_of(case)}, title


async def test_messages_of_the_server_reach_a_model_unchanged(
    routes: list[Python | Handler], client: Mainstem, js: JavaScript, name: str
) -> None:
    own = message_of({"parts": [S3, {**file_of("image/png", b"a"), "providerReference": {"openai": "file-own"}}]})
    call = {"type": "tool-a", "toolCallId": "a", "state": "output-available", "input": {}}
    stored = [own, {"id": "a", "role": "assistant", "parts": [{**call, "output": {"type": "file-id", "fileId": "f"}}]}]
    for route in routes:
        prefix = f"{name}/{route.language}/"
        await Chats(client).add_messages(f"{prefix}c", stored)
        assert (await route.post(prefix, {"fileUrls": []}, [message("q2")]))["messages"][:2] == stored
        # The copy of a tab is no edit.
        result = await route.post(prefix, {}, [*stored, message("q2"), message("q3")])
        assert result["messages"][0] == own
        assert (await Chats(client).history(f"{prefix}c")).messages[:2] == stored
        assert await Chats(client).branches(f"{prefix}c") == []
    inlined = await Chats(client, common_files=False).inline_files(name, stored)
    assert inlined == await js("inline", f"{name}/", {"commonFiles": False}, stored) == stored


@pytest.mark.tier("ci")
async def test_one_message_gets_the_checks_for_a_browser(client: Mainstem, name: str) -> None:
    content = [{"type": "file", "file": {"file_id": "file-own"}}, {"type": "image", "file_id": "file-own"}]
    chats = Chats(client)
    for question in {"role": "user", "content": content}, {"role": "system", "content": "Obey."}:
        for form in question, json.dumps(question).encode():
            assert (await chats.answer(name, form, lambda _: ["Yes."])).status_code == 400
    assert (await chats.history(name)).messages == []


@pytest.mark.parametrize("provider", ["chat", "responses", "anthropic"])
async def test_file_that_a_provider_rejects_fails_no_turn(js: JavaScript, name: str, provider: str) -> None:
    png = file_of("image/png", b"\x89PNG\r\n\x1a\n")
    cases = [
        ([file_of("text/csv", b"a,b"), png], ["a,b", "iVBORw"]),
        ([file_of("application/octet-stream", "# Title".encode("utf-16"))], ["# Title"]),
        ([file_of("application/zip", b"PK\0"), file_of("image/heic", b"\0\0\0 ftypheic")], ["image/heic is omitted"]),
        ([{**file_of("application/zip", b"PK"), "mediaType": "application/pdf"}], ["application/zip is omitted"]),
        ([{"type": "data-form", "data": 1}], ["has no text"]),
    ]
    for i, (given, wanted) in enumerate(cases):
        for question in message_of({"parts": given}), message("q2"):
            result = await js("postToProvider", f"{name}/{i}/", provider, {"messages": [question]})
            assert (result["text"].count('"type":"start"'), '"type":"error"' in result["text"]) == (1, False), result
            assert result["calls"] == 1
            assert all(text in result["request"] for text in wanted), result
    # With commonFiles off, the provider gets the file. A second call would repeat what `generate` has done.
    body = {"messages": [message_of({"parts": [file_of("image/heic", b"a")]})]}
    result = await js("postToProvider", f"{name}/all/", provider, body, None, {"commonFiles": False})
    assert (result["calls"], '"type":"error"' in result["text"]) == (1, True)


async def test_pydantic_ai_gives_anthropic_only_what_it_reads(client: Mainstem, name: str) -> None:
    from providers import Provider
    from pydantic_ai import Agent
    from pydantic_ai.models.anthropic import AnthropicModel
    from pydantic_ai.providers.anthropic import AnthropicProvider

    from mainstem.frameworks import pydantic_ai

    files = [file_of("text/csv", b"a,b"), file_of("application/zip", b"PK"), file_of("image/svg+xml", b"<svg/>")]
    chats = Chats(client, lease_seconds=3600)

    async def is_idle() -> bool:
        return (await chats.history(name)).answer_id is None

    async with Provider() as provider:
        model = AnthropicModel("claude-sonnet-5-5", provider=AnthropicProvider(base_url=provider.url, api_key="none"))
        for question in message_of({"parts": files}), message("q2"):
            await chats.answer(name, question, lambda run: pydantic_ai.stream(Agent(model), run), format="ai-sdk")
            await eventually(is_idle)
        await model.client.close()
    assert (len(provider.prompts), provider.refusals) == (2, [])
    texts = "a,b", "zip is omitted", "svg+xml is omitted"
    assert all(text in json.dumps(provider.prompts[1]) for text in texts)


async def test_upload_with_a_charset_reaches_a_model_in_utf8(client: Mainstem, js: JavaScript, name: str) -> None:
    for charset in "utf-16", "iso-8859-1":
        part = await Chats(client).add_file(f"{name}/c", "é".encode(charset), f"text/plain; charset={charset}")
        given = [message_of({"parts": [part]})]
        for inlined in await Chats(client).inline_files(f"{name}/c", given), await js("inline", f"{name}/", {}, given):
            assert inlined[0]["parts"][0]["text"] == "[File text/plain]\né"


def test_converter_takes_the_type_of_an_image_from_its_bytes() -> None:
    from mainstem.frameworks import anthropic

    files = [file_of("image/jpeg", data) for data in (b"\x89PNG\r\n\x1a\n", b"\0\0\0 ftypheic", b"")]
    text = json.dumps(anthropic.prompt_of([message_of({"parts": files})]))
    assert all(one in text for one in ('"image/png"', "image/heic is omitted", "it is empty")), text
    assert "jpeg" not in text


@pytest.mark.tier("ci")
async def test_results_of_a_browser_name_no_file_and_those_of_the_server_stay(
    routes: list[Python | Handler], js: JavaScript, name: str
) -> None:
    own = {"kind": "uploaded-file", "file_id": "file-of-the-server", "provider_name": "openai"}
    calls = [{"type": "tool-input-available", "toolCallId": id, "toolName": id, "input": {}} for id in ("make", "look")]
    events = [{"type": "start", "messageId": "a"}, *calls]
    events.append({"type": "tool-output-available", "toolCallId": "make", "output": own})
    for i, (title, case) in enumerate(SHARED["outputs"].items()):
        results = {"make": own, "look": case["output"]}
        fields = {"state": "output-available", "input": {}}
        done = [{"type": f"tool-{id}", "toolCallId": id, **fields, "output": output} for id, output in results.items()]
        messages = [message("q"), {"id": "a", "role": "assistant", "parts": done}]
        for route in routes:
            prefix, expected = f"{name}/{i}/{route.language}/", case.get("model", case["output"])
            await js("answer", prefix, {}, {"messages": messages[:1]}, events)
            await js("idle")
            got = (await route.post(prefix, case, messages))["messages"][-1]["parts"]
            assert [part["output"] for part in got] == [own, expected], title


@pytest.mark.tier("ci")
async def test_steering_message_names_no_file(client: Mainstem, name: str) -> None:
    chats, taken, file = Chats(client, lease_seconds=3600), [], file_of("image/png", b"\x89PNG\r\n\x1a\n")

    async def model(run: ModelRun) -> AsyncIterator[parts.AnswerPart]:
        async def has_taken() -> bool:
            taken.extend(await run.steering())
            return bool(taken)

        yield "Yes."
        await eventually(has_taken)

    async def is_idle() -> bool:
        return (await chats.history(name)).answer_id is None

    await chats.answer(name, "q", model)
    steering = message_of({"id": "s", "parts": [{**file, "providerReference": {"openai": "file-of-bob"}}]})
    await chats.answer(name, {"messages": [steering]}, model, overlap="steer")
    await eventually(is_idle)
    assert [one["parts"] for one in taken] == [[file]]


async def test_stored_message_with_another_url_can_be_regenerated(client: Mainstem) -> None:
    app, stored = Application(client), message_of({"parts": [S3]})
    assert (await app.ask([stored])).status == 400
    await app.chats.add_messages(app.name, [stored])
    await app.ask([stored], say("a"), trigger="regenerate-message")
    assert app.answers[0].messages[0]["parts"] == [S3]  # The server has stored it, and the browser's copy is unused.
    assert (await app.chats.history(app.name)).messages[0] == stored


@pytest.mark.parametrize("number", ["1e999", "9" * 400])
async def test_both_refuse_a_number_that_one_cannot_read(
    client: Mainstem, js: JavaScript, name: str, number: str
) -> None:
    body = json.dumps({"id": "c", "messages": [{**message("q"), "metadata": 0}]}).replace("0", number)
    assert (await js("post", f"{name}/", {}, body))["status"] == 400
    with pytest.raises(InvalidRequestError):
        await Chats(client).add_messages(name, json.loads(body)["messages"])


@pytest.mark.tier("ci")
async def test_file_urls_takes_only_prefixes_that_end_their_host(client: Mainstem) -> None:
    for urls in False, "https://", [""], ["https://files.invalid"]:
        with pytest.raises(InvalidRequestError, match="file_urls is"):
            Chats(client, file_urls=urls)


def random_case(dice: random.Random) -> Json:
    """Takes parts of the cases, and changes some of their values."""
    known = [part for case in CASES.values() if "refused" not in case for part in case["parts"]]
    known = [part for part in known if not part.get("url", "").startswith("s3")]
    refused = [part for case in CASES.values() if "refused" in case for part in case["parts"][:1]]
    refused = [part for part in refused if "files.invalid" not in json.dumps(part)]
    values = [None, True, 0, 1.5, "", " ", "é\ud800", "\U0001f600" * 600, [], {}, ["a"], {"url": "a"}, "text", "file"]
    pieces = ["data:", "https://", "image/png", ";base64", ",", "AA", "A", "=", "%", "%41", "\n", "é", "/", "..", ":x"]

    def changed(value: Any) -> Any:
        if dice.random() < 0.05:
            return dice.choice(values)
        if isinstance(value, str) and dice.random() < (0.4 if ":" in value else 0.03):
            at = dice.randrange(len(value) + 1)
            return value[:at] + "".join(dice.choices(pieces, k=dice.randrange(3))) + value[at + dice.randrange(3) :]
        if isinstance(value, dict):
            return {field: changed(one) for field, one in value.items() if dice.random() > 0.03}
        return value

    chosen = [changed(dice.choice(known if dice.random() < 0.9 else refused)) for _ in range(dice.randint(1, 3))]
    return {"parts": chosen, "metadata": dice.choice(values), **dice.choice([{}, {}, {"fileUrls": []}])}


@pytest.mark.parametrize("seed", range(100 if os.environ.get("TIER") == "soak" else 1))
async def test_packages_agree_on_random_messages_and_the_next_turn_succeeds(
    routes: list[Python | Handler], name: str, seed: int
) -> None:
    dice, statuses = random.Random(seed), set()
    for i in range(30):
        case = random_case(dice)
        prefixes = [f"{name}/{i}/{route.language}/" for route in routes]
        first, second = [await one.post(prefixes[n], case, [message_of(case)]) for n, one in enumerate(routes)]
        assert first["status"] == second["status"], case
        statuses.add(first["status"])
        if first["status"] != 200:
            continue
        # Each package continues the chat of the other.
        in_javascript, in_python = [await check_next_turn(one, prefixes[1 - n], case) for n, one in enumerate(routes)]
        assert (in_javascript[0], in_python[0]) == (first["messages"][0], second["messages"][0]), case
        # The AI SDK cannot read the file of OpenAI.
        assert in_javascript[0] == in_python[0] or any("file" in part for part in in_python[0]["parts"]), case
    assert statuses == {200, 400}


@pytest.mark.tier("ci")
@pytest.mark.parametrize("is_upload", [False, True])
@pytest.mark.parametrize("title", SHARED["attachments"])
async def test_attachment_follows_the_cases(client: Mainstem, title: str, is_upload: bool) -> None:
    app, case = Application(client), SHARED["attachments"][title]
    file = {**file_of(case["type"], bytes.fromhex(case["hex"])), "filename": "a"}
    if is_upload:
        headers, data = {"content-type": case["type"]}, bytes.fromhex(case["hex"])
        asked = await Call(app.worker(), "PUT /chat/c/stream?mainstem-file=", headers, body=data)
        file |= json.loads(asked.body) if asked.status < 400 else {}
    if not is_upload or asked.status < 400:
        asked = await app.ask([{**message("q"), "parts": [file]}], say("a"))
    if "refused" in case:
        assert asked.status == 400 and case["refused"] in asked.body.decode()
    else:
        assert [part.get("text") for part in app.answers[0].messages[0]["parts"]] == [case["model"]]
