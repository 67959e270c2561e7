"""The list of chats. The labels of each log have a copy of its title and state."""

import asyncio
import re
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime, timezone
from urllib.parse import unquote

from .._client import Mainstem
from .._names import escape_name, key_of
from .._reader import StreamEntry
from ..errors import InvalidRequestError
from .chat import Chat, Options, logger
from .log import DamagedError, Log
from .summary import summary_of


@dataclass(frozen=True)
class ChatEntry:
    id: str
    """The last segment of the name of the chat, without escapes."""
    title: str
    time: str
    """The time of the last change, as in RFC 3339."""
    state: str
    """One of "running", "needs-approval", "failed" and "idle"."""


@dataclass(frozen=True)
class ChatList:
    chats: list[ChatEntry]
    """The chat that has changed last is the first one."""
    before: str | None
    """The argument `before` for the next page, or None if there is none."""


class Lister:
    """Makes one page of chats from each listing of their folder."""

    def __init__(self, mainstem: Mainstem, options: Options, prefix: str, before: str | None, limit: int) -> None:
        if not escape_name(prefix).endswith("/"):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "chats/".')
        if type(limit) is not int or limit < 1:
            raise InvalidRequestError(f"limit is {limit!r}. Pass an int that is at least 1.")
        try:
            time, _, id = (before or "").partition("~")
            self._before = (seconds_of(time), id) if before else None
        except ValueError:
            raise InvalidRequestError("before is invalid. Pass a value that list has returned.") from None
        self._mainstem = mainstem
        self._options = options
        self._prefix = prefix
        self._depth = len(key_of(prefix))
        self._limit = limit
        # The summaries that were read from logs, by the log's name, its offset and the number of its open runs.
        self._read: dict[tuple[str, str, int], dict[str, str]] = {}

    async def page(self) -> ChatList:
        return await self._page_of([stream async for stream in self._mainstem.list(self._prefix)])

    async def pages(self) -> AsyncGenerator[ChatList, None]:
        """Returns the page at first and after each change."""
        last = None
        async with aclosing(self._mainstem.follow(self._prefix)) as folders:
            async for folder in folders:
                page = await self._page_of(folder.streams)
                if page != last:
                    yield page
                last = page

    async def _page_of(self, streams: list[StreamEntry]) -> ChatList:
        open_runs: dict[str, set[str]] = {}
        logs = []
        for stream in streams:
            id, *rest = stream.name.split("/")[self._depth - 1 :]
            if rest == ["log"]:
                time = stream.last_write_at or stream.created_at
                logs.append(((seconds_of(time), id), time, stream))
            elif len(rest) == 2 and rest[0] == "answers" and not stream.closed:
                open_runs.setdefault(id, set()).add(unquote(rest[1]))
        logs = sorted((log for log in logs if not self._before or log[0] < self._before), key=lambda log: log[0])
        chats: list[ChatEntry] = []
        before = None
        while logs and len(chats) < self._limit:
            batch = [logs.pop() for _ in range(min(len(logs), self._limit - len(chats)))]
            summaries = await asyncio.gather(
                *(self._summary(log, open_runs.get(key[1], set())) for key, _, log in batch)
            )
            for ((_, id), time, _), summary in zip(batch, summaries, strict=True):
                before = f"{time}~{id}"
                if summary.get("state"):
                    chats.append(
                        ChatEntry(unquote(id), summary.get("title", ""), _with_milliseconds(time), summary["state"])
                    )
        return ChatList(chats, before if logs else None)

    # The labels do not show a dead writer, and older nodes have none.
    async def _summary(self, stream: StreamEntry, open_runs: set[str]) -> dict[str, str]:
        labels = stream.labels or {}
        if labels.get("state") and (labels["state"] != "running" or labels.get("run") in open_runs):
            return dict(labels)
        chat = Chat(self._mainstem, stream.name.removesuffix("/log"), self._options)
        key = stream.name, stream.next_offset, len(open_runs)

        async def view(log: Log) -> dict[str, str]:
            await chat.runs.end(log)
            return await summary_of(log)

        if key not in self._read:
            try:
                self._read[key] = await chat.read(view)
            except DamagedError as error:
                # It must not hide the other chats, and its user must be able to delete it.
                logger.error("%s", error)
                self._read[key] = {**labels, "state": "failed"}
        return self._read[key]


# The nodes omit final zeros, and the JavaScript package does not.
def _with_milliseconds(time: str) -> str:
    moment = datetime.fromtimestamp(seconds_of(time), timezone.utc)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def seconds_of(text: str) -> float:
    """Returns a time of RFC 3339 as a number. Python 3.10 reads only three or six digits of a second."""
    fraction = re.search(r"\.\d+", text)
    whole = datetime.fromisoformat(re.sub(r"\.\d+", "", text).replace("Z", "+00:00"))
    return whole.timestamp() + (float(fraction[0]) if fraction else 0)
