"""One user sends the heaviest requests that the limits of the guides allow. Each server must stay below 256 MiB.

With the variable SOAK_MEMORY, which `make soak-chats` sets, each server gets each kind of input, and more often.
"""

import asyncio
import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from workers import eventually

from cluster import Cluster, free_address
from support import variables_with

IS_SOAK = bool(os.environ.get("SOAK_MEMORY"))
LIMIT = 8 * 2**20
# The other fields of a body and of its message fit into the rest.
BYTES, OBJECTS, STRINGS = LIMIT - 1000, LIMIT // 32 - 100, LIMIT // 16 - 100

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="It reads the peak of a process from /proc.")
soak = pytest.mark.skipif(not IS_SOAK, reason="It needs SOAK_MEMORY.")


def text(content: str) -> str:
    return f'{{"type":"text","text":"{content}"}}'


def data(*lists: tuple[str, int]) -> str:
    return '{"type":"data-x","data":[' + "".join(f"{value}," * count for value, count in lists) + "0]}"


# The JSON of a part. With one emoji, each character of a text needs four bytes in Python.
PARTS: dict[str, Callable[[], str]] = {
    "emoji": lambda: text(("😀" + "x" * 996) * (BYTES // 1000)),
    "words": lambda: text("😀" + "xy " * (BYTES // 3)),
    "half of a pair": lambda: text("😀\\ud83d" + "x" * BYTES),
    # These have almost the 48 MiB of memory that a body may need.
    "strings": lambda: data(('"😀xxxxx"', 440_000)),
    "objects": lambda: data(('{"a":"😀xxxxxxxxxxxxxxxxxxxxxxx"}', 100_000)),
    "numbers": lambda: data(('"😀"', 1), ("10000", 1_350_000)),
    "text and numbers": lambda: text("😀" + "x" * 6_000_000) + "," + data(("10000", 390_000)),
}


@dataclass
class User:
    session: aiohttp.ClientSession
    name: str

    async def send(
        self, method: str, path: str, body: bytes = b"", type: str = "application/json"
    ) -> tuple[int, bytes]:
        headers = {"user": self.name, "content-type": type}
        async with self.session.request(method, f"/api/chat{path}", data=memoryview(body), headers=headers) as response:
            return response.status, await response.read()

    async def ask(self, *parts: str, chat: str = "c", seconds: int = 0) -> str:
        """Returns the text of the answer, or the refusal."""
        id = uuid.uuid4().hex
        fields = {"id": chat, "seconds": seconds, "mainstem": {"answerId": id}}
        body = json.dumps({**fields, "messages": [{"id": f"q{id}", "role": "user", "parts": ["PARTS"]}]})
        status, reply = await self.send("POST", "", body.replace('"PARTS"', ",".join(parts)).encode())
        return "fine" if b'"delta":"fine"' in reply else f"{status} {reply.decode()}"

    async def open(self) -> list[Any]:
        status, page = await self.send("GET", "/c/stream?after=&changes=1")
        assert status == 200
        return [message["role"] for message in json.loads(page)["messages"]]


@pytest.fixture(params=["fastapi", "django", "flask", pytest.param("runs", marks=soak)])
async def user(request: pytest.FixtureRequest, cluster: Cluster) -> AsyncIterator[User]:
    """A user of a new server. After the test, the server must answer another one, and have kept its cap."""
    address = free_address()
    process = subprocess.Popen(  # noqa: ASYNC220
        [sys.executable, Path(__file__).with_name("guide_servers.py"), request.param, address],
        env=variables_with(DS_URL=",".join(cluster.urls), DS_TOKEN=cluster.api_key),
    )

    async def responds() -> bool:
        with suppress(aiohttp.ClientError):
            async with session.get("/"):
                return True
        assert process.poll() is None
        return False

    try:
        connector = aiohttp.TCPConnector(force_close=True)
        async with aiohttp.ClientSession(
            f"http://{address}", connector=connector, timeout=aiohttp.ClientTimeout()
        ) as session:
            await eventually(responds)
            yield User(session, uuid.uuid4().hex)
            assert await User(session, uuid.uuid4().hex).ask(text("Hello")) == "fine"
        status = Path(f"/proc/{process.pid}/status").read_text()  # noqa: ASYNC240
        peak_mib = int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1024
        assert peak_mib < 256
    finally:
        process.kill()
        process.wait()


async def test_input_at_each_limit_is_answered_and_past_it_refused(user: User, request: pytest.FixtureRequest) -> None:
    # The second message also loads the first one. The other servers share this code.
    for _ in range(2 if "fastapi" in request.node.name else 1):
        assert await user.ask(PARTS["emoji"]()) == "fine"
    assert f"413 The request has more than {LIMIT} bytes" in await user.ask(text("x" * LIMIT))
    assert "413 The request has more than 262144 objects" in await user.ask(data(("{}", OBJECTS + 100)))
    assert "413 The request has more than 524288 strings" in await user.ask(data(('"é"', STRINGS + 100)))
    assert "413 The request has more than 262144 objects" in await user.ask(text("\\u007b" * (OBJECTS + 100)))
    assert "413 The values of the request need more than" in await user.ask(data(('{"a":"😀"}', OBJECTS)))
    # The stored form of a data URL has Base64.
    file = json.dumps({"type": "file", "url": "data:text/plain,😀" + "x" * (LIMIT * 3 // 4)})
    assert f"413 The message has more than {LIMIT} bytes" in await user.ask(file)
    status, reply = await user.send("PUT", "/c/stream?mainstem-file", bytes(10 * 2**20 + 1), "image/png")
    assert (status, b"larger than 10 MiB" in reply) == (413, True)


@soak
@pytest.mark.parametrize("kind", PARTS)
async def test_largest_messages_are_answered_repeatedly(user: User, kind: str) -> None:
    for _ in range(6):
        assert await user.ask(PARTS[kind]()) == "fine"
    # Only the message with objects has less than half of the bytes of a page.
    assert await user.open() == ["user", "assistant"] * (2 if kind == "objects" else 1)
    assert await user.ask(text("Hello")) == "fine"


@soak
async def test_heaviest_values_are_refused(user: User) -> None:
    objects = "".join(f'{{"😀{i:x}":"😀"}},' for i in range(OBJECTS))
    part = data((objects[:-1], 1), ("10000", (BYTES - len(objects.encode())) // 6))
    for _ in range(3):
        assert "413 The values of the request need more than" in await user.ask(part)


@soak
async def test_largest_files_are_answered(user: User) -> None:
    async def upload() -> str:
        _, reply = await user.send("PUT", "/c/stream?mainstem-file", os.urandom(LIMIT), "image/png")
        return json.dumps({"type": "file", "mediaType": "image/png", **json.loads(reply)})

    for _ in range(4):
        assert await user.ask(await upload(), await upload(), PARTS["emoji"]()) == "fine"
    assert re.match("400 .* 16 MiB in all", await user.ask(*[await upload() for _ in range(3)]))


@soak
async def test_many_books_at_once_are_answered(user: User) -> None:
    book = PARTS["emoji"]()
    assert set(await asyncio.gather(*(user.ask(book, chat=f"c{i}", seconds=1) for i in range(12)))) == {"fine"}
