"""Stores the response of a route, and serves the requests that resume and stop it.

An answer is one stream of bytes: a line of JSON with its run and its headers, and then the body of the response. The
sender gets the body directly. Each client numbers the events in the same way, so the stream needs no IDs.
"""

import asyncio
import inspect
import json
import logging
import re
import secrets
from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from contextlib import aclosing, suppress
from typing import Any
from uuid import UUID

from .. import _times
from .._client import Mainstem
from .._connection import NO_RULES, Request, impatiently
from .._names import escape_name, path
from .._reader import batches, check_end
from .._tasks import keep
from .._writer import BACKLOG_BYTES_MAX, InnerWriter
from ..errors import ClosedError, ConflictError, InvalidRequestError, MainstemError, NotFoundError, WriterFailedError

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

_logger = logging.getLogger("mainstem.asgi")
_ID = "[A-Za-z0-9_-]{1,128}"
_AI_SDK = "x-vercel-ai-ui-message-stream"
_STORED_HEADERS = ("content-type", "content-encoding", _AI_SDK)
# A link can lead to a resumed answer, and a browser must not run the text of a model.
_RESUMED = {"cache-control": "no-store", "x-content-type-options": "nosniff", "content-security-policy": "sandbox"}
_BODY_BYTES_MAX = 32 * 2**20
_EVENT_END = re.compile(rb"(\r?\n)\r?\n")
_ENDS = {
    ("ai-sdk", "stopped"): b'data: {"type":"abort"}\n\ndata: [DONE]',
    ("ai-sdk", "incomplete"): b'data: {"type":"error","errorText":"The answer is incomplete."}\n\ndata: [DONE]',
    ("ag-ui", "stopped"): b'data: {"type":"RUN_ERROR","message":"The answer was stopped.","code":"stopped"}',
    ("ag-ui", "incomplete"): b'data: {"type":"RUN_ERROR","message":"The answer is incomplete.","code":"incomplete"}',
    ("sse", "stopped"): b"event: stopped\ndata: {}",
    ("sse", "incomplete"): b'event: incomplete\ndata: {"error":"The answer is incomplete."}',
}


class Resumable:
    """An ASGI middleware that lets a streaming response outlive its connection. Any worker can resume and stop it.

    Args:
        mainstem: The [client](#connect) for asyncio.
        paths: The paths of your streaming routes. `{name}` matches one segment.
        owner: A function that gets the ASGI scope of a request, and returns the ID of its user. It can be async.
            Only this user can resume and stop the answer. With `None`, the route runs without the middleware, and
            the other requests get status 403. An `HTTPException` becomes the response.
        prefix: The folder for the streams. It can contain `{owner}`, as in `users/{owner}/answers/`.
        ttl_seconds: For how long an answer can be resumed after its last read or write.
        lease_seconds: If a worker dies or blocks its event loop, its answers fail after this time.
        replay_ended: With `False`, a request without `Last-Event-ID` gets status 204 for an answer that has ended.
            This always holds for the events of the AI SDK, because `useChat` has that answer from your database.
    """

    def __init__(
        self,
        app: App,
        *,
        mainstem: Mainstem,
        paths: Sequence[str],
        owner: Callable[[Scope], str | int | UUID | Awaitable[str | int | UUID | None] | None],
        prefix: str = "answers/",
        ttl_seconds: int = 86_400,
        lease_seconds: int = 10,
        replay_ended: bool = True,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the client for asyncio. Pass mainstem.Mainstem(url).")
        if not callable(owner):
            raise InvalidRequestError("owner is no function. Pass one that returns the ID of the user for a scope.")
        if not escape_name(prefix).endswith("/"):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "answers/".')
        if isinstance(paths, str) or not paths or not all(str(one).startswith("/") for one in paths):
            raise InvalidRequestError('paths is no list of routes. Pass the streaming ones, as in ["/chat"].')
        if not all(type(seconds) is int and seconds > 0 for seconds in (ttl_seconds, lease_seconds)):
            raise InvalidRequestError("ttl_seconds or lease_seconds is invalid. Pass an int that is at least 1.")
        routes = ("[^/]+".join(map(re.escape, re.split(r"\{[^}]*\}", one.rstrip("/")))) for one in paths)
        self.app = app
        self._routes = re.compile(f"({'|'.join(routes)})(?:/({_ID})/stream|/)?")
        self._mainstem, self._owner, self._prefix, self._replay_ended = mainstem, owner, prefix, replay_ended
        self._ttl_seconds, self._lease_seconds = ttl_seconds, lease_seconds
        self._orphans: set[asyncio.Task[None]] = set()  # The routes that have outlived their requests.

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            return await self.app(scope, lambda: self._receive_lifespan(receive), send)
        target, root = scope.get("path", ""), scope.get("root_path", "")
        match = self._routes.fullmatch(target.removeprefix(root) if target.startswith(f"{root}/") else target)
        if not match or scope.get("method") not in ("GET", "DELETE" if match[2] else "POST"):
            return await self.app(scope, receive, send)
        headers = _texts_of(scope["headers"])
        last = re.fullmatch(rf"({_ID})\.(\w+)\.([0-9]{{1,15}}|end)", headers.get("last-event-id", ""))
        try:
            owner = self._owner(scope)
            owner = await owner if inspect.isawaitable(owner) else owner
        except Exception as error:
            if not isinstance(status := getattr(error, "status_code", None), int):
                raise
            return await _reply(send, status, str(getattr(error, "detail", "")), getattr(error, "headers", None))
        # `is_signed_in and user.id` returns False, which must not become one owner for all visitors.
        if owner is None or owner == "" or isinstance(owner, bool):
            is_ours = match[2] or last
            return await (_reply(send, 403, "Sign in.") if is_ours else self.app(scope, receive, send))

        # A client can also repeat its first request with Last-Event-ID.
        id = match[2] or (last[1] if last else headers.get("answer-id"))
        body = [] if match[2] or last else await _read_body(receive)
        id = id or _id_in(body) or secrets.token_urlsafe(12)
        if not re.fullmatch(_ID, id):
            return await _reply(send, 400, "The ID is invalid. Use 1 to 128 letters, digits, hyphens or underscores.")
        folder = self._prefix if "{owner}" in self._prefix else self._prefix + "{owner}" + path("/{}/", match[1] or "/")
        name = f"{folder.replace('{owner}', path('{}', owner))}{id}/response"
        if body:
            answer = _Answer(lambda head: self._create(name, head), id, body, receive, send)
            return await answer.serve(self.app, scope, self._orphans)
        if scope["method"] == "DELETE":
            return await self._stop(name, send)
        return await _until_disconnect(self._resume(name, id, last, send), receive)

    # The cleanup of a route may need what the application closes at its end.
    async def _receive_lifespan(self, receive: Receive) -> Message:
        message = await receive()
        if message["type"] == "lifespan.shutdown" and self._orphans:
            for route in self._orphans:
                route.cancel()
            await asyncio.wait(self._orphans, timeout=_times.END_SECONDS)
        return message

    async def _create(self, name: str, head: bytes) -> InnerWriter:
        """Replaces the earlier answer. Of two concurrent requests, the one that comes last remains."""
        kind = "application/octet-stream"
        arguments = name, None, self._lease_seconds, self._ttl_seconds, None, None, kind
        create = self._mainstem._prepare_writer(InnerWriter, *arguments, first=head)
        while True:
            await self._mainstem.delete(name)
            with suppress(ConflictError, NotFoundError):
                return await create()
            await asyncio.sleep(_times.BACKOFF_SECONDS)

    async def _stop(self, name: str, send: Send) -> None:
        connection, was_open = self._mainstem._connection, True
        # With producer headers, a repetition gets the same result.
        producer = {"Producer-Id": secrets.token_hex(16), "Producer-Epoch": "0", "Producer-Seq": "0"}
        headers = {**NO_RULES, **producer, "Stream-Closed": "true", "Stream-Labels": "stopped=true"}
        try:
            await impatiently(connection.stream(Request("POST", connection.path_of(name), headers)))
        except (ClosedError, NotFoundError):
            was_open = False
        except MainstemError as error:
            return await _unavailable(send, name, error)
        return await _reply(send, 204, "", {"answer-stopped": str(was_open).lower()})

    async def _resume(self, name: str, id: str, last: re.Match[str] | None, send: Send) -> None:
        if last and last[3] == "end":
            return await _reply(send, 204)
        async with aclosing(batches(self._mainstem._connection, name, {}, True, NO_RULES, is_text=True)) as source:
            try:
                info = await impatiently(self._mainstem.info(name))
                batch = await anext(source) if info else None
            except NotFoundError:
                batch = None
            except MainstemError as error:
                return await _unavailable(send, name, error)
            line, _, data = b"".join(batch.messages if batch else ()).partition(b"\n")
            head = json.loads(line or "{}")
            if last and last[2] != head.get("run"):
                return await _reply(send, 404, "The answer has expired or was replaced. Ask again.")
            if not (info and batch and head):
                return await _reply(send, 204)
            if info.closed and not last and (_AI_SDK in head["headers"] or not self._replay_ended):
                return await _reply(send, 204)
            client = _Client(send, id, head, int(last[3]) if last else 0)
            start = _start_of(200, {**head["headers"], **_RESUMED})
            # EventSource reconnects after each end, until it gets status 204.
            await (client.begin_later(start) if last and info.closed else client.begin(start))
            end: str | None = "stopped"
            try:
                await client.write(data)
                while not batch.closed:
                    batch = await anext(source)
                    await client.write(b"".join(batch.messages))
                check_end(batch, name)
                info = await self._mainstem.info(name)
                end = "stopped" if info and "stopped" in info.labels else None
            except WriterFailedError:
                end = "incomplete"
            except MainstemError as error:
                if not _is_removed(error):
                    raise
            finally:
                client.close()
            return await client.end(end)


class _Answer:
    """Runs a route, which sees a stop as the disconnect of its client, and never sees the real one."""

    def __init__(
        self,
        create: Callable[[bytes], Awaitable[InnerWriter]],
        id: str,
        body: list[Message],
        receive: Receive,
        send: Send,
    ) -> None:
        self._create, self._id, self._body, self._receive, self._send = create, id, body, receive, send
        self._has_body = True
        self._client: _Client | None = None
        self._writer: InnerWriter | None = None
        self._starter: asyncio.Task[Any] | None = None
        self._ended = asyncio.Event()

    async def serve(self, app: App, scope: Scope, orphans: set[asyncio.Task[None]]) -> None:
        """Some servers cancel a request whose client has left. Only a timeout or a shutdown must reach the route."""
        is_read = not (self._body[-1].get("more_body") or "error" in self._body[-1])
        leaving = _disconnect_of(self._receive) if is_read else None  # It would take the rest of the body.
        running = asyncio.create_task(self._run(app, scope))
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError as cancellation:
            if leaving and leaving.done() and "shutdown" not in str(cancellation):  # uvicorn states its reason.
                orphans.add(running)
                running.add_done_callback(orphans.discard)
            else:
                running.cancel(*cancellation.args)
                await asyncio.wait([running])
            raise
        finally:
            if leaving:
                leaving.cancel()

    async def _run(self, app: App, scope: Scope) -> None:
        # A resuming client may accept another encoding. From ASGI 2.4 on, frameworks do not wait for a disconnect.
        headers = [header for header in scope["headers"] if header[0] != b"accept-encoding"]
        asgi = {**scope.get("asgi", {}), "spec_version": "2.3"}
        inner = {**scope, "headers": headers, "asgi": asgi}

        # Outer middlewares read what the router adds to the scope, such as the route for their metrics.
        def share_scope() -> None:
            scope.update({key: value for key, value in inner.items() if key not in ("headers", "asgi")})

        async def send(message: Message) -> None:
            if message["type"] == "http.response.start":
                share_scope()
            await self._take(message)

        try:
            await app(inner, self._give, send)
        finally:
            share_scope()
            await self._end("stopped" if self._ended.is_set() else "incomplete")

    async def _give(self) -> Message:
        if not self._has_body:
            await self._ended.wait()
            return {"type": "http.disconnect"}
        message = self._body.pop(0) if self._body else await self._receive()
        if "error" in message:
            raise message["error"]
        self._has_body = message.get("more_body", False)
        return message

    async def _take(self, message: Message) -> None:
        is_last = message["type"] == "http.response.body" and not message.get("more_body")
        if self._ended.is_set():
            await self._end("stopped")
        elif message["type"] == "http.response.start":
            self._starter = asyncio.current_task()
            await self._begin(message)
        elif not self._client:
            await self._send(message)
        else:
            await self._store(data := bytes(message.get("body", b"")))
            await self._client.write(data)
            if is_last:
                # FastAPI also ends the body of a generator that has failed, but then cancels this call.
                await asyncio.sleep(_times.LAST_SEND_SECONDS)
                # At a shutdown, sse-starlette cancels the task that sends the answer, and ends the body in another.
                await self._end("incomplete" if self._starter and self._starter.cancelled() else None)
        if is_last:
            self._ended.set()
        await asyncio.sleep(0)

    async def _begin(self, start: Message) -> None:
        headers = _texts_of(start.get("headers", ()))
        if start["status"] > 202 or "content-length" in headers:
            return await self._send(start)
        head = {
            "run": secrets.token_hex(8),
            "headers": {key: headers[key] for key in _STORED_HEADERS if key in headers},
        }
        try:
            creating = self._create(json.dumps(head).encode() + b"\n")
            self._writer = writer = await asyncio.wait_for(creating, _times.IMPATIENT_SECONDS)
            writer.on_abort(lambda: self._on_abort(writer.error))
            writer.collect()
            writer.watch()
        except (MainstemError, asyncio.TimeoutError) as error:
            self._on_abort(error)
        self._client = _Client(self._send, self._id, head, 0)
        return await self._client.begin(start)

    async def _store(self, data: bytes) -> None:
        for start in range(0, len(data), BACKLOG_BYTES_MAX):
            if not (writer := self._writer) or writer.error:
                return
            writer.put(data[start : start + BACKLOG_BYTES_MAX])
            if writer.backlog > BACKLOG_BYTES_MAX:
                try:
                    await asyncio.wait_for(writer.flush(), _times.STALL_SECONDS)
                except asyncio.TimeoutError as error:
                    writer.discard(error)
                    self._on_abort(error)
                except MainstemError:
                    return

    def _on_abort(self, error: Exception | None) -> None:
        if error and self._writer and (self._writer.is_stop(error) or _is_removed(error)):
            self._ended.set()
        else:
            _logger.error("The answer %s continues, but cannot be resumed. %r", self._id, error)

    async def _end(self, end: str | None) -> None:
        client, self._client = self._client, None
        if client and (writer := self._writer) and not writer.error:
            closing = keep(asyncio.create_task(writer.close(failed=bool(end))))
            closing.add_done_callback(lambda task: task.cancelled() or task.exception())
            await asyncio.wait([closing], timeout=_times.END_SECONDS)
        if client:
            await client.end(end)


class _Client:
    """Sends a body. If it consists of server-sent events, each gets an ID, and the first `known` ones are skipped."""

    def __init__(self, send: Send, id: str, head: dict[str, Any], known: int) -> None:
        self._send, self._id, self._run, self._known = send, id, head["run"], known
        headers = head["headers"]
        is_labelled = "text/event-stream" in headers.get("content-type", "") and "content-encoding" not in headers
        # Many routes label plain text as events, so the first bytes decide. It is None until then.
        self._format: str | None = None if is_labelled else "raw"
        self._is_of_ai_sdk = _AI_SDK in headers
        self._count, self._rest = 0, bytearray()
        self._start: Message | None = None
        self._keeping_alive: asyncio.Task[None] | None = None

    async def begin(self, start: Message) -> None:
        own = [(b"answer-id", self._id.encode()), (b"x-accel-buffering", b"no")]
        self._keeping_alive = asyncio.create_task(self._keep_alive())
        with suppress(OSError):
            await self._send({**start, "headers": [*start.get("headers", ()), *own]})

    async def begin_later(self, start: Message) -> None:
        self._start = start

    async def write(self, data: bytes) -> None:
        if data and not self._format:
            kind = "ai-sdk" if self._is_of_ai_sdk else "ag-ui" if b'"RUN_STARTED"' in data.split(b"\n\n")[0] else "sse"
            self._format = kind if re.match(rb"\s*(data|event|id|retry|):", data) else "raw"
        if text := data if self._format == "raw" else self._events_in(data):
            await self._write(text)

    def close(self) -> None:
        if self._keeping_alive:
            self._keeping_alive.cancel()

    async def end(self, end: str | None) -> None:
        """`end` names an interruption. A body without events has no place for a failure, so its response breaks."""
        try:
            format = self._format or ("ai-sdk" if self._is_of_ai_sdk else "sse")
            if format == "raw" and end == "incomplete":
                raise WriterFailedError(f"The answer {self._id} is incomplete.")
            text = _ENDS[format, end] + self._id_line("end") + b"\n\n" if end and format != "raw" else bytes(self._rest)
            await (_reply(self._send, 204) if self._start and not text else self._write(text, is_last=True))
        finally:
            self.close()

    def _events_in(self, data: bytes) -> bytes:
        searched, start, events = max(len(self._rest) - 3, 0), 0, []
        self._rest += data
        for end in [*_EVENT_END.finditer(self._rest, searched)]:
            event, start = bytes(self._rest[start : end.start()]), end.end()
            has_data = bool(re.search(rb"(?m)^data", event))
            self._count += has_data
            if self._count + (not has_data) > self._known:
                events.append(event + self._id_line(self._count) * has_data + b"\n\n")
        del self._rest[:start]
        return b"".join(events)

    def _id_line(self, number: int | str) -> bytes:
        return f"\nid: {self._id}.{self._run}.{number}".encode()

    async def _write(self, data: bytes, *, is_last: bool = False) -> None:
        if start := self._start:
            self._start = None
            await self.begin(start)
        with suppress(OSError):  # The client has left.
            await self._send({"type": "http.response.body", "body": data, "more_body": not is_last})

    # The comment joins the next event, because some parsers turn a further empty line into an event without data.
    async def _keep_alive(self) -> None:
        while True:
            await asyncio.sleep(_times.MIDDLEWARE_KEEP_ALIVE_SECONDS)
            if self._format not in (None, "raw"):
                await self._write(self._id_line(max(self._count, self._known))[1:] + b"\n: keep-alive\n")


# A server drops the unread body of a client that has left, and the body can have the ID.
async def _read_body(receive: Receive) -> list[Message]:
    messages, size = list[Message](), 0
    try:
        messages.append(await receive())
        while messages[-1].get("more_body") and (size := size + len(messages[-1].get("body", b""))) < _BODY_BYTES_MAX:
            messages.append(await receive())
    except Exception as error:  # An outer middleware refuses the body. The framework has the handler for its error.
        messages.append({"error": error})
    return messages


def _id_in(body: list[Message]) -> str | None:
    """Returns the ID of the chat in a request of `useChat` or AG-UI."""
    with suppress(ValueError, RecursionError):
        match json.loads(b"".join(message.get("body", b"") for message in body)):
            case {"threadId": str(id), "runId": _} | {"id": str(id), "messages": _} | {"id": str(id), "message": {}}:
                return id
    return None


def _disconnect_of(receive: Receive) -> asyncio.Task[None]:
    async def listen() -> None:
        while (await receive())["type"] != "http.disconnect":  # noqa: ASYNC110
            await asyncio.sleep(0)

    return asyncio.create_task(listen())


async def _until_disconnect(work: Awaitable[None], receive: Receive) -> None:
    tasks = [asyncio.ensure_future(work), _disconnect_of(receive)]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


def _is_removed(error: Exception) -> bool:
    return isinstance(error, NotFoundError) or getattr(error, "reason", None) in ("STREAM_REPLACED", "FOREIGN_OFFSET")


def _texts_of(headers: Sequence[tuple[bytes, bytes]]) -> dict[str, str]:
    return {key.decode("latin-1").lower(): value.decode("latin-1") for key, value in headers}


def _start_of(status: int, headers: dict[str, str]) -> Message:
    raw = [(key.lower().encode(), value.encode("latin-1")) for key, value in headers.items()]
    return {"type": "http.response.start", "status": status, "headers": raw}


async def _reply(send: Send, status: int, text: str = "", headers: dict[str, str] | None = None) -> None:
    await send(_start_of(status, {"content-type": "text/plain; charset=utf-8", **_RESUMED, **(headers or {})}))
    await send({"type": "http.response.body", "body": text.encode()})


async def _unavailable(send: Send, name: str, error: MainstemError) -> None:
    _logger.error("A client cannot reach the answer %s. %s", name, error)
    await _reply(send, 503, "The answer is not available at the moment. Try again.")
