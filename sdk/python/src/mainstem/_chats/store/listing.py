"""The list of chats. The labels of each log have a copy of its title, time and state."""

import asyncio
import json
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import replace
from urllib.parse import unquote

from ..._client import Mainstem
from ..._names import escape_name, key_of
from ..._reader import StreamEntry
from ...errors import InvalidRequestError
from ..format.options import Options
from ..format.records import ATTEMPT_LABEL
from ..format.views import ChatEntry, ChatList
from ..log import DamagedError
from ..log.log import Log
from ..log.summary import summary_of, time_of, with_milliseconds
from .chat import Chat
from .files import FILE_LABEL
from .logger import logger


class Lister:
    """Makes one page of chats from each listing of their folder."""

    def __init__(self, mainstem: Mainstem, options: Options, prefix: str, before: str | None, limit: int) -> None:
        if not escape_name(prefix).endswith("/"):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "chats/".')
        if type(limit) is not int or limit < 1:
            raise InvalidRequestError(f"limit is {limit!r}. Pass an int that is at least 1.")
        time, _, self._before_id = (before or "").partition("~")
        self._before_time = with_milliseconds(time)
        if before and not (self._before_time and self._before_id):
            raise InvalidRequestError("before is invalid. Pass a value that list has returned.")
        self._mainstem = mainstem
        self._options = options
        self._prefix = prefix
        self._depth = len(key_of(prefix))
        self._limit = limit
        # The summaries that were read from logs, by the log's name, its offset and the number of its open runs.
        self._read: dict[tuple[str, str, int], dict[str, str]] = {}

    async def page(self) -> ChatList:
        streams = self._mainstem.list(self._prefix, without_label=FILE_LABEL)
        return await self._page_of([stream async for stream in streams])

    async def pages(self, persistent: bool | None = None) -> AsyncGenerator[ChatList, None]:
        """Returns the page at first and after each change."""
        last = None
        source = self._mainstem.follow(self._prefix, without_label=FILE_LABEL, persistent=persistent)
        async with aclosing(source) as folders:
            async for folder in folders:
                page = await self._page_of(folder.streams)
                if page != last:
                    yield page
                last = page

    async def _page_of(self, streams: list[StreamEntry]) -> ChatList:
        # The attempt of each open run, by the IDs of its chat and itself.
        open_runs: dict[str, dict[str, int]] = {}
        logs = []
        for stream in streams:
            id, *rest = stream.name.split("/")[self._depth - 1 :]
            if rest == ["log"]:
                logs.append((time_of(stream), unquote(id), stream))
            elif len(rest) == 2 and rest[0] == "answers" and not stream.closed:
                label = stream.labels.get(ATTEMPT_LABEL, "")
                open_runs.setdefault(unquote(id), {})[unquote(rest[1])] = int(label) if label.isdecimal() else 1
        # The first chat is last. Chats with the same time have the order of their IDs.
        logs = sorted((log for log in logs if self._follows_cursor(*log[:2])), key=lambda log: log[1], reverse=True)
        logs.sort(key=lambda log: log[0])
        chats: list[ChatEntry] = []
        before = None
        while logs and len(chats) < self._limit:
            batch = [logs.pop() for _ in range(min(len(logs), self._limit - len(chats)))]
            summaries = await asyncio.gather(*(self._summary(log, open_runs.get(id, {})) for _, id, log in batch))
            for (time, id, _), summary in zip(batch, summaries, strict=True):
                before = f"{time}~{id}"
                if summary.get("state"):
                    attempt = open_runs.get(id, {}).get(summary.get("run", ""), 1)
                    chats.append(replace(_entry_of(id, time, summary), attempt=attempt))
        return ChatList(chats, before if logs else None)

    def _follows_cursor(self, time: str, id: str) -> bool:
        before = self._before_time
        return not before or time < before or (time == before and id > self._before_id)

    # The labels do not show a dead writer, and older nodes have none.
    async def _summary(self, stream: StreamEntry, open_runs: dict[str, int]) -> dict[str, str]:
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


def _entry_of(id: str, time: str, labels: dict[str, str]) -> ChatEntry:
    state, metadata = labels["state"], None
    needs_result = state == "needs-approval" and labels.get("needsResult") == (labels.get("run") or "none")
    # Another program can have written any label.
    with suppress(ValueError, RecursionError):
        metadata = json.loads(labels.get("metadata") or "{}")
    return ChatEntry(id, labels.get("title", ""), time, state, needs_result, metadata if type(metadata) is dict else {})
