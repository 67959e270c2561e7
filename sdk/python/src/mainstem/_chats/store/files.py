"""The files of one chat. Each is a stream whose name is the hash of its media type and bytes.

An upload is an open stream with a short TTL. The change of the log that first refers to it closes the stream, and the
nodes then replace its TTL with a long one. So an upload without a user message expires, and no key needs the scope
`delete` for this.
"""

import asyncio
import base64
import hashlib
import math
import re
import time
import weakref
from collections.abc import Iterable
from contextlib import aclosing, suppress
from dataclasses import dataclass

from ... import _times
from ..._client import Mainstem
from ..._connection import NO_RULES, Request, Response
from ..._labels import label_headers
from ..._names import key_of
from ..._reader import StreamEntry
from ..._tasks import both
from ...errors import ConflictError, InvalidRequestError, NotFoundError
from ...errors import PermissionError as DeniedError
from ..format.fields import Json, present
from ..format.file_parts import files_of, hash_of, reference_of, replace_files
from ..format.input.charsets import check_text, in_utf8
from ..format.options import Options
from ..format.own_messages import notes_of
from ..format.sizes import size_in_prompt
from .run_streams import is_blocked
from .spare_files import SPARE_LABEL, make_room

# The label with the media type. The list of chats omits the streams that have it.
FILE_LABEL = "file"
BINARY_TYPE = "application/octet-stream"
# The nodes let only backends use a stream whose name has a segment that begins like this.
BACKEND_PREFIX = "__ds-backend."
# The state of an agent and its hidden notes live as long as a file, but stay open.
STATE_FILE = f"{BACKEND_PREFIX}state"
NOTES_FILE = f"{BACKEND_PREFIX}notes"

_CONTEXT_BYTES_MAX = 32 * 2**20
_FILES_MAX = 100
# The labels of a stream have at most 1 KiB. A longer name keeps its start, and its end with the extension.
_NAME_START_LENGTH = 100
_NAME_END_LENGTH = 20
# Each use of the log renews only the log. Its files live a quarter longer, and are renewed after an eighth of its TTL.
_LIFETIME_FACTOR = 1.25
_RENEWAL_FACTOR = 0.125
_REMEMBERED_CHATS_MAX = 10_000
_CONCURRENT_RENEWALS = 16

# The size with which each stored file counts, by its hash, and its data URL if a model can take the file.
Loaded = dict[str, tuple[int, str | None]]

# When each client has to renew the files of a chat again, by the name of the chat.
_renewals: weakref.WeakKeyDictionary[Mainstem, dict[str, float]] = weakref.WeakKeyDictionary()


@dataclass(frozen=True)
class StoredFile:
    """A file of a chat."""

    data: bytes
    media_type: str


@dataclass(frozen=True)
class FileInfo:
    """What the labels of a file say about it."""

    media_type: str
    charset: str | None
    # The name from the first message that refers to the file.
    name: str | None


@dataclass
class Room:
    """What a model can still take."""

    bytes: int
    count: int = _FILES_MAX

    def fits(self, size: int) -> bool:
        return self.count > 0 and size <= self.bytes

    def take(self, size: int) -> bool:
        """After one file that does not fit, no further one does."""
        self.bytes -= size
        self.count -= 1
        return not self.is_exceeded

    @property
    def is_exceeded(self) -> bool:
        return self.bytes < 0 or self.count < 0


class Files:
    def __init__(self, mainstem: Mainstem, chat_name: str, log_name: str, options: Options) -> None:
        self._mainstem = mainstem
        self._chat_name = chat_name
        self._log_name = log_name
        self._options = options
        mainstem._cluster.make_room = make_room

    def room(self) -> Room:
        options = self._options
        usual = min(_CONTEXT_BYTES_MAX, 2 * options.max_context_bytes)
        return Room(options.max_context_file_bytes or max(usual, options.max_file_bytes))

    @property
    def too_large(self) -> str:
        return f"The file is larger than {_size_text(self._options.max_file_bytes)}. Choose a smaller one."

    async def add(self, data: bytes, content_type: str, seconds: int | None = None, *, is_spare: bool = False) -> str:
        """Stores a file unless the chat has it, and returns its reference.

        Without a message, it expires after `seconds`. The default outlasts the stream of a run, whose end can enter the
        log that late.
        """
        self._check_size(data)
        # The hash covers the media type, so that a URL always has the same response.
        digest = hashlib.sha256(f"{media_type_of(content_type)}\n".encode())
        digest.update(data)
        hash = digest.hexdigest()
        if not await self.info_of(hash):
            await self.put(hash, data, content_type, seconds, is_spare=is_spare)
        return reference_of(hash)

    def check_upload(self, data: bytes, content_type: str) -> None:
        if self._options.common_files:
            check_text(data, media_type_of(content_type), _charset_of(content_type) or "")

    async def put(
        self, key: str, data: bytes, content_type: str, seconds: int | None = None, *, is_spare: bool
    ) -> None:
        """Does the same as `add`, with `key` in place of the hash."""
        self._check_size(data)
        options, media_type = self._options, media_type_of(content_type)
        log = await self._entry_of(self._log_name)
        lifetime = lifetime_of(log.ttl_seconds if log else options.history_ttl_seconds)
        labels = present({"charset": _charset_of(content_type), SPARE_LABEL: "true" if is_spare else None})
        headers = {
            "Content-Type": BINARY_TYPE,
            "Stream-TTL": str(min(seconds or _times.FILE_SPARE_SECONDS + options.ttl_seconds, lifetime)),
            "Stream-TTL-After-Close": str(lifetime),
            **label_headers({FILE_LABEL: media_type, **labels}),
        }
        try:
            await self._send("PUT", key, headers, data)
        except ConflictError as error:
            if is_blocked(error):
                raise

    async def extract(self, chunk: Json) -> Json:
        """Stores the file in a chunk of a model, and returns the chunk with its reference."""
        start = re.match("data:[^,]*;base64,", chunk["url"])
        with suppress(ValueError):
            data = start and base64.b64decode(chunk["url"][start.end() :], b"-_", validate=True)
            if data and len(data) <= self._options.max_file_bytes:
                return {**chunk, "url": await self.add(data, chunk["mediaType"])}
        return chunk

    async def size_of(self, hash: str) -> int | None:
        entry = await self._entry_of(self._name_of(hash))
        return entry.size_bytes if entry else None

    async def info_of(self, hash: str) -> FileInfo | None:
        """Returns None if the chat lacks the file."""
        info = await self._mainstem.info(self._name_of(hash))
        if not info:
            return None
        charset = _charset_of(f";charset={info.labels.get('charset', '')}")
        return FileInfo(media_type_of(info.labels.get(FILE_LABEL, "")), charset, info.labels.get("name"))

    async def data_of(self, hash: str, part: range | None = None) -> bytes | None:
        """Returns the bytes of a file, or None if the chat lacks the file.

        They are one append. A read cannot begin within it, but it can end with `part`.
        """
        with suppress(NotFoundError):
            return (await self._send("GET", hash, {}, part=part)).body
        return None

    async def read(self, url: str) -> StoredFile | None:
        if not (hash := hash_of(url)):
            raise InvalidRequestError("The URL refers to no file of a chat. Pass one that begins with mainstem-file:.")
        info, data = await both(self.info_of(hash), self.data_of(hash))
        return StoredFile(data, info.media_type) if info and data is not None else None

    async def check(self, messages: Iterable[Json]) -> None:
        """Raises an error unless the chat has all files of these messages, and a model can take those of each one."""
        wanted = [files for message in messages if (files := files_of([message]))]
        if not wanted:
            return
        _, stored = await self._list()
        for files in wanted:
            room = self.room()
            limit = f"A message can have {room.count} files with {_size_text(room.bytes)} in all."
            for _, hash in files:
                if hash not in stored:
                    raise InvalidRequestError("A file of the message is not stored in this chat. Attach it again.")
                if not room.take(stored[hash].size_bytes):
                    raise InvalidRequestError(f"{limit} Attach fewer.")

    async def load(self, messages: list[Json], known: Loaded, *, are_logged: bool = False) -> Loaded:
        """Reads the files that a model gets with these messages, except for those that are known."""
        wanted, room = files_of(messages), self.room()
        stored = (await self._list())[1] if wanted else {}
        loaded: Loaded = {}
        for part, hash in reversed(wanted):
            if not (file := stored.get(hash)):
                continue
            size, url = loaded.get(hash) or known.get(hash) or (file.size_bytes, None)
            if room.fits(size):
                if not url:
                    size, url = await self._read_for_model(hash, file)
                if not url:
                    continue
                # A server of version 0.2.0 stores a reference, and does not keep its file.
                if are_logged and not file.closed:
                    await self._close(hash, part)
            is_taken = room.take(size)
            loaded.setdefault(hash, (size, url if is_taken else None))
        return loaded

    async def inline(self, messages: list[Json], room: Room | None = None) -> list[Json]:
        return with_files(messages, await self.load(messages, {}), room or self.room())

    async def keep(self, entries: list[Json]) -> bool:
        """Gives the files of new entries the lifetime of the history. Returns whether the entries refer to a file."""
        owners = (entry.get("message") or {"parts": entry.get("events", ())} for entry in entries)
        parts: dict[str | None, Json] = {key: {} for note in notes_of(entries) if (key := file_of(note))}
        # The first part of each file remains.
        parts.update((hash, part) for part, hash in reversed(files_of(owners)))
        if not parts:
            return False
        for hash, file in (await self._list())[1].items():
            if not file.closed and hash in parts:
                await self._close(hash, parts[hash])
        return True

    @property
    def is_due(self) -> bool:
        return time.monotonic() >= _renewals.get(self._mainstem, {}).get(self._chat_name, -math.inf)

    async def renew(self) -> None:
        """Lets the files outlive the log, whose TTL can come from a rule."""
        is_due, name = self.is_due, self._chat_name
        log, stored = await self._list()
        if not log:
            return
        lifetime, due = lifetime_of(log.ttl_seconds), _renewals.setdefault(self._mainstem, {})
        next_at = time.monotonic() + min(_times.RENEWAL_SECONDS_MAX, (log.ttl_seconds or math.inf) * _RENEWAL_FACTOR)
        earlier = due.pop(name, math.inf)
        due[name] = next_at if is_due else min(earlier, next_at)
        if len(due) > _REMEMBERED_CHATS_MAX:
            due.pop(next(iter(due)), None)
        lasting = STATE_FILE, NOTES_FILE
        kept = {hash: file.ttl_seconds for hash, file in stored.items() if file.closed or hash in lasting}
        for hash, seconds in kept.items():
            if seconds != lifetime and not await self._set_lifetime(hash, lifetime):
                break
        mortal = [hash for hash, seconds in kept.items() if is_due and seconds != _times.FOREVER_SECONDS]
        for start in range(0, len(mortal), _CONCURRENT_RENEWALS):
            await asyncio.gather(*map(self.info_of, mortal[start : start + _CONCURRENT_RENEWALS]))

    def _check_size(self, data: bytes) -> None:
        if len(data) > self._options.max_file_bytes:
            raise InvalidRequestError(self.too_large)

    async def _read_for_model(self, hash: str, file: StreamEntry) -> tuple[int, str | None]:
        data, media_type = await self.data_of(hash), media_type_of(file.labels.get(FILE_LABEL, ""))
        if data is None:
            return 0, None
        data = in_utf8(data, media_type, file.labels.get("charset", ""))
        return size_in_prompt(data, media_type), f"data:{media_type};base64,{base64.b64encode(data).decode()}"

    async def _close(self, hash: str, part: Json) -> None:
        labels = label_headers({"name": name}) if (name := _filename_of(part)) else {}
        with suppress(NotFoundError):
            await self._send("POST", hash, {"Stream-Closed": "true", **labels})

    # Returns False if the token lacks the scopes for this.
    async def _set_lifetime(self, hash: str, seconds: int) -> bool:
        try:
            await self._send("PATCH", hash, {"Stream-TTL": str(seconds)})
        except NotFoundError:
            pass
        except DeniedError:
            return False
        return True

    def _name_of(self, hash: str) -> str:
        return f"{self._chat_name}/files/{hash}"

    # Unlike `info`, it has the size and the TTL.
    async def _entry_of(self, name: str) -> StreamEntry | None:
        async with aclosing(self._mainstem.list(name, shallow=True)) as entries:
            return await anext(entries, None)

    # One request has the sizes and lifetimes of all files, so a message with many false references costs no more.
    async def _list(self) -> tuple[StreamEntry | None, dict[str, StreamEntry]]:
        log, files, depth = None, {}, len(key_of(self._chat_name))
        async for entry in self._mainstem.list(f"{self._chat_name}/"):
            segments = entry.name.split("/")[depth:]
            if segments == ["log"]:
                log = entry
            elif len(segments) == 2 and segments[0] == "files":
                files[segments[1]] = entry
        return log, files

    # Without rules, no retention removes the bytes of a file, and no read waits for a missing one.
    async def _send(
        self, method: str, hash: str, headers: dict[str, str], body: bytes = b"", *, part: range | None = None
    ) -> Response:
        connection = self._mainstem._connection
        path = connection.path_of(self._name_of(hash)) + ("?offset=-1" if method == "GET" else "")
        return await connection.stream(Request(method, path, {**headers, **NO_RULES}, body, part=part))


def with_files(messages: list[Json], loaded: Loaded, room: Room) -> list[Json]:
    """Returns the messages for a model: the newest files become data URLs, and all others become notes."""
    parts = []
    for part, hash in reversed(files_of(messages)):
        size, url = loaded.get(hash, (0, None))
        if hash not in loaded:
            parts.append(_note_of(part, "is no longer stored"))
        elif room.take(size) and url:
            parts.append({**part, "url": url})
        else:
            parts.append(_note_of(part, "is omitted, because the chat has too many files"))
    return [replace_files(message, lambda *_: parts.pop()) for message in messages] if parts else messages


def file_of(note: Json) -> str | None:
    """Returns the last segment in the name of the file that has the messages of a note, if these are large."""
    if "file" in note:
        return hash_of(note["file"])
    return BACKEND_PREFIX + note["hidden"] if "size" in note else None


def media_type_of(content_type: str) -> str:
    """Returns a media type without parameters, which is safe in a header and in a data URL."""
    match = re.match(r"\s*([\w.+-]{1,100}/[\w.+-]{1,100})\s*(;|$)", content_type, re.ASCII)
    return match[1].lower() if match else BINARY_TYPE


def _charset_of(content_type: str) -> str | None:
    match = re.search(r';\s*charset="?([\w.+-]{1,40})"?\s*(;|$)', content_type, re.ASCII | re.IGNORECASE)
    return match[1].lower() if match else None


# Replaces the separators of paths, and the characters that can hide an extension or are no text.
def _filename_of(part: Json) -> str:
    if not isinstance(name := part.get("filename"), str):
        return ""
    name = re.sub(r"[/\\\x00-\x1f\x7f-\x9f\ud800-\udfff\u202a-\u202e\u2066-\u2069]", "_", name)
    return name[:_NAME_START_LENGTH] + name[_NAME_START_LENGTH:][-_NAME_END_LENGTH:]


def lifetime_of(history_ttl_seconds: int | None) -> int:
    return min(_times.FOREVER_SECONDS, math.ceil((history_ttl_seconds or _times.FOREVER_SECONDS) * _LIFETIME_FACTOR))


def _note_of(part: Json, fact: str) -> Json:
    name = part.get("filename")
    return {"type": "text", "text": f"[The file {name} {fact}.]" if isinstance(name, str) else f"[A file {fact}.]"}


def _size_text(size: int) -> str:
    return f"{size} bytes" if size % 2**20 else f"{size // 2**20} MiB"
