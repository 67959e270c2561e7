"""The routes of docs/chat-routes.md that take no user message, without a framework."""

import base64
import hashlib
import re
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from dataclasses import replace
from functools import partial

from ... import _times
from ..._client import Mainstem
from ..._messages import encode
from ..._names import escape_name
from ...errors import ConflictError, InvalidRequestError, MainstemError, NotFoundError
from ..format.fields import Json, present
from ..format.file_parts import FILE_PARAMETER
from ..format.options import Options
from ..format.views import ChatEntry, ChatList
from ..log import summary
from ..log.log import Log
from ..log.metadata import set_metadata
from ..run.local_runs import LocalRuns
from ..store.chat import Chat
from ..store.claims import claim
from ..store.history import open_branch
from ..store.listing import Lister
from ..store.polls import Polls, Watch
from . import resume
from .accounts import check_query, with_account
from .ag_ui import is_ag_ui
from .errors import refuse, reply_to_error, wrong_method
from .file_routes import serve_file, with_file_url
from .naming import name_in
from .responses import BrokenResponseError, Reply, Request, header, json_reply
from .sse import EventId, id_in_events

_FOREIGN_EVENT = "Last-Event-ID is not from this answer. Send the ID of one of its events."
_PATCH_BYTES_MAX = 64 * 1024
# The position of a list has a mark for each of the first chats. With this number, a URL stays below the 2,048
# characters of some servers.
_MARKED_CHATS_MAX = 300
_MARK_LENGTH = 6


async def serve(chat: Chat, request: Request, runs: LocalRuns) -> Reply:
    """Responds to a request at `API/ID/stream`. A failure of the store becomes a status."""
    try:
        check_query(chat.name, request)
        reply = await _serve(chat, request, runs)
    except MainstemError as error:
        reply = reply_to_error(error, request.path)
    reply = for_method(reply, request)
    is_event_source = request.method == "GET" and header(request.headers, b"accept") == "text/event-stream"
    return _broken_events() if reply.status == 503 and is_event_source else reply


async def serve_list(mainstem: Mainstem, options: Options, folder: str, request: Request, runs: LocalRuns) -> Reply:
    """Responds to a request at `API` that has no user message. A failure of the store becomes a status."""
    try:
        check_query(folder, request)
        if request.method == "GET":
            return await resume.poll(_list(mainstem, options, folder, request), request)
        if request.method not in ("PATCH", "DELETE"):
            return for_method(wrong_method("GET, PATCH, DELETE"), request)
        if "id" not in request.query:
            raise InvalidRequestError("The request names no chat. Add the parameter id.")
        chat = Chat(mainstem, name_in(folder, request.query["id"]), options)
        if request.method == "PATCH":
            return await _patch_listed(chat, request, runs)
        await runs.delete(chat)
        return Reply(204)
    except MainstemError as error:
        return reply_to_error(error, request.path)


def for_method(reply: Reply, request: Request) -> Reply:
    """Some servers would send the text of a refusal also for HEAD."""
    return replace(reply, body=b"") if request.method == "HEAD" and isinstance(reply.body, bytes) else reply


async def _serve(chat: Chat, request: Request, runs: LocalRuns) -> Reply:
    query = request.query
    if FILE_PARAMETER in query:
        return await serve_file(chat, request)
    last_text = header(request.headers, b"last-event-id")
    last = EventId.parse(last_text)
    if last_text and not (last and last.answer == id_in_events(chat.name)):
        return refuse("INVALID_REQUEST", _FOREIGN_EVENT)
    if request.method == "DELETE":
        has_reached = await runs.stop(chat, query.get("answer") or None, _times.LOCAL_RUN_SECONDS)
        return Reply(204, [(b"answer-stopped", b"true" if has_reached else b"false")])
    if request.method == "PATCH":
        return await _patch_chat(chat, request, runs)
    if request.method not in ("GET", "POST"):
        return wrong_method("GET, POST, PATCH, DELETE")

    if not last:
        await runs.settle(chat, _times.LOCAL_RUN_SECONDS)
    if request.method == "GET" and not {"after", "before"}.isdisjoint(query):
        return await resume.poll(resume.page_or_changes(chat, request), request)
    if request.method == "POST":
        body = await request.json(chat.options.max_body_bytes)
        if not is_ag_ui(body):
            raise InvalidRequestError("The body is not the input of AG-UI. Use GET to resume an answer.")
        return await resume.reconnect(chat, body)
    view = partial(with_file_url, request=request)
    if "answer" not in query:
        return await resume.resume(chat, last, view)
    if not re.fullmatch("[0-9]{1,15}", query.get("from", "0")):
        raise InvalidRequestError("from is invalid. Pass the number of received events.")
    first = int(query.get("from", "0"))
    return await resume.records(chat, query["answer"], first, view, query.get("has", ""))


# EventSource gives up after another status than 200, but reconnects after a break. Other clients see a failure too.
def _broken_events() -> Reply:
    async def chunks() -> AsyncGenerator[bytes, None]:
        yield b": The answer is not available at the moment.\n"
        raise BrokenResponseError

    return Reply(200, [(b"content-type", b"text/event-stream")], chunks())


async def _list(mainstem: Mainstem, options: Options, folder: str, request: Request) -> Reply:
    limit, seconds = request.query.get("limit", "50"), resume.wait_of(request, options)
    if not (limit.isdecimal() and len(limit) < 5):
        raise InvalidRequestError("limit is invalid. Pass a number from 1 to 9999.")
    lister = Lister(mainstem, options, folder, request.query.get("before"), int(limit))
    after, _, marks = request.query.get("after", "").partition(".")

    async def follow() -> ChatList | None:
        async with aclosing(lister.pages(persistent=False)) as pages:
            async for page in pages:
                if _view_of(page)["position"] != after:
                    return page
        return None

    async def check() -> ChatList | None:
        page = await lister.page()
        return None if _view_of(page)["position"] == after else page

    prefix = escape_name(folder)
    watch = Watch(prefix, ("list", prefix, after, int(limit), request.query.get("before")), follow, check)
    page = await (Polls.of(mainstem).wait(watch, options, seconds) if after and seconds else check())
    if not page:
        return Reply(204)
    view = with_account(_view_of(page), folder, request)
    return json_reply(_with_indexes(view, page.chats, marks) if request.query.get("changes") == "1" else view)


def _view_of(page: ChatList) -> Json:
    fields = {"chats": [*map(_json_of_entry, page.chats)], "before": page.before}
    return {**present(fields), "position": hashlib.sha256(encode(fields)).hexdigest()[:32]}


def _json_of_entry(chat: ChatEntry) -> Json:
    details: Json = {"needsResult": chat.needs_result or None, "metadata": chat.metadata or None}
    details["attempt"] = chat.attempt if chat.attempt > 1 else None
    return {"id": chat.id, "title": chat.title, "time": chat.time, "state": chat.state, **present(details)}


# The position has a mark for each chat, so the server needs no memory of what a tab has. A chat that the tab has
# becomes its index in the list of that tab.
def _with_indexes(view: Json, chats: list[ChatEntry], known: str) -> Json:
    def mark_of(chat: ChatEntry) -> str:
        attempt = [chat.attempt] if chat.attempt > 1 else []
        text = encode([chat.id, chat.title, chat.time, chat.state, chat.needs_result, chat.metadata, *attempt])
        return base64.urlsafe_b64encode(hashlib.sha256(text).digest()).decode()[:_MARK_LENGTH]

    marks = [*map(mark_of, chats)]
    indexes = {mark: i for i, mark in enumerate(re.findall("." * _MARK_LENGTH, known))}
    rows = [indexes.get(mark, row) for mark, row in zip(marks, view["chats"], strict=True)]
    position = f"{view['position']}.{''.join(marks[:_MARKED_CHATS_MAX])}"
    return {**view, "chats": rows, "position": position, "changes": True}


async def _patch_chat(chat: Chat, request: Request, runs: LocalRuns) -> Reply:
    body = await _fields_of(request)
    if len(body.keys() & {"branch", "metadata", "claim"}) != 1:
        raise InvalidRequestError("The body is invalid. Send a JSON object with one of branch, metadata and claim.")
    if "metadata" in body:
        return await _patch(chat, runs, lambda log: set_metadata(log, body["metadata"], body.get("messageId")))
    try:
        if "branch" in body:
            return await _patch(chat, runs, lambda log: open_branch(chat, log, body["branch"]))
        await claim(chat, body["claim"], body.get("page"))
    except ConflictError as error:
        if error.status:
            raise
        return refuse("CONFLICT", str(error))
    return Reply(204)


async def _patch_listed(chat: Chat, request: Request, runs: LocalRuns) -> Reply:
    body = await _fields_of(request)

    async def edit(log: Log) -> None:
        if "title" in body or "metadata" not in body:
            await summary.rename(log, body.get("title", ""))
        if "metadata" in body:
            await set_metadata(log, body["metadata"])

    return await _patch(chat, runs, edit)


async def _patch(chat: Chat, runs: LocalRuns, edit: Callable[[Log], Awaitable[None]]) -> Reply:
    await runs.settle(chat, _times.LOCAL_RUN_SECONDS)
    try:
        await chat.change(edit)
    except NotFoundError:
        return refuse("CHAT_NOT_FOUND", "The chat does not exist.")
    return Reply(204)


# A body that is too large or no JSON object has no fields.
async def _fields_of(request: Request) -> Json:
    body = await request.json(_PATCH_BYTES_MAX)
    return body if isinstance(body, dict) else {}
