"""The mistakes that only Python permits. test/apps has the tests of consumers that all languages share."""

import asyncio
import threading

import pytest

from mainstem import InvalidRequestError, Mainstem, MessageInfo, blocking

from cluster import Cluster


def test_a_blocking_handler_that_returns_a_coroutine_has_failed(cluster: Cluster, name: str) -> None:
    stop, errors = threading.Event(), []

    async def work() -> None:
        raise AssertionError("Nothing awaits this.")

    def handler(message: object, info: MessageInfo) -> object:
        if message == "second":
            stop.set()
        return work()

    def on_error(error: BaseException, info: MessageInfo) -> None:
        errors.append((type(error), info.index))
        stop.set()

    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        client.append_all(f"{name}/a", ["first", "second"], create=True)
        client.consume(name.replace("/", "-"), f"{name}/*", handler, on_error=on_error, stop=stop)
    assert set(errors) == {(InvalidRequestError, 0)}


def test_blocking_refuses_the_other_kind_of_event(cluster: Cluster) -> None:
    with blocking.Mainstem(cluster.urls) as client, pytest.raises(InvalidRequestError, match=r"threading\.Event"):
        client.consume("never", "never/*", print, stop=asyncio.Event())


async def test_refuses_wrong_arguments(client: Mainstem) -> None:
    stop = threading.Event()
    stop.set()
    with pytest.raises(InvalidRequestError, match=r"asyncio\.Event"):
        await client.consume("never", "never/*", print, stop=stop)
    with pytest.raises(InvalidRequestError, match="lease_seconds"):
        await client.consume("never", "never/*", print, lease_seconds="30")
