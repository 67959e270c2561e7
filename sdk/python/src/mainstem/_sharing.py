"""Sends the appends of many writers in shared requests, which a busy client uses to save CPU time."""

import asyncio
import json
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from . import _times
from ._connection import JSON, Connection, Request, Response
from .errors import MainstemError

_PATH = "/v1/appends"
# Above this rate of single requests, after a burst, the writers ask for tickets.
_SINGLES_PER_SECOND = 200
_SINGLES_AT_ONCE = 100
# A node accepts 256 parts and 1 MiB. Escapes can double the size of a body.
_PARTS_MAX = 256
_BYTES_MAX = 256 * 1024
_PART_BYTES_MAX = 16 * 1024

_Part = tuple[dict[str, object], asyncio.Future[Response | None]]


class Sharing:
    """Sends each shared request once. An append that it does not store is sent again alone, which its producer headers
    make safe. Errors and repetitions thus remain with the single requests.
    """

    def __init__(self, connection: Connection) -> None:
        cluster = connection.cluster
        # A part cannot carry the headers of the application, and the path must not be that of a stream.
        affects_appends = any(re.match("Stream-|If-", name) for name in cluster.headers)
        self.is_possible = not affects_appends and not _PATH.startswith(cluster.base_path)
        self.connection = connection
        self._parts: list[_Part] = []
        self._size = 0
        self._shared_at = -1.0
        # The time at which the single requests so far would end at the rate `_SINGLES_PER_SECOND`.
        self._singles_end = 0.0
        self._tick_at = -1.0

    def next_tick(self, *, is_first: bool) -> float:
        """Returns the seconds until this client sends its collected appends.

        After a pause, that is at once. But the first append of a writer waits, so that a short answer can travel with
        its close.
        """
        now = time.monotonic()
        if self._tick_at > now:
            self._shared_at = self._tick_at  # Another writer waits for the same tick.
        elif self._tick_at + _times.TICK_SECONDS > now:
            self._tick_at += _times.TICK_SECONDS
        else:
            self._tick_at = now + _times.TICK_SECONDS if is_first else now
        return self._tick_at - now

    def count_single(self) -> bool:
        """Reports whether single requests are so frequent that shared ones would save CPU time."""
        now, burst_seconds = time.monotonic(), _SINGLES_AT_ONCE / _SINGLES_PER_SECOND
        self._singles_end = min(max(self._singles_end, now) + 1 / _SINGLES_PER_SECOND, now + 2 * burst_seconds)
        return self._singles_end > now + burst_seconds

    def is_active(self) -> bool:
        """Reports whether other writers share requests, so that one more ticket is of use."""
        return time.monotonic() - self._shared_at < _times.SHARING_SECONDS

    def store(self, fields: dict[str, object], size: int) -> asyncio.Future[Response | None]:
        """Adds a part to the next request. The result is None unless the append is known to be stored."""
        if not self._parts or len(self._parts) == _PARTS_MAX or self._size + size > _BYTES_MAX:
            self._parts, self._size = [], 0
            self.connection.start(self._send(self._parts)).add_done_callback(partial(self._on_sent, self._parts))
        result: asyncio.Future[Response | None] = self.connection.loop.create_future()
        self._parts.append((fields, result))
        self._size += size
        return result

    async def _send(self, parts: list[_Part]) -> None:
        await asyncio.sleep(_times.COLLECT_SECONDS)
        self._seal(parts)
        # A writer that has failed meanwhile has cancelled its result.
        waiting = [part for part in parts if not part[1].done()]
        if len(waiting) > 1:
            self._shared_at = time.monotonic()
        # A part that came back unsent would cost its writer the ticket.
        if waiting:
            with suppress(MainstemError):
                await self._exchange(waiting)

    def _seal(self, parts: list[_Part]) -> None:
        if parts is self._parts:
            self._parts = []

    # A task that is cancelled before its start runs no `finally`.
    def _on_sent(self, parts: list[_Part], _: object) -> None:
        self._seal(parts)
        for _, result in parts:
            if not result.done():
                result.set_result(None)

    async def _exchange(self, parts: list[_Part]) -> None:
        body = json.dumps([fields for fields, _ in parts], ensure_ascii=False, separators=(",", ":")).encode()
        response = await self.connection.request(Request("POST", _PATH, JSON, body, keeps_token=True, is_once=True))
        outcomes: Any = response.json("results")["results"]
        if not isinstance(outcomes, list) or len(outcomes) != len(parts):
            return
        for (_, result), outcome in zip(parts, outcomes, strict=True):
            status = outcome["status"]
            if status == 503:
                # A node without a leader would make the single request wait for the same time again.
                self.connection.cluster.leave(response.node)
            elif status in (200, 204) and not result.done():
                headers = {"Stream-Next-Index": str(outcome.get("next_index", ""))}
                result.set_result(Response(response.url, status, headers))


class Lane:
    """The way of one writer into shared requests. It needs a ticket, which a node returns for a single append."""

    def __init__(self, sharing: Sharing, path: str) -> None:
        self.sharing = sharing
        self._connection = sharing.connection
        self._stream = path.removeprefix(self._connection.cluster.base_path)
        self._ticket: str | None = None
        self._renew_at = 0.0

    def takes(self, size: int) -> bool:
        """Reports whether an append of this size, without headers of its own, can be a part."""
        is_valid = bool(self._ticket) and time.monotonic() < self._renew_at
        return is_valid and 0 < size <= _PART_BYTES_MAX and not self._connection.is_closed

    async def store(self, headers: Mapping[str, str], body: bytes) -> Response | None:
        """Returns None if the caller must send the append alone."""
        fields: dict[str, object] = {
            "stream": self._stream,
            "ticket": self._ticket,
            "producer_id": headers["Producer-Id"],
            "producer_epoch": int(headers["Producer-Epoch"]),
            "producer_seq": int(headers["Producer-Seq"]),
            "incarnation": headers.get("Stream-Incarnation", ""),
            "body": body.decode(),
        }
        response = await self.sharing.store(fields, len(body) + len(self._stream))
        if not response:
            self._ticket, self._renew_at = None, time.monotonic() + _times.TICKET_SECONDS
        return response

    async def send_alone(self, request: Request, *, is_busy: bool) -> Response:
        """Sends a single append, and asks for a ticket if one is of use."""
        now, is_busy = time.monotonic(), self.sharing.count_single() or is_busy
        if not (self.sharing.is_possible and now >= self._renew_at and (is_busy or self.sharing.is_active())):
            return await self._connection.stream(request)
        request.headers = {**request.headers, "Stream-Ticket": "new"}
        response = await self._connection.stream(request)
        self._ticket, self._renew_at = response.headers.get("Stream-Ticket"), now + _times.TICKET_SECONDS
        return response
