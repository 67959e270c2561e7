"""After a restore, the nodes show jobs as unfinished that have ended since the backup. No delivery may repeat them."""

import asyncio
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest
from jobs import reserve, write

from mainstem import Chats

from cluster import PROGRAM, VARIABLES, Node, free_address
from support import Connect, collect, values_of

pytestmark = pytest.mark.tier("release")


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[[str], str]]:
    """Starts a single node with a directory below tmp_path, and returns its URL."""
    nodes: list[Node] = []

    def start(name: str) -> str:
        address = free_address()
        ports = [f"--addr={address}", f"--peer-addr={free_address()}", f"--gossip-addr={free_address()}"]
        command = [PROGRAM, "serve", "--node-id=a", f"--data-dir={tmp_path / name}", *ports]
        nodes.append(Node("a", f"http://{address}", command, tmp_path / f"{name}.log"))
        nodes[-1].start()
        return nodes[-1].url

    yield start
    for node in nodes:
        node.kill()


async def backup(*args: str | Path) -> None:
    await asyncio.to_thread(subprocess.run, [PROGRAM, "backup", *args], env=VARIABLES, check=True)


async def test_a_job_that_was_reserved_in_the_backup_is_lost(
    start: Callable[[str], str], connect: Connect, tmp_path: Path, name: str
) -> None:
    calls = 0

    async def model(_: object) -> AsyncIterator[str]:
        nonlocal calls
        calls += 1
        yield "paid"

    url = start("old")
    old = Chats(connect(url, token=None))
    id = await reserve(old, name, "q1")
    await backup("create", tmp_path / "backups", "--url", url)
    assert await write(old, name, id, model) == "finished"

    await backup("restore", tmp_path / "backups", "--data-dir", tmp_path / "new", "--node-id", "a")
    new = Chats(connect(start("new"), token=None))
    assert (await write(new, name, id, model), calls) == ("lost", 1)
    assert await write(new, name, await reserve(new, name, "q2"), lambda _: values_of("a")) == "finished"
    history = await new.history(name)
    assert [part["text"] for one in history.messages for part in one["parts"]] == ["q1", "q2", "a"]
    assert list(history.outcomes.values()) == ["lost"]


async def test_ids_stay_and_a_persistent_feed_continues_with_the_new_messages(
    start: Callable[[str], str], connect: Connect, tmp_path: Path, name: str
) -> None:
    url = start("old")
    old = connect(url, token=None)
    await old.append(name, "kept", id="kept", create=True)
    await backup("create", tmp_path / "backups", "--url", url)
    await old.append(name, "lost")
    offset = (await old.info(name)).offset

    await backup("restore", tmp_path / "backups", "--data-dir", tmp_path / "new", "--node-id", "a")
    new = connect(start("new"), token=None)
    assert await collect(new.messages(name, offset=offset, live=False, persistent=True)) == []
    assert [await new.append(name, id, id=id) for id in ("kept", "new", "newer")] == [None, 1, 2]
    assert await collect(new.messages(name, offset=offset, live=False, persistent=True)) == ["new", "newer"]
