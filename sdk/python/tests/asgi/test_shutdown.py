"""Real servers get SIGTERM while a page polls, and while the thread of a stopped model hangs."""

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
from workers import Reading, eventually

from cluster import Cluster, free_address

UVICORN = "uvicorn --port {port} --log-level warning --factory"
COMMANDS = {
    # With --reload, sse-starlette finds the server only through its signal handler.
    "async": f"{UVICORN} idle:async_starlette --reload --reload-dir {{folder}}",
    "blocking": f"{UVICORN} idle:starlette",
    "django-asgi": f"{UVICORN} idle:django --lifespan off",
    "django-wsgi": "gunicorn idle:django(is_async=False) -b {address} --threads 4 --timeout 0 --graceful-timeout 3600",
    "hypercorn": "hypercorn idle:async_starlette() -b {address} --workers 0 --graceful-timeout 3600",
}


@pytest.mark.parametrize("kind", COMMANDS)
async def test_server_ends(cluster: Cluster, name: str, tmp_path: Path, kind: str) -> None:
    address = free_address()
    command = [
        word.format(address=address, port=address.split(":")[1], folder=tmp_path) for word in COMMANDS[kind].split()
    ]
    variables = {"STREAMS_URL": " ".join(cluster.urls), "STREAMS_KEY": cluster.api_key, "CHAT": name, "NOTES": tmp_path}
    process = subprocess.Popen(  # noqa: ASYNC220
        [sys.executable, "-m", *command],
        cwd=Path(__file__).parent,
        env={**os.environ, **variables, "HOME": tmp_path},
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
            asked = await Reading(await session.post("/")).until(0)
            assert (await session.delete("/")).status == 204
            await asked.response.read()
            page = await (await session.get("/?after=")).json()
            poll = asyncio.ensure_future(session.get(f"/?after={page['position']}"))
            await eventually((tmp_path / "poll").exists)
            if ticks := await session.get("/ticks") if kind == "async" else None:
                await ticks.content.readuntil(b"<0>")

            process.terminate()
            await eventually(lambda: process.poll() is not None)
            assert (await poll).status == 204
            if ticks:
                ticks.close()
    finally:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
