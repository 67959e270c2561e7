"""Reads and stops the answers of the release 0ad1fcd, whose workers can still run during a deploy.

Frozen. 0ad1fcd is the last release that has written them. ../serve.py and ../resume.py call this file.

Such an answer is one stream with the name that its chat has today, and with these messages:

    {"run", "at", "headers", "format"}   the first message
    {"format"}                           the format, if the body shows another one than the headers
    "text"                               an event with its ID, or a chunk of a raw body
    {"part"}                             the beginning of the next text, if that is long
    {"end"}                              "complete", "stopped" or "incomplete"

Each new run deletes this stream. If it exists, it is therefore the last answer of its chat. Readers look
for it only if the log has no run, or shows with the field `released` that a run has found such a stream.

Workers of version 0.1.0 cannot resume the answers of newer workers. Newer workers can resume those of 0.1.0. If a newer
worker has begun the chat, the request needs `Last-Event-ID` for this.
"""

import re
import time
from typing import Any, Literal

from ...._reader import StreamInfo
from ...log.log import Log
from ...store.chat import Chat
from ...store.run_streams import close_stream
from ..replay import Replay
from ..sse import EventId


class _ReleasedReplay(Replay):
    def _take(self, record: Any) -> None:
        if isinstance(record, str):
            text, self._part = self._part + record.encode("utf-8", "surrogateescape"), b""
            self._add(text)
        elif not isinstance(record, dict):
            return
        elif "part" in record:
            self._part += record["part"].encode("utf-8", "surrogateescape")
        elif "run" in record:
            self._begin("ai-sdk" if record["format"] == "vercel" else record["format"], record["headers"])
            self.after = EventId(self.after.answer, record["run"], self.after.number)
        elif "format" in record:
            self.format = record["format"]
        elif record.get("end") in ("complete", "stopped", "incomplete"):
            self.end = record["end"]

    # The stream has the whole body and its end.
    async def _end_without_message(self) -> Literal["stopped"]:
        return "stopped"

    def _done(self) -> bytes:
        return b""


def is_released(run: str) -> bool:
    return bool(re.fullmatch("[0-9a-f]{8}", run))


async def find_answer(chat: Chat, log: Log) -> StreamInfo | None:
    may_exist = not log.run or log.state.get("released")
    return await chat.mainstem.info(chat.name) if may_exist else None


async def open_answer(chat: Chat, after: EventId, seconds: float = 0) -> Replay | None:
    """Returns None if the stream is missing, or if `after` names another run."""
    replay = await _ReleasedReplay(chat, chat.name, after).open(seconds)
    return replay if replay and replay.has_begun and after.run in ("", replay.end_id.run) else None


async def stop_answer(chat: Chat) -> bool:
    is_stored = chat.options.has_released_answers and await chat.mainstem.info(chat.name)
    last = {"end": "stopped", "at": time.time()}
    return bool(is_stored) and await close_stream(chat.mainstem, chat.name, last, "stopped")
