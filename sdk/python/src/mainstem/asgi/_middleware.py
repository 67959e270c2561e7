"""Routes the requests that ask for, resume and stop an answer."""

import asyncio
import inspect
import re
import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from uuid import UUID

from .._client import Mainstem
from .._names import escape_name, path
from ..errors import InvalidRequestError, MainstemError
from . import _answer
from ._answer import Answer
from ._events import ANSWER_ID, EventId
from ._http import (
    App,
    BrokenResponseError,
    Headers,
    Receive,
    Scope,
    Send,
    header,
    log,
    reply,
    start_of,
    stream,
    until_disconnect,
)
from ._owner import default_owner
from ._recording import Place, stop_stored
from ._replay import Replay

Owner = str | int | UUID | None

# A link can lead to a resumed answer. If it has no content type, a browser must not take the text of a model for HTML.
_RESUMED_HEADERS = [(b"x-accel-buffering", b"no"), (b"x-content-type-options", b"nosniff")]


class Resumable:
    """Lets a streaming response outlive its connection. Any worker can resume and stop it.

        app.add_middleware(Resumable, mainstem=Mainstem("http://127.0.0.1:4437"), paths=["/chat"])

    A streaming response to a GET or POST at one of `paths` is an answer. The header `Answer-Id` has its ID, and the
    request can choose it. `GET PATH/ID/stream` resumes the answer, and `DELETE PATH/ID/stream` stops it. Both requests
    never reach the application. Failures of the store go to the logger `mainstem.asgi`.

    Args:
        paths: The routes with answers. `{name}` stands for one segment.
        owner: Returns the ID of the user for the ASGI scope of a request, and can be async. Only this user can resume
            and stop the answer, and with None nobody can. Default: the header `Authorization`, or else a new cookie.
        prefix: The folder of the streams. It has a folder for each owner.
        ttl_seconds: For how long an answer remains after its last read or write.
        lease_seconds: After this time, the readers of a dead worker get the end of the answer.
        replay_ended: With False, a GET without `Last-Event-ID` gets status 204 for an answer that has ended. This suits
            a page that loads such answers from a database.
    """

    def __init__(
        self,
        app: App,
        *,
        mainstem: Mainstem,
        paths: Sequence[str],
        owner: Callable[[Scope], Owner | Awaitable[Owner]] | None = None,
        prefix: str = "answers/",
        ttl_seconds: int = 86_400,
        lease_seconds: int = 10,
        replay_ended: bool = True,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the client for asyncio. Pass mainstem.Mainstem(url).")
        if owner is not None and not callable(owner):
            raise InvalidRequestError("owner is no function. Pass one that returns the ID of the user for a scope.")
        if not escape_name(prefix).endswith("/"):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "answers/".')
        for option, seconds in ("ttl_seconds", ttl_seconds), ("lease_seconds", lease_seconds):
            if type(seconds) is not int or seconds < 1:
                raise InvalidRequestError(f"{option} is {seconds!r}. Pass an int that is at least 1.")
        self.app = app
        self._mainstem = mainstem
        self._routes = _pattern_of(paths)
        self._owner = owner
        self._prefix = prefix
        self._ttl_seconds = ttl_seconds
        self._lease_seconds = lease_seconds
        self._replay_ended = replay_ended
        self._running: dict[str, Answer] = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        route, answer_id = self._route_of(scope)
        if not route:
            return await self.app(scope, receive, send)
        last_text = header(scope["headers"], b"last-event-id")
        last = EventId.parse(last_text)
        is_question = not answer_id and not last
        if answer_id and last_text and (not last or last.answer != answer_id):
            return await reply(send, 400, "Last-Event-ID is not from this answer. Send the ID of one of its events.")
        answer_id = last.answer if last else answer_id or header(scope["headers"], b"answer-id")
        if answer_id and not re.fullmatch(ANSWER_ID, answer_id):
            return await reply(send, 400, "Answer-Id is invalid. Use 1 to 128 letters, digits, hyphens or underscores.")

        owner, cookie = await self._owner_of(scope)
        if owner is None and is_question:
            return await self.app(scope, receive, send)
        if owner is None:
            return await reply(send, 403, "The request has no user. Sign in.")
        answer_id = answer_id or secrets.token_urlsafe(12)
        name = self._prefix + path("{}/{}/{}", owner, route, answer_id)
        place = Place(self._mainstem, name, answer_id, self._ttl_seconds, self._lease_seconds)
        if is_question:
            return await Answer(place, self._running, cookie).serve(self.app, scope, receive, send)
        if cookie and (last or scope["method"] == "DELETE"):
            return await reply(send, 403, "The request has no user. Send the cookie or Authorization of the question.")
        if cookie:
            # A new owner has no answers. With the cookie, a page can resume an answer whose headers it never got.
            return await reply(send, 204, headers=cookie)
        try:
            if scope["method"] == "DELETE":
                return await self._stop(place, send)
            return await until_disconnect(self._resume(place, last, send), receive)
        except MainstemError as error:
            if error.status == 414:
                return await reply(send, 414, "The path is too long for the name of an answer. Use shorter IDs.")
            log.error("A client cannot resume or stop the answer %s. %s", name, error)
            return await reply(send, 503, "The answer is not available at the moment. Try again.")

    # Returns the path of the question, and the ID if the path names an answer. Other requests have no path.
    def _route_of(self, scope: Scope) -> tuple[str, str]:
        if scope["type"] != "http":
            return "", ""
        route, root = scope["path"], scope.get("root_path", "")
        if route.startswith(f"{root}/"):
            route = route.removeprefix(root)
        if scope["method"] in ("GET", "POST") and self._routes.fullmatch(route):
            return scope["path"].rstrip("/") or "/", ""
        match = re.fullmatch(rf"(.*)/({ANSWER_ID})/stream", route) if scope["method"] in ("GET", "DELETE") else None
        if match and self._routes.fullmatch(match[1]):
            return scope["path"].removesuffix(f"/{match[2]}/stream").rstrip("/") or "/", match[2]
        return "", ""

    async def _owner_of(self, scope: Scope) -> tuple[Owner, Headers]:
        if not self._owner:
            return default_owner(scope)
        owner = self._owner(scope)
        owner = await owner if inspect.isawaitable(owner) else owner
        # `is_signed_in and user.id` returns False, which must not become one owner for all visitors.
        return None if isinstance(owner, bool) or owner == "" else owner, []

    async def _stop(self, place: Place, send: Send) -> None:
        if answer := self._running.get(place.name):
            answer.stop()
            # Another worker can have replaced the answer a moment ago, but this stop does not depend on the store.
            with suppress(MainstemError, asyncio.TimeoutError):
                await asyncio.wait_for(stop_stored(place, may_be_early=False), _answer.END_SECONDS)
        else:
            await stop_stored(place, may_be_early=True)
        await reply(send, 204)

    # Status 204 tells EventSource and the AI SDK that there is nothing to resume.
    async def _resume(self, place: Place, last: EventId | None, send: Send) -> None:
        if last and last.number is None:
            return await reply(send, 204)
        if not last and not self._replay_ended:
            info = await self._mainstem.info(place.name)
            if info and info.closed:
                return await reply(send, 204)
        replay = await (Replay.open(place, last.run, last.number or 0) if last else Replay.open(place))
        if last and not replay:
            return await reply(send, 404, "The answer has expired, was replaced or was not stored. Ask again.")
        if not replay or replay.is_empty:
            return await reply(send, 204)
        headers = [*replay.headers, (b"answer-id", place.answer_id.encode()), *_RESUMED_HEADERS]
        with suppress(BrokenResponseError):
            await stream(send, start_of(200, headers), replay.chunks(), lambda: replay.format != "raw")
        return None


def _pattern_of(paths: Sequence[str]) -> re.Pattern[str]:
    is_list = isinstance(paths, list | tuple | set) and paths
    if not is_list or not all(isinstance(one, str) and one.startswith("/") for one in paths):
        raise InvalidRequestError('paths is no list of routes. Pass those with streaming responses, as in ["/chat"].')
    patterns = ("[^/]+".join(map(re.escape, re.split(r"\{[^}]*\}", one.rstrip("/")))) for one in paths)
    return re.compile("|".join(f"{pattern}/?" for pattern in patterns))
