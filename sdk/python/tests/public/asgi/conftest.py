import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

import aiohttp
import pytest
from environments import Environment, environments_of
from workers import Model, User, Worker, eventually

from mainstem import Mainstem
from mainstem.asgi import Resumable

import times
from cluster import Cluster
from support import files_of_tasks, has_no_live_reads


@pytest.fixture
def unlogged() -> None:
    """A model starts and its response ends without the log, for a test that holds back the store."""
    times.change(unlogged=0.1, end=0.1)


@pytest.fixture
def model() -> Model:
    return Model()


@pytest.fixture
def errors() -> Iterator[list[logging.LogRecord]]:
    """The logged errors of the middleware, uvicorn and asyncio. A test removes those that it expects."""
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
    """Starts a worker with its own client, and returns its URL. The test fails if it leaves a task or a socket."""
    workers: list[Worker] = []
    stores: list[Mainstem] = []

    def start(app: Any, *, is_wrapped: bool = True, where: Environment = environment, **options: Any) -> str:
        stores.append(options.pop("mainstem", None) or where.connect())
        options = {"paths": ["/chat"], "prefix": where.prefix, "lease_seconds": 3600, **options}
        workers.append(Worker(Resumable(app, mainstem=stores[-1], **options) if is_wrapped else app))
        return workers[-1].url

    yield start
    try:
        await eventually(lambda: not any(worker.server_state.tasks for worker in workers) and not files_of_tasks())
        await eventually(has_no_live_reads)
    finally:
        for worker in workers:
            worker.should_exit = worker.force_exit = True
        await asyncio.gather(*(worker.task for worker in workers), *(store.aclose() for store in stores))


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
