"""The responses for tabs that have not asked: the events of a run, older pages of the history, and polls."""

import asyncio
import itertools
import re
import time
from collections.abc import AsyncGenerator, Coroutine
from contextlib import aclosing
from dataclasses import replace
from typing import Any, cast

from ... import _times
from ..._reader import Batch
from ...errors import InvalidRequestError, MainstemError
from ..format.fields import Json, type_of
from ..format.known import Abridger
from ..format.options import Options
from ..format.records import ABORT, ATTEMPT_LABEL, WILL, has_direct_sender, is_attempt, number_of
from ..format.results import tools_of
from ..store.changes import json_of, offset_of, read_changes
from ..store.chat import Chat
from ..store.history import before_run, read_page
from ..store.polls import Polls, Watch
from ..store.run_streams import is_removed, stated_outcome
from . import shutdown, sse
from .accounts import with_account
from .errors import UNAVAILABLE, refuse
from .file_routes import with_file_urls
from .joining import chunks_of_message
from .replay import Replay, View
from .responses import NO_STORE, BrokenResponseError, Headers, KeepAlive, Reply, Request, json_reply, text_reply
from .sse import EventId, id_in_events

_MISSING = "The answer has expired or was not stored. Ask again."
# A user message, the start and the end of its run, and two states.
_LAST_TURN_ENTRIES = 5
_AG_UI_IDS = ("messageId", "parentMessageId", "toolCallId")
# A link can lead to a resumed answer. If it has no content type, a browser must not take the text of a model for HTML.
_RESUMED_HEADERS = [(b"x-accel-buffering", b"no"), (b"x-content-type-options", b"nosniff")]


async def resume(chat: Chat, last: EventId | None, view: View) -> Reply:
    """Status 204 tells EventSource and the AI SDK that there is nothing to resume."""
    if last and last.number is None:
        return text_reply(204)
    try:
        replay = await (_continue(chat, last, view) if last else _find(chat, view))
    except BrokenResponseError:
        return refuse(*UNAVAILABLE)
    if last and not replay:
        return refuse("ANSWER_NOT_FOUND", _MISSING)
    if replay and not replay.has_begun and replay.end == "incomplete":
        return refuse("ANSWER_NOT_FOUND", "The answer has failed before it began. Ask again.")
    if not replay or replay.is_empty or not replay.has_begun:
        return text_reply(204)
    headers = [*replay.headers, (b"answer-id", id_in_events(chat.name).encode())]
    keep_alive = KeepAlive(replay.after.line(), replay.has_events)
    return _reply_with(headers, replay.chunks(), keep_alive)


async def events(chat: Chat, run: str) -> Reply:
    """Responds to a client of AG-UI whose run another process writes."""
    if not (replay := await _continue(chat, EventId(id_in_events(chat.name), run, 0))):
        return refuse("ANSWER_NOT_FOUND", _MISSING)
    return _reply_with(replay.headers, replay.chunks(), KeepAlive(replay.after.line()))


async def reconnect(chat: Chat, request: Json) -> Reply:
    """Responds to the client of AG-UI, which can only post, and needs a run from its start."""
    try:
        replay = await _find(chat)
    except BrokenResponseError:
        return refuse(*UNAVAILABLE)
    if not replay or replay.format != "ag-ui":
        ids = {"threadId": request["threadId"], "runId": request["runId"]}
        texts = (sse.text_of("ag-ui", {"type": kind, **ids}) + b"\n\n" for kind in ("RUN_STARTED", "RUN_FINISHED"))
        return text_reply(200, b"".join(texts).decode(), content_type=b"text/event-stream")
    stored = await chat.runs.read(replay.end_id.run)
    own = {event.get(key) for event in stored.joined() if isinstance(event, dict) for key in _AG_UI_IDS}
    messages = [one for one in request.get("messages") or () if isinstance(one, dict)]
    earlier = list(itertools.takewhile(lambda message: str(message.get("id")) not in own, messages))
    if stored.attempts > 1:
        _, continued = await before_run(await chat.tail(_LAST_TURN_ENTRIES), replay.end_id.run)
        earlier = _without_discarded(earlier, {call["toolCallId"] for call in tools_of(continued)})

    # The client would append the events to what it already has of the answer. A snapshot removes that.
    async def chunks() -> AsyncGenerator[bytes, None]:
        snapshot = sse.text_of("ag-ui", {"type": "MESSAGES_SNAPSHOT", "messages": earlier})
        insertion = b"\n\n%b\n\n" % snapshot if earlier != messages else b"\n\n"
        async with aclosing(replay.chunks()) as rest:
            yield (await anext(rest)).replace(b"\n\n", insertion, 1)
            async for chunk in rest:
                yield chunk

    return _reply_with(replay.headers, chunks(), KeepAlive(replay.after.line()))


async def records(chat: Chat, run: str, first: int, view: View = lambda record: record, has: str = "") -> Reply:
    """Responds to a tab that follows a run. It counts the messages of the stream, and so needs all of them.

    `has` is the parameter of this name. A value in another form is a parameter of the application.
    """
    mainstem, name = chat.mainstem, chat.runs.name_of(run)
    deadline = time.monotonic() + _times.KNOWN_RUN_SECONDS
    while not (info := await mainstem.info(name)):
        if time.monotonic() >= deadline:
            return refuse("ANSWER_NOT_FOUND", _MISSING)
        await asyncio.sleep(_times.MISSING_RUN_SECONDS)
    match = re.fullmatch(r"([0-9]{1,15})\.([0-9]{1,15})", has)
    progress, is_exact = (int(match[1]), int(match[2])) if match else None, True
    if first and ATTEMPT_LABEL in info.labels:
        first, is_exact = await _start_of(chat, run, first, progress)

    def text_of(records: list[Any]) -> bytes:
        return b"".join(sse.text_of("ai-sdk", view(_public(record))) + b"\n\n" for record in records)

    async def chunks() -> AsyncGenerator[bytes, None]:
        nonlocal first, is_exact
        abridger = None
        # The sender gets tokens before the store does. The stream can then end before `first`.
        number, last, is_sent = max(min(first, (info.next_index or 0) - 1), 0), None, False

        def source(offset: str | None) -> AsyncGenerator[Batch, None]:
            return mainstem.read(name, offset=offset) if offset else mainstem.read(name, index=number)

        try:
            async with aclosing(Polls.of(mainstem).read(chat.prefix, chat.options, source)) as batches:
                async for batch in batches:
                    for index, record in enumerate(batch.messages, number):
                        if is_attempt(record) and (info.next_index or 0) <= index < first:
                            first, is_exact = index, False
                    unseen = batch.messages[max(first - number, 0) :]
                    if progress and not abridger and any(map(is_attempt, unseen)):
                        abridger = await _abridger_at(chat, run, max(first, number) if is_exact else 0)
                    number += len(batch.messages)
                    if batch.messages:
                        last, is_sent = batch.messages[-1], bool(unseen)
                    yield text_of([one for record in unseen for one in abridger.add(record)] if abridger else unseen)
            if abridger:
                yield text_of(abridger.end())
            # A full store has no room for the last message.
            if type_of(last) not in ("finish", "abort", "error"):
                outcome = stated_outcome(await mainstem.info(name))
                last, is_sent = {"stopped": ABORT, "failed": WILL, "lost": WILL}.get(outcome or ""), False
        except MainstemError as error:
            if not is_removed(error):
                raise BrokenResponseError from error
            last, is_sent = ABORT, False
        if not is_sent and type_of(last) in ("abort", "error"):
            yield sse.text_of("ai-sdk", last) + b"\n\n"
        yield sse.DONE + b"\n\n"

    # The tab resumes a response that lacks [DONE].
    return replace(_reply_with(sse.AI_SDK_HEADERS, chunks(), KeepAlive(None)), at_hand_over="end")


# The sender gets the events of `Runs` before the store does. After a crash, its count can thus lie beyond
# the next attempt, and stays too high. It then gets the last attempt, which replaces all that it has, unless its
# `progress` fits. The result also says whether the tab has the messages before the start, and no others.
async def _start_of(chat: Chat, run: str, first: int, progress: tuple[int, int] | None) -> tuple[int, bool]:
    attempts, index = {}, 0
    async with aclosing(chat.runs.records(run)) as messages:
        async for record in messages:
            if not index and not has_direct_sender(record):
                return first, True
            if is_attempt(record):
                attempts[index] = number_of(record)
            index += 1
    if progress:
        own, count = progress
        starts = [index for index, number in attempts.items() if number == own] if own else [0]
        if starts and not any(number > own and index < starts[-1] + count for index, number in attempts.items()):
            return starts[-1] + count, True
    return max(attempts) if attempts and first > min(attempts) else first, False


# Returns the abridger for a tab that has this number of messages.
async def _abridger_at(chat: Chat, run: str, count: int) -> Abridger:
    abridger = Abridger()
    async with aclosing(chat.runs.records(run)) as messages:
        for _ in range(count):
            abridger.note(await anext(messages, None))
    return abridger


# The description of a job has the data of the application.
def _public(record: object) -> object:
    is_head = isinstance(record, dict) and "mainstem" in record and "job" in record
    return {field: value for field, value in cast(Json, record).items() if field != "job"} if is_head else record


# A client of AG-UI can have messages that an attempt has discarded, or that the store never got. Those before the run
# end with a user message, a result, or a call of the answer that the run continues.
def _without_discarded(messages: list[Json], call_ids: set[str]) -> list[Json]:
    def precedes_run(message: Json) -> bool:
        calls = message["toolCalls"] if isinstance(message.get("toolCalls"), list) else []
        has_call = any(isinstance(call, dict) and str(call.get("id")) in call_ids for call in calls)
        return has_call or message.get("role") not in ("assistant", "reasoning", "activity")

    return messages[: max((i + 1 for i, message in enumerate(messages) if precedes_run(message)), default=0)]


def _reply_with(headers: Headers, chunks: AsyncGenerator[bytes, None], keep_alive: KeepAlive) -> Reply:
    return Reply(200, [*headers, *_RESUMED_HEADERS, NO_STORE], chunks, keep_alive, "break")


async def _continue(chat: Chat, last: EventId, view: View | None = None) -> Replay | None:
    replay = await Replay(chat, chat.runs.name_of(last.run), last, view=view).open(_times.KNOWN_RUN_SECONDS)
    if replay:
        await replay.wait_for_response()
    return replay


async def _find(chat: Chat, view: View | None = None) -> Replay | None:
    log = await chat.tail(_LAST_TURN_ENTRIES)
    if not (run := log.run):
        return None
    is_last, continued = await before_run(log, run["id"])
    # A tab takes the answer for the last message of its chat. With `replays` false in the log, a run is only for the
    # readers that come before its end.
    is_served_after_end = (is_last or run.get("unrecorded")) and run.get("replays", True)
    if not is_served_after_end and not await chat.runs.is_open(run["id"]):
        return None
    earlier = chunks_of_message(continued) if continued else []
    start = EventId(id_in_events(chat.name), run["id"], 0)
    replay = await Replay(chat, chat.runs.name_of(run["id"]), start, earlier, view).open()
    if replay:
        await replay.wait_for_response()
    return replay


# The tab asks again, and so reaches another server.
async def poll(work: Coroutine[Any, Any, Reply], request: Request) -> Reply:
    return await (shutdown.until_shutdown(work) if request.query.get("after") else work) or Reply(204)


async def page_or_changes(chat: Chat, request: Request) -> Reply:
    size = chat.options.max_context_bytes
    if "before" in request.query:
        page, _ = await read_page(chat, request.query["before"], size=size)
        return json_reply(with_file_urls(json_of(page), request))
    after, seconds = request.query["after"], wait_of(request, chat.options)
    wants_changes = request.query.get("changes") == "1"

    async def read() -> Json | None:
        if wants_changes:
            return await read_changes(chat, after, seconds > 0)
        page, offset = await read_page(chat, size=size)
        return None if (offset or "none") == after else {**json_of(page), "position": offset or "none"}

    if after and seconds:
        await _wait_for_change(chat, offset_of(after), seconds)
        view = await Polls.of(chat.mainstem).share(("read", chat.log_name, after, wants_changes, size), read)
    else:
        # A request that does not wait must see each earlier change, so it cannot join a read that has begun.
        view = await read()
    return json_reply(with_account(with_file_urls(view, request), chat.name, request)) if view else Reply(204)


async def _wait_for_change(chat: Chat, offset: str | None, seconds: float) -> None:
    async def follow() -> bool:
        await chat.wait_for_change(offset, None)
        return True

    async def check() -> bool | None:
        info = await chat.mainstem.info(chat.log_name)
        return (info.offset if info else None) != offset or None

    watch = Watch(chat.prefix, ("wait", chat.log_name, offset), follow, check)
    await Polls.of(chat.mainstem).wait(watch, chat.options, seconds)


def wait_of(request: Request, options: Options) -> float:
    if "wait" not in request.query:
        return options.poll_seconds
    if not re.fullmatch("[0-9]{1,9}", request.query["wait"]):
        raise InvalidRequestError("wait is invalid. Pass a whole number of seconds.")
    return min(options.poll_seconds, int(request.query["wait"]))
