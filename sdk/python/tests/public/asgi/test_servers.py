"""Compares an application alone and with the middleware in real servers, in all that can be observed."""

import asyncio
import json
import os
import re
import signal
import subprocess
import sys
import uuid
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import pytest
from workers import eventually

from mainstem import Mainstem, NotFoundError, WriterFailedError

from cluster import Cluster, free_address
from support import variables_with

pytestmark = pytest.mark.tier("release")

SERVERS = {
    "uvicorn": "--host {host} --port {port} --timeout-graceful-shutdown 1 --no-access-log",
    "hypercorn": "--bind {host}:{port} --graceful-timeout 1 --workers 0",
    "granian": "--host {host} --port {port} --interface asgi --workers-kill-timeout 3",
}
KINDS = "alone", "wrapped"


@dataclass
class Scenario:
    target: str
    headers: dict[str, str] = field(default_factory=dict)
    body: str = "Hello"
    # Without the middleware, the client leaves instead.
    stops: bool = False


STREAMING = "/starlette", "/fastapi", "/sse-starlette", "/django/chat"
SCENARIOS = [
    *(Scenario(f"{path}?then={then}") for path in STREAMING for then in ("ends", "fails", "fails at once")),
    *(Scenario(f"{path}?then=waits", stops=True) for path in (*STREAMING, "/wsgi/chat")),
    *(Scenario(f"/starlette?then={then}") for then in ("refuses", "crashes")),
    Scenario("/starlette?then=ends", {"X-User": "expired"}),
    Scenario("/starlette?then=ends", body="too long"),
    Scenario("/starlette?then=ends", body="long " * 100_000),
    Scenario("/starlette?then=waits", {"X-Timeout": "yes"}),
    Scenario("/starlette"),
]


@dataclass
class Server:
    name: str
    url: str
    prefix: str
    process: subprocess.Popen[bytes]
    session: aiohttp.ClientSession
    file: Path

    def lines(self) -> list[list[object]]:
        return [json.loads(line) for line in self.file.read_text().split("\n")[:-1]]

    def notes(self, request: str) -> list[list[object]]:
        return [line[1:] for line in self.lines() if line[0] == request]

    async def ask(self, request: str, scenario: Scenario, seen: dict[str, object]) -> None:
        """Fills in what the client sees, without the IDs. The event `incomplete` counts as a broken response."""
        headers, body = {"Answer-Id": request, "Accept-Encoding": "identity", **scenario.headers}, b""
        try:
            async with self.session.post(self.url + scenario.target, headers=headers, data=scenario.body) as response:
                names = sorted({name.lower() for name in response.headers} - {"answer-id", "x-accel-buffering"})
                seen |= {"status": response.status, "headers": names, "body": b""}
                async for chunk in response.content.iter_any():
                    body += chunk
                    seen["body"] = re.sub(rb"\r|id: .*\n|event: incomplete\n.*\n.*\n\n", b"", body)
                    if b"event: incomplete" in body:
                        seen["is broken"] = True
        except aiohttp.ClientError:
            seen["is broken"] = True

    async def observe(self, request: str, scenario: Scenario) -> dict[str, object]:
        seen: dict[str, object] = {}
        asking = asyncio.create_task(self.ask(request, scenario, seen))
        if scenario.stops:
            await eventually(lambda: b"<2>" in seen.get("body", b""))
            if request.startswith("alone"):
                asking.cancel()
            else:
                url = f"{self.url}{scenario.target.partition('?')[0]}/{request}/stream"
                async with self.session.delete(url) as response:
                    assert (response.status, response.headers["Answer-Stopped"]) == (204, "true")
        elif scenario.target.endswith("then=fails"):
            await eventually(lambda: b"<2>" in seen.get("body", b""))
        self.file.with_suffix(f".{request}").touch()
        await asyncio.wait([asking])
        await eventually(lambda: any(note[:2] == ["outer", "end"] for note in self.notes(request)))
        return {} if scenario.stops else seen


@pytest.fixture(params=SERVERS)
async def server(request: pytest.FixtureRequest, cluster: Cluster, tmp_path: Path) -> AsyncIterator[Server]:
    address, prefix, file = free_address(), f"{uuid.uuid4().hex}/", tmp_path / "notes"
    host, port = address.split(":")
    flags = SERVERS[request.param].format(host=host, port=port).split()
    variables = {"DS_URL": ",".join(cluster.urls), "DS_TOKEN": cluster.api_key, "PREFIX": prefix, "NOTES": file}
    # Granian kills its worker, so only the lease can end its answers.
    variables["LEASE_SECONDS"] = "15" if request.param == "granian" else "3600"
    process = subprocess.Popen(  # noqa: ASYNC220
        [sys.executable, "-m", request.param, *flags, "observed:app"],
        cwd=Path(__file__).parent,
        env=variables_with(**variables),
        start_new_session=True,
    )

    async def responds() -> bool:
        with suppress(aiohttp.ClientError):
            async with session.get(f"http://{address}/ready"):
                return True
        assert process.poll() is None
        return False

    try:
        connector = aiohttp.TCPConnector(force_close=True)
        async with aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout()) as session:
            await eventually(responds)
            yield Server(request.param, f"http://{address}", prefix, process, session, file)
    finally:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


async def test_middleware_changes_nothing_else(server: Server, client: Mainstem) -> None:
    requests = {f"{kind}-{i}": scenario for i, scenario in enumerate(SCENARIOS) for kind in KINDS}
    seen = dict(zip(requests, await asyncio.gather(*map(server.observe, requests, requests.values())), strict=True))

    # A deploy ends these answers. The client of the last one has left.
    running = {f"{kind}-deploy{path[1:4]}": path for path in ("/starlette", "/sse-starlette") for kind in KINDS}
    running["wrapped-left"] = "/starlette"
    clients = defaultdict(dict)
    asking = [
        asyncio.create_task(server.ask(request, Scenario(f"{path}?then=waits"), clients[request]))
        for request, path in running.items()
    ]
    names = [f"{server.prefix}ada/%2F{path[1:]}/{one}" for one, path in running.items() if one.startswith("wrapped")]
    for name in names:
        await eventually(lambda name=name: has_message(client, name, "<2>"))
    await eventually(lambda: all(b"<2>" in clients[request].get("body", b"") for request in running))
    asking[-1].cancel()
    await asyncio.wait(asking[-1:])
    server.process.terminate()
    await eventually(lambda: server.process.poll() is not None)
    await asyncio.wait(asking)

    differences = []
    for i, scenario in enumerate(SCENARIOS):
        # Only the client that is still there gets a response after a stop.
        alone, wrapped = (
            (seen[f"{kind}-{i}"], [n for n in server.notes(f"{kind}-{i}") if n[:3] != ["outer", "start", 204]])
            for kind in KINDS
        )
        if scenario.target.startswith("/fastapi?then=fails"):
            alone[0]["is broken"] = True  # FastAPI alone can hide the failure from its client.
        if scenario.target == "/fastapi?then=fails at once":
            # FastAPI starts the generator while the headers wait for the store, so the status can still be 500.
            assert wrapped[0]["status"] == 500 or wrapped[0]["is broken"]
            alone, wrapped = (sorted((n for n in notes if n[1] != "start"), key=str) for _, notes in (alone, wrapped))
        if "X-Timeout" in scenario.headers:
            # Alone, the response has no last event, which uvicorn logs.
            alone = alone[0], [note for note in alone[1] if note[:2] != ["log", "uvicorn.error"]]
        if "X-User" in scenario.headers:
            # The middleware itself responds to an exception of `owner`.
            assert (b"Sign in again." in wrapped[0]["body"], "www-authenticate" in wrapped[0]["headers"]) == (
                True,
                True,
            )
            alone, wrapped = ((response["status"], notes) for response, notes in (alone, wrapped))
        if alone != wrapped:
            differences.append(f"{scenario.target} {scenario.headers}\n  alone   {alone}\n  wrapped {wrapped}")
    clients["alone-deploysse"]["is broken"] = True  # sse-starlette alone can hide the shutdown from its client.
    for name in "deploysta", "deploysse":
        alone, wrapped = ((clients[f"{kind}-{name}"], server.notes(f"{kind}-{name}")) for kind in KINDS)
        if alone != wrapped:
            differences.append(f"{name}\n  alone   {alone}\n  wrapped {wrapped}")
    assert not differences, "\n".join(differences)

    # Granian kills its worker. In the other servers, the cleanups precede the end of the application.
    if server.name != "granian":
        lines = server.lines()
        cleanups = [line[0] for line in lines[: lines.index(["database", "closed"])] if line[1] == "dependency"]
        assert {"wrapped-deploysta", "wrapped-left"} <= set(cleanups)
    for name in names:
        assert await has_message(client, name, "<2>")
        with pytest.raises(WriterFailedError):
            async for _ in client.text(f"{name}/response"):
                pass


async def has_message(client: Mainstem, answer: str, text: str) -> bool:
    name, stored = f"{answer}/response", ""
    with suppress(NotFoundError, WriterFailedError):
        async for piece in client.text(name, live=False):
            stored += piece
    return text in stored
