"""The responses with the history and the list of chats. docs/chat-format.md has their contract."""

import asyncio
import hashlib
from collections.abc import Mapping
from contextlib import aclosing, suppress
from dataclasses import asdict

from .._chats import summary
from .._chats.chat import Chat, Options
from .._chats.history import History, read_page
from .._chats.listing import Lister
from .._chats.log import Json, present
from .._client import Mainstem
from .._messages import encode
from ..errors import InvalidRequestError, NotFoundError
from ._http import Headers, Receive, Scope, Send, reply
from ._question import read_body

# Proxies and serverless platforms commonly end a silent request after 30 s.
POLL_SECONDS = 25.0


async def send_history(chat: Chat, query: Mapping[str, str], headers: Headers, send: Send) -> None:
    after = query.get("after")
    if "before" in query:
        return await _send_json(send, _json_of((await read_page(chat, query["before"]))[0]), headers)
    if after:
        await chat.wait_for_change(None if after == "none" else after, POLL_SECONDS)
    page, offset = await read_page(chat)
    if (offset or "none") == after:
        return await reply(send, 204, headers=headers)
    return await _send_json(send, {**_json_of(page), "position": offset or "none"}, headers)


async def send_list(
    mainstem: Mainstem, options: Options, folder: str, query: Mapping[str, str], headers: Headers, send: Send
) -> None:
    after, before, limit = query.get("after"), query.get("before"), query.get("limit", "50")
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
    await (_send_json(send, view, headers) if view else reply(send, 204, headers=headers))


async def rename_chat(chat: Chat, scope: Scope, receive: Receive, send: Send) -> None:
    body, _ = await read_body(scope, receive, is_needed=True)
    try:
        await chat.change(lambda log: summary.rename(log, body.get("title", "") if isinstance(body, dict) else ""))
    except NotFoundError:
        return await reply(send, 404, "The chat does not exist.")
    return await reply(send, 204)


def _json_of(page: History) -> Json:
    fields = {"before": page.before, "answerId": page.answer_id, "waiting": page.waiting, "outcomes": page.outcomes}
    fields["times"] = page.times
    return {"messages": page.messages, "isAnswering": bool(page.answer_id), **{k: v for k, v in fields.items() if v}}


async def _send_json(send: Send, value: Json, headers: Headers) -> None:
    await reply(send, 200, encode(value).decode(), headers, b"application/json")
