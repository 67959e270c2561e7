"""Each orderly end of a real Celery worker hands its run over. test/apps has the crashes and the outages."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from test_answer import saying
from test_runs import DONE, Site, site
from workers import eventually

from cluster import Cluster, free_address
from support import variables_with

__all__ = ["site"]
pytestmark = [
    pytest.mark.tier("release"),
    pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server; run make test-tools"),
]


class Worker:
    def __init__(self, site: Site, cluster: Cluster, folder: Path) -> None:
        self.site, self.cluster, self.folder = site, cluster, folder
        self.processes: list[subprocess.Popen[bytes]] = []
        self.host, self.port = free_address().split(":")
        self.broker = f"redis://{self.host}:{self.port}"

    async def start_tool(self, option: str, start_method: str = "fork") -> int:
        """Returns the process of the tool. The first task is lost, so the worker has to send its own."""
        self.site.ask(self.site.server(job=lambda _: None))
        variables = {"DS_URL": ",".join(self.cluster.urls), "DS_TOKEN": self.cluster.api_key}
        variables |= {"CELERY_BROKER_URL": self.broker, "FOLDER": self.site.folder, "START_METHOD": start_method}
        self.start(["redis-server", "--bind", self.host, "--port", self.port, "--save", ""], None)
        command = f"-m celery -A celery_worker worker -c 1 --without-mingle --without-gossip {option}".split()
        self.main = self.start([sys.executable, *command], variables_with(Path(__file__).parent, **variables))
        await eventually(lambda: list(self.folder.glob("tool.*")))
        return int(next(self.folder.glob("tool.*")).suffix[1:])

    async def release_tool(self) -> None:
        await asyncio.sleep(0.3)  # A worker that does not wait for its tool exits now.
        (self.folder / "release").touch()

    async def check_answer(self) -> None:
        assert await self.site.settled() == (["q", f"{DONE} end"], [])
        assert (self.folder / "charged.1").exists()

    def start(self, command: list[str], env: dict[str, str] | None) -> subprocess.Popen[bytes]:
        self.processes.append(subprocess.Popen(command, cwd=self.folder, env=env, start_new_session=True))
        return self.processes[-1]


@pytest.fixture
def worker(site: Site, cluster: Cluster, tmp_path: Path) -> Iterator[Worker]:
    yield (worker := Worker(site, cluster, tmp_path))
    for process in worker.processes:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@pytest.mark.parametrize(
    "case", ["prefork main", "prefork all", "prefork control", "threads main", "solo main", "gevent main", "spawn all"]
)
async def test_end_of_a_worker(site: Site, worker: Worker, case: str, capfd: pytest.CaptureFixture[str]) -> None:
    pool, target = case.split()
    await (worker.start_tool("", "spawn") if pool == "spawn" else worker.start_tool(f"--pool={pool}"))
    if target == "control":
        worker.start([sys.executable, "-m", "celery", "--broker", worker.broker, "control", "shutdown"], None)
    else:
        (os.killpg if target == "all" else os.kill)(worker.main.pid, signal.SIGTERM)
    await worker.release_tool()
    await eventually(lambda: worker.main.poll() is not None)
    await site.server(saying("end")).start()
    await worker.check_answer()
    assert [(start.cause, start.interrupted) for start in site.starts] == [("handover", [])]
    assert ("Send SIGTERM to all" in capfd.readouterr().err) == (pool == "spawn")


async def test_soft_time_limit_hands_over_to_the_next_child(worker: Worker) -> None:
    child = await worker.start_tool("--max-tasks-per-child=1")
    os.kill(child, signal.SIGUSR1)  # Celery sends this signal at the limit.
    await worker.release_tool()
    await worker.check_answer()
