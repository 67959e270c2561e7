"""Uses the Python package behind the proxy of clusters_test.go: python clusters.py write|read"""

import asyncio
import os
import re
import sys
from contextlib import aclosing

import httpx
from starlette.responses import StreamingResponse

from mainstem import Mainstem, path
from mainstem.asgi import Resumable

USERS = ["u1", "u2", "u3", "u4", "u5", "auth0|ä +/x"]
NAMES = [path("users/{}/py/{}", user, name) for user in USERS for name in "ab"]


def owner(scope: dict) -> str:
    return USERS[int(dict(scope["headers"])[b"user"])]


async def route(scope: dict, receive: object, send: object) -> None:
    await StreamingResponse([f"data: {owner(scope)}\n\n"], media_type="text/event-stream")(scope, receive, send)


async def has_shared() -> bool:
    async with httpx.AsyncClient(trust_env=False) as client:
        texts = [(await client.get(f"{node}/metrics")).text for node in os.environ["NODES"].split()]
    return any(re.search(r'requests_total\{.*operation="shared".*\} [1-9]', text) for text in texts)


async def read(mainstem: Mainstem, name: str) -> list[int]:
    return [n async for n in mainstem.messages(name)]


async def write(mainstem: Mainstem) -> None:
    writers = [await mainstem.writer(name, lease_seconds=0) for name in NAMES]
    readers = asyncio.gather(*(read(mainstem, name) for name in NAMES))
    count = 0
    while count % 10 or not await has_shared():
        for writer in writers:
            writer.write(count)
        await asyncio.sleep(0.02)
        count += 1
    await asyncio.gather(*(writer.close() for writer in writers))
    assert await readers == [list(range(count))] * len(NAMES)


async def main(step: str) -> None:
    async with Mainstem(os.environ["DS_URL"]) as mainstem:
        app = Resumable(route, mainstem=mainstem, paths=["/chat"], owner=owner, prefix="users/")
        client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://app")
        if step == "write":
            await write(mainstem)
        for i, user in enumerate(USERS):
            folder, headers = path("users/{}/py/", user), {"user": str(i), "Answer-Id": "a"}
            assert len([entry async for entry in mainstem.list(folder)]) == 2
            async with aclosing(mainstem.follow(folder)) as listings:
                assert len((await anext(listings)).streams) == 2
            assert (await read(mainstem, folder + "a"))[:3] == [0, 1, 2]
            if step == "write":
                assert user in (await client.post("/chat", json={}, headers=headers)).text
            resumed = await client.get("/chat/a/stream", headers={"user": str(i)})
            assert f"data: {user}\n" in resumed.text, (user, resumed, resumed.text)


asyncio.run(main(sys.argv[1]))
