"""Prints the peak memory of a server of each package that gets the largest messages, for docs/limits.md.

The servers have the limits of the guides, and a model that calls no provider. It needs Linux and `make build`.
"""

import asyncio
import json
import re
import subprocess
import sys
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).with_name("public")))

import aiohttp
import uvicorn
from fastapi import FastAPI, Request

from mainstem import Chats, Mainstem, ModelRun

from cluster import PROGRAM, ROOT, free_address

LIMIT = 8 * 2**20
# Each load has a text for its parts, the number of its chats at once, and the number of turns in each.
LOADS = {
    "a short message": ("short", 1, 1),
    "10 texts of 8 MiB, one after the other": ("text", 1, 10),
    "the same with an emoji in each": ("emoji", 1, 10),
    "3 messages with 250,000 small objects": ("objects", 1, 3),
    "5 texts of 8 MiB at once": ("text", 5, 1),
}


def part_of(kind: str) -> dict[str, object]:
    if kind == "objects":
        return {"type": "data-x", "data": [{"a": i} for i in range(250_000)]}
    return {"type": "text", "text": "😀" * (kind == "emoji") + "x" * (10 if kind == "short" else LIMIT - 1000)}


def serve(port: str, url: str) -> None:
    app = FastAPI()
    client = Mainstem(url, retry_seconds=120)
    chats = Chats(client, lease_seconds=600, max_body_bytes=LIMIT, max_context_bytes=LIMIT)

    async def model(_: ModelRun) -> AsyncIterator[str]:
        await asyncio.sleep(1)
        yield "fine"

    @app.post("/api/chat")
    async def ask(request: Request) -> Any:
        return await chats.answer(f"{port}/", request, model)

    uvicorn.run(app, host="127.0.0.1", port=int(port), log_level="error")


async def send(address: str, kind: str, chats: int, turns: int) -> None:
    async def chat(id: str) -> None:
        for _ in range(turns):
            messages = [{"id": uuid.uuid4().hex, "role": "user", "parts": [part]}]
            body = json.dumps({"id": id, "messages": messages}, ensure_ascii=False).encode()
            async with session.post("/api/chat", data=memoryview(body)) as response:
                assert '"delta":"fine"' in (text := await response.text()), text

    part = part_of(kind)
    async with aiohttp.ClientSession(f"http://{address}") as session:
        while True:
            try:
                (await session.post("/api/chat")).close()
                break
            except aiohttp.ClientConnectorError:
                await asyncio.sleep(0.2)
        await asyncio.gather(*(chat(f"c{i}") for i in range(chats)))


def peak_mib_of(command: list[str], url: str, load: tuple[str, int, int]) -> int:
    address = free_address()
    with subprocess.Popen([*command, address.split(":")[1], url]) as server:
        try:
            asyncio.run(asyncio.wait_for(send(address, *load), 900))
            return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{server.pid}/status").read_text())[0]) // 1024
        finally:
            server.kill()


def main() -> None:
    node = subprocess.check_output([ROOT / "sdk/js/setup.sh", "node"], text=True).strip()
    commands = [node, str(ROOT / "sdk/js/test/memory-server.bench.ts")], [sys.executable, __file__]
    address = free_address()
    with subprocess.Popen(
        [PROGRAM, "dev", "--addr", address], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as store:
        try:
            print("| load | JavaScript | Python |\n|---|---|---|")
            for name, load in LOADS.items():
                peaks = [peak_mib_of(command, f"http://{address}", load) for command in commands]
                print(f"| {name} |", *(f"{peak} MiB |" for peak in peaks), flush=True)
        finally:
            store.terminate()


if __name__ == "__main__":
    serve(*sys.argv[1:]) if sys.argv[1:] else main()
