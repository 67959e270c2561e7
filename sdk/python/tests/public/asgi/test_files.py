"""The files of chats, and the recipe for a database. sdk/js/test/public/chat-files.test.ts has the same cases."""

import ast
import asyncio
import base64
import json
import re
import uuid
from collections.abc import AsyncIterator, Iterator
from typing import Any

import aiohttp
import pytest
from calls import Call
from chats import Application, message, say
from fastapi import FastAPI, Request
from jobs import reserve, write
from workers import eventually

from mainstem import Chats, InvalidRequestError, Mainstem, MainstemError, ModelRun, create_token, parts, path

import times
from cluster import Cluster
from manual import blocks_of
from support import Connect

FOREVER = 100 * 365 * 86_400


def data_url(data: bytes, media_type: str = "text/plain") -> str:
    return f"data:{media_type};base64,{base64.b64encode(data).decode()}"


def with_files(id: str, *files: Any) -> dict[str, Any]:
    return {**message(id), "parts": [*message(id)["parts"], *files]}


def content_of(messages: Any) -> list[str]:
    return [" ".join(filter(None, (part.get("url") or part.get("text") for part in one["parts"]))) for one in messages]


def send(app: Any, line: str, data: bytes, headers: dict[str, str]) -> Call:
    call = Call(app, line, headers)
    call.request[0]["body"] = data
    return call


class Server:
    def __init__(self, client: Mainstem, folder: str = "tests", **options: Any) -> None:
        self.client, self.chats = client, Chats(client, lease_seconds=3600, common_files=False, **options)
        self.folder = path("{}/{}/{}/", folder, uuid.uuid4().hex, "ä@example.com")
        self.name, self.app = f"{self.folder}c", FastAPI()
        self.prompts: list[list[str]] = []

        @self.app.post("/chat")
        async def ask(body: dict[str, Any]) -> Any:
            return await self.chats.answer(self.name, body, self.model, overlap=body.get("overlap", "replace"))

        @self.app.api_route("/chat/{id}/stream", methods=["GET", "PUT"])
        async def serve(id: str, request: Request) -> Any:
            return await self.chats.serve(self.folder + id, request)

    async def model(self, run: ModelRun) -> AsyncIterator[str]:
        self.prompts.append(content_of(run.messages))
        yield "fine"
        while run.body.get("waits") and not run.is_stopped:
            if steering := await run.steering():
                self.prompts.append(content_of(steering))
                break
            await asyncio.sleep(0.02)

    def put(self, data: bytes, media_type: str = "text/plain", id: str = "c") -> Call:
        return send(self.app, f"PUT /chat/{id}/stream?mainstem-file", data, {"content-type": media_type})

    async def upload(self, data: bytes, media_type: str = "text/plain", id: str = "c") -> dict[str, Any]:
        url = json.loads((await self.put(data, media_type, id)).body)["url"]
        return {"type": "file", "mediaType": media_type, "filename": "f", "url": url}

    def get(self, file: Any, headers: dict[str, str] | None = None, id: str = "c") -> Call:
        return Call(self.app, f"GET /chat/{id}/stream?mainstem-file={file['url'].partition(':')[2]}", headers)

    def ask(self, *messages: Any, **fields: Any) -> Call:
        return Call(self.app, "POST /chat", body={"id": "c", "messages": messages, **fields})

    async def lifetimes(self) -> list[int | None]:
        files = [file async for file in self.client.list(f"{self.name}/files/")]
        return [file.ttl_seconds for file in sorted(files, key=lambda file: file.size_bytes)]


async def test_file_is_stored_once_and_reaches_models_and_tabs(client: Mainstem) -> None:
    server, data = Server(client), bytes(range(256)) * 12_000
    photo, again = await asyncio.gather(server.upload(data, "image/jpeg"), server.upload(data, "image/jpeg"))
    await server.ask(with_files("q1", photo))
    await server.ask(message("q2"))
    id = await reserve(server.chats, server.name, "q3", format="text")
    assert await write(server.chats, server.name, id, server.model) == "finished"
    assert [prompt[0] == f"q1 {data_url(data, 'image/jpeg')}" for prompt in server.prompts] == [True] * 3
    assert (again, await server.lifetimes(), (await server.get(photo)).body == data) == (photo, [FOREVER], True)
    assert content_of((await server.chats.history(server.name)).messages)[0] == f"q1 {photo['url']}"
    assert [chat.id for chat in (await server.chats.list(server.folder)).chats] == ["c"]
    assert [one async for one in client.list(f"{server.name}/files/", without_label="file")] == []
    await server.chats.delete(server.name, erase=True)
    assert (await server.lifetimes(), (await server.get(photo)).status) == ([], 404)
    # JavaScript computes the same reference.
    url = (await server.upload(b"a,b", "Text/CSV; charset=utf-8"))["url"]
    assert url == "mainstem-file:f3201217b77508203e572a31c7c4e5e665b09c2e686204176ffe90c34402f8f0"


async def test_file_is_private_cacheable_and_never_a_page(client: Mainstem) -> None:
    server, download = Server(client), "application/octet-stream attachment"
    served = {"image/png": "image/png inline", "image/svg+xml": "image/svg+xml attachment"}
    served |= dict.fromkeys(["text/html", "text/javascript", "video/x+xml", "image/png, text/html"], download)
    for media_type, want in served.items():
        headers = (await server.get(await server.upload(b"<script>", media_type))).headers
        assert f"{headers['content-type']} {headers['content-disposition']}" == want
        assert headers["content-security-policy"].startswith("sandbox; default-src 'none'")
        assert (headers["x-content-type-options"], headers["cache-control"][:16]) == ("nosniff", "private, max-age")
    song = await server.upload(b"0123456789", "audio/mpeg")
    cached = {"if-none-match": (await server.get(song)).headers["etag"]}
    assert [(await server.get(song, cached, id)).status for id in ("c", "other")] == [304, 404]
    part = await server.get(song, {"range": "bytes=8-20"})
    assert (part.status, part.headers["content-range"], part.body) == (206, "bytes 8-9/10", b"89")
    assert (await server.get({"url": ":..%2Flog"})).status == 404


async def test_upload_lists_no_other_file_and_a_range_reads_to_its_end(
    client: Mainstem, monkeypatch: pytest.MonkeyPatch
) -> None:
    server, data, sizes = Server(client), bytes(range(251)) * 12_000, []
    video = await server.upload(data, "video/mp4")

    # The chunks of the network can have any size.
    async def counting(reader: aiohttp.StreamReader) -> bytes:
        sizes.append(len(chunk := await reader.read(50_000)))
        return chunk

    monkeypatch.setattr(aiohttp.StreamReader, "readany", counting)
    costs = []
    for letter in b"a", b"b":
        sizes.clear()
        await server.upload(letter)
        costs.append(sum(sizes))
    assert costs[0] == costs[1] > 0
    for first, last in (0, 1), (70_000, 10**6), (2 * 10**6, len(data) - 1):
        sizes.clear()
        part = await server.get(video, {"range": f"bytes={first}-{last}"})
        assert (part.body == data[first : last + 1], last < sum(sizes) < last + 100_000) == (True, True)


async def test_name_of_a_file_is_the_title_of_a_user_message_without_text(client: Mainstem) -> None:
    server = Server(client)
    await server.ask({**message("q"), "parts": [{**await server.upload(b"1"), "filename": "plan.txt"}]})
    assert (await server.chats.list(server.folder)).chats[0].title == "plan.txt"


async def test_incomplete_upload_is_not_stored(client: Mainstem) -> None:
    server = Server(client)
    cut = await send(server.app, "PUT /chat/c/stream?mainstem-file", b"1234", {"content-length": "1000"})
    assert (cut.status, await server.lifetimes()) == (408, [])


@pytest.mark.parametrize("way", ["async", "blocking", "job"])
async def test_files_of_a_model_become_references_if_the_request_names_its_run(client: Mainstem, way: str) -> None:
    server = Server(client, max_file_bytes=4)
    chats, name = server.chats, server.name
    urls = [data_url(b"1"), data_url(b"large"), "https://example.com/a", "data:text/plain;base64,?"]

    def blocking_model(_: object) -> Iterator[parts.File]:
        yield from (parts.File(url, "text/plain") for url in urls)

    async def model(run: ModelRun) -> AsyncIterator[parts.File]:
        for file in blocking_model(run):
            yield file

    async def draw(id: str, **fields: Any) -> list[str]:
        body = {"id": "c", "messages": [message(id)], "trigger": "submit-message", **fields}
        if way == "job":
            await write(chats, name, await reserve(chats, name, body, format="parts"), model)
        else:
            await Call(
                await chats.answer(name, body, model if way == "async" else blocking_model, format="parts"), "POST /"
            )
        await eventually(lambda: not times.has_runs())
        return content_of((await chats.history(name)).messages)[-1].split()

    assert (await draw("q1"), await server.lifetimes()) == (urls, [])
    reference, *others = await draw("q2", mainstem={"answerId": "a" * 16})
    assert (reference[:14], others, await server.lifetimes()) == ("mainstem-file:", urls[1:], [FOREVER])
    resumed = (await Call(server.app, "GET /chat/c/stream")).body.decode()
    assert f'"/chat/c/stream?{reference.replace(":", "=")}"' in resumed
    first = re.findall("^id: (.*)", resumed, re.MULTILINE)[0]
    rest = await Call(server.app, "GET /chat/c/stream", headers={"last-event-id": first})
    assert f'"/chat/c/stream?{reference.replace(":", "=")}"' in rest.body.decode()
    await server.ask(message("q3"))
    assert server.prompts[0][3].split() == urls
    records = await Call(server.app, f"GET /chat/c/stream?answer={'a' * 16}&from=0")
    assert f'"/chat/c/stream?{reference.replace(":", "=")}"' in records.body.decode()


async def test_missing_and_large_files_are_refused_and_old_ones_become_notes(client: Mainstem) -> None:
    server = Server(client, max_file_bytes=4, max_context_file_bytes=8)
    large = await server.put(b"12345")
    assert (large.status, large.body) == (413, b"The file is larger than 4 bytes. Choose a smaller one.")
    foreign = with_files("q0", await server.upload(b"1", id="other"))
    a, b, c = [await server.upload(letter * 4) for letter in (b"a", b"b", b"c")]
    for question, text in (foreign, "not stored in this chat"), (with_files("q0", a, a, a), "100 files with 8 bytes"):
        refused = await server.ask(question)
        assert (refused.status, text in refused.body.decode()) == (400, True)
        with pytest.raises(InvalidRequestError, match=text):
            await server.chats.add_messages(server.name, [question])
        with pytest.raises(MainstemError, match="INVALID_REQUEST"):
            await reserve(server.chats, server.name, question)
    assert server.prompts == []
    await server.ask(with_files("q1", a, b))
    await server.ask(with_files("q2", c))
    omitted = "[The file f is omitted, because the chat has too many files.]"
    assert server.prompts[-1] == [f"q1 {omitted} {data_url(b'bbbb')}", "fine", f"q2 {data_url(b'cccc')}"]
    await client.delete(f"{server.name}/files/{b['url'].partition(':')[2]}")
    await server.ask(message("q3"))
    assert server.prompts[-1][0] == f"q1 {data_url(b'aaaa')} [The file f is no longer stored.]"
    await server.chats.delete(server.name, block_seconds=3600)
    assert (await server.put(b"1")).status == 409


@pytest.mark.parametrize(
    ("folder", "options", "lifetimes"),
    [
        ("tests", {}, [FOREVER, 900]),
        ("tests", {"history_ttl_seconds": 8000}, [10_000, 900]),
        ("ruled", {}, [4500, 900]),
    ],
)
async def test_only_a_file_with_a_message_lives_like_the_history(
    connect: Connect, cluster: Cluster, folder: str, options: Any, lifetimes: list[int]
) -> None:
    # Only the TTL of a rule needs the scope delete.
    scopes: Any = ["read", "append", "create", *["delete"] * (folder == "ruled")]
    token = create_token(private_key=cluster.private_key, streams=f"{folder}/**", scopes=scopes)
    server = Server(connect(token=token), folder, **options)
    asked, _ = await server.upload(b"1"), await server.upload(b"22")
    await server.ask(with_files("q1", asked))
    assert await server.lifetimes() == lifetimes


async def test_use_of_the_history_renews_its_files_once(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    server, reader, names = Server(connect(), history_ttl_seconds=8000), connect(), []
    await server.ask(with_files("q1", await server.upload(b"1")))
    info = Mainstem.info
    monkeypatch.setattr(Mainstem, "info", lambda self, name: (names.append(name), info(self, name))[1])
    for _ in range(3):
        await Chats(reader).history(server.name)
    assert sum("/files/" in name for name in names) == 1


async def test_steering_has_its_file_and_the_answer_only_the_reference(client: Mainstem) -> None:
    server = Server(client)
    file, first = await server.upload(b"steering"), server.ask(message("q1"), waits=True)
    await eventually(lambda: server.prompts)
    await server.ask(with_files("q2", file), overlap="steer")
    await first
    await server.ask(message("q3"))
    whole = f"q2 {data_url(b'steering')}"
    assert server.prompts[1:] == [[whole], ["q1", "fine", whole, "q3"]]
    stored = first.body.decode() + str((await client.page(f"{server.name}/log")).messages)
    assert ("base64" in stored, file["url"].encode() in first.body) == (False, True)


async def test_tab_can_send_back_the_urls_of_its_page(client: Mainstem) -> None:
    app = Application(client)
    uploaded = await send(app.worker(), "PUT /chat/c/stream?mainstem-file", b"1", {"content-type": "text/plain"})
    file = {"type": "file", "mediaType": "text/plain", **json.loads(uploaded.body)}
    await app.ask([with_files("q1", file)], say("a"))
    messages = json.loads((await Call(app.worker(), "GET /chat/c/stream?file=a.pdf&after=")).body)["messages"]
    url = messages[0]["parts"][1]["url"]
    assert (await Call(app.worker(), f"GET {url}")).body == b"1"
    await app.ask([*messages, "q2"], say("b"))
    for prompt in app.answers[0].messages, app.answers[1].messages:
        assert content_of(prompt)[0] == "q1 [File text/plain]\n1"
    assert content_of((await app.chats.history(app.name)).messages) == [f"q1 {file['url']}", "a", "q2", "b"]
    assert (await app.ask([with_files("q1", file)], id="other")).status == 400


@pytest.mark.tier("release")
async def test_guide_for_attachments(client: Mainstem, name: str) -> None:
    [code], names = blocks_of("docs/guides/attachments.md"), {"chats": Chats(client), "name": name, "message_id": "m"}
    await eval(compile(code, "attachments.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
    assert (names["file"].data, names["file"].media_type) == (b"a,b", "text/csv")
    assert content_of(names["whole"]) == [data_url(b"a,b", "text/csv")]
