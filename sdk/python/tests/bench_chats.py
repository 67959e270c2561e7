"""The application with which test/bench/chats_test.go loads a cluster. That file describes its input and output."""

import asyncio
import json
import os
import re
import time
import uuid
from collections import deque
from collections.abc import AsyncIterator
from typing import Any

from starlette.requests import Request
from starlette.responses import StreamingResponse

from mainstem import Chats, Mainstem

TOKEN = re.compile(rb"<(\d+)>")


class Application:
    def __init__(self, plan: dict[str, Any]) -> None:
        self.plan = plan
        self.server, self.other_server = Chats(Mainstem(plan["urls"])), Chats(Mainstem(plan["readerUrls"]))
        self.idle_chats: deque[str] = deque()
        self.timers: dict[int, asyncio.Event] = {}

    def now_ms(self) -> float:
        return time.time() * 1000 - self.plan["startMs"]

    async def at(self, ms: int) -> None:
        """All models share one timer for each moment."""
        if ms not in self.timers:
            self.timers[ms] = asyncio.Event()
            asyncio.get_running_loop().call_later((ms - self.now_ms()) / 1000, self.timers[ms].set)
        await self.timers[ms].wait()

    async def model(self, first_ms: int) -> AsyncIterator[str]:
        for i in range(self.plan["tokens"]):
            await self.at(first_ms + i * self.plan["intervalMs"])
            yield f"<{i}> "

    async def receive(self, response: StreamingResponse, arrivals: list[int]) -> None:
        assert response.status_code == 200, f"status {response.status_code}"
        async for part in response.body_iterator:
            for index in TOKEN.findall(part):
                assert int(index) == len(arrivals), "a token is missing or doubled"
                arrivals.append(round(self.now_ms()))
        assert len(arrivals) == self.plan["tokens"], "the answer is incomplete"

    async def follow(self, chat: str, join_ms: int, arrivals: list[int]) -> None:
        await self.at(join_ms)
        # The route waits for a disconnect, which never comes.
        request = Request({"type": "http", "method": "GET", "path": "/stream", "headers": []}, asyncio.Queue().get)
        await self.receive(await self.other_server.serve(chat, request), arrivals)

    async def converse(self, turn: dict[str, int], sender: list[int], reader: list[int]) -> None:
        await self.at(turn["askMs"])
        chat = self.idle_chats.popleft() if self.idle_chats else f"users/{uuid.uuid4()}/chats/chat"
        response = await self.server.answer(chat, "What happened next?", lambda run: self.model(turn["firstMs"]))
        await asyncio.gather(self.receive(response, sender), self.follow(chat, turn["joinMs"], reader))
        self.idle_chats.append(chat)


async def main(plan: dict[str, Any]) -> None:
    application = Application(plan)
    senders: list[list[int]] = [[] for _ in plan["turns"]]
    readers: list[list[int]] = [[] for _ in plan["turns"]]
    tasks = [asyncio.create_task(turn) for turn in map(application.converse, plan["turns"], senders, readers)]
    await application.at(plan["endMs"])
    failures = [repr(task.exception()) for task in tasks if task.done() and task.exception()]
    print(json.dumps({"senders": senders, "readers": readers, "failures": failures}), flush=True)
    os._exit(0)  # The running answers need no orderly end.


if __name__ == "__main__":
    print("ready", flush=True)
    asyncio.run(main(json.loads(input())))
