"""Real servers get SIGTERM while a tab polls, while the thread of a stopped model hangs, and during a tool."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from workers import Reading, eventually

from mainstem import Chats, Mainstem, ModelRun, Runs

from cluster import Cluster, free_address
from support import variables_with

UVICORN = "uvicorn --port {port} --log-level warning --factory"
COMMANDS = {
    # With --reload, sse-starlette finds the server only through its signal handler.
    "async": f"{UVICORN} idle:async_starlette --reload --reload-dir {{folder}}",
    "blocking": f"{UVICORN} idle:starlette",
    "django-asgi": f"{UVICORN} idle:django --lifespan off",
    "django-wsgi": "gunicorn idle:django(is_async=False) -b {address} --threads 4 --timeout 0 --graceful-timeout 3600",
    "hypercorn": "hypercorn idle:async_starlette() -b {address} --workers 0 --graceful-timeout 3600",
}
COMMANDS_WITH_RUNS = {
    "async": f"{UVICORN} moving:starlette",
    "blocking": f"{UVICORN} moving:with_blocking_model",
    "wsgi": "gunicorn moving:flask() -b {address} --threads 4 --timeout 0 --graceful-timeout 3600",
    "django-wsgi": "gunicorn moving:django() -b {address} --threads 4 --timeout 0 --graceful-timeout 3600",
    "django-asgi": f"{UVICORN} moving:django_with_asgi --lifespan off",
}


@asynccontextmanager
async def server(line: str, cluster: Cluster, name: str, tmp_path: Path) -> AsyncIterator[Any]:
    address = free_address()
    command = [word.format(address=address, port=address.split(":")[1], folder=tmp_path) for word in line.split()]
    variables = {"DS_URL": ",".join(cluster.urls), "DS_TOKEN": cluster.api_key, "CHAT": name, "NOTES": tmp_path}
    process = subprocess.Popen(  # noqa: ASYNC220
        [sys.executable, "-m", *command],
        cwd=Path(__file__).parent,
        env=variables_with(**variables, HOME=tmp_path),
        start_new_session=True,
    )

    async def responds() -> bool:
        assert process.poll() is None
        with suppress(aiohttp.ClientError):
            async with session.get("/?after="):
                return True
        return False

    options = {"connector": aiohttp.TCPConnector(force_close=True), "timeout": aiohttp.ClientTimeout()}
    try:
        async with aiohttp.ClientSession(f"http://{address}", **options) as session:
            await eventually(responds)
            yield process, session
    finally:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@pytest.mark.parametrize("kind", COMMANDS)
async def test_server_ends(cluster: Cluster, name: str, tmp_path: Path, kind: str) -> None:
    async with server(COMMANDS[kind], cluster, name, tmp_path) as (process, session):
        asked = await Reading(await session.post("/")).until(0)
        assert (await session.delete("/")).status == 204
        await asked.response.read()
        page = await (await session.get("/?after=")).json()
        poll = asyncio.ensure_future(session.get(f"/?after={page['position']}", headers={"Poll": "true"}))
        await eventually((tmp_path / "poll").exists)
        if ticks := await session.get("/ticks") if kind == "async" else None:
            await ticks.content.readuntil(b"<0>")

        process.terminate()
        await eventually(lambda: process.poll() is not None)
        assert (await poll).status == 204
        if ticks:
            ticks.close()


@pytest.mark.parametrize("kind", COMMANDS_WITH_RUNS)
async def test_server_hands_over(cluster: Cluster, client: Mainstem, name: str, tmp_path: Path, kind: str) -> None:
    async def model(run: ModelRun) -> AsyncIterator[str]:
        yield f"{run.attempt} {run.messages[-1]['parts'][-1]['output']}"

    chats, starts = Chats(client, lease_seconds=3600), []
    async with server(COMMANDS_WITH_RUNS[kind], cluster, name, tmp_path) as (process, session):
        asked = await session.post("/")
        await eventually((tmp_path / "tool").exists)
        tab = await session.get(f"/?answer={asked.headers['mainstem-answer']}")
        process.terminate()
        assert b"[DONE]" not in await tab.read()
        (tmp_path / "result").touch()
        assert b'"moved"' in await asked.read()
        await eventually(lambda: process.poll() is not None)

    async with Runs(chats, model, folder=f"{name}-runs/", deadline_seconds=7200, on_attempt=starts.append) as runs:
        await eventually(lambda: starts)
        await runs.idle()
    assert [(start.cause, start.interrupted) for start in starts] == [("handover", [])]
    assert (await chats.history(name)).messages[-1]["parts"][-1]["text"] == "2 receipt"
