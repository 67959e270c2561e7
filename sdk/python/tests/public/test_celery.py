"""Runs examples/django with gunicorn, uvicorn and Celery."""

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from kombu import Connection

from cluster import ROOT, Cluster, free_address
from support import until, variables_with

pytestmark = pytest.mark.tier("release")

EXAMPLE = ROOT / "examples" / "django"
Start = Callable[..., subprocess.Popen[bytes]]


@pytest.fixture
def start(cluster: Cluster, tmp_path: Path) -> Iterator[Start]:
    """Starts Python with arguments. The test ends it with all its children."""
    processes: list[subprocess.Popen[bytes]] = []
    (tmp_path / "broker").mkdir()

    def start(*arguments: object, **variables: str) -> subprocess.Popen[bytes]:
        variables |= {"DS_URL": ",".join(cluster.urls), "DS_TOKEN": cluster.api_key, "SECRET_KEY": "test"}
        variables |= {
            "BROKER_DIR": str(tmp_path / "broker"),
            "HOME": str(tmp_path),
            "CELERY_CONFIG_MODULE": "directory_config",
        }
        command, folder = [sys.executable, *map(str, arguments)], Path(__file__).parent
        environment = variables_with(EXAMPLE, **variables)
        processes.append(subprocess.Popen(command, cwd=folder, env=environment, start_new_session=True))
        return processes[-1]

    yield start
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@dataclass
class Page:
    """Shows the answer of a job, and notes its attempts and its end."""

    chat: str
    answer_id: str
    count: int = 0
    values: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def url(self) -> str:
        return f"/api/chat/{self.chat}/stream?answer={self.answer_id}&from={self.count}"

    def take(self, record: Any) -> None:
        self.count += 1
        if record.get("mainstem") == "attempt" and self.values:
            self.values.clear()
            self.notes.append("reset")
        elif record.get("type") == "text-delta":
            self.values.append(record["delta"])
        elif record.get("type") in ("finish", "abort", "error"):
            self.notes.append(record["type"])


class Browser:
    def __init__(self, session: aiohttp.ClientSession) -> None:
        self.session = session

    async def get(self, path: str) -> Any:
        async with self.session.get(path, raise_for_status=True) as response:
            return await response.json(content_type=None)

    def post(self, chat: str, question: object) -> Any:
        body = {"id": chat, "messages": [{"role": "user", "content": str(question)}]}
        return self.session.post("/api/chat", json=body, raise_for_status=True)

    async def ask(self, question: object) -> Page:
        """Asks in a new chat, and leaves the response."""
        async with self.post(chat := uuid.uuid4().hex, question) as response:
            return Page(chat, response.headers["Mainstem-Answer"])

    async def stop(self, page: Page) -> bool:
        async with self.session.delete(page.url, raise_for_status=True) as response:
            return response.headers["Answer-Stopped"] == "true"

    async def history(self, page: Page) -> list[str]:
        messages = (await self.get(f"/api/chat/{page.chat}/stream?after="))["messages"]
        return [part["text"] for message in messages for part in message["parts"]]

    async def read(self, page: Page, until: str | None = None) -> Page:
        """Continues a page with a new connection."""
        async with self.session.get(page.url, raise_for_status=True) as response:
            while until not in page.values and (line := await response.content.readline()):
                if line.startswith(b"data: {"):
                    page.take(json.loads(line[6:]))
        return page

    async def check_connections(self, folder: Path) -> None:
        """A user message, a reader and a poll wait for a job. Their headers arrive, and they keep no connection."""
        async with self.post(chat := uuid.uuid4().hex, folder) as asked:
            page = Page(chat, asked.headers["Mainstem-Answer"])
            position = (await self.get(f"/api/chat/{chat}/stream?after="))["position"]
            async with self.session.get(page.url, raise_for_status=True):
                used = (await self.get("/connections"))["used"]
                polling = asyncio.create_task(self.get(f"/api/chat/{chat}/stream?after={position}"))
                while await self.get("/connections") != {"used": used + 1, "open": 0}:  # noqa: ASYNC110
                    await asyncio.sleep(0.02)
                assert await self.stop(page)
                # Without a worker, a stop changes only the stream of the answer, and so ends no poll.
                async with self.session.patch(f"/api/chat?id={chat}", json={"title": "Trip"}, raise_for_status=True):
                    await polling
            assert b'"abort"' in await asked.read()


@asynccontextmanager
async def browser_for(address: str) -> AsyncIterator[Browser]:
    options = {"cookie_jar": aiohttp.CookieJar(unsafe=True), "connector": aiohttp.TCPConnector(force_close=True)}
    async with aiohttp.ClientSession(f"http://{address}", timeout=aiohttp.ClientTimeout(), **options) as session:
        deadline = time.monotonic() + 120
        while "X-CSRFToken" not in session.headers:
            assert time.monotonic() < deadline, "The application has not started."
            await asyncio.sleep(0.1)
            with suppress(aiohttp.ClientError):
                async with session.get("/") as response:
                    session.headers["X-CSRFToken"] = response.cookies["csrftoken"].value
        yield Browser(session)


def order(folder: Path, attempt: int, text: str) -> None:
    (folder / "order").write_text(text)
    (folder / "order").rename(folder / str(attempt))


# Four programs have to start.
@pytest.mark.timeout(600)
async def test_the_tab_ends_with_the_last_attempt(start: Start, fragile_cluster: Cluster, tmp_path: Path) -> None:
    addresses = {kind: free_address() for kind in ("gthread", "gevent", "asgi")}
    for kind in "gthread", "gevent":
        start("-m", "gunicorn", "faulty:application", "-b", addresses[kind], "-k", kind, "--threads=32", "--timeout=0")
    start("-m", "uvicorn", "faulty:asgi", "--port", addresses["asgi"].split(":")[1], "--log-level=warning")
    leader = await asyncio.to_thread(fragile_cluster.leader)

    async def run(browser: Browser, fault: str, folder: Path) -> None:
        folder.mkdir()  # noqa: ASYNC240
        # One tab stays connected, and the other one reconnects after the fault.
        live = await browser.ask(folder)
        reading = asyncio.create_task(browser.read(live))
        offline = await browser.read(Page(live.chat, live.answer_id), until="0.2")
        await until(lambda: len(live.values) == 3)
        order(folder, 1, "end")
        if fault == "redelivery":
            await browser.get("/again")
        order(folder, 0, {"killed child": "die", "retry": "fail", "stop": "run on"}.get(fault, "end"))
        if fault == "stop":
            assert await browser.stop(live)
        elif fault == "killed leader":
            leader.kill()
        await reading
        last = 1 if fault in ("killed child", "retry") else 0
        for page in live, await browser.read(offline):
            assert page.values == [f"{last}.{i}" for i in range(len(live.values) if fault == "stop" else 30)], fault
            assert page.notes == ["reset"] * last + ["abort" if fault == "stop" else "finish"], fault
        assert await browser.history(live) == [str(folder), "".join(live.values)], fault
        await until(lambda: fault == "killed child" or (folder / "0.ended").exists())
        assert len(list(folder.glob("*.began"))) == last + 1, fault  # noqa: ASYNC240

    async with AsyncExitStack() as stack:
        browsers = [await stack.enter_async_context(browser_for(address)) for address in addresses.values()]
        # No worker runs yet.
        for browser in browsers:
            await browser.check_connections(tmp_path)
        queued = await browsers[0].ask(tmp_path)
        assert [await browser.stop(queued) for browser in reversed(browsers)] == [False, False, True]
        assert (await browsers[0].read(queued)).notes == ["abort"]

        start("-m", "celery", "-A", "faulty.celery", "worker", "-c", 4, "--without-mingle", "--without-gossip")
        for faults in ["killed child", "retry", "redelivery", "stop"], ["killed leader"]:
            cases = [(browser, fault) for fault in faults for browser in browsers[: 3 if fault == "retry" else 2]]
            await asyncio.gather(*(run(*case, tmp_path / f"{case[1]} {i}") for i, case in enumerate(cases)))
    assert not (tmp_path / "0.began").exists()


def test_a_worker_sees_only_whole_tasks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(EXAMPLE)
    folders = dict.fromkeys(["data_folder_in", "data_folder_out", "control_folder"], str(tmp_path))
    view, worker = (Connection(transport="broker:Transport", transport_options=folders).channel() for _ in range(2))
    received = []

    def poll(*_: object) -> None:
        if message := worker.basic_get("tasks", no_ack=True):
            received.append(message.payload)

    sys.setprofile(poll)  # The worker polls at each call and return of the view.
    try:
        view.Producer().publish("task", "tasks")
    finally:
        sys.setprofile(None)
    assert received == ["task"]


async def test_the_example_starts_and_ends_with_one_command(start: Start, capfd: pytest.CaptureFixture[str]) -> None:
    address = free_address()
    process = start(EXAMPLE / "run.py", PORT=address.split(":")[1])
    async with browser_for(address) as browser:
        page = await browser.read(await browser.ask("Count to 3"))
        assert (page.values, await browser.history(page)) == (["1 ", "2 ", "3 "], ["Count to 3", "1 2 3 "])
        for body in b"", b"[]", b"{}", b'{"id": null}', b'{"id": "c"}':
            async with browser.session.post("/api/chat", data=body) as response:
                assert response.status == 400, body
        async with browser.post("long", "Count to 9999") as response:
            await response.content.readuntil(b"\n\n")
            process.terminate()
            await until(lambda: process.poll() is not None)
    assert process.returncode == 0
    assert "was sent SIGKILL" not in capfd.readouterr().err
