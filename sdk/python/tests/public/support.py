"""A proxy that causes faults, and small helpers."""

import asyncio
import os
import re
import stat
import time
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp
from aiohttp import web
from yarl import URL

import mainstem
from mainstem import Mainstem

import times
from cluster import shared_cluster

Connect = Callable[..., Mainstem]

WILL = {"error": "unvollständig 💥"}
# The options of a writer whose lease outlasts each stall of a busy machine.
LEASE: dict[str, Any] = {"will": WILL, "lease_seconds": 200}


class Proxy:
    """Forwards requests to a node. A test replaces `handle` to cause faults."""

    def __init__(self, target: str) -> None:
        self.handle: Callable[[web.BaseRequest], Awaitable[web.StreamResponse]] = self.forward
        self.requests: list[web.BaseRequest] = []
        self.open: set[asyncio.Task[Any] | None] = set()
        """The tasks of the requests whose response has not ended."""
        self.target = target

    async def __aenter__(self) -> "Proxy":
        self._session = aiohttp.ClientSession(auto_decompress=False, connector=aiohttp.TCPConnector(limit=0))
        self._runner = web.ServerRunner(web.Server(self._serve, handler_cancellation=True), shutdown_timeout=0.01)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        self.url = f"http://127.0.0.1:{self._runner.addresses[0][1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._runner.cleanup()
        await self._session.close()

    def appends(self) -> list[web.BaseRequest]:
        return [request for request in self.requests if request.method == "POST" and request.content_length]

    def heartbeats(self) -> list[web.BaseRequest]:
        return [request for request in self.requests if request.method == "POST" and "Stream-Lease" in request.headers]

    async def send(self, request: web.BaseRequest) -> aiohttp.ClientResponse:
        url, body = URL(self.target + request.raw_path, encoded=True), await request.read() or None
        return await self._session.request(
            request.method,
            url,
            headers=request.headers,
            data=body,
            allow_redirects=False,
            skip_auto_headers=["Content-Type"],
        )

    async def forward(self, request: web.BaseRequest, bytes_max: int = 1 << 40) -> web.StreamResponse:
        """Forwards a request, and breaks the connection after `bytes_max` bytes of the response's body."""
        async with await self.send(request) as source:
            response = web.StreamResponse(status=source.status, headers=source.headers)
            with suppress(ConnectionError):
                await response.prepare(request)
                async for chunk in source.content.iter_any():
                    await response.write(chunk[:bytes_max])
                    bytes_max -= len(chunk)
                    if bytes_max < 0:
                        return await self.drop(request)
            return response

    async def drop(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.transport:
            request.transport.close()
        return await self.hang(request)

    async def hang(self, _: web.BaseRequest) -> web.StreamResponse:
        return await asyncio.Future()

    def lose_responses(self, meanwhile: Callable[[], Awaitable[object]] | None = None) -> None:
        """Loses the first response to each write, after the node has processed the request."""
        seen = set()

        async def handle(request: web.BaseRequest) -> web.StreamResponse:
            key = (request.method, request.raw_path, request.raw_headers)
            if request.method == "GET" or key in seen:
                return await self.forward(request)
            seen.add(key)
            async with await self.send(request):
                if meanwhile:
                    await meanwhile()
            return await self.drop(request)

        self.handle = handle

    def hold(self) -> asyncio.Event:
        """Lets requests wait until the event is set."""
        gate = asyncio.Event()

        async def handle(request: web.BaseRequest) -> web.StreamResponse:
            await gate.wait()
            return await self.forward(request)

        self.handle = handle
        return gate

    def respond(self, status: int, text: str = "", **headers: str) -> None:
        async def handle(_: web.BaseRequest) -> web.StreamResponse:
            return web.Response(status=status, text=text, headers=headers)

        self.handle = handle

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        self.requests.append(request)
        self.open.add(asyncio.current_task())
        try:
            return await self.handle(request)
        finally:
            self.open.remove(asyncio.current_task())


class Model:
    """Returns its values, and then raises `error` or stays silent."""

    def __init__(self, *values: object, error: Exception | None = None) -> None:
        self.is_waiting = self.has_ended = False
        self._values, self._error = values, error

    async def __aiter__(self) -> AsyncIterator[object]:
        try:
            for value in self._values:
                yield value
            if self._error:
                raise self._error
            self.is_waiting = True
            await asyncio.Future()
        finally:
            self.has_ended = True


async def until(check: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not check():
        assert time.monotonic() < deadline, "The condition has not become true."
        await asyncio.sleep(0.01)


async def collect(source: AsyncIterable[Any], values: list[Any] | None = None) -> list[Any]:
    values = [] if values is None else values
    async for value in source:
        values.append(value)
    return values


async def values_of(*values: object) -> AsyncIterator[object]:
    for value in values:
        yield value


async def send_to_node(method: str, url: str, headers: dict[str, str] | None = None) -> aiohttp.ClientResponse:
    """Sends a request for which the package has no function, with all rights. The response has status 200 to 299."""
    headers = {"Authorization": f"Bearer {shared_cluster().api_key}", **(headers or {})}
    async with aiohttp.request(method, URL(url, encoded=True), headers=headers, raise_for_status=True) as response:
        return response


async def trim(client: Mainstem, name: str, offset: str) -> None:
    """Removes the messages before an offset, as a retention does."""
    await send_to_node("PATCH", client.url(name), {"Stream-Earliest-Offset": offset})


async def expire(client: Mainstem, name: str) -> None:
    """Shortens the lease of a stream until it has expired. A heartbeat that is on its way can restore the long one."""
    while not (await client.info(name)).closed:
        try:
            await send_to_node("POST", client.url(name), {"Stream-Lease": "1"})
        except aiohttp.ClientResponseError as error:
            assert error.status == 409
        with suppress(mainstem.ReadTimeoutError):
            await collect(client.read(name, timeout_seconds=5))


async def live_reads() -> int:
    """Returns the number of reads with SSE at all nodes."""
    cluster, count = shared_cluster(), 0
    async with aiohttp.ClientSession(headers={"Authorization": f"Bearer {cluster.api_key}"}) as session:
        for node in cluster.nodes:
            if node.process:
                text = await (await session.get(f"{node.url}/metrics")).text()
                (number,) = re.findall(r'^mainstem_live_readers\{mode="sse"\} (\d+)', text, re.MULTILINE)
                count += int(number)
    return count


async def has_no_live_reads() -> bool:
    return not await live_reads()


@contextmanager
def broken_response() -> Iterator[None]:
    """Ignores the exception with which the package keeps a response from ending normally. Its class is private."""
    try:
        yield
    except Exception as error:
        if isinstance(error, mainstem.MainstemError) or not type(error).__module__.startswith("mainstem."):
            raise


def files_of_tasks() -> list[Path]:
    """Returns the file of each task that the package runs in this event loop."""
    codes = (getattr(task.get_coro(), "cr_code", None) for task in times.tasks())
    files = (Path(code.co_filename) for code in codes if code)
    return [file for file in files if file.is_relative_to(Path(mainstem.__file__).parent)]


def variables_with(*folders: Path, **variables: object) -> dict[str, str]:
    """Returns the environment for a further Python, which can import `times` and the modules of the folders."""
    paths = [*map(str, folders), str(Path(times.__file__).parent), os.environ.get("PYTHONPATH")]
    variables["PYTHONPATH"] = os.pathsep.join(filter(None, paths))
    return os.environ | {name: str(value) for name, value in variables.items()}


def sockets() -> set[int]:
    """Returns the inodes of the sockets of this process."""
    inodes = set()
    for descriptor in os.listdir("/dev/fd"):
        with suppress(OSError):
            status = os.fstat(int(descriptor))
            if stat.S_ISSOCK(status.st_mode):
                inodes.add(status.st_ino)
    return inodes
