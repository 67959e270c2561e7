"""Routes the requests that start, resume and stop an answer."""

import asyncio
import inspect
import json
import re
import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from uuid import UUID

from .. import _times
from .._client import Mainstem
from .._connection import impatiently
from .._names import escape_name, path
from ..errors import InvalidRequestError, MainstemError
from ._answer import Answer, disconnect_of, logger
from ._response import AI_SDK, RESUMED, App, Client, Message, Receive, Scope, Send, reply, start_of, texts_of
from ._stream import AnswerStream, Replay

_ID = "[A-Za-z0-9_-]{1,128}"
_BODY_BYTES_MAX = 32 * 2**20


class Resumable:
    """An ASGI middleware that lets a streaming response outlive its connection. Any worker can resume and stop it.

    Args:
        mainstem: The [client](#connect) for asyncio.
        paths: The paths of your streaming routes. `{name}` matches one segment.
        owner: A function that gets the ASGI scope of a request, and returns the ID of its user. It can be async.
            Only this user can resume and stop the answer. With `None`, the route runs without the middleware, and
            the other requests get status 403. An `HTTPException` becomes the response.
        prefix: The folder for the streams. It can contain `{owner}`, as in `users/{owner}/answers/`. Each path
            gets its own subfolder, so two routes can use the same ID.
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
        route, id = self._route_of(scope)
        if route is None:
            return await self.app(scope, receive, send)
        try:
            folder = await self._folder_of(scope, route)
        except Exception as error:
            if not isinstance(status := getattr(error, "status_code", None), int):
                raise
            return await reply(send, status, str(getattr(error, "detail", "")), getattr(error, "headers", None))
        # A client can also repeat its first request with Last-Event-ID.
        if not (id := id or (last[1] if (last := _last_of(scope)) else None)):
            return await (self._start(folder, scope, receive, send) if folder else self.app(scope, receive, send))
        if not folder:
            return await reply(send, 403, "Sign in.")
        if scope["method"] == "DELETE":
            return await self._stop(self._stream_of(folder, id), send)
        return await _until_disconnect(lambda send: self._resume(folder, id, scope, send), receive, send)

    def _route_of(self, scope: Scope) -> tuple[str | None, str | None]:
        """Returns the path of the streaming route that a request belongs to, and the ID in its URL."""
        target, root = scope.get("path", ""), scope.get("root_path", "")
        match = self._routes.fullmatch(target.removeprefix(root) if target.startswith(f"{root}/") else target)
        if not match or scope.get("method") not in ("GET", "DELETE" if match[2] else "POST"):
            return None, None
        # Two mounted applications can have the same path. The prefix of a proxy does not count.
        return root.removeprefix(scope.get("app_root_path", root)) + match[1] or "/", match[2]

    async def _folder_of(self, scope: Scope, route: str) -> str | None:
        """Returns the folder with the user's answers of a route, or None for a visitor."""
        owner = self._owner(scope)
        owner = await owner if inspect.isawaitable(owner) else owner
        # `is_signed_in and user.id` returns False, which must not become one owner for all visitors.
        if owner is None or owner == "" or isinstance(owner, bool):
            return None
        prefix = self._prefix if "{owner}" in self._prefix else self._prefix + "{owner}/"
        return prefix.replace("{owner}", path("{}", owner)) + path("{}/", route)

    def _stream_of(self, folder: str, id: str) -> AnswerStream:
        return AnswerStream(self._mainstem, f"{folder}{id}/response", self._lease_seconds, self._ttl_seconds)

    # The cleanup of a route may need what the application closes at its end.
    async def _receive_lifespan(self, receive: Receive) -> Message:
        message = await receive()
        if message["type"] == "lifespan.shutdown" and self._orphans:
            for route in self._orphans:
                route.cancel()
            await asyncio.wait(self._orphans, timeout=_times.END_SECONDS)
        return message

    async def _start(self, folder: str, scope: Scope, receive: Receive, send: Send) -> None:
        body = await _read_body(receive)
        id = texts_of(scope["headers"]).get("answer-id") or _id_in(body) or secrets.token_urlsafe(12)
        if not re.fullmatch(_ID, id):
            return await reply(send, 400, "The ID is invalid. Use 1 to 128 letters, digits, hyphens or underscores.")
        return await Answer(self._stream_of(folder, id), id, body, receive, send).serve(self.app, scope, self._orphans)

    async def _stop(self, stream: AnswerStream, send: Send) -> None:
        try:
            was_open = await impatiently(stream.stop())
        except MainstemError as error:
            return await _refuse(send, stream, error)
        return await reply(send, 204, "", {"answer-stopped": str(was_open).lower()})

    async def _resume(self, folder: str, id: str, scope: Scope, send: Send) -> None:
        stream, last = self._stream_of(folder, id), _last_of(scope)
        if not last and texts_of(scope["headers"]).get("last-event-id"):
            return await reply(send, 400, "Last-Event-ID is invalid. Send the ID of the last event, or omit it.")
        if last and last[3] == "end":
            return await reply(send, 204)
        async with aclosing(Replay(stream)) as replay:
            try:
                info = await impatiently(self._mainstem.info(stream.name))
                head = await replay.open() if info else {}
            except MainstemError as error:
                return await _refuse(send, stream, error)
            if last and last[2] != head.get("run"):
                return await reply(send, 404, "The answer has expired or was replaced. Ask again.")
            if not (info and head):
                return await reply(send, 204)
            if info.closed and not last and (AI_SDK in head["headers"] or not self._replay_ended):
                return await reply(send, 204)
            client = Client(send, id, head, int(last[3]) if last else 0)
            start = start_of(200, {**head["headers"], **RESUMED})
            try:
                # EventSource reconnects after each end, until it gets status 204.
                await (client.begin_later(start) if last and info.closed else client.begin(start))
                return await client.end(await replay.copy(client))
            finally:
                client.close()


def _last_of(scope: Scope) -> re.Match[str] | None:
    """Returns the ID, the run and the event number in Last-Event-ID."""
    return re.fullmatch(rf"({_ID})\.(\w+)\.([0-9]{{1,15}}|end)", texts_of(scope["headers"]).get("last-event-id", ""))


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


async def _until_disconnect(respond: Callable[[Send], Awaitable[None]], receive: Receive, send: Send) -> None:
    has_begun = False

    async def watched(message: Message) -> None:
        nonlocal has_begun
        has_begun = True
        await send(message)

    tasks = [asyncio.ensure_future(respond(watched)), disconnect_of(receive)]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    if not has_begun:  # Starlette's BaseHTTPMiddleware raises an error for a request without a response.
        with suppress(OSError):
            await reply(send, 499)


async def _refuse(send: Send, stream: AnswerStream, error: MainstemError) -> None:
    if error.status == 414:
        return await reply(send, 414, "The path is too long. Use shorter IDs.")
    logger.error("A client cannot reach the answer %s. %s", stream.name, error)
    return await reply(send, 503, "The answer is not available at the moment. Try again.")
