"""The log of a chat."""

import copy
import re
import uuid
from collections.abc import AsyncGenerator, Callable, Collection, Iterator
from contextlib import aclosing, contextmanager, suppress
from datetime import datetime, timezone
from itertools import islice

from ..._client import Mainstem
from ..._connection import JSON, NO_RULES, Request
from ..._labels import label_headers
from ..._messages import array_of, decode, encode
from ..._reader import Page
from ...errors import ConflictError, GoneError, MainstemError, NotFoundError
from ..format.fields import Json, present, type_of
from ..format.sizes import size_of, size_of_json
from . import DamagedError
from .cache import EntryCache

TITLE_BYTES_MAX = 256
# A position of the nodes rounds down to the start of an append. With this limit, a reader can name a later append.
_APPEND_ENTRIES_MAX = 64
_APPEND_BYTES_MAX = 768 * 1024
_ENTRY_LENGTH_MAX = 64 * 1024
# The numbers of entries that a read takes after a jump, and if it continues the previous read.
_JUMP_ENTRIES = _APPEND_ENTRIES_MAX + 32
_WALK_ENTRIES = 128
# The entries between two steps are states, metadata, and the pieces of a large step.
_GAP_ENTRIES_MAX = 512
_REMEDY = "Only the packages may write this stream. Delete the chat."


class Log:
    """The log at one moment, and the entries that its user has added since.

    `commit` stores them only if no other client has written in between, so each decision is made with the latest state.
    """

    def __init__(self, mainstem: Mainstem, name: str, page: Page | None) -> None:
        self.offset = page.offset if page else None
        """The end of the stored log, or None if it does not exist."""
        self.length = (page.index or 0) + len(page.messages) if page else 0
        """The number of the next entry."""
        self.large_sizes: dict[int, int] = {}
        """The sizes of the entries with pieces, by their number. To measure one again would need two copies of it."""
        self._mainstem = mainstem
        self._name = name
        # The entries of the first read, and the added ones.
        self._entries: dict[int, Json] = dict(enumerate(page.messages, page.index or 0)) if page else {}
        self._cache = EntryCache()
        self._last_read = page
        self._stored_length = self.length
        self._write = str(uuid.uuid4())
        self._appends: list[list[bytes]] = [[]]
        last = page.messages[-1] if page and page.messages else {"type": "state", "state": {}}
        if not isinstance(last, dict) or last.get("type") != "state" or not isinstance(last.get("state"), dict):
            raise self._damaged(self.length - 1)
        self.is_partial = bool(last.get("partial"))
        """Another client is in the middle of a change that takes several appends, or has died there."""
        self._stored_state: Json = last["state"]
        self.state = copy.deepcopy(self._stored_state)

    @staticmethod
    async def read(mainstem: Mainstem, name: str, limit: int) -> "Log":
        """Reads the last `limit` entries."""
        return Log(mainstem, name, await last_page(mainstem, name, limit))

    @property
    def is_changed(self) -> bool:
        # In metadata, True and 1 differ.
        old, new = (state.get("metadata") for state in (self._stored_state, self.state))
        return present(self.state) != self._stored_state or repr(old) != repr(new)

    @property
    def is_blank(self) -> bool:
        """The stored state has nothing, so the chat is the same without this log."""
        return not (self._stored_state or self.is_partial)

    @property
    def has_chat(self) -> bool:
        """The stored state has more than pending runs. A log without more is deleted when they are refused."""
        return bool(self._stored_state.keys() - {"next"})

    @property
    def added(self) -> list[Json]:
        """The entries that are not yet stored."""
        return [self._entries[number] for number in range(self._stored_length, self.length) if number in self._entries]

    @property
    def head(self) -> int | None:
        head: int | None = self.state.get("head")
        return head

    @property
    def run(self) -> Json:
        """The last run. It is empty if the chat has none."""
        return self.state.get("run") or {}

    @property
    def waiting(self) -> list[Json]:
        return self.state.get("waiting") or []

    async def get(self, number: int) -> Json:
        entry = await self._get(number)
        if entry.get("type") == "large":
            data = await self._join(entry["pieces"])
            self._cache.trim()
            entry = decode(data)
            self.large_sizes[number] = size_of_json(data)
            self._cache.set(number, entry, self.large_sizes[number])
        return entry

    async def first(self, count: int) -> AsyncGenerator[tuple[int, Json], None]:
        """Returns the first entries with their numbers."""
        for number in range(min(count, self.length)):
            if number < self._stored_length or number in self._entries:
                yield number, await self.get(number)

    async def expect(self, number: int, kind: str) -> Json:
        """Returns an entry whose type follows from the field that has its number."""
        entry = await self.get(number)
        if entry.get("type") != kind:
            raise self._damaged(number)
        return entry

    async def find(self, number: int, kind: str) -> Json:
        """Like `expect`, but the result is empty if a retention has removed the entry."""
        with suppress(GoneError):
            return await self.expect(number, kind)
        return {}

    async def state_at(self, number: int) -> Json:
        """Returns a stored state entry. A number from a client can name anything else, and the result is then empty."""
        with suppress(GoneError):
            if 0 <= number < self._stored_length and (entry := await self._get(number))["type"] == "state":
                return entry
        return {}

    async def next(self, after: int, types: Collection[str]) -> tuple[int, Json]:
        """Returns the first entry with one of some types after an entry. It is empty if none is near."""
        with suppress(GoneError):
            for number in range(after + 1, min(self.length, after + _GAP_ENTRIES_MAX)):
                is_unstored_piece = number >= self._stored_length and number not in self._entries
                if not is_unstored_piece and (entry := await self.get(number))["type"] in types:
                    return number, entry
        return -1, {}

    def add(self, entry: Json) -> int:
        """Adds an entry without its fields that are None, and returns its number.

        A message or a run without the field `time` happens now.
        """
        if entry["type"] in ("message", "waiting", "run") and "time" not in entry:
            now = datetime.now(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
            self.state.update(time=now, timeRun=(entry if entry["type"] == "run" else self.run).get("id"))
            entry = {**entry, "time": now}
        entry = present(entry)
        self._cache.trim()
        data = encode(entry)
        size = None
        if len(text := data.decode()) > _ENTRY_LENGTH_MAX:
            size = size_of_json(data)
            texts = (text[i : i + _ENTRY_LENGTH_MAX] for i in range(0, len(text), _ENTRY_LENGTH_MAX))
            pieces = [self._push(encode({"type": "piece", "text": piece})) for piece in texts]
            data = encode({"type": "large", "pieces": pieces})
        number = self._push(data)
        self._entries[number] = entry
        if size:
            self.large_sizes[number] = size
        return number

    def extend(self, step: Json) -> int:
        """Adds an entry to the current branch. A user message gives its title to a chat that has none."""
        message = step.get("message")
        if message and message["role"] == "user" and not self.state.get("title"):
            title = _title_of(message)
            self.state["title"] = {"text": title, "message": message["id"]} if title else None
        number = self.state["head"] = self.add({**step, "parent": self.head})
        return number

    def mark(self) -> Callable[[], None]:
        """Returns a function that removes all changes from now on."""
        saved = copy.deepcopy(self.state), [texts.copy() for texts in self._appends], self.length

        def roll_back() -> None:
            self.state, self._appends, self.length = saved
            self._entries = {number: entry for number, entry in self._entries.items() if number < self.length}
            self.large_sizes = {number: size for number, size in self.large_sizes.items() if number < self.length}

        return roll_back

    async def commit(self, ttl_seconds: int | None, labels: dict[str, str]) -> bool:
        """Stores the changes, and returns False if another client has written first. The TTL is for a new log.

        After a success, the object can take the next change.
        """
        last = {"type": "state", "write": self._write, "state": present(self.state)}
        self._appends[-1].append(encode(last))
        offset, first = self.offset, self._stored_length
        for texts in self._appends:
            body = array_of(texts)
            headers = label_headers(labels) if texts is self._appends[-1] else {}
            sending = self._append(body, headers, offset, first) if offset else self._create(body, headers, ttl_seconds)
            stored = await sending
            first += len(texts)
            offset = stored or await self._find_own(first - 1)
            if not offset:
                return False
        self.offset, self.length, self._stored_length = offset, first, first
        self._entries[first - 1] = last
        self.is_partial, self._stored_state = False, present(self.state)
        self.state = copy.deepcopy(self._stored_state)
        self._write, self._appends = str(uuid.uuid4()), [[]]
        self._cache.trim()
        return True

    async def delete(self) -> None:
        """Deletes the log, unless another client has written since it was read."""
        connection = self._mainstem._connection
        try:
            await connection.request(
                Request("DELETE", connection.path_of(self._name), {"If-Match": f'"{self.offset}"'})
            )
        except MainstemError as error:
            if error.status not in (404, 412):
                raise

    def _push(self, data: bytes) -> int:
        last = self._appends[-1]
        if len(last) == _APPEND_ENTRIES_MAX - 1 or sum(map(len, last)) + len(data) > _APPEND_BYTES_MAX:
            last.append(encode({"type": "state", "write": self._write, "partial": True, "state": self._stored_state}))
            self.length += 1
            self._appends.append([])
        self._appends[-1].append(data)
        self.length += 1
        return self.length - 1

    # A text can need four times the memory of its bytes, so each piece leaves the cache at once.
    async def _join(self, pieces: list[int]) -> bytes:
        parts = []
        for piece in reversed(pieces):
            parts.append((await self._get(piece))["text"].encode())
            self._cache.delete(piece)
        return b"".join(reversed(parts))

    async def _get(self, number: int) -> Json:
        while not self._has(number):
            if not (self._last_read and 0 <= number < self._stored_length):
                raise self._damaged(number)
            after = number + _APPEND_ENTRIES_MAX
            if 0 < (self._last_read.index or 0) - number <= _JUMP_ENTRIES:
                before, limit = self._last_read.before, _WALK_ENTRIES
            else:
                before, limit = f"index:{after}" if after < self._stored_length else self.offset, _JUMP_ENTRIES
            page = await self._mainstem.page(self._name, before=before, limit=limit) if before else None
            # The nodes limit a page in bytes, so it can begin after the entry. The next one continues it.
            if page and page.messages and (page.index or 0) + len(page.messages) > number:
                self._remember(page.index or 0, page.messages)
                self._last_read = page
            else:
                await self._read_append_of(number)
        return self._cache[number] if number in self._cache else self._entries[number]

    # An import joins appends, and a page then ends before the entry.
    async def _read_append_of(self, number: int) -> None:
        async with aclosing(self._mainstem.read(self._name, offset=f"index:{number}", live=False)) as batches:
            batch = await anext(batches)
        self._remember(batch.index or 0, batch.messages)
        if not self._has(number):
            raise self._damaged(number)

    def _has(self, number: int) -> bool:
        return number in self._entries or number in self._cache

    def _remember(self, first: int, entries: list[Json]) -> None:
        self._cache.trim()
        for number, entry in enumerate(entries, first):
            if not self._has(number):
                is_piece = type_of(entry) == "piece"
                self._cache.set(number, entry, len(entry["text"]) if is_piece else size_of(entry))

    async def _create(self, body: bytes, headers: dict[str, str], ttl_seconds: int | None) -> str | None:
        try:
            return await self._send(
                "PUT", body, headers | ({"Stream-TTL": str(ttl_seconds)} if ttl_seconds else {}), 201
            )
        except MainstemError as error:
            if error.status not in (409, 410) or error.reason == "FOLDER_BLOCKED":
                raise
            if await self._mainstem.info(self._name):
                return None
            raise ConflictError(f"{self._name} is deleted and has forks. Use a new chat.") from error

    # The producer headers let the connection repeat the request. All clients use one ID, because a stream keeps each.
    async def _append(self, body: bytes, headers: dict[str, str], offset: str, first: int) -> str | None:
        producer = {"Producer-Id": "chat", "Producer-Epoch": str(first), "Producer-Seq": "0"}
        try:
            return await self._send("POST", body, {"If-Match": f'"{offset}"', **producer, **NO_RULES, **headers}, 200)
        except MainstemError as error:
            has_lost = error.status == 412 or error.reason in ("PRODUCER_FENCED", "FOREIGN_OFFSET")
            if has_lost or isinstance(error, NotFoundError):
                return None
            raise

    async def _send(self, method: str, body: bytes, headers: dict[str, str], success: int) -> str | None:
        connection = self._mainstem._connection
        request = Request(method, connection.path_of(self._name), {**JSON, **headers}, body)
        response = await connection.request(request)
        return response.headers["Stream-Next-Offset"] if response.status == success else None

    # A repetition after a lost response is refused like the append of a rival. The state entry shows which it was.
    async def _find_own(self, number: int) -> str | None:
        log = await Log.read(self._mainstem, self._name, 1)
        if number >= log.length or (await log._get(number)).get("write") != self._write:
            return None
        if number == log.length - 1:
            return log.offset
        return (await self._mainstem.page(self._name, before=f"index:{number + 1}", limit=1)).offset

    def _damaged(self, number: int) -> MainstemError:
        return DamagedError(f"Entry {number} of {self._name} is missing or is not part of a chat. {_REMEDY}")


@contextmanager
def expecting_format(name: str) -> Iterator[None]:
    """Names the log as the cause if an entry lacks a field, or has one of another type."""
    try:
        yield
    except (LookupError, TypeError, AttributeError, RecursionError) as cause:
        raise DamagedError(f"An entry of {name} is not part of a chat ({cause!r}). {_REMEDY}") from cause


async def last_page(mainstem: Mainstem, name: str, limit: int) -> Page | None:
    """Returns the end of a stream, or None if it does not exist."""
    with suppress(NotFoundError):
        return await mainstem.page(name, limit=limit)
    return None


def _title_of(user_message: Json) -> str:
    texts = [part.get("text") for part in user_message["parts"] if part["type"] == "text"]
    names = [
        part.get("filename") for part in user_message["parts"] if str(part.get("url")).startswith("mainstem-file:")
    ]
    words = _words_of(texts) or _words_of(names)
    return " ".join(words).encode(errors="replace")[:TITLE_BYTES_MAX].decode(errors="ignore")


# Returns no more than a title can need.
def _words_of(values: list[object]) -> list[str]:
    texts = (value for value in values if isinstance(value, str))
    words = (word[0] for text in texts for word in re.finditer(rf"\S{{1,{TITLE_BYTES_MAX}}}", text))
    return [*islice(words, TITLE_BYTES_MAX)]
