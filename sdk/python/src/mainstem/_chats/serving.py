"""The routes of docs/chat-routes.md that ask no question, without a framework."""

import asyncio
import hashlib
import re
from collections.abc import Coroutine
from contextlib import aclosing, suppress
from dataclasses import asdict
from typing import Any

from .._client import Mainstem
from .._messages import encode
from .._names import path
from ..errors import InvalidRequestError, MainstemError, NotFoundError
from . import released, resuming, shutdown, summary
from .chat import Chat, Options, logger
from .events import EventId, is_ag_ui, is_from_sdk
from .history import History, read_page
from .listing import Lister
from .log import DamagedError, Json, present
from .place import Place, has_event, id_in_events
from .run import LocalRuns
from .runs import is_blocked, lacks_room
from .wire import Headers, Reply, Request, header, json_reply, text_reply

# Proxies and serverless platforms commonly end a silent request after 30 s.
POLL_SECONDS = 25.0
# A stop and a reload wait this long for a run of their own process to reach the store.
LOCAL_RUN_SECONDS = 1.0
FOREIGN_EVENT = "Last-Event-ID is not from this answer. Send the ID of one of its events."
# The input of AG-UI has all messages of its chat.
_BODY_BYTES_MAX = 32 * 1024 * 1024


async def serve(
    chat: Chat, request: Request, runs: LocalRuns, *, answer_id: str = "", replay_ended: bool = True
) -> Reply:
    """Responds to a request at `API/ID/stream`. A failure of the store becomes a status.

    `answer_id` is the ID in the path, which can name a run. Default: the last segment of the name of the chat.
    """
    try:
        return await _serve(Place(chat, answer_id or id_in_events(chat)), request, runs, replay_ended)
    except MainstemError as error:
        return reply_to_failure(error, request)


async def serve_list(mainstem: Mainstem, options: Options, folder: str, request: Request, runs: LocalRuns) -> Reply:
    """Responds to a request at `API` that is no question. A failure of the store becomes a status."""
    try:
        if request.method == "GET":
            return await _poll(_list(mainstem, options, folder, request), request)
        if request.method not in ("PATCH", "DELETE"):
            return _wrong_method("GET, PATCH, DELETE")
        if "id" not in request.query:
            raise InvalidRequestError("The request names no chat. Add the parameter id.")
        chat = Chat(mainstem, folder + path("{}", request.query["id"]), options)
        if request.method == "PATCH":
            return await _rename(chat, request)
        await runs.delete(chat)
        return Reply(204)
    except MainstemError as error:
        return reply_to_failure(error, request)


def asks_for_page(chat: Chat, request: Request) -> bool:
    return chat.options.history and request.method == "GET" and not {"after", "before"}.isdisjoint(request.query)


def stopped_header(has_reached: bool) -> Headers:
    return [(b"answer-stopped", b"true" if has_reached else b"false")]


def reply_to_failure(error: MainstemError, request: Request) -> Reply:
    if isinstance(error, InvalidRequestError) and not error.status:
        return text_reply(400, str(error))
    if error.status != 414:
        logger.error("A client cannot read or change the chat at %s. %s", request.path, error)
    return text_reply(*failure_of(error))


def failure_of(cause: object) -> tuple[int, str]:
    """Returns the status and the text. They show nothing of the store, so the log needs the cause itself."""
    if isinstance(cause, DamagedError):
        return 500, "The chat is damaged. Delete it."
    if is_blocked(cause):
        return 409, "These chats have been deleted, and new ones are blocked for a while."
    if isinstance(cause, MainstemError) and cause.status:
        if cause.status == 414:
            return 414, "The path is too long for the name of an answer. Use shorter IDs."
        if cause.reason == "QUOTA_EXCEEDED":
            return 413, "The quota for chats is full. Delete a chat."
        if lacks_room(cause):
            return cause.status, "The store has no room for this change. Tell its operator."
    return 503, resuming.UNAVAILABLE


async def _serve(place: Place, request: Request, runs: LocalRuns, replay_ended: bool) -> Reply:
    chat = place.chat
    query = request.query if chat.options.history else {}
    last_text = header(request.headers, b"last-event-id")
    last = EventId.parse(last_text)
    if last_text and not (last and has_event(place.answer_id, last)):
        return text_reply(400, FOREIGN_EVENT)
    if request.method == "DELETE":
        id = query.get("answer") or place.run or None
        has_reached = await runs.stop(chat, id, LOCAL_RUN_SECONDS) or await released.stop_answer(chat)
        return Reply(204, stopped_header(has_reached))
    if request.method not in ("GET", "POST"):
        return _wrong_method("GET, POST, DELETE")

    if not last:
        await runs.settle(chat, LOCAL_RUN_SECONDS)
    if asks_for_page(chat, request):
        return await _poll(_page(chat, request), request)
    if request.method == "POST":
        body = await request.json(_BODY_BYTES_MAX)
        if not is_ag_ui(body):
            raise InvalidRequestError("The body is not the input of AG-UI. Use GET to resume an answer.")
        return await resuming.reconnect(place, body)
    if "answer" not in query:
        return await resuming.resume(place, last, replay_ended=replay_ended, is_for_sdk=is_from_sdk(request.headers))
    if not re.fullmatch("[0-9]{1,15}", query.get("from", "0")):
        raise InvalidRequestError("from is invalid. Pass the number of received events.")
    return await resuming.records(place, query["answer"], int(query.get("from", "0")))


# The page asks again, and so reaches another server.
async def _poll(work: Coroutine[Any, Any, Reply], request: Request) -> Reply:
    return await (shutdown.until_shutdown(work) if request.query.get("after") else work) or Reply(204)


async def _page(chat: Chat, request: Request) -> Reply:
    after = request.query.get("after")
    if "before" in request.query:
        return json_reply(_json_of((await read_page(chat, request.query["before"]))[0]))
    if after:
        await chat.wait_for_change(None if after == "none" else after, POLL_SECONDS)
    page, offset = await read_page(chat)
    if (offset or "none") == after:
        return Reply(204)
    return json_reply({**_json_of(page), "position": offset or "none"})


async def _list(mainstem: Mainstem, options: Options, folder: str, request: Request) -> Reply:
    after, before, limit = request.query.get("after"), request.query.get("before"), request.query.get("limit", "50")
    if not (limit.isdecimal() and len(limit) < 5):
        raise InvalidRequestError("limit is invalid. Pass a number from 1 to 9999.")

    lister = Lister(mainstem, options, folder, before, int(limit))

    def view_of(page: Json) -> Json:
        return {**present(page), "position": hashlib.sha256(encode(page)).hexdigest()[:32]}

    async def next_view() -> Json | None:
        async with aclosing(lister.pages()) as pages:
            async for page in pages:
                if view_of(asdict(page))["position"] != after:
                    return view_of(asdict(page))
        return None

    view = None if after else view_of(asdict(await lister.page()))
    with suppress(asyncio.TimeoutError):
        view = view or await asyncio.wait_for(next_view(), POLL_SECONDS)
    return json_reply(view) if view else Reply(204)


async def _rename(chat: Chat, request: Request) -> Reply:
    body = await request.json(_BODY_BYTES_MAX)
    try:
        await chat.change(lambda log: summary.rename(log, body.get("title", "") if isinstance(body, dict) else ""))
    except NotFoundError:
        return text_reply(404, "The chat does not exist.")
    return Reply(204)


def _json_of(page: History) -> Json:
    fields = {"before": page.before, "answerId": page.answer_id, "waiting": page.waiting, "outcomes": page.outcomes}
    fields["times"] = page.times
    return {"messages": page.messages, "isAnswering": bool(page.answer_id), **{k: v for k, v in fields.items() if v}}


def _wrong_method(allowed: str) -> Reply:
    return text_reply(405, f"The route lacks this method. Use one of {allowed}.", [(b"allow", allowed.encode())])
