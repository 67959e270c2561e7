"""A stream in the folder of a chat, in which an agent keeps its state. Only backends can read it.

It has one writer at a time: each append is conditional, so the first append of a new writer excludes the earlier one.
An answer does not need its journal, so a failure removes it. The journal of a whole chat lives as long as its files.
"""

import asyncio
import math
import uuid
from collections.abc import Callable
from contextlib import suppress

from ... import _times
from ..._connection import JSON, NO_RULES, Request, impatiently
from ..._messages import array_of, encode
from ..._names import path
from ..._reader import StreamInfo, batches
from ..._tasks import keep
from ...errors import GoneError, MainstemError
from ..format.fields import Json
from ..log.log import Log
from .chat import Chat
from .files import BACKEND_PREFIX, FILE_LABEL, STATE_FILE, lifetime_of
from .logger import logger
from .run_streams import is_removed

_APPEND_BYTES_MAX = 768 * 1024
_CLAIMS_MAX = 10


class Journal:
    def __init__(self, chat: Chat, id: str | None, *, is_patient: bool) -> None:
        """Without an `id`, it is the journal of the chat. Without `is_patient`, an outage soon counts as a failure."""
        self.is_given_up = False
        self.failure: MainstemError | None = None
        self._chat = chat
        self._is_of_chat = id is None
        # A stored thread can have the second name, which each reader of the chat can read.
        threads = [f"threads/{prefix}{path('{}', id)}" for prefix in (BACKEND_PREFIX, "") if id]
        self._names = [f"{chat.name}/{name}" for name in threads or [f"files/{STATE_FILE}"]]
        self._name = self._names[0]
        self._is_patient = is_patient
        self._has_moved = False
        self._waiting: list[bytes] = []
        self._size = 0
        self._sending: asyncio.Task[None] | None = None
        # It is None until the stream exists.
        self._offset: str | None = None
        self._producer, self._appends = str(uuid.uuid4()), 0

    async def take_over(self, first: Json, may_follow: Callable[[list[Json]], bool]) -> list[Json]:
        """Appends a record to an existing journal, and returns those before it. Without a journal, it returns none."""
        for name in self._names:
            self._name = name
            try:
                taking = self._take_over(first, may_follow)
                return await (taking if self._is_patient else impatiently(taking))
            except MainstemError as error:
                if error.status != 404 and (error.status != 403 or name == self._names[-1]):
                    self.give_up(error)
                    return []
        self._name, self._offset = self._names[0], None
        return []

    def add(self, record: Json, bytes_max: float = math.inf) -> bool:
        """Any thread can call it. The record waits for `send`. Returns False if the journal would be too large."""
        if not self.is_given_up:
            self._size += len(text := encode(record))
            if self._size > bytes_max:
                return False
            self._waiting.append(text)
        return True

    def send(self) -> None:
        if self._waiting and (not self._sending or self._sending.done()):
            self._sending = keep(asyncio.create_task(self._send_all()))

    async def flush(self) -> None:
        """Returns when the store has all records, or the journal is given up."""
        self.send()
        while (sending := self._sending) and not sending.done():
            await asyncio.wait([sending])

    def give_up(self, cause: object) -> None:
        if not (self.is_given_up or (isinstance(cause, MainstemError) and is_removed(cause))):
            loss = "later turns lack it" if self._is_of_chat else "another server would begin with the messages"
            logger.warning(
                "The state of the agent in %s is not stored, so %s. %s", self._chat.name, loss, remedy_for(cause)
            )
        self.failure = cause if isinstance(cause, MainstemError) else None
        self.remove()

    def remove(self, *, exists: bool = False) -> None:
        """Ends the journal. `flush` waits for its deletion. With `exists`, it can be that of another writer."""
        if not self.is_given_up:
            self.is_given_up, self._waiting = True, []
            self._sending = keep(asyncio.create_task(self._remove(self._sending, exists)))

    async def _take_over(self, first: Json, may_follow: Callable[[list[Json]], bool]) -> list[Json]:
        records: list[Json] = []
        connection = self._chat.mainstem._connection
        for _ in range(_CLAIMS_MAX):
            async for batch in batches(connection, self._name, {"offset": self._offset or "-1"}, False, NO_RULES):
                # A rule of retention can remove the first records.
                if (batch.index or 0) > len(records):
                    raise GoneError("Its journal is incomplete.")
                records += batch.messages
                self._size += len(encode(batch.messages))
                self._offset = batch.offset
            if not may_follow(records):
                break
            if await self._append([encode(first)]):
                if self._name != self._names[0]:
                    self._move([*records, first])
                return records
        self._yield_to_other()
        return []

    # Further records must not join those in a readable stream.
    def _move(self, records: list[Json]) -> None:
        self._name, self._offset, self._appends, self._has_moved = self._names[0], None, 0, True
        self._waiting[:0] = map(encode, records)

    async def _send_all(self) -> None:
        try:
            while self._waiting:
                await (self._send_next() if self._is_patient else impatiently(self._send_next()))
        except MainstemError as error:
            self.give_up(error)

    async def _send_next(self) -> None:
        if not (waiting := self._waiting):
            return
        count, size = 1, len(waiting[0])
        while count < len(waiting) and (size := size + len(waiting[count])) <= _APPEND_BYTES_MAX:
            count += 1
        if not ((self._offset or await self._create()) and await self._append(waiting[:count])):
            self._yield_to_other()
        del waiting[:count]

    async def _create(self) -> bool:
        info = await create_backend_stream(self._chat, self._name, is_of_chat=self._is_of_chat)
        self._offset = info.offset
        return not info.next_index

    # Returns False if another writer was first.
    async def _append(self, texts: list[bytes]) -> bool:
        connection = self._chat.mainstem._connection
        producer = {"Producer-Id": self._producer, "Producer-Epoch": "0", "Producer-Seq": str(self._appends)}
        headers = {**JSON, **NO_RULES, **producer, "If-Match": f'"{self._offset}"'}
        try:
            response = await connection.request(
                Request("POST", connection.path_of(self._name), headers, array_of(texts))
            )
        except MainstemError as error:
            if error.status == 412:
                return False
            raise
        self._offset, self._appends = response.headers["Stream-Next-Offset"], self._appends + 1
        return True

    def _yield_to_other(self) -> None:
        self.is_given_up, self._waiting, self._offset = True, [], None

    async def _remove(self, sending: asyncio.Task[None] | None, exists: bool) -> None:
        if sending:
            await asyncio.wait([sending])
        # A key can lack the scope `delete`. The stream then expires.
        for name in (
            self._names if exists or self._has_moved else [self._name] * bool(self._offset and not self._is_of_chat)
        ):
            with suppress(MainstemError):
                await impatiently(self._chat.mainstem.delete(name))


async def create_backend_stream(chat: Chat, name: str, *, is_of_chat: bool) -> StreamInfo:
    """Creates a stream for the whole chat, or for one answer. It fails if the chat is deleted."""
    connection = chat.mainstem._connection
    log = await connection.request(Request("HEAD", connection.path_of(chat.log_name)))
    ttl = int(log.headers.get("Stream-TTL", _times.FOREVER_SECONDS))
    if is_of_chat:
        await chat.change(_let_readers_renew)
    seconds = lifetime_of(ttl) if is_of_chat else min(ttl, _times.JOURNAL_SECONDS)
    # With this label, an append does not wake the lists of chats.
    return await chat.mainstem.create(
        name, ttl_seconds=seconds, labels={FILE_LABEL: "application/json"}, headers=NO_RULES
    )


def remedy_for(cause: object) -> str:
    """Returns the text of a failure, with the remedy if the nodes have refused a stream of backends."""
    is_refused = isinstance(cause, MainstemError) and cause.cause_code == "BACKEND"
    remedy = " Give this server an API key, or add its subject to auth.jwt.backend_subjects."
    return f"{cause}{remedy if is_refused else ''}"


async def _let_readers_renew(log: Log) -> None:
    if log.offset:
        log.state["files"] = True
