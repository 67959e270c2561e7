"""Routes the requests that ask for, resume and stop an answer.

_answer.py calls the application as the model of a run. ../_chats/routes/serve.py responds to all other requests.
"""

import asyncio
import functools
import inspect
import json
import math
import re
import secrets
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Literal
from urllib.parse import parse_qsl
from uuid import UUID

from .. import _times
from .._chats.format.fields import Json
from .._chats.format.file_parts import FILE_PARAMETER
from .._chats.format.options import FILE_BYTES_MAX, Options, Overlap
from .._chats.format.request import ChatRequest
from .._chats.routes import serve
from .._chats.routes.ag_ui import is_ag_ui
from .._chats.routes.answer_ids import has_event, split_id
from .._chats.routes.answering import refusal_of_files
from .._chats.routes.applications import until_disconnect
from .._chats.routes.errors import refuse, reply_to_error
from .._chats.routes.request import admit
from .._chats.routes.responses import Reply, Request, header, reader_of, text_reply
from .._chats.routes.sse import ANSWER_ID, EventId
from .._chats.run.local_runs import LocalRuns
from .._chats.store.chat import Chat
from .._client import Mainstem
from .._connection import impatiently
from .._names import escape_name, path
from .._tasks import kept_tasks
from ..errors import InvalidRequestError, MainstemError
from ._answer import Answer
from ._body import EarlierBodies
from ._http import App, Message, Receive, Scope, Send, always_responding, parts_of, reply, send_reply
from ._owner import Owner, default_owner
from ._readers import RoutePlace, show_reader
from ._request_body import chat_request_of, read_body

OwnerId = str | int | UUID | None

_NO_USER = "The request has no user. Send the Authorization and the cookies of the question. A backend must send one."
# A path with parameters stands for any number of paths.
_KNOWN_PATHS_MAX = 1000
_INVALID_ID = "Answer-Id or the ID of the chat is invalid. Use 1 to 128 letters, digits, hyphens or underscores."


class Resumable:
    """Lets a streaming response outlive its connection. Any worker can resume and stop it.

    Pass the options as keyword arguments to `add_middleware`, or to the constructor after the application.

    ```python
    app.add_middleware(Resumable, mainstem=mainstem, paths=["/chat", "/agents/{name}/run"])
    ```

    Args:
        mainstem: The [client](python.md#connect) for asyncio. The blocking client does not work here.
        paths: The paths of the routes whose responses are answers. `{name}` matches one segment. For Google ADK, the
            path is `/run_sse`.
        owner: A function that gets the ASGI scope of a request, and returns the ID of its user. It can be async.
            Only this user can resume and stop the answer. See [Who owns an answer](#who-owns-an-answer).
        prefix: The folder for the streams, with a slash at its end. A chat is stored below it as `OWNER/PATH/ID`. If
            the prefix contains `{owner}`, as in `users/{owner}/chats/`, the chats are directly in this folder. The
            key of the client needs all rights in it.
        ttl_seconds: For how long an answer can be resumed after its last read or write.
        lease_seconds: If a worker dies, the readers of its answers get the end after this time. A blocked event loop
            looks like a dead worker, so raise the value if your routes can block the loop for seconds.
        silence_seconds: An answer fails if its route sends no event for this time. 0 means no limit.
        unread_seconds: Stops an answer that no client has read for this time, so that you do not pay for tokens that
            nobody sees. The value must be at least 1, and the same in all workers. With `None`, each answer runs to
            its end.
        replay_ended: With `False`, a GET without `Last-Event-ID` gets status 204 for an answer that has ended. Set
            it if the browser loads finished answers from your database, and would otherwise show them twice.
        history: With `True`, the middleware [stores the chats](#keep-a-history), and serves their history and their
            list. The remaining options apply to these chats.
        history_ttl_seconds: As in [`Chats`](python-chats.md#history_ttl_seconds).
        overlap: What a user message does if its chat has a running answer: it stops this answer, waits for its end,
            or [steers it](#send-a-message-during-an-answer). With `"wait"` and `"steer"`, a message gets status 503
            while the store is unreachable.
        context: Where the route gets the earlier messages. With `"page"`, they are those that the browser has sent.
            This default differs from that of `Chats`.

            With `"store"`, they come from the history. The middleware also puts them into the body of `useChat` or
            AG-UI, so your route needs no change. A browser can then add only user messages, approvals, and the
            results of its own tools. While the store is unreachable, a message gets status 503.
        context_turns: As in [`Chats`](python-chats.md#context_turns).
        page_tools: As in [`Chats`](python-chats.md#page_tools). It applies with `context="store"`.
        poll_seconds: As in [`Chats`](python-chats.md#poll_seconds).
        max_file_bytes: As in [`Chats`](python-chats.md#max_file_bytes).
        max_context_file_bytes: As in [`Chats`](python-chats.md#max_context_file_bytes).
        file_urls: As in [`Chats`](python-chats.md#file_urls).
    """

    def __init__(
        self,
        app: App,
        *,
        mainstem: Mainstem,
        paths: Sequence[str],
        owner: Callable[[Scope], OwnerId | Awaitable[OwnerId]] | None = None,
        prefix: str = "answers/",
        ttl_seconds: int = 86_400,
        lease_seconds: int = 10,
        replay_ended: bool = True,
        unread_seconds: float | None = None,
        history: bool = False,
        history_ttl_seconds: int | None = None,
        context: Literal["page", "store"] = "page",
        context_turns: int = 50,
        page_tools: Sequence[str] | None = None,
        max_file_bytes: int = FILE_BYTES_MAX,
        max_context_file_bytes: int | None = None,
        file_urls: Sequence[str] | None = None,
        overlap: Overlap = "replace",
        silence_seconds: float = 0,
        poll_seconds: float = 25,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the client for asyncio. Pass mainstem.Mainstem(url).")
        if owner is not None and not callable(owner):
            raise InvalidRequestError("owner is no function. Pass one that returns the ID of the user for a scope.")
        if not escape_name(prefix).endswith("/"):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "answers/".')
        if unread_seconds is not None and not (type(unread_seconds) in (int, float) and 1 <= unread_seconds < math.inf):
            raise InvalidRequestError(f"unread_seconds is {unread_seconds!r}. Pass at least 1, or None.")
        self.app = app
        self._mainstem = mainstem
        self._routes = _pattern_of(paths)
        self._owner = owner
        self._prefix = prefix
        self._options = Options.of(locals(), has_released_answers=True)
        self._unread_seconds = unread_seconds or 0
        self._replay_ended = replay_ended
        self._runs = LocalRuns()
        self._earlier_bodies = functools.lru_cache(_KNOWN_PATHS_MAX)(lambda _path: EarlierBodies())
        # The answers whose handlers have not ended.
        self._answers: set[Answer] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            return await self.app(scope, lambda: self._receive_lifespan(receive), send)
        route, answer_id = self._route_of(scope)
        if not route:
            return await self.app(scope, receive, send)
        reconnection = None
        if answer_id and scope["method"] == "POST":
            reconnection, receive = await read_body(scope, receive, is_needed=False)
            if not is_ag_ui(reconnection):
                return await self.app(scope, receive, send)
        last_text = header(scope["headers"], b"last-event-id")
        last = EventId.parse(last_text)
        is_list = self._options.history and not answer_id and not last and scope["method"] != "POST"
        starts_run = not answer_id and not last and not is_list
        # With Last-Event-ID, a client can repeat its request to get the rest of the answer.
        method = "GET" if last and not answer_id and scope["method"] != "DELETE" else scope["method"]
        if answer_id and last_text and not (last and has_event(answer_id, last)):
            return await send_reply(send, refuse("INVALID_REQUEST", serve.FOREIGN_EVENT))
        answer_id = last.answer if last else answer_id or header(scope["headers"], b"answer-id")
        if answer_id and not re.fullmatch(ANSWER_ID, answer_id):
            return await send_reply(send, refuse("INVALID_REQUEST", _INVALID_ID))

        try:
            owner = await self._owner_of(scope)
        except Exception as error:
            return await _refuse(error, scope, receive, send)
        if owner is None and starts_run:
            return await self.app(scope, receive, send)
        if owner is None:
            return await reply(send, 403, "The request has no user. Sign in.")
        if starts_run:
            return await self._ask(owner, route, answer_id, scope, receive, send)
        request = _request_of(method, scope, receive, reconnection)
        async with always_responding(send) as send:
            if is_list:
                work = self._serve_list(self._folder(owner.id, route), owner, request, send)
            else:
                work = self._serve_chat(owner, route, answer_id, request, send)
            guarded = impatiently(_with_errors(work, request, send))
            return await (until_disconnect(guarded, receive) if scope["method"] in ("GET", "POST") else guarded)

    async def _ask(self, owner: Owner, route: str, answer_id: str, scope: Scope, receive: Receive, send: Send) -> None:
        chat_id, request, has_history = "", ChatRequest(), self._options.history
        if has_history or not answer_id:
            try:
                body, receive = await read_body(scope, receive, is_needed=has_history)
                chat_id, request = chat_request_of(body, has_history=has_history)
                if has_history:
                    admit(request, self._options)
            except InvalidRequestError as error:
                return await send_reply(send, refuse("INVALID_REQUEST", str(error)))
            except Exception as error:
                return await _refuse(error, scope, receive, send)
        answer_id = answer_id or chat_id or secrets.token_urlsafe(12)
        if not re.fullmatch(ANSWER_ID, answer_id):
            return await send_reply(send, refuse("INVALID_REQUEST", _INVALID_ID))
        place = self._place(owner.id, route, split_id(answer_id)[0])
        if has_history and (refusal := await refusal_of_files(place.chat, request)):
            return await send_reply(send, refusal)
        earlier = self._earlier_bodies(route)
        answer = Answer(place, request, self._runs, owner.headers, scope, earlier, has_chat_id=bool(chat_id))
        return await answer.serve(self.app, receive, send, self._answers)

    def _folder(self, owner: str | int | UUID, route: str) -> str:
        if "{owner}" in self._prefix:
            return self._prefix.replace("{owner}", path("{}", owner))
        return self._prefix + path("{}/{}/", owner, route)

    def _place(self, owner: str | int | UUID, route: str, answer_id: str) -> RoutePlace:
        chat = Chat(self._mainstem, self._folder(owner, route) + split_id(answer_id)[0], self._options)
        return RoutePlace(chat, answer_id, self._unread_seconds)

    # A server does not know the handlers that have outlived their requests, and does not wait for those it cancels.
    async def _receive_lifespan(self, receive: Receive) -> Message:
        message = await receive()
        if message["type"] == "lifespan.shutdown":
            for answer in self._answers:
                answer.cancel()
            await kept_tasks(_times.SHUTDOWN_SECONDS)
        return message

    # Returns the path of the route, and the ID if the path names an answer. Other requests have no path.
    def _route_of(self, scope: Scope) -> tuple[str, str]:
        if scope["type"] != "http":
            return "", ""
        route, root = scope["path"], scope.get("root_path", "")
        if route.startswith(f"{root}/"):
            route = route.removeprefix(root)
        changes_chat = self._options.history and scope["method"] in ("PATCH", "DELETE") and "id" in _query_of(scope)
        if (changes_chat or scope["method"] in ("GET", "POST")) and self._routes.fullmatch(route):
            return scope["path"].rstrip("/") or "/", ""
        has_method = scope["method"] in ("GET", "POST", "DELETE", *["PATCH"] * self._options.history)
        has_method |= self._options.history and scope["method"] == "PUT" and FILE_PARAMETER in _query_of(scope)
        match = re.fullmatch(rf"(.*)/({ANSWER_ID})/stream", route) if has_method else None
        if match and self._routes.fullmatch(match[1]):
            return scope["path"].removesuffix(f"/{match[2]}/stream").rstrip("/") or "/", match[2]
        return "", ""

    async def _owner_of(self, scope: Scope) -> Owner | None:
        if not self._owner:
            return default_owner(scope, has_history=self._options.history)
        owner = self._owner(scope)
        owner = await owner if inspect.isawaitable(owner) else owner
        # `is_signed_in and user.id` returns False, which must not become one owner for all visitors.
        return None if owner is None or isinstance(owner, bool) or owner == "" else Owner(owner)

    async def _serve_list(self, folder: str, owner: Owner, request: Request, send: Send) -> None:
        response = await serve.serve_list(self._mainstem, self._options, folder, request, self._runs)
        if request.method == "GET":
            response.headers += owner.headers
        await send_reply(send, response)

    async def _serve_chat(self, owner: Owner, route: str, answer_id: str, request: Request, send: Send) -> None:
        place = await self._place_for(owner, route, answer_id, request)
        if isinstance(place, Reply):
            return await send_reply(send, place)
        is_page = serve.asks_for_page(place.chat, request)
        is_reader = request.method in ("GET", "POST") and not is_page and FILE_PARAMETER not in request.query
        showing = asyncio.create_task(show_reader(place)) if is_reader and place.unread_seconds else None
        try:
            response = await serve.serve(
                place.chat, request, self._runs, answer_id=answer_id, replay_ended=self._replay_ended
            )
            if is_page:
                response.headers += owner.headers
            return await send_reply(send, response)
        finally:
            if showing:
                showing.cancel()

    # Returns the response instead if the owner is new, and so has no chats.
    async def _place_for(self, owner: Owner, route: str, answer_id: str, request: Request) -> RoutePlace | Reply:
        place = self._place(owner.id, route, answer_id)
        earlier = self._place(owner.earlier_id, route, answer_id) if owner.earlier_id else None
        if earlier and not await self._exists(place.chat) and await self._exists(earlier.chat):
            return earlier
        if not owner.is_new:
            return place
        is_change, last = request.method not in ("GET", "POST"), header(request.headers, b"last-event-id")
        if not owner.earlier_id and (last or is_change or not owner.headers):
            return text_reply(403, _NO_USER)
        is_stop = request.method == "DELETE"
        if last or request.method not in ("GET", "DELETE") or (self._options.history and "after" in request.query):
            return place
        # With the cookie, a tab can resume an answer whose headers it never got.
        return Reply(204, [*owner.headers, *serve.stopped_header(False) * is_stop])

    async def _exists(self, chat: Chat) -> bool:
        info = self._mainstem.info
        return bool(self._runs.of(chat) or await info(chat.log_name) or await info(chat.name))


async def _with_errors(work: Awaitable[None], request: Request, send: Send) -> None:
    try:
        await work
    except MainstemError as error:
        await send_reply(send, reply_to_error(error, request.path))


# The body of a reconnection has been read before.
def _request_of(method: str, scope: Scope, receive: Receive, reconnection: Json | None) -> Request:
    read_posted = reader_of(parts_of(receive))

    async def read(bytes_max: int) -> bytes | None:
        return json.dumps(reconnection).encode() if reconnection else await read_posted(bytes_max)

    return Request(method, scope["path"], _query_of(scope), scope["headers"], read)


def _query_of(scope: Scope) -> dict[str, str]:
    return dict(parse_qsl(scope.get("query_string", b"").decode("latin-1"), keep_blank_values=True))


# The function `owner` often calls the check of the routes. Its exception gets the response that a route would get.
async def _refuse(error: Exception, scope: Scope, receive: Receive, send: Send) -> None:
    async def fail(*_: object) -> None:
        raise error

    starlette = sys.modules.get("starlette.applications")
    if starlette and isinstance(scope.get("app"), starlette.Starlette):
        # The handlers for these keys belong to an outer middleware.
        handlers = {key: one for key, one in scope["app"].exception_handlers.items() if key not in (500, Exception)}
        await starlette.ExceptionMiddleware(fail, handlers)(scope, receive, send)
    elif isinstance(status := getattr(error, "status_code", None), int) and 400 <= status < 500:
        await reply(send, status, str(getattr(error, "detail", "")))
    else:
        raise error


def _pattern_of(paths: Sequence[str]) -> re.Pattern[str]:
    is_list = isinstance(paths, list | tuple | set) and paths
    if not is_list or not all(isinstance(one, str) and one.startswith("/") for one in paths):
        raise InvalidRequestError('paths is no list of routes. Pass those with streaming responses, as in ["/chat"].')
    patterns = ("[^/]+".join(map(re.escape, re.split(r"\{[^}]*\}", one.rstrip("/")))) for one in paths)
    return re.compile("|".join(f"{pattern}/?" for pattern in patterns))
