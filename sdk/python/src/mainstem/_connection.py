"""Sends requests to the node that responded last, and repeats failed requests at the next one.

The HTTP library is aiohttp. With 100 concurrent appends, it needs 0.25 ms of CPU time for each, and httpx 4.6 ms.
"""

import asyncio
import ctypes
import math
import os
import random
import re
import time
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Mapping, Sequence
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field, replace
from functools import partial
from ssl import SSLContext, SSLError
from typing import Any, TypeVar

import aiohttp
from yarl import URL

from . import _times
from ._credentials import Credentials, Token, checked
from ._messages import decode
from ._names import escape_name
from ._tasks import Gate
from ._temporary import Doubt
from .errors import (
    URL_REMEDY,
    AuthenticationError,
    InvalidRequestError,
    MainstemError,
    UnavailableError,
    WrongUrlError,
    error_of,
)
from .errors import PermissionError as DeniedError

T = TypeVar("T")

# The buffers of both sides hide the progress of the last bytes of an upload. These bytes get the time of a slow link,
# and in a repetition that of a very slow one.
_HIDDEN_BYTES_MAX = 4 * 1024 * 1024
_SLOW_BYTES_PER_SECOND = 50_000
_SLOWEST_BYTES_PER_SECOND = 10_000
_PART_BYTES = 32 * 1024
_SLOTS_AT_ONCE = 100

_CA_REMEDY = 'For a private CA, pass ssl=ssl.create_default_context(cafile="ca.pem").'

# A task that serves a waiting client lowers the default time for repetitions with this, and the time for a response.
seconds_max: ContextVar[float] = ContextVar("seconds_max", default=math.inf)

JSON = {"Content-Type": "application/json"}
# With this header, a rule of the server neither creates a missing stream nor waits for it.
NO_RULES = {"Stream-Rules": "none"}


@dataclass
class Request:
    """A request that can be repeated. Each POST therefore has producer headers or IDs, or closes its stream."""

    method: str
    path: str
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""
    is_live: bool = False
    # The node can hold the response back, as in a live read.
    is_long_poll: bool = False
    # The request continues an operation, so the last result of the token function is sufficient.
    keeps_token: bool = False
    # The headers have the token of a wake, which replaces that of the client.
    has_token: bool = False
    # How long one try can receive nothing, if this is less than usual.
    silence_seconds: float = math.inf
    # The caller has another way after a failure, so the request is not repeated.
    is_once: bool = False
    # The caller needs only these bytes of a response with status 200, so the others are not received.
    part: range | None = None
    # The request belongs to a live read, to a writer or to a consumer's lease.
    is_urgent: bool = False
    # Records the failed tries of an append, and ends its repetitions when they are no longer safe.
    doubt: Doubt | None = None

    def can_wait(self) -> bool:
        """Reports whether the request may wait behind a burst of calls. That of an impatient task does not."""
        is_urgent = self.is_urgent or self.is_live or self.is_long_poll or self.keeps_token or self.has_token
        return not is_urgent and self.silence_seconds == seconds_max.get() == math.inf


@dataclass
class Response:
    url: str
    status: int
    headers: Mapping[str, str]
    body: bytes = b""
    # The open response of a live read. The caller passes it to `Connection.chunks`.
    events: aiohttp.ClientResponse | None = None
    node: int = 0

    def json(self, key: str | None = None) -> Any:
        """Returns the body. With `key`, it must be an object with this field."""
        try:
            value = decode(self.body)
        except ValueError:
            raise self.foreign() from None
        if key and not (isinstance(value, dict) and key in value):
            raise self.foreign()
        return value

    def foreign(self) -> WrongUrlError:
        return WrongUrlError(f"The response of {self.url} is not from Mainstem, or lacks headers. {URL_REMEDY}")


@dataclass
class _Progress:
    """For how long the upload of a try has moved."""

    seconds: float = 0.0


class _Upload:
    """A body that cancels the current task if the connection takes no part of it for some seconds."""

    def __init__(self, body: bytes, seconds: float, progress: _Progress) -> None:
        self._body = body
        self._seconds = seconds
        self._progress = progress
        self._task = asyncio.current_task()

    async def __aiter__(self) -> AsyncGenerator[bytes, None]:
        assert self._task
        began = time.monotonic()
        for start in range(0, len(self._body), _PART_BYTES):
            timer = self._task.get_loop().call_later(self._seconds, self._task.cancel)
            try:
                yield self._body[start : start + _PART_BYTES]
            finally:
                timer.cancel()
            self._progress.seconds = time.monotonic() - began


class Cluster:
    """The options of a client and the node that it uses. All event loops share this object."""

    def __init__(
        self,
        url: str | Sequence[str],
        token: Token | None,
        headers: Mapping[str, str] | None,
        base_path: str,
        retry_seconds: float | None,
        ssl: SSLContext | None,
        token_seconds: float,
    ) -> None:
        self.base_path = re.sub("/+", "/", f"/{base_path}/")
        # An empty list gets the error of a missing URL.
        urls = (url or [""]) if isinstance(url, list | tuple) else [url]
        self.nodes = [_address_of(str(one), self.base_path) for one in urls]
        self.headers = checked_headers(headers)
        self.token_function = token if callable(token) else None
        if token and not callable(token):
            self.headers["Authorization"] = f"Bearer {checked(token)}"
        self.has_token = bool(token) or "Authorization" in self.headers
        # Such headers have an effect on each append and on each PUT.
        self.has_stream_headers = any(re.match("Stream-|If-", name) for name in self.headers)
        if not (isinstance(token_seconds, int | float) and token_seconds >= 0):
            raise InvalidRequestError("token_seconds is negative or no number. Pass 0 or more.")
        self.token_seconds = token_seconds
        if retry_seconds is not None and not (isinstance(retry_seconds, int | float) and retry_seconds >= 0):
            raise InvalidRequestError("retry_seconds is negative or no number. Pass 0 or more, or math.inf.")
        self.retry_seconds = retry_seconds
        if not isinstance(ssl, SSLContext | None):
            raise InvalidRequestError(f"ssl has the type {type(ssl).__name__}. {_CA_REMEDY}")
        self.ssl = ssl
        self.current = 0
        self.was_contacted = False
        # Gets a response with status 413 and the size of its request. If it returns True, the request is repeated.
        self.make_room: Callable[[Connection, Response, int], Awaitable[bool]] | None = None
        self.full_at = -math.inf
        """When a node has last had no room for a live read."""

    def leave(self, node: int) -> None:
        if self.current == node:
            self.current = (node + 1) % len(self.nodes)

    def patience(self) -> float:
        """Returns for how many seconds a failed request is repeated."""
        if self.retry_seconds is not None:
            return self.retry_seconds
        return min(_times.RETRY_SECONDS if self.was_contacted else _times.FIRST_CONTACT_SECONDS, seconds_max.get())

    def silence(self) -> float:
        """Returns for how many seconds a try can receive nothing."""
        return min(_times.REQUEST_SILENCE_SECONDS, seconds_max.get() if self.retry_seconds is None else math.inf)


class Connection:
    """The sockets and tasks of a client in one event loop."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.loop = asyncio.get_running_loop()
        self.is_closed = False
        self._credentials = cluster.token_function and Credentials(cluster.token_function, cluster.token_seconds)
        self._session: aiohttp.ClientSession | None = None
        self._lifetime = self._live()
        self._tasks: set[asyncio.Task[Any]] = set()
        # The node of each try and of each live read.
        self._tries: dict[asyncio.Task[Response], int] = {}
        self._live_reads: dict[aiohttp.ClientResponse, int] = {}
        self._last_slot = 0.0
        # For each node. Reads have their own gate, because they can wait for a write.
        self._gates = [(Gate(), Gate()) for _ in cluster.nodes]
        _connections.add(self)

    def start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Runs work that outlives its caller. `close` cancels it."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    async def close(self) -> None:
        try:
            await self._end_work()
        finally:
            await self._lifetime.aclose()

    def next_slot(self, is_part: bool = False) -> float:
        """Reserves a slot for an append, and returns the seconds until then."""
        now = time.monotonic()
        seconds = _times.PART_SLOT_SECONDS if is_part else _times.SLOT_SECONDS
        slot = max(self._last_slot + seconds, now - _SLOTS_AT_ONCE * _times.SLOT_SECONDS)
        self._last_slot = min(slot, now + _times.SLOT_WAIT_SECONDS_MAX)
        return max(self._last_slot - now, 0)

    def path_of(self, name: str) -> str:
        return self.cluster.base_path + escape_name(name)

    async def stream(self, request: Request) -> Response:
        """Sends a request for a stream, and raises an error unless it succeeds."""
        if request.method == "GET" and not request.is_live and not self.cluster.has_token:
            # A shared cache may keep these responses, and would show an old end of the stream as the current one. Many
            # caches ignore the Cache-Control of a request.
            request = replace(request, path=f"{request.path}&cursor={int.from_bytes(os.urandom(6), 'big')}")
        response = await self.request(request)
        if not response.events and (request.is_live or "Stream-Next-Offset" not in response.headers):
            raise response.foreign()
        return response

    async def request(self, request: Request) -> Response:
        """Raises an error unless the request succeeds."""
        response = await self.send(request)
        if response.status >= 300:
            raise error_of(f"{request.method} {response.url}", response.status, response.body)
        return response

    async def send(self, request: Request) -> Response:
        """Returns the first response that a repetition would not change, or the last one."""
        cluster = self.cluster
        headers = {**cluster.headers, **request.headers}
        failures, first_failure = 0, 0.0
        token = rejected = None
        while True:
            if request.doubt:
                request.doubt.check_retry()
            node, progress, sent_at = cluster.current, _Progress(), 0.0
            outcome: Response | MainstemError
            try:
                if self._credentials and not request.has_token:
                    keeps = request.keeps_token or token is not None
                    token = await self._credentials.get(keeps=keeps, rejected=rejected)
                    headers["Authorization"] = f"Bearer {token}"
                sent_at = time.time()
                outcome = await self._try(node, request, headers, progress, is_repeated=failures > 0)
            except (UnavailableError, WrongUrlError) as error:
                outcome = error
            if isinstance(outcome, Response):
                if token and self._renews(outcome.status, token, is_new=bool(rejected)):
                    rejected = token
                    continue
                make_room = outcome.status == 413 and cluster.make_room
                if make_room and await make_room(self, outcome, len(request.body)):
                    continue
                if not is_temporary(outcome.status):
                    return outcome
                if request.is_live and re.search(rb'"TOO_MANY_(LIVE_READERS|CONNECTIONS)"', outcome.body):
                    cluster.full_at = time.monotonic()

            if request.doubt and sent_at:
                failure = error_of("", outcome.status, outcome.body) if isinstance(outcome, Response) else outcome
                request.doubt.note(sent_at, failure)
            rejected = None
            failures += 1
            # The patience counts only time without progress.
            first_failure = first_failure + progress.seconds if first_failure else time.monotonic()
            is_limited = isinstance(outcome, Response) and outcome.status == 429
            # A proxy can fail for the path of a shared request alone.
            if not is_limited and not request.is_once:
                cluster.leave(node)
            tried_all = failures >= len(cluster.nodes)
            is_overdue = tried_all and time.monotonic() - first_failure >= cluster.patience()
            if self.is_closed or request.is_once or is_overdue:
                if isinstance(outcome, Response):
                    return outcome
                raise outcome
            if tried_all or is_limited:
                await asyncio.sleep(_pause(outcome, failures))

    async def chunks(self, response: Response) -> AsyncGenerator[bytes, None]:
        """Returns the body of a live read. A broken response becomes a normal end."""
        events = response.events
        assert events
        self._live_reads[events] = response.node
        try:
            # If the client has closed the session before this call, aiohttp would raise RuntimeError.
            while not self.is_closed and (chunk := await events.content.readany()):
                yield chunk
        except asyncio.TimeoutError:
            self._leave_silent(response.node)
        except (aiohttp.ClientError, OSError):
            pass
        finally:
            del self._live_reads[events]
            events.close()

    def _renews(self, status: int, token: str, *, is_new: bool) -> bool:
        if status == 403 and self._credentials:
            return self._credentials.may_help(token, is_new=is_new)
        return status == 401 and not is_new

    # A try is a task, so that another request can end it when it finds the node silent.
    async def _try(
        self, node: int, request: Request, headers: Mapping[str, str], progress: _Progress, *, is_repeated: bool
    ) -> Response:
        if self.is_closed:
            raise closed_client()
        self._session = self._session or await anext(self._lifetime)
        rate = _SLOWEST_BYTES_PER_SECOND if is_repeated else _SLOW_BYTES_PER_SECOND
        hidden_seconds = min(len(request.body), _HIDDEN_BYTES_MAX) / rate
        exchange = partial(self._exchange, self._session, node, request, headers, hidden_seconds, progress)
        is_read = request.method == "GET"
        gate = self._gates[node][is_read]
        one_try = self.start(gate.run(exchange, is_read=is_read) if request.can_wait() else exchange())
        self._tries[one_try] = node
        try:
            await asyncio.wait([one_try])
        except BaseException:
            one_try.cancel()
            one_try.add_done_callback(_discard)
            raise
        finally:
            del self._tries[one_try]
        if one_try.cancelled():
            if self.is_closed:
                raise closed_client()
            raise self._unreachable("timeout") from TimeoutError()
        try:
            return one_try.result()
        except asyncio.TimeoutError as cause:
            self._leave_silent(node)
            raise self._unreachable("timeout") from cause
        except aiohttp.TooManyRedirects as cause:
            return Response(self.cluster.nodes[node] + request.path.partition("?")[0], cause.history[-1].status, {})
        except aiohttp.ClientConnectorCertificateError as cause:
            remedy = f"Check the host name and the certificate. {_CA_REMEDY}"
            raise self._unreachable(str(cause.certificate_error), remedy) from cause
        except SSLError as cause:
            raise self._unreachable(str(cause), "Check that the node uses TLS, and accepts this client.") from cause
        except (aiohttp.ClientError, OSError) as cause:
            # The text of a ClientResponseError would contain the query, and its repr the token.
            if isinstance(cause, aiohttp.ClientResponseError):
                raise self._unreachable("the response is not valid HTTP") from None
            raise self._unreachable(str(cause) or type(cause).__name__) from cause

    async def _exchange(
        self,
        session: aiohttp.ClientSession,
        node: int,
        request: Request,
        headers: Mapping[str, str],
        hidden_seconds: float,
        progress: _Progress,
    ) -> Response:
        url = self.cluster.nodes[node] + request.path
        silence = min(request.silence_seconds, self.cluster.silence())
        # All limits count time without progress. That for reads begins when the body is sent.
        waits = request.is_live or request.is_long_poll
        read_seconds = _times.LIVE_SILENCE_SECONDS if waits else silence + hidden_seconds
        body: bytes | _Upload = request.body
        if len(request.body) > _PART_BYTES:
            body = _Upload(request.body, read_seconds, progress)
            headers = {**headers, "Content-Length": str(len(request.body))}
        # A position redirects. The redirect of a write could turn it into a GET, whose success would be false.
        raw = await session.request(
            request.method,
            URL(url, encoded=True),
            headers=headers,
            data=body or None,
            timeout=aiohttp.ClientTimeout(connect=silence, sock_read=read_seconds),
            allow_redirects=request.method == "GET",
        )
        self.cluster.was_contacted = True
        response = Response(url.partition("?")[0], raw.status, raw.headers, node=node)
        if request.is_live and raw.status == 200 and raw.content_type == "text/event-stream":
            response.events = raw
        elif request.part and raw.status == 200:
            response.body = await _read_part(raw, request.part)
        else:
            response.body = await raw.read()
        return response

    def _leave_silent(self, node: int) -> None:
        self.cluster.leave(node)
        # With one address, a new connection can reach another node behind a load balancer.
        for events, its_node in self._live_reads.items():
            if its_node == node:
                events.close()
        for one_try, its_node in self._tries.items():
            if its_node == node != self.cluster.current:
                one_try.cancel()

    def _unreachable(self, cause: str, remedy: str = "") -> MainstemError:
        text = f"No node responds at {', '.join(self.cluster.nodes)} ({cause})."
        if self.cluster.was_contacted:
            return UnavailableError(f"{text} {remedy or 'Run mainstem doctor.'}")
        return WrongUrlError(f"{text} {remedy or 'Check url, and start the node.'}")

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # Its callers get the error, and asyncio must not log it if they have left.

    # asyncio.run closes all generators at its end, so a client that is never closed leaves nothing behind either.
    async def _live(self) -> AsyncGenerator[aiohttp.ClientSession, None]:
        # Each live read has a socket. With a limit, readers would block the writers that they wait for.
        connector = aiohttp.TCPConnector(limit=0, ssl=self.cluster.ssl or True)
        session = aiohttp.ClientSession(
            connector=connector, cookie_jar=aiohttp.DummyCookieJar(), requote_redirect_url=False
        )
        try:
            yield session
        finally:
            # A cancellation must not leave the sockets open.
            async with session:
                await self._end_work()

    async def _end_work(self) -> None:
        self.is_closed = True
        for events in self._live_reads:
            events.close()
        while self._tasks:
            for task in self._tasks:
                task.cancel()
            await asyncio.wait(self._tasks)


def impatience() -> None:
    """Lets the requests of the current task, and of the tasks that it creates, fail after `IMPATIENT_SECONDS`."""
    seconds_max.set(_times.IMPATIENT_SECONDS)


# `Chats.follow` does not have this limit. Neither does a run that reads its files or older messages.
# With `Runs`, no request of a run has it. Only the sender can still get status 503, before its message is stored: the
# hook after five seconds, because it asks again, and other clients after `ENTRY_SECONDS`.
async def impatiently(work: Coroutine[Any, Any, T]) -> T:
    """Runs work in a task of its own, which keeps the lower limit away from the caller."""
    context = copy_context()
    context.run(impatience)
    return await context.run(asyncio.create_task, work)


def closed_client() -> UnavailableError:
    return UnavailableError("The client was closed during the operation. Close it after its readers and writers.")


def checked_headers(headers: Mapping[str, str] | None) -> dict[str, str]:
    if headers is None:
        return {}
    if not isinstance(headers, Mapping):
        raise InvalidRequestError(f"headers has the type {type(headers).__name__}. Pass a dict.")
    for name, value in headers.items():
        is_name = isinstance(name, str) and re.fullmatch(r"[\w-]+", name, re.ASCII)
        if not (is_name and isinstance(value, str) and value.isprintable()):
            raise InvalidRequestError(f"The header {name!r} is invalid. Pass a name and a str with one line.")
    # The names of this package have this form, so no header is sent twice.
    return {name.title().replace("-Ttl", "-TTL"): value for name, value in headers.items()}


def is_temporary(status: int) -> bool:
    # A full disk (507) needs an operator, so the caller learns of it at once.
    return status in (408, 429) or (status >= 500 and status not in (501, 507))


def is_outage(error: BaseException) -> bool:
    """Reports whether no node could serve a request. A full disk is no outage."""
    is_unserved = isinstance(error, UnavailableError | WrongUrlError) and error.status != 507
    return is_unserved and not is_wrong_setting(error)


def is_wrong_setting(error: BaseException) -> bool:
    """Reports whether an error remains until somebody changes the options or the rights of the client."""
    if isinstance(error, WrongUrlError):
        # An address at which nothing responds can also be that of a node that is away.
        return error.__cause__ is None or isinstance(error.__cause__, SSLError)
    if isinstance(error, InvalidRequestError):
        return error.reason != "QUOTA_EXCEEDED"
    return isinstance(error, AuthenticationError | DeniedError)


def _pause(outcome: Response | MainstemError, failures: int) -> float:
    retry_after = outcome.headers.get("Retry-After", "") if isinstance(outcome, Response) else ""
    backoff = min(_times.BACKOFF_SECONDS * (1 << min(failures, 6)), _times.BACKOFF_SECONDS_MAX) * random.random()
    return backoff + (min(int(retry_after), _times.RETRY_AFTER_SECONDS_MAX) if retry_after.isdecimal() else 0)


async def _read_part(response: aiohttp.ClientResponse, part: range) -> bytes:
    body, position = bytearray(), 0
    try:
        while position < part.stop and (chunk := await response.content.readany()):
            body += chunk[max(0, part.start - position) : part.stop - position]
            position += len(chunk)
    finally:
        response.close()
    return bytes(body)


def _discard(one_try: asyncio.Task[Response]) -> None:
    if not one_try.cancelled() and not one_try.exception() and (events := one_try.result().events):
        events.close()


def _address_of(text: str, base_path: str) -> str:
    try:
        url = URL(text.strip())
        (url.host or "").encode("idna")  # The resolver would raise this error.
    except ValueError:
        url = URL()
    if url.scheme not in ("http", "https") or not url.host or url.user or url.password or url.query_string:
        raise WrongUrlError(f"url is not an HTTP URL, or has a password or a query. {URL_REMEDY}")
    folder = url.raw_path.rstrip("/") + "/"
    return str(url.origin()) + folder.removesuffix(base_path if folder.endswith(base_path) else "/")


def keep_forever(inherited: object) -> None:
    """Prevents the finalizers of an object from a parent process. They would end the connections of the parent."""
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(inherited))


_connections: "weakref.WeakSet[Connection]" = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: keep_forever(list(_connections)))
