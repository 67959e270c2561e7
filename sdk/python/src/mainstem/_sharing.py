"""Sends the appends to many streams in shared requests, which a busy client uses to save CPU time."""

import asyncio
import json
import math
import time
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from yarl import URL

from . import _times
from ._connection import JSON, Connection, Request, Response, seconds_max
from ._messages import JSON_TYPE
from .errors import MainstemError

_PATH = "/v1/appends"
# Above this rate of single requests, after a burst, the writers ask for tickets.
_SINGLES_PER_SECOND = 200
_SINGLES_AT_ONCE = 100
# A node accepts 256 parts and 1 MiB. Escapes can double the size of a body.
_PARTS_MAX = 256
_BYTES_MAX = 256 * 1024
_PART_BYTES_MAX = 16 * 1024
# With more calls in flight, a wait for the direct ticket is faster than a request for each.
_CALLS_ALONE_MAX = 8
# The headers that a part can carry, and their fields.
_FIELDS = {
    "Producer-Id": "producer_id",
    "Producer-Epoch": "producer_epoch",
    "Producer-Seq": "producer_seq",
    "Stream-Incarnation": "incarnation",
    "Stream-Message-Ids": "message_ids",
    "Stream-Create": "create",
    "Stream-Rules": "rules",
}
_PART_HEADERS = {"Content-Type", *_FIELDS}

_Part = tuple[dict[str, object], asyncio.Future[Response | None]]


class _Requests(ABC):
    """Sends each shared request once. An append that it does not store is sent again alone, which its producer headers
    or IDs make safe. Errors and repetitions thus remain with the single requests.
    """

    def __init__(self, connection: Connection) -> None:
        cluster = connection.cluster
        # A part cannot carry the headers of the application, and the path must not be that of a stream.
        self.is_possible = not cluster.has_stream_headers and not _PATH.startswith(cluster.base_path)
        self.connection = connection
        self._parts: list[_Part] = []
        self._size = 0

    def store(self, fields: dict[str, object], size: int) -> asyncio.Future[Response | None]:
        """Adds a part to the next request. The result is None unless the append is known to be stored."""
        if not self._parts or len(self._parts) == _PARTS_MAX or self._size + size > _BYTES_MAX:
            self._parts, self._size = [], 0
            self.connection.start(self._send(self._parts)).add_done_callback(partial(self._on_sent, self._parts))
        result: asyncio.Future[Response | None] = self.connection.loop.create_future()
        self._parts.append((fields, result))
        self._size += size
        return result

    @abstractmethod
    async def _send(self, parts: list[_Part]) -> None:
        """Decides when the request leaves, and with which parts."""

    def _seal(self, parts: list[_Part]) -> list[_Part]:
        """Ends the collection, and returns the parts whose producers have not failed meanwhile."""
        if parts is self._parts:
            self._parts = []
        return [part for part in parts if not part[1].done()]

    # A task that is cancelled before its start runs no `finally`.
    def _on_sent(self, parts: list[_Part], _: object) -> None:
        self._seal(parts)
        for _, result in parts:
            if not result.done():
                result.set_result(None)

    async def _exchange(self, parts: list[_Part], *, keeps_token: bool) -> None:
        body = json.dumps([fields for fields, _ in parts], ensure_ascii=False, separators=(",", ":")).encode()
        request = Request("POST", _PATH, JSON, body, keeps_token=keeps_token, is_once=True)
        try:
            response = await self.connection.request(request)
            outcomes: Any = response.json("results")["results"]
        except MainstemError:
            return
        if not isinstance(outcomes, list) or len(outcomes) != len(parts):
            return
        for (_, result), outcome in zip(parts, outcomes, strict=True):
            status = outcome["status"]
            if status == 503:
                # A node without a leader would make the single request wait for the same time again.
                self.connection.cluster.leave(response.node)
            elif status in (200, 204) and not result.done():
                headers = {"Stream-Next-Index": str(outcome.get("next_index", ""))}
                if "duplicate" in outcome:
                    headers["Stream-Duplicate"] = outcome["duplicate"]
                result.set_result(Response(response.url, status, headers))


class Direct(_Requests):
    """Lets the calls of `append` in one turn of the event loop share a request, if a node grants a direct ticket."""

    def __init__(self, connection: Connection) -> None:
        super().__init__(connection)
        # Without its own token, a client can have that of a proxy.
        self.is_possible = self.is_possible and connection.cluster.has_token
        self._ticket: str | None = None
        self._renew_at = 0.0
        self._calls = 0
        # The callers of the last request can come back together, and the first one must wait for the others.
        self._had_company = False
        # Ends with a request for a direct ticket.
        self._asking: asyncio.Event | None = None

    async def append(self, request: Request) -> Response:
        """Sends an append without headers of its caller. A call that expects no company goes alone at once."""
        headers = request.headers
        fits = headers["Content-Type"] == JSON_TYPE and len(request.body) <= _PART_BYTES_MAX
        # An impatient caller must not depend on the requests of others.
        if not (self.is_possible and fits and headers.keys() <= _PART_HEADERS and seconds_max.get() == math.inf):
            return await self.connection.stream(request)
        self._calls += 1
        try:
            if self._asking and self._calls > _CALLS_ALONE_MAX:
                await self._asking.wait()
            if time.monotonic() >= self._renew_at:
                return await self._ask(request)
            if self._ticket and (self._calls > 1 or self._had_company) and not self.connection.is_closed:
                stream = request.path.removeprefix(self.connection.cluster.base_path)
                fields = _fields_of(stream, self._ticket, headers, request.body)
                if response := await self.store(fields, len(request.body) + len(stream)):
                    return response
            return await self.connection.stream(request)
        finally:
            self._calls -= 1

    async def _ask(self, request: Request) -> Response:
        asked = asyncio.Event()
        # A client that was refused before expects no ticket, so its calls do not wait.
        if self._ticket or not self._renew_at:
            self._asking = self._asking or asked
        timer = self.connection.loop.call_later(_times.ASK_SECONDS, asked.set)
        try:
            asking = replace(request, headers={**request.headers, "Stream-Ticket": "new"})
            response = await self.connection.stream(asking)
            self._ticket, self._renew_at = _direct_ticket_of(response), time.monotonic() + _times.TICKET_SECONDS
            return response
        finally:
            timer.cancel()
            asked.set()
            if self._asking is asked:
                self._asking = None

    async def _send(self, parts: list[_Part]) -> None:
        waiting = self._seal(parts)
        self._had_company = len(waiting) > 1
        if self._had_company:
            await self._exchange(waiting, keeps_token=False)
            # The ticket can be invalid at this node. The appends that now go alone get a new one.
            if not any(result.done() for _, result in waiting):
                self._renew_at = time.monotonic()


class Sharing(_Requests):
    """Collects the appends of writers."""

    def __init__(self, connection: Connection) -> None:
        super().__init__(connection)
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

    async def _send(self, parts: list[_Part]) -> None:
        await asyncio.sleep(_times.COLLECT_SECONDS)
        if len(waiting := self._seal(parts)) > 1:
            self._shared_at = time.monotonic()
        # A part that came back unsent would cost its writer the ticket.
        if waiting:
            await self._exchange(waiting, keeps_token=True)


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
        # Rules never apply to such a part, and release 0.7.0 refuses the field.
        fields = _fields_of(self._stream, self._ticket, headers, body)
        fields.pop("rules", None)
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


def _fields_of(stream: str, ticket: str | None, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
    fields: dict[str, object] = {_FIELDS[name]: value for name, value in headers.items() if name in _FIELDS}
    if "producer_id" in fields:
        fields["producer_epoch"], fields["producer_seq"] = int(headers["Producer-Epoch"]), int(headers["Producer-Seq"])
    return fields | {"stream": stream, "ticket": ticket, "body": body.decode()}


# A proxy that adds no header has another port, or changes Connection, which is only for one hop.
def _direct_ticket_of(response: Response) -> str | None:
    port, _, ticket = response.headers.get("Stream-Direct", "").partition(" ")
    is_direct = response.headers.get("Connection") == "keep-alive, Stream-Direct" and port == str(
        URL(response.url).port
    )
    return ticket if is_direct else None
