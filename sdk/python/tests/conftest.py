"""All tests share one cluster. A test that kills nodes uses the fixture `fragile_cluster`."""

import asyncio
import tempfile
import uuid
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from mainstem import Mainstem

from cluster import Cluster


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="mainstem-python-") as directory:
        cluster = Cluster(Path(directory))
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.kill()


@pytest.fixture
def fragile_cluster(cluster: Cluster) -> Iterator[Cluster]:
    """The same cluster. Its killed nodes start again after the test."""
    yield cluster
    cluster.start()


@pytest.fixture
async def client(cluster: Cluster) -> AsyncIterator[Mainstem]:
    """A new client with all rights. The test fails if a task of the package outlives the client."""
    async with Mainstem(cluster.urls, token=cluster.api_key) as client:
        yield client
    files = [task.get_coro().cr_code.co_filename for task in asyncio.all_tasks() if hasattr(task.get_coro(), "cr_code")]
    assert not [file for file in files if Path(file).parent.name == "mainstem"]


@pytest.fixture
def name() -> str:
    """The name of a stream that no other test uses."""
    return f"tests/{uuid.uuid4().hex}"
