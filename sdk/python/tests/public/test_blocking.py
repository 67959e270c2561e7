import asyncio
import gc
import inspect
import itertools
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import mainstem
from mainstem import ClosedError, InvalidRequestError, NotFoundError, UnavailableError, blocking

from cluster import Cluster
from support import LEASE, WILL, Proxy, sockets, until


@pytest.fixture
def client(cluster: Cluster) -> Iterator[blocking.Mainstem]:
    before = sockets()
    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        yield client
    assert not threads() and sockets() <= before


def threads() -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if thread.name == "mainstem"]


@pytest.mark.parametrize("kind", ["Mainstem", "Writer"])
def test_has_the_methods_and_arguments_of_the_async_client(kind: str) -> None:
    def methods(cls: type) -> dict[str, list[tuple[str, object]]]:
        return {
            name.replace("aclose", "close"): [(p.name, p.default) for p in inspect.signature(value).parameters.values()]
            for name, value in inspect.getmembers(cls, inspect.isfunction)
            if name[0] != "_" or (kind, name) == ("Mainstem", "__init__")
        }

    assert methods(getattr(blocking, kind)) == methods(getattr(mainstem, kind))


def test_writes_reads_and_deletes(client: blocking.Mainstem, name: str) -> None:
    assert client.append_all(f"{name}/a", (threading.get_ident() for _ in "a"), create=True) == 0
    with client.writer(f"{name}/a", **LEASE) as writer:
        message = {"text": "a"}
        stored = writer.write(message, checkpoint="a")
        message["text"] = "changed"
        with pytest.raises(InvalidRequestError, match="Decode"):
            writer.write(b"b")
        assert stored.result() == 1
    assert list(client.messages(f"{name}/a")) == [threading.get_ident(), {"text": "a"}]
    assert client.page(f"{name}/a", limit=1).index == 1
    assert list(client.list(name)) == next(client.follow(name)).streams
    assert client.delete_prefix(f"{name}/", block_seconds=600).deleted == 1
    assert client.unblock_prefix(f"{name}/")
    with pytest.raises(NotFoundError):
        list(client.messages(f"{name}/a"))


def test_pipe_runs_the_source_in_the_calling_thread(client: blocking.Mainstem, name: str) -> None:
    with client.writer(name, **LEASE) as writer:
        assert writer.pipe([i, threading.get_ident()] for i in range(200)) == "complete"
    assert list(client.messages(name)) == [[i, threading.get_ident()] for i in range(200)]


def test_a_stop_ends_the_source(client: blocking.Mainstem, name: str) -> None:
    def model() -> Iterator[int]:
        client.stop(name, "stopped")
        # The heartbeats continue while this thread blocks.
        assert writer.aborted.wait(90)
        yield from itertools.count()

    with client.writer(name, **LEASE) as writer:
        source = model()
        assert writer.pipe(source) == "stopped"
    assert isinstance(writer.error, ClosedError) and inspect.getgeneratorstate(source) == "GEN_CLOSED"
    assert list(client.messages(name)) == ["stopped"]


@pytest.mark.parametrize("error", [ValueError, KeyboardInterrupt])
def test_an_exception_appends_the_will(client: blocking.Mainstem, name: str, error: type[BaseException]) -> None:
    def model() -> Iterator[str]:
        yield "a"
        raise error

    with pytest.raises(error):
        client.writer(f"{name}/1", **LEASE).pipe(model())
    with pytest.raises(error), client.writer(f"{name}/2", **LEASE) as writer:
        for token in model():
            writer.write(token)
    assert [list(client.messages(f"{name}/{i}")) for i in "12"] == [["a", WILL]] * 2


def test_pipe_does_not_take_one_message_apart(client: blocking.Mainstem, name: str) -> None:
    with pytest.raises(InvalidRequestError, match="source is one message"):
        client.writer(name, **LEASE).pipe("text")
    assert list(client.messages(name)) == [WILL]


def test_a_token_function_cannot_end_the_thread_of_the_client(cluster: Cluster) -> None:
    client = blocking.Mainstem(cluster.urls, token=sys.exit, retry_seconds=0)
    with client, pytest.raises(UnavailableError, match="token function has failed"):
        client.info("a")


def test_threads_share_a_client_and_its_close_ends_their_reads(client: blocking.Mainstem, name: str) -> None:
    with ThreadPoolExecutor(8) as pool:
        numbers = list(pool.map(lambda i: client.append(name, i, create=True), range(24)))
        reading = client.messages(name)
        messages = list(itertools.islice(reading, 24))
        assert [messages[number] for number in numbers] == list(range(24))
        waiting = pool.submit(next, reading)
        client.close()
        assert isinstance(waiting.exception(), UnavailableError)
    assert client.info(name).next_index == 24


async def test_a_break_and_a_forgotten_client_leave_nothing(cluster: Cluster, proxy: Proxy, name: str) -> None:
    def read() -> blocking.Mainstem:
        client = blocking.Mainstem(proxy.url, token=cluster.api_key)
        for _ in client.follow(name):
            break
        return client

    clients = [await asyncio.to_thread(read)]
    await until(lambda: not proxy.open)
    assert threads()
    clients.clear()
    await until(lambda: (gc.collect(), not threads())[1])


def test_a_client_works_in_a_notebook_and_in_several_event_loops(
    client: blocking.Mainstem, cluster: Cluster, name: str
) -> None:
    async def cell() -> int | None:
        return client.append(name, "a", create=True)

    assert asyncio.run(cell()) == 0
    shared = mainstem.Mainstem(cluster.urls, token=cluster.api_key)
    assert [asyncio.run(shared.append(name, i)) for i in range(3)] == [1, 2, 3]


def test_a_client_survives_a_fork_and_the_exit(client: blocking.Mainstem, cluster: Cluster, name: str) -> None:
    program = f"""
import gc, os, sys, threading
from mainstem import InvalidRequestError, blocking
client = blocking.Mainstem({cluster.urls}, token=lambda: "{cluster.api_key}")
writer = client.writer("{name}", lease_seconds=200)
reading = client.messages("{name}")
client.append("{name}", "parent")
assert next(reading) == "parent"
if os.fork() == 0:
    client.append("{name}", "child")
    for use in lambda: writer.write("foreign"), lambda: next(reading):
        try:
            use()
        except InvalidRequestError:
            continue
        sys.exit("The child has used the writer or the read of its parent.")
    del reading, writer
    gc.collect()
    sys.exit(0)
assert os.wait()[1] == 0
writer.write("again")
assert [next(reading), next(reading)] == ["child", "again"]

def outlive_the_main_thread():
    threading.main_thread().join()
    client.close()
    client.append("{name}", "late")

threading.Thread(target=outlive_the_main_thread).start()
"""
    command = [sys.executable, "-W", "error::ResourceWarning", "-W", "ignore::DeprecationWarning", "-c", program]
    result = subprocess.run(command, capture_output=True, text=True, timeout=200)
    assert (result.returncode, result.stderr) == (0, ""), result.stderr
    assert list(client.messages(name, live=False)) == ["parent", "child", "again", "late"]


def test_workers_that_inherit_an_event_loop_lose_no_append(
    client: blocking.Mainstem, cluster: Cluster, name: str
) -> None:
    program = f"""
import asyncio, os
from mainstem import Mainstem
client, loop = Mainstem({cluster.urls}, token="{cluster.api_key}"), asyncio.new_event_loop()
loop.run_until_complete(client.append("{name}", "parent", create=True))
for worker in range(3):
    if os.fork() == 0:
        loop.run_until_complete(client.append("{name}", worker))
        os._exit(0)
    assert os.wait()[1] == 0
loop.run_until_complete(client.append("{name}", "again"))
loop.run_until_complete(client.aclose())
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=200)
    assert list(client.messages(name, live=False)) == ["parent", 0, 1, 2, "again"]


def test_a_read_ends_after_its_timeout(client: blocking.Mainstem, name: str) -> None:
    client.append(name, "a", create=True)
    offset = next(client.read(name, timeout_seconds=90)).offset
    for reading in client.messages(name, offset=offset, timeout_seconds=0.1), client.follow(name, timeout_seconds=0.1):
        with pytest.raises(TimeoutError, match="raise timeout_seconds"):
            list(reading)
    client.stop(name, "b")
    assert list(client.messages(name, timeout_seconds=90)) == ["a", "b"]
    with pytest.raises(InvalidRequestError, match="timeout_seconds is 0"):
        next(client.read(name, timeout_seconds=0))


@pytest.mark.parametrize("first_line", ["", "import mainstem.blocking"])
def test_gevent_sees_no_event_loop(cluster: Cluster, name: str, first_line: str) -> None:
    program = f"""
{first_line}
from gevent import monkey; monkey.patch_all()
import asyncio, gevent, os, sys
from mainstem import blocking
thread = monkey.get_original("_thread", "get_ident")
main = thread()

def token():
    assert thread() == main and not asyncio._get_running_loop()
    return "{cluster.api_key}"

def answer(client, name):
    with client.writer(name, lease_seconds=200) as writer:
        reading = gevent.spawn(lambda: list(client.messages(name)))
        assert [writer.write(i).result() for i in range(3)] == [0, 1, 2]
        assert not asyncio._get_running_loop()
        client.stop(name)
        writer.aborted.wait()
        assert (writer.pipe([3]), reading.get()) == ("stopped", [0, 1, 2])

urls = {[url.replace("127.0.0.1", "localhost") for url in cluster.urls]}
clients = [blocking.Mainstem(urls, token=token, retry_seconds=120) for _ in "ab"]
gevent.joinall([gevent.spawn(answer, clients[i % 2], f"{name}/{{i}}") for i in range(8)], raise_error=True)
clients[1].close()
if os.fork() == 0:
    answer(clients[0], "{name}/child")
    sys.exit(0)
assert os.wait()[1] == 0
answer(clients[0], "{name}/parent")
"""
    command = [sys.executable, "-W", "ignore", "-X", "faulthandler", "-c", program]
    result = subprocess.run(command, capture_output=True, text=True, timeout=200)
    assert (result.returncode, result.stderr) == (0, ""), result.stderr
