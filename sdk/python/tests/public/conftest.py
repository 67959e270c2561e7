"""All tests share one cluster. A test that kills nodes uses the fixture `fragile_cluster`."""

import asyncio
import gc
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any

import pytest

from mainstem import Mainstem

import times
from cluster import Cluster, shared_cluster
from support import Connect, Proxy, files_of_tasks, sockets, until

# Each full collection visits all objects of the frameworks.
gc.set_threshold(20_000)


@pytest.fixture(autouse=True)
def usual_times() -> None:
    """A test changes only the times that are its subject."""
    times.reset()


@pytest.fixture(scope="session")
def cluster() -> Cluster:
    return shared_cluster()


@pytest.fixture
def fragile_cluster(cluster: Cluster) -> Iterator[Cluster]:
    """The same cluster. Its killed nodes start again after the test."""
    yield cluster
    cluster.start()


@pytest.fixture
def end_of_runs(request: pytest.FixtureRequest) -> Callable[[], Awaitable[None]]:
    """Waits for the runs of a test that has passed, before their client is closed.

    A run outlives its request. A reader can see its end before the run has the response to its last write.
    """
    failures = request.session.testsfailed
    return lambda: until(lambda: request.session.testsfailed > failures or not times.has_runs())


@pytest.fixture
async def client(cluster: Cluster, end_of_runs: Callable[[], Awaitable[None]]) -> AsyncIterator[Mainstem]:
    """A new client with all rights. The test fails if a task of the package outlives the client."""
    async with Mainstem(cluster.urls, token=cluster.api_key) as client:
        yield client
        await end_of_runs()
    names = ("applications.py", "frameworks.py")
    assert not [file for file in files_of_tasks() if file.parent.name == "mainstem" or file.name in names]


@pytest.fixture
async def no_leaks(cluster: Cluster) -> AsyncIterator[None]:
    """Fails the test if it leaves a task or a socket, or if asyncio reports an error that nobody has received."""
    reports: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, report: reports.append(report))
    before = sockets()
    yield
    await until(lambda: len(asyncio.all_tasks()) == 1 and sockets() <= before)
    assert not reports


@pytest.fixture
async def connect(
    cluster: Cluster, no_leaks: None, end_of_runs: Callable[[], Awaitable[None]]
) -> AsyncIterator[Connect]:
    """Creates clients, by default for all nodes and with all rights. They are closed after the test."""
    clients: list[Mainstem] = []

    def connect(url: Any = None, **options: Any) -> Mainstem:
        clients.append(Mainstem(url or cluster.urls, **{"token": cluster.api_key, "retry_seconds": 120, **options}))
        return clients[-1]

    yield connect
    try:
        await end_of_runs()
    finally:
        for client in clients:
            await client.aclose()


@pytest.fixture
async def proxy(cluster: Cluster, no_leaks: None) -> AsyncIterator[Proxy]:
    async with Proxy(cluster.urls[0]) as proxy:
        yield proxy


@pytest.fixture
def name() -> str:
    """The name of a stream that no other test uses."""
    return f"tests/{uuid.uuid4().hex}"
