"""Real servers end while a tab polls, while the thread of a stopped model hangs, and during a tool."""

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

pytestmark = pytest.mark.tier("release")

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

GUNICORN = "gunicorn -b {address} --timeout 3600 --graceful-timeout 3600"
HYPERCORN = "hypercorn -b {address} --graceful-timeout 3600"
# Each server gets a signal, or else requests up to its limit.
OTHER_ENDS = {
    "uvicorn-limit": (f"{UVICORN} moving:with_own_handler --limit-max-requests 6", None),
    "uvicorn-without-lifespan": (COMMANDS_WITH_RUNS["django-asgi"], signal.SIGTERM),
    "gunicorn-asgi-limit": (f"{GUNICORN} moving:starlette() -k asgi --max-requests 6", None),
    "gunicorn-orphan": (f"{GUNICORN} moving:flask() --threads 4", signal.SIGKILL),
    "hypercorn-limit": (f"{HYPERCORN} moving:django_with_asgi() --max-requests 6", None),
    "hypercorn-workers": (f"{HYPERCORN} moving:starlette() --workers 2", signal.SIGTERM),
    "granian-wsgi": ("granian --port {port} --interface wsgi --factory moving:flask", signal.SIGTERM),
}
# The parent notes the time of the last sign of life, by which it decides to kill a worker.
HOOKS = """
import os, threading, time

def pre_fork(server, worker):
    def note():
        with open(os.environ["NOTES"] + "/signs", "a", buffering=1) as file:
            while not server.WORKERS or worker in server.WORKERS.values():
                print(worker.tmp.last_update(), file=file)
                time.sleep(0.05)
    threading.Thread(target=note, daemon=True).start()
"""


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


@pytest.mark.parametrize(
    "kind",
    [pytest.param(kind, marks=pytest.mark.tier("ci")) if kind == "async" else kind for kind in COMMANDS_WITH_RUNS],
)
async def test_server_hands_over(cluster: Cluster, client: Mainstem, name: str, tmp_path: Path, kind: str) -> None:
    async with server(COMMANDS_WITH_RUNS[kind], cluster, name, tmp_path) as (process, session):
        asked = await session.post("/")
        await eventually((tmp_path / "tool").exists)
        tab = await session.get(f"/?answer={asked.headers['mainstem-answer']}")
        process.terminate()
        assert b"[DONE]" not in await tab.read()
        (tmp_path / "result").touch()
        assert b'"moved"' in await asked.read()
        await eventually(lambda: process.poll() is not None)
    await continue_run(client, name)


@pytest.mark.parametrize("kind", OTHER_ENDS)
async def test_each_end_hands_over(cluster: Cluster, client: Mainstem, name: str, tmp_path: Path, kind: str) -> None:
    """The sender has left, so no request keeps the worker alive. The end of the tab shows the hand-over."""
    line, end = OTHER_ENDS[kind]
    async with server(line, cluster, name, tmp_path) as (process, session):
        asked = await session.post("/")
        await eventually((tmp_path / "tool").exists)
        asked.close()
        tab = await session.get(f"/?answer={asked.headers['mainstem-answer']}")
        reading = asyncio.ensure_future(tab.read())
        if end:
            process.send_signal(end)
        while not (end or reading.done()):
            request = asyncio.ensure_future(session.get("/?after="))
            await asyncio.wait([request, reading], return_when=asyncio.FIRST_COMPLETED)
            request.cancel()
            await asyncio.gather(request, asyncio.sleep(0.02), return_exceptions=True)
        assert b"[DONE]" not in await reading
        await asyncio.sleep(1)  # A worker that does not wait for its tool has ended by now.
        (tmp_path / "result").touch()
        await eventually(lambda: is_handed_over(client, name))
    await continue_run(client, name)


# uvicorn counts only complete responses.
@pytest.mark.parametrize(
    "worker",
    ["moving:starlette() -k uvicorn.workers.UvicornWorker --max-requests 2", "moving:flask() --max-requests 3"],
    ids=["uvicorn", "sync"],
)
async def test_ending_worker_of_gunicorn_shows_signs_of_life(
    cluster: Cluster, client: Mainstem, name: str, tmp_path: Path, worker: str
) -> None:
    (tmp_path / "hooks.py").write_text(HOOKS)
    line = f"{GUNICORN} {worker} -c {{folder}}/hooks.py"
    async with server(line, cluster, name, tmp_path) as (_, session):
        asked = await session.post("/")
        await eventually((tmp_path / "tool").exists)
        asked.close()
        await session.get("/?after=")
        await eventually(lambda: len(set((tmp_path / "signs").read_text().split())) > 15)
        (tmp_path / "result").touch()
        await eventually(lambda: is_handed_over(client, name))
    await continue_run(client, name)


async def is_handed_over(client: Mainstem, name: str) -> bool:
    return any([stream.closed async for stream in client.list(f"{name}-runs/")])


async def continue_run(client: Mainstem, name: str) -> None:
    async def model(run: ModelRun) -> AsyncIterator[str]:
        yield f"{run.attempt} {run.messages[-1]['parts'][-1]['output']}"

    chats, starts = Chats(client, lease_seconds=3600), []
    async with Runs(chats, model, folder=f"{name}-runs/", deadline_seconds=7200, on_attempt=starts.append) as runs:
        await eventually(lambda: starts)
        await runs.idle()
    assert [(start.cause, start.interrupted) for start in starts] == [("handover", [])]
    assert (await chats.history(name)).messages[-1]["parts"][-1]["text"] == "2 receipt"
