"""The time before a response begins, the default owner, and the limits for unread answers and for an outage."""

import asyncio
import base64
import json
import logging
import re
import uuid
from typing import Any

import openai
import pytest
from calls import Call, ask, numbers, streaming, wrap
from followers import state_of
from starlette.responses import JSONResponse
from workers import Model, chat_app, eventually

from mainstem import Mainstem
from mainstem.asgi import Resumable

import times
from cluster import Cluster
from support import Proxy, has_no_live_reads, live_reads, trim

pytestmark = pytest.mark.usefixtures("errors")

RESUME, STOP = "GET /chat/a/stream", "DELETE /chat/a/stream"


class Chat:
    """Two workers. The first has answered once, and now works on a user message until the test gives it a response."""

    def __init__(self, client: Mainstem, **options: Any) -> None:
        self.client, self.owner = client, uuid.uuid4().hex
        self.responses: asyncio.Queue[Any] = asyncio.Queue()
        self.disconnects = 0
        self.first, self.second = (wrap(self._app, client, owner=lambda _: self.owner, **options) for _ in "ab")

    async def _app(self, scope: Any, receive: Any, send: Any) -> None:
        await receive()
        tasks = asyncio.create_task(self.responses.get()), asyncio.create_task(receive())
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        if [task.cancel() for task in tasks][0]:  # noqa: RUF015
            self.disconnects += 1
        elif isinstance(response := tasks[0].result(), Exception):
            raise response
        else:
            await response(scope, receive, send)

    async def ask_again(self) -> Call:
        self.responses.put_nowait(streaming([b"data: <1>\n\n"]))
        await ask(self.first)
        asked = ask(self.first)
        await eventually(self.has_question)
        return asked

    async def has_question(self) -> bool:
        return bool(await self.announced())

    async def announced(self) -> list[str]:
        state = await state_of(self.client, f"answers/{self.owner}/%2Fchat/a")
        run = state.get("next")
        return [*run.get("earlier", ()), run["id"]] if run and run.get("after") == state["run"]["id"] else []

    async def reload(self) -> Call:
        """Returns a request that waits for the response."""
        await eventually(has_no_live_reads)
        call = Call(self.second, RESUME)

        async def waits() -> bool:
            return call.task.done() or await live_reads() > 0

        await eventually(waits)
        return call


@pytest.mark.parametrize("replay_ended", [True, False])
async def test_reload_waits_for_the_response(client: Mainstem, replay_ended: bool) -> None:
    chat = Chat(client, replay_ended=replay_ended)
    asked = await chat.ask_again()
    asked.left.set()
    reloaded = await chat.reload()
    chat.responses.put_nowait(streaming([b"data: <2>\n\n"]))
    assert numbers((await reloaded).body) == [2]
    await asked
    assert not await chat.has_question()


@pytest.mark.parametrize("worker", ["first", "second"])
async def test_stop_reaches_a_route_before_its_response(client: Mainstem, worker: str) -> None:
    chat = Chat(client)
    asked, reloaded = await chat.ask_again(), await chat.reload()
    assert (await Call(getattr(chat, worker), STOP)).headers["answer-stopped"] == "true"
    assert ((await asked).status, (await reloaded).status, chat.disconnects) == (204, 204, 1)
    assert (await Call(chat.second, RESUME)).status == 204
    assert (await Call(chat.second, STOP)).headers["answer-stopped"] == "false"
    chat.responses.put_nowait(streaming([b"data: <3>\n\n"]))
    await ask(chat.first)
    assert numbers((await Call(chat.second, RESUME)).body) == [3]


async def test_slow_route_does_not_replace_the_next_user_message(client: Mainstem) -> None:
    chat = Chat(client)
    slow = await chat.ask_again()
    await ask(wrap(streaming([b"data: <3>\n\n"]), client, owner=lambda _: chat.owner))
    chat.responses.put_nowait(streaming([b"data: <2>\n\n"]))
    await slow
    assert numbers((await Call(chat.second, RESUME)).body) == [3]


@pytest.mark.parametrize("end", ["both answer", "the later one is refused", "stop"])
async def test_two_slow_routes_keep_their_order(client: Mainstem, end: str) -> None:
    chat, other = Chat(client), Chat(client)
    other.owner = chat.owner
    first, second = await chat.ask_again(), ask(other.first)

    async def are_announced() -> bool:
        return len(await chat.announced()) == 2

    await eventually(are_announced)
    if end == "stop":
        await Call(chat.second, STOP)
        assert ((await first).status, (await second).status) == (204, 204)
        return
    if end == "the later one is refused":
        other.responses.put_nowait(JSONResponse("Wait a minute.", 429))
        await second
    chat.responses.put_nowait(streaming([b"data: <2>\n\n"]))
    assert numbers((await first).body) == [2]
    other.responses.put_nowait(streaming([b"data: <3>\n\n"]))
    await second
    assert numbers((await Call(chat.second, RESUME)).body) == [3 if end == "both answer" else 2]


async def test_refused_user_message_keeps_the_earlier_answer(client: Mainstem) -> None:
    chat = Chat(client)
    asked, reloaded = await chat.ask_again(), await chat.reload()
    chat.responses.put_nowait(JSONResponse("Wait a minute.", 429))
    assert ((await asked).status, (await reloaded).status) == (429, 204)
    assert numbers((await Call(chat.second, RESUME)).body) == [1]


async def test_reload_learns_of_a_failure_before_the_response(client: Mainstem) -> None:
    chat = Chat(client)
    asked, reloaded = await chat.ask_again(), await chat.reload()
    chat.responses.put_nowait(RuntimeError("failed"))
    with pytest.raises(RuntimeError, match="failed"):
        await asked
    assert (asked.status, (await reloaded).status) == (0, 404)


BROWSER, SITE, KEY = {"user-agent": "Mozilla/5.0"}, {"authorization": "Basic dDpw"}, {"authorization": "Bearer public"}
BACKEND = {"user-agent": "python-httpx/0.28"}


class Visitor:
    def __init__(self, app: Any, headers: dict[str, str], jar: list[str] | None) -> None:
        self.app, self.headers, self.jar = app, headers, jar

    async def send(self, line: str) -> Call:
        cookie = "; ".join([*filter(None, [self.headers.get("cookie")]), *(self.jar or ())])
        call = await Call(self.app, line, {**self.headers, "answer-id": "a", "cookie": cookie})
        if self.jar is not None and "mainstem" in call.headers.get("set-cookie", ""):
            self.jar[:] = [call.headers["set-cookie"].partition(";")[0]]
        return call


def with_default_owner(client: Mainstem, **options: Any) -> Resumable:
    return wrap(streaming([b"data: <1>\n\n"]), client, owner=None, prefix=f"{uuid.uuid4().hex}/", **options)


def jwt(**claims: object) -> dict[str, str]:
    payload = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    return {"authorization": f"Bearer eyJhbGciOiJIUzI1NiJ9.{payload}.c2lnbmF0dXJl"}


@pytest.mark.parametrize(
    ("ada", "bob", "jars"),
    [
        (BROWSER, BROWSER, "own"),
        (BROWSER | SITE, BROWSER | SITE, "own"),
        (BROWSER | KEY | {"cookie": "theme=dark"}, BROWSER | KEY | {"cookie": "theme=dark"}, "own"),
        (
            SITE | {"cookie": "session=a", "user-agent": "app"},
            SITE | {"cookie": "session=b", "user-agent": "app"},
            "own",
        ),
        (BACKEND | {"cookie": "session=a"}, BACKEND | {"cookie": "session=b"}, "shared"),
        (BACKEND | {"authorization": "a"}, BACKEND | {"authorization": "b"}, "shared"),
        (
            KEY | {"cookie": "session=a", "user-agent": "node"},
            KEY | {"cookie": "session=b", "user-agent": "node"},
            None,
        ),
        (BROWSER | {"authorization": "Bearer a"}, BROWSER | {"authorization": "Bearer b"}, None),
        ({"authorization": "Basic YTph", "user-agent": "curl/8"}, {"authorization": "Basic Yjpi"}, None),
    ],
)
async def test_default_owner_tells_users_apart(
    client: Mainstem, ada: dict[str, str], bob: dict[str, str], jars: str | None
) -> None:
    app, jar = with_default_owner(client), [] if jars else None
    first, second = Visitor(app, ada, jar), Visitor(app, bob, [] if jars == "own" else jar)
    await first.send("POST /chat")
    for _ in "before", "after its first response":
        assert (await second.send(RESUME)).status == 204
    assert numbers((await first.send(RESUME)).body) == [1]


@pytest.mark.parametrize(
    ("headers", "is_shared"),
    [
        (jwt(sub="ada", azp="shop"), True),
        (jwt(sub=7) | {"cookie": f"mainstem-owner={'0' * 32}"}, True),
        (jwt(sub="ada") | {"sec-fetch-site": "cross-site"}, True),
        (jwt(sub="ada") | BACKEND, False),
        (KEY, False),
        (jwt(role="anon"), False),
        (jwt(sub="shop", client_id="shop"), False),
        (jwt(sub="shop@clients", azp="shop"), False),
        (jwt(sub="1", preferred_username="service-account-shop"), False),
        ({"authorization": "Bearer eyJ.a.b"}, False),
    ],
)
async def test_browser_shares_its_answer_with_an_app_if_the_token_names_a_user(
    client: Mainstem, headers: dict[str, str], is_shared: bool
) -> None:
    app = with_default_owner(client)
    browser = Visitor(app, BROWSER | {"cookie": "statistics=1"} | headers, [])
    phone = Visitor(app, {"user-agent": "okhttp", "authorization": headers["authorization"]}, None)
    await browser.send("POST /chat")
    assert [numbers((await one.send(RESUME)).body) for one in (browser, phone)] == [[1], [1] * is_shared]


async def test_backend_without_users_gets_no_cookie_and_cannot_use_one(client: Mainstem) -> None:
    app, jar = with_default_owner(client), []
    assert numbers((await Visitor(app, BACKEND, jar).send("POST /chat")).body) == [1] and not jar
    await Visitor(app, BROWSER, jar).send("POST /chat")
    refused = await Visitor(app, BACKEND, jar).send(RESUME)
    assert jar and refused.status == 403 and b"Authorization" in refused.body


@pytest.mark.parametrize("before", ["", "statistics=1"])
async def test_owner_survives_a_change_of_other_cookies(client: Mainstem, before: str) -> None:
    visitor = Visitor(with_default_owner(client), BROWSER | KEY | {"cookie": before}, [])
    await visitor.send("POST /chat")
    visitor.headers["cookie"] = "statistics=2"
    assert numbers((await visitor.send(RESUME)).body) == [1]


@pytest.mark.parametrize("has_chunk", [False, True])
async def test_client_of_openai_gets_an_error_after_a_stop(start: Any, user: Any, has_chunk: bool) -> None:
    async def app(_: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/event-stream")]})
        await send({"type": "http.response.body", "body": b'data: {"choices": []}\n\n' * has_chunk, "more_body": True})
        while (await receive())["type"] != "http.disconnect":
            pass

    user.path = "/chat/completions"
    url = start(app, paths=[user.path], owner=lambda _: user.headers["Authorization"])
    # Without the name of the package, the chunk shows the format.
    headers = {"Answer-Id": "a", **({"User-Agent": "gateway"} if has_chunk else {})}
    async with openai.AsyncOpenAI(base_url=url, api_key="a", default_headers=headers, timeout=None) as sdk:
        chunks = await sdk.chat.completions.create(model="m", messages=[], stream=True)
        assert await user.stop(url, "a") == 204
        with pytest.raises(openai.APIError):
            assert [chunk.choices async for chunk in chunks] == [[]] * has_chunk


async def test_keep_alives_hide_no_event_and_add_none(start: Any, user: Any) -> None:
    times.change(middleware_keep_alive=0.001)

    async def app(_: Any, __: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/event-stream")]})
        for number in range(3):
            event = b'data: {"created": %d}\n\n' % number
            await send({"type": "http.response.body", "body": event, "more_body": True})
            await asyncio.sleep(0.05)
        await send({"type": "http.response.body", "body": b"data: [DONE]\n\n"})

    user.path = "/chat/completions"
    url = start(app, paths=[user.path], owner=lambda _: user.headers["Authorization"])
    async with openai.AsyncOpenAI(base_url=url, api_key="a", timeout=None) as sdk:
        chunks = await sdk.chat.completions.create(model="m", messages=[], stream=True)
        assert [chunk.created async for chunk in chunks] == [0, 1, 2]

    text = await (await user.ask(url)).response.text()
    assert len([block for block in text.split("\n\n")[:-1] if not block.startswith(":")]) == 4
    assert ": keep-alive\n" in text
    # A client that takes each ID at once must stay at the last event that it has received.
    events = 0
    for line in text.splitlines():
        events += line.startswith("data: ")
        assert not line.startswith("id: ") or line.endswith(f".{events}")


@pytest.mark.parametrize("fault", ["refuses", "hangs"])
@pytest.mark.usefixtures("unlogged")
async def test_store_that_is_down_holds_no_request_and_no_shutdown(
    proxy: Proxy, cluster: Cluster, errors: list[logging.LogRecord], fault: str
) -> None:
    # The usual limits exceed that of the test.
    times.change(retry=900, request_silence=900, impatient=0.1, local_run=0.1, shutdown=0.1)
    model = Model(allowed=10)
    async with Mainstem(proxy.url, token=cluster.api_key) as store:
        await store.info("contact")
        proxy.respond(503) if fault == "refuses" else proxy.hold()
        app = wrap(chat_app(model), store)
        assert numbers((await ask(app)).body) == list(range(10))
        assert [(await Call(app, line)).status for line in (RESUME, STOP)] == [503, 503]

        # The server has cancelled this request, because its client has left.
        model.allowed = 1
        asked = ask(app)
        await eventually(lambda: asked.body)
        asked.left.set()
        asked.task.cancel()
        await asyncio.wait([asked.task])
        assert model.runs == ["complete", "running"]
        messages = asyncio.Queue()
        for kind in "startup", "shutdown":
            messages.put_nowait({"type": f"lifespan.{kind}"})
        await app({"type": "lifespan"}, messages.get, messages.put)
        await eventually(lambda: model.runs == ["complete", "interrupted"])
    await eventually(lambda: len(errors) == 4)
    errors.clear()


@pytest.mark.parametrize(("spec", "chunks"), [("2.3", 50), ("2.4", 0)])
async def test_send_in_another_task_fails_after_a_stop_only_if_that_of_the_server_would(
    client: Mainstem, spec: str, chunks: int
) -> None:
    times.change(stop=0)
    sent = []

    async def respond(receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", b"text/event-stream")]})
        while (await receive())["type"] != "http.disconnect":
            pass
        for i in range(50):
            await send({"type": "http.response.body", "body": b"data: a\n\n", "more_body": True})
            sent.append(i)

    asked = ask(app := wrap(lambda _, *ends: asyncio.create_task(respond(*ends)), client), spec=spec)
    await eventually(lambda: asked.status)
    await Call(app, STOP)
    assert re.match(rb"event: stopped", (await asked).body) and len(sent) == chunks


async def test_chat_without_a_history_goes_on_after_a_retention_has_emptied_its_log(client: Mainstem) -> None:
    owner = uuid.uuid4().hex
    name = f"answers/{owner}/%2Fchat/a/log"

    async def is_empty() -> bool:
        return not (await client.page(name)).messages

    for i in range(5):
        app = wrap(streaming([b"data: <%d>\n\n" % i]), client, owner=lambda _: owner)
        await ask(app)
        assert numbers((await Call(app, RESUME)).body) == [i]
        if i == 2:
            earliest = (await client.page(name)).offset
            await trim(client, name, earliest)
            await eventually(is_empty)
