"""Reads of streams and of folders."""

import asyncio
import codecs
import random
import re
import time
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass, field, fields, replace
from datetime import datetime, timezone
from typing import Any, TypedDict, TypeVar
from urllib.parse import parse_qsl, quote

from . import _times
from ._connection import NO_RULES, Connection, Request, Response, is_outage
from ._labels import LabelFilter, filter_query
from ._messages import decode
from ._names import escape_name, key_of
from .errors import (
    GoneError,
    InvalidRequestError,
    MainstemError,
    NotFoundError,
    ReadTimeoutError,
    TokenExpiredError,
    WriterFailedError,
    WrongUrlError,
)

T = TypeVar("T")


class Position(TypedDict, total=False):
    """Where a read begins. At most one key is set."""

    offset: str | None
    """Resumes from an offset returned by `read`, `page` or `info`. `"now"` is the current end of the stream,
    so the read yields only new messages.
    """
    index: int | None
    """Starts exactly at this zero-based message index."""
    key: str | None
    """Starts exactly at the message with a consumer's `info.key`. The read fails if that message no longer exists."""
    tail: int | None
    """Starts this many messages before the end. Reads start on an append boundary, so you may get more."""
    time: datetime | None
    """Starts at the first append at or after this time, which must be timezone-aware.

    ```python
    an_hour_ago = datetime.now(timezone.utc) - timedelta(hours=1)
    messages = mainstem.messages(name, time=an_hour_ago)
    ```
    """
    checkpoint: str | None
    """Starts at the latest append marked with [this checkpoint](#checkpoint-of-append)."""


@dataclass(frozen=True)
class Batch:
    """The messages that `read` yields at a time."""

    messages: list[Any]
    """The messages, oldest first."""
    index: int | None
    """The index of the first message, unless the stream has no indexes."""
    offset: str
    """The offset after the last message."""
    up_to_date: bool
    """Whether the batch reaches the current end of the stream."""
    closed: bool
    """Whether this is the last batch of a closed stream."""
    close_reason: str | None = field(default=None, compare=False)
    """`"lease_expired"` on the last batch if the writer failed or died, so that the stream is incomplete."""
    _ends_with_will: bool = field(default=False, compare=False, repr=False)


@dataclass(frozen=True)
class Page:
    """The result of `page`."""

    messages: list[Any]
    """The messages, oldest first."""
    index: int | None
    """The index of the first message."""
    offset: str
    """The offset after the page."""
    before: str | None
    """The cursor for the next older page, or None on the oldest page."""


@dataclass(frozen=True)
class StreamInfo:
    """The state of a stream."""

    offset: str
    """The offset at the end of the stream."""
    next_index: int | None
    """The index of the next message, unless the stream has no indexes."""
    closed: bool
    """Whether the stream is closed, so that it accepts no more messages."""
    labels: dict[str, str] = field(default_factory=dict, compare=False)
    """The [labels](http-api.md#labels). Only `info` returns them."""
    close_reason: str | None = field(default=None, compare=False)
    """[Why the stream was closed](http-api.md#why-a-stream-was-closed). `"lease_expired"` means that the writer has
    died or failed, and `"request"` that it has finished or was stopped. Only `info` returns it.
    """
    close_cause: str | None = field(default=None, compare=False)
    """Set with `"lease_expired"`: `"failure"` if a client reported one, `"expiry"` if the lease timed out, or
    `"unknown"`.
    """


@dataclass(frozen=True)
class StreamEntry:
    """An entry in a stream listing, with [the fields of the HTTP API](http-api.md#list-streams)."""

    name: str
    content_type: str
    next_offset: str
    closed: bool
    created_at: str
    size_bytes: int
    last_write_at: str | None = None
    ttl_seconds: int | None = None
    forked_from: str | None = None
    labels: dict[str, str] = field(default_factory=dict, hash=False)
    close_reason: str | None = None
    close_cause: str | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Folder:
    """A folder listing from `follow`."""

    streams: list[StreamEntry]
    """The entries, sorted by name."""
    folders: list[str]
    """The names of the subfolders, with `shallow=True`."""


async def read(
    connection: Connection, name: str, position: Position, *, live: bool, persistent: bool, is_text: bool = False
) -> AsyncGenerator[Batch, None]:
    """Returns the batches from exactly a position on. A persistent read continues after each error that can pass."""
    offset, first = _offset_of(position), _first_index(position)
    pause, has_contact = _times.BACKOFF_SECONDS, False
    is_lost = False
    while True:
        try:
            if is_lost:
                offset, first, is_lost = await _surviving_end(connection, name, offset), 0, False
            if offset == "now" and live:
                offset = await _end_of(connection, name)
            async with aclosing(batches(connection, name, {"offset": offset}, live, is_text=is_text)) as source:
                async for batch in source:
                    offset, pause, has_contact = batch.offset, _times.BACKOFF_SECONDS, True
                    yield _from_index(batch, first)
            return
        except MainstemError as error:
            is_missing = isinstance(error, NotFoundError)
            # All that the stream still has is new to this read. A compacted stream would repeat its rows.
            is_overtaken = isinstance(error, GoneError) and error.reason != "COMPACTED"
            if persistent and error.reason == "INVALID_OFFSET" and re.fullmatch(r"\d{16}_\d{16}", offset):
                is_lost = True
            elif not (persistent and (is_missing or is_overtaken or _can_pass(error, connection, has_contact))):
                raise
        # An offset stays until a node refuses it, so a mistaken 404 repeats no message.
        if is_overtaken or (is_missing and (offset == "now" or ":" in offset)):
            offset, first, is_lost = "-1", 0, False
        await asyncio.sleep(pause)
        pause = min(2 * pause, _times.BACKOFF_SECONDS_MAX)
        if is_missing:
            has_contact = True
            with suppress(MainstemError):  # If the token cannot list, the read polls.
                await _created(connection, name)


def check_end(batch: Batch, name: str) -> None:
    """Raises an error if a batch ends a failed stream. A will reports the failure itself."""
    if batch.close_reason and not batch._ends_with_will:
        raise WriterFailedError(f"The writer of {name} has failed or died, so the stream is incomplete.")


async def texts(source: AsyncGenerator[Batch, None], name: str) -> AsyncGenerator[str, None]:
    """Decodes the batches of a stream that is not JSON."""
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    async with aclosing(source):
        async for batch in source:
            if text := decoder.decode(b"".join(batch.messages), final=batch.closed):
                yield text
            check_end(batch, name)


async def batches(
    connection: Connection,
    name: str,
    position: Position,
    live: bool,
    headers: Mapping[str, str] | None = None,
    *,
    is_text: bool = False,
) -> AsyncGenerator[Batch, None]:
    """Returns the batches from a position on. The first one begins at the start of an append.

    `headers` are for the reads up to the current end. With `is_text`, a batch has the bytes of a response.
    """
    path, offset = connection.path_of(name), _offset_of(position)
    if offset == "now" and live:
        offset = await _end_of(connection, name)
    # The stored data comes without SSE, because these responses are compressed and state the content type.
    is_polling = False
    while True:
        query = f"offset={quote(offset, errors='replace')}" + ("&live=long-poll" if is_polling else "")
        request = Request("GET", f"{path}?{query}", headers or {}, is_long_poll=is_polling, keeps_token=is_polling)
        request.is_urgent = live
        batch = batch_of(await connection.stream(request), name, is_text)
        offset = batch.offset
        yield batch
        if batch.closed or (batch.up_to_date and not live):
            return
        if batch.up_to_date and not is_text:
            break
        if is_polling and not batch.messages:  # A node that is stopping responds at once.
            await asyncio.sleep(_times.READ_RECONNECT_SECONDS * random.random())
        # SSE turns each line end into LF, so text comes from long-polls.
        is_polling = batch.up_to_date
        if not batch.up_to_date and not batch.messages:
            # A node without a leader would repeat this response for ever. It refuses this request, which then waits
            # for a leader or moves to another node.
            await connection.stream(Request("GET", f"{path}?offset=now"))
    query = f"offset={quote(offset)}"
    while True:
        request = Request("GET", f"{path}?{query}&live=sse", is_live=True, keeps_token=True)
        # The messages of a data event count only together with the control event that has their offset.
        messages: list[Any] = []
        async with aclosing(_events(connection, request)) as chunks:
            async for events in chunks:
                for kind, data in events:
                    if kind == b"data":
                        messages += data
                    elif kind == b"control":
                        batch, messages = _live_batch(messages, data), []
                        query = f"offset={quote(batch.offset)}"
                        if "streamCursor" in data:
                            query += f"&cursor={quote(data['streamCursor'])}"
                        yield batch
                        if batch.closed:
                            return
        await asyncio.sleep(_times.READ_RECONNECT_SECONDS * random.random())


def in_time(source: AsyncGenerator[T, None], seconds: float | None) -> AsyncGenerator[T, None]:
    """Limits the wait for each value with something new. The time of the caller does not count."""
    if seconds is not None and not (type(seconds) in (int, float) and seconds > 0):
        raise InvalidRequestError(f"timeout_seconds is {seconds!r}. Pass a positive number, or None.")
    return source if seconds is None else _in_time(source, seconds)


async def _in_time(source: AsyncGenerator[T, None], seconds: float) -> AsyncGenerator[T, None]:
    rest = seconds
    async with aclosing(source):
        while True:
            start = time.monotonic()
            try:
                value = await asyncio.wait_for(anext(source), rest)
            except StopAsyncIteration:
                return
            except asyncio.TimeoutError:
                raise ReadTimeoutError(
                    f"Nothing has arrived for {seconds} s. Read again, or raise timeout_seconds."
                ) from None
            # Each new connection of a live read begins with an empty batch.
            is_empty = isinstance(value, Batch) and not value.messages and not value.closed
            rest = rest - (time.monotonic() - start) if is_empty else seconds
            yield value


async def listings(connection: Connection, path: str, after: str | None = "") -> AsyncGenerator[Any, None]:
    while after is not None:
        query = f"&limit=1000&after={quote(after)}" if after else "&limit=1000"
        page = (await connection.request(Request("GET", path + query))).json("streams")
        yield page
        after = page.get("next")


async def follow(connection: Connection, path: str, persistent: bool | None) -> AsyncGenerator[Folder, None]:
    """Returns the states of a folder. Each connection begins with a listing, so an outage loses no change."""
    pause, has_listing = _times.BACKOFF_SECONDS, False
    while True:
        try:
            async with aclosing(folder_states(connection, path)) as folders:
                async for folder in folders:
                    pause, has_listing = _times.BACKOFF_SECONDS, True
                    yield folder
        except MainstemError as error:
            if not ((has_listing if persistent is None else persistent) and _can_pass(error, connection, has_listing)):
                raise
        await asyncio.sleep(pause)
        pause = min(2 * pause, _times.BACKOFF_SECONDS_MAX)


async def folder_states(connection: Connection, path: str) -> AsyncGenerator[Folder, None]:
    streams: dict[str, StreamEntry] = {}
    folders: set[str] = set()
    async with aclosing(folder_changes(connection, path)) as chunks:
        async for events in chunks:
            for kind, data in events:
                if kind == b"stream":
                    streams[data["name"]] = entry_of(data)
                elif kind == b"folder":
                    folders.add(data["name"])
                elif kind == b"deleted" and not streams.pop(data["name"], None):
                    folders.discard(data["name"])
                elif kind == b"listing":
                    streams = {entry["name"]: entry_of(entry) for entry in data["streams"]}
                    folders = set(data.get("prefixes", ()))
            yield Folder([streams[name] for name in sorted(streams)], sorted(folders))


async def folder_changes(connection: Connection, path: str) -> AsyncGenerator[list[tuple[bytes, Any]], None]:
    """Yields the events that arrive together. A listing has all its pages."""
    request = Request("GET", f"{path}&live=sse", is_live=True)
    while True:
        async with aclosing(_events(connection, request)) as chunks:
            async for events in chunks:
                for listing in (data for kind, data in events if kind == b"listing"):
                    async for page in listings(connection, path, listing.get("next")):
                        listing["streams"] += page["streams"]
                        listing.setdefault("prefixes", []).extend(page.get("prefixes", ()))
                yield events
        request.keeps_token = True
        await asyncio.sleep(_times.FOLLOW_RECONNECT_SECONDS * random.random())


def list_path(prefix: str, shallow: bool = False, labels: LabelFilter | None = None, without: str | None = None) -> str:
    query = ("" if prefix == "" else quote(escape_name(prefix))) + filter_query(labels)
    if without:
        query += f"&without_label={quote(without)}"
    return f"/v1/streams?prefix={query}&delimiter=/" if shallow else f"/v1/streams?prefix={query}"


_ENTRY_FIELDS = [each.name for each in fields(StreamEntry)]


def entry_of(data: Any) -> StreamEntry:
    values = {name: data.get(name) for name in _ENTRY_FIELDS}
    values["labels"] = values["labels"] or {}
    return StreamEntry(**values)


def info_of(response: Response) -> StreamInfo:
    headers = response.headers
    index = headers.get("Stream-Next-Index")
    labels = dict(parse_qsl(headers["Stream-Labels"])) if "Stream-Labels" in headers else {}
    closed, reason = "Stream-Closed" in headers, headers.get("Stream-Close-Reason")
    cause = headers.get("Stream-Close-Cause")
    return StreamInfo(headers["Stream-Next-Offset"], int(index) if index else None, closed, labels, reason, cause)


def batch_of(response: Response, name: str, is_text: bool = False) -> Batch:
    media_type = response.headers.get("Content-Type", "").partition(";")[0].strip().lower()
    if is_text and media_type == "application/json":
        raise InvalidRequestError(f"{name} is a JSON stream. Read it with messages.")
    if not is_text and not media_type.startswith("application/json"):
        raise InvalidRequestError(f"{name} is not a JSON stream. Read it with text.")
    messages = ([response.body] if response.body else []) if is_text else response.json()
    info, index = info_of(response), response.headers.get("Stream-Index")
    up_to_date = "Stream-Up-To-Date" in response.headers
    failure = _failure_of(info.close_reason), "Stream-Close-Will" in response.headers
    return Batch(messages, int(index) if index else info.next_index, info.offset, up_to_date, info.closed, *failure)


def page_of(response: Response, name: str) -> Page:
    batch, start = batch_of(response, name), response.headers.get("Stream-Start-Offset")
    is_oldest = not batch.messages or batch.index == 0 or start == response.headers.get("Stream-Earliest-Offset")
    return Page(batch.messages, batch.index, batch.offset, None if is_oldest else start)


# A rule can let a read wait for the stream. Its repetition from "now" would skip the first messages.
async def _end_of(connection: Connection, name: str) -> str:
    request = Request("GET", f"{connection.path_of(name)}?offset=now", NO_RULES, is_urgent=True)
    try:
        return info_of(await connection.stream(request)).offset
    except NotFoundError:
        return "-1"


# Returns the end of the data that has survived a restore. Appends since then have higher offsets than the lost ones.
async def _surviving_end(connection: Connection, name: str, lost: str) -> str:
    path, before = f"{connection.path_of(name)}?limit=1000&view=appends", "now"
    while page := (await connection.request(Request("GET", f"{path}&before={before}"))).json():
        if kept := [append["nextOffset"] for append in page if append["nextOffset"] < lost]:
            return str(kept[-1])
        before = page[0]["offset"]
    return "-1"


# Waits until a stream exists. Unlike a read of the stream, a live listing can wait without a rule.
async def _created(connection: Connection, name: str) -> None:
    async with aclosing(folder_states(connection, list_path(name, shallow=True))) as folders:
        async for folder in folders:
            if any(key_of(entry.name) == key_of(name) for entry in folder.streams):
                return


def _can_pass(error: MainstemError, connection: Connection, has_contact: bool) -> bool:
    if connection.is_closed:
        return False
    # The library of a login provider can return its old token for a while.
    if isinstance(error, TokenExpiredError):
        return bool(connection.cluster.token_function and error.status)
    # A proxy can respond with 404 while it has no node. Before the first contact, a wrong URL is more probable.
    return is_outage(error) or (has_contact and isinstance(error, WrongUrlError))


def _from_index(batch: Batch, first: int) -> Batch:
    if batch.index is None or batch.index >= first:
        return batch
    skipped = min(first - batch.index, len(batch.messages))
    return replace(batch, messages=batch.messages[skipped:], index=batch.index + skipped)


def _live_batch(messages: list[Any], control: Any) -> Batch:
    next_index, closed = control.get("streamNextIndex"), control.get("streamClosed", False)
    index = None if next_index is None else next_index - len(messages)
    failure = _failure_of(control.get("streamCloseReason")), control.get("streamCloseWill", False)
    return Batch(messages, index, control["streamNextOffset"], control.get("upToDate", closed), closed, *failure)


def _failure_of(close_reason: str | None) -> str | None:
    return close_reason if close_reason == "lease_expired" else None


# Returns the type and the JSON of the events that each chunk of one response completes. Mainstem ends lines with LF.
async def _events(connection: Connection, request: Request) -> AsyncGenerator[list[tuple[bytes, Any]], None]:
    buffer = bytearray()
    async with aclosing(connection.chunks(await connection.stream(request))) as chunks:
        async for chunk in chunks:
            searched = max(len(buffer) - 1, 0)
            buffer += chunk
            end = buffer.rfind(b"\n\n", searched)
            if end < 0:
                continue
            events = []
            for event in bytes(buffer[:end]).split(b"\n\n"):
                lines = event.split(b"\n")
                kind = next((line[6:].strip() for line in lines if line.startswith(b"event:")), b"")
                if data := b"\n".join(line[5:] for line in lines if line.startswith(b"data:")):
                    events.append((kind, decode(data)))
            del buffer[: end + 2]
            if events:
                yield events


def _first_index(position: Position) -> int:
    """Returns the index below which a read drops the messages of its first append."""
    number = (position.get("key") or "").rpartition(":")[2]
    return int(number) if number.isdecimal() else position.get("index") or 0


def _offset_of(position: Position) -> str:
    kinds = {"offset": str, "index": int, "key": str, "tail": int, "time": datetime, "checkpoint": str}
    given = [(key, value) for key, value in position.items() if value is not None or key not in kinds]
    if not given:
        return "-1"
    key, value = given[0]
    if len(given) > 1 or key not in kinds:
        raise InvalidRequestError(f"{' with '.join(dict(given))} is no position. Pass one of {', '.join(kinds)}.")
    if not isinstance(value, kinds[key]):
        raise InvalidRequestError(f"{key} has the type {type(value).__name__}. Pass {kinds[key].__name__}.")
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise InvalidRequestError("time has no zone. Pass one, as in datetime.now(timezone.utc).")
        try:
            value = value.astimezone(timezone.utc).isoformat()
        except OverflowError:
            raise InvalidRequestError("time is out of range in UTC. To read from the start, omit it.") from None
    # The server checks the value.
    return str(value) if key == "offset" else f"{key}:{value}"
