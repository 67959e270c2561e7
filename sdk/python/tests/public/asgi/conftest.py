import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

import aiohttp
import pytest
from environments import Environment, environments_of
from workers import Model, User, Worker, eventually

from cluster import Cluster
from support import files_of_tasks, has_no_live_reads


@pytest.fixture
def model() -> Model:
    return Model()


@pytest.fixture
def errors() -> Iterator[list[logging.LogRecord]]:
    """The logged errors of the package, uvicorn and asyncio. A test removes those that it expects."""
    records: list[logging.LogRecord] = []
    handler = logging.Handler(logging.ERROR)
    handler.emit = records.append
    logging.root.addHandler(handler)
    yield records
    logging.root.removeHandler(handler)
    assert not records


@pytest.fixture
async def environments(cluster: Cluster, no_leaks: None) -> AsyncIterator[dict[str, Environment]]:
    async with environments_of(cluster) as environments:
        yield environments


@pytest.fixture
def environment(environments: dict[str, Environment], request: pytest.FixtureRequest) -> Environment:
    """The plain environment, unless the test has the mark `everywhere`."""
    return environments[getattr(request, "param", "plain")]


@pytest.fixture
async def start(environment: Environment, errors: object) -> AsyncIterator[Callable[..., str]]:
    """Starts a worker, and returns its URL. The test fails if it leaves a task or a socket."""
    workers: list[Worker] = []

    def start(app: Any) -> str:
        workers.append(Worker(app))
        return workers[-1].url

    yield start
    try:
        await eventually(lambda: not any(worker.server_state.tasks for worker in workers) and not files_of_tasks())
        await eventually(has_no_live_reads)
    finally:
        for worker in workers:
            worker.should_exit = worker.force_exit = True
        await asyncio.gather(*(worker.task for worker in workers))


@pytest.fixture
async def user(start: object) -> AsyncIterator[User]:
    """The user leaves before the workers end."""
    timeout, cookies = aiohttp.ClientTimeout(), aiohttp.CookieJar(unsafe=True)
    # After an exception, uvicorn closes the connection of a complete response. Another request must not be using it.
    connector = aiohttp.TCPConnector(force_close=True)
    async with aiohttp.ClientSession(connector=connector, timeout=timeout, cookie_jar=cookies) as session:
        yield (user := User(session))
        # The garbage collector would report the connection of a broken or unread response.
        for response in user.responses:
            response.close()
