"""The answer of a job for `EventSource`.

During a silent answer, the response repeats the last event ID with a comment every three seconds.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing

from ... import _times
from ...errors import InvalidRequestError, MainstemError, UnavailableError, WrongUrlError
from ..format.records import is_run_id
from ..store.chat import Chat
from ..store.logger import logger
from . import shutdown
from .errors import UNAVAILABLE, refuse
from .replay import Replay
from .responses import KeepAlive, Reply, text_reply
from .sse import EventId, closing_event, with_id

# The URL selects the chat, so the events need no ID for it.
_ANSWER_ID = "job"
_MISSING = "The answer does not exist or has expired. Ask again."
_HEADERS = [(b"content-type", b"text/event-stream"), (b"x-accel-buffering", b"no")]


async def response(chat: Chat, id: str, last_event_id: str | None) -> Reply:
    if not is_run_id(id):
        return refuse("ANSWER_NOT_FOUND", _MISSING)
    last = EventId.parse(last_event_id or "")
    if last_event_id and not (last and last.run == id):
        return refuse("INVALID_REQUEST", "Last-Event-ID is not from this answer. Send the ID of one of its events.")
    if last and last.number is None:
        return text_reply(204)  # EventSource then stops reconnecting.
    after, replay = last or EventId(_ANSWER_ID, id, 0), None
    try:
        replay = await Replay(chat, chat.runs.name_of(id), after).open()
        if not replay:
            return refuse("ANSWER_NOT_FOUND", _MISSING)
    except InvalidRequestError:
        raise
    except MainstemError as error:
        logger.error("A client cannot read the answer %s. %s", chat.runs.name_of(id), error)
        if not isinstance(error, UnavailableError | WrongUrlError):
            return refuse(*UNAVAILABLE)
    return Reply(200, [*_HEADERS], _events_of(chat, after, replay), KeepAlive(after.line()), "break")


# EventSource never reconnects after another status than 200. So a response that lacks `replay` waits for the store.
async def _events_of(chat: Chat, after: EventId, replay: Replay | None) -> AsyncGenerator[bytes, None]:
    while not replay and not shutdown.has_begun():
        try:
            if not (replay := await Replay(chat, chat.runs.name_of(after.run), after).open()):
                yield closing_event("sse", "incomplete", b"", after.at(None), False)
                return
        except (UnavailableError, WrongUrlError):
            await asyncio.sleep(_times.RESPONSE_RETRY_SECONDS)
    if not replay:
        return
    async with aclosing(replay.chunks()) as chunks:
        async for chunk in chunks:
            yield chunk
    # EventSource cannot tell the end of a response from a broken connection.
    if replay.is_empty and replay.format == "sse":
        yield with_id(b"event: complete\ndata: {}", replay.end_id)
