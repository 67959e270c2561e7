"""The batcher: appends to different streams share one request, which saves CPU time."""

import asyncio
import json
import math
import time
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

from yarl import URL

from . import _times
from ._connection import JSON, Connection, Request, Response, seconds_max
from ._messages import JSON_TYPE
from ._temporary import TEMPORARY_PREFIX, TemporaryProducers
from .errors import MainstemError

_PATH = "/v1/appends"
# A node accepts 256 parts and 1 MiB. Escapes enlarge a body, and a part has further fields.
_PARTS_MAX = 256
_BYTES_MAX = 128 * 1024
_FIELDS_BYTES = 200
# A larger append gains nothing from a shared request.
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


@dataclass(slots=True)
class _Ticket:
    # Without a text, appends go alone.
    text: str
    # After this monotonic time, an append asks for a new ticket.
    renew_at: float


class _Part(NamedTuple):
    request: Request
    ticket: _Ticket
    # The result is None unless the append is known to be stored.
    result: asyncio.Future[Response | None]


class Sharing:
    """Sends the appends of many streams in shared requests. An append needs a ticket for that, which a node returns for
    a single append. It is for one stream, unless the node also returns a direct ticket.

    Appends go alone until two are in flight at once. From then on they join the next request, until one stays alone in
    it. A request leaves after this turn of the event loop, or `COLLECT_SECONDS` after the previous one if all its parts
    can wait.

    A shared request is sent once. Each append that it does not store is sent again alone, which its producer headers
    or IDs make safe. Errors and repetitions thus remain with the single requests.
    """

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.producers = TemporaryProducers()
        cluster = connection.cluster
        # A part cannot carry the headers of the application, and the path must not be that of a stream.
        self._is_possible = not cluster.has_stream_headers and not _PATH.startswith(cluster.base_path)
        # The tickets for single streams, by `_key_of`. They take precedence over the direct ticket.
        self._tickets: dict[tuple[str, str], _Ticket] = {}
        self._direct: _Ticket | None = None
        # Without its own token, a client can have that of a proxy.
        self._expects_direct = cluster.has_token
        # Ends with a request for a direct ticket.
        self._asking: asyncio.Event | None = None
        self._calls = 0
        self._is_busy = False
        self._parts: list[_Part] = []
        self._size = 0
        self._timer: asyncio.Handle | None = None
        self._lowered_max = self._pause = 0.0
        self._lowered_until = self._paused_until = self._swept_at = -math.inf
        self._sent_at = self._shared_at = self._tick_at = -math.inf

    @property
    def bytes_max(self) -> float:
        """Merged calls and shared requests grow up to this size. A larger message is sent alone."""
        return self._lowered_max if time.monotonic() < self._lowered_until else _BYTES_MAX

    def lower_limit(self, size: int) -> None:
        """Lowers `bytes_max` for a while, because a node or a proxy has refused a request of this size."""
        self._lowered_max = min(self.bytes_max, size / 2)
        self._lowered_until = time.monotonic() + _times.UNSHARED_SECONDS_MAX

    def next_tick(self, *, is_first: bool) -> float:
        """Returns the seconds until this client sends its collected appends.

        After a pause, that is at once. But the first append of a writer waits, so that a short answer can travel with
        its close.
        """
        now = time.monotonic()
        if self._tick_at + _times.TICK_SECONDS <= now:
            self._tick_at = now + _times.TICK_SECONDS if is_first else now
        elif self._tick_at <= now:
            self._tick_at += _times.TICK_SECONDS
        return self._tick_at - now

    def is_active(self) -> bool:
        """Reports whether writers have just shared a request."""
        return time.monotonic() - self._shared_at < _times.SHARING_SECONDS

    async def store(self, request: Request, *, can_wait: bool) -> Response:
        """Sends an append. `can_wait` means that no caller awaits it, so it can wait for those of other streams."""
        if not (self._is_possible and _fits_part(request)):
            return await self.connection.stream(request)
        self._calls += 1
        self._is_busy = self._is_busy or self._calls > 1
        try:
            if self._asking and self._calls > _CALLS_ALONE_MAX and not request.keeps_token:
                await self._asking.wait()
            now = time.monotonic()
            if self._is_busy and now >= self._paused_until:
                own = self._tickets.get(_key_of(request)) if self._tickets else None
                ticket = own if own and now < own.renew_at else self._direct
                if not ticket or now >= ticket.renew_at:
                    return await self._ask(request)
                if ticket.text and (response := await self._add(request, ticket, can_wait=can_wait)):
                    return response
            return await self.connection.stream(request)
        finally:
            self._calls -= 1

    async def _ask(self, request: Request) -> Response:
        """Sends a single append that asks for tickets."""
        renew_at, asked, timer = time.monotonic() + _times.TICKET_SECONDS, None, None
        if self._expects_direct and not self._asking:
            asked = self._asking = asyncio.Event()
            timer = self.connection.loop.call_later(_times.ASK_SECONDS, asked.set)
        try:
            asking = replace(request, headers={**request.headers, "Stream-Ticket": "new"})
            response = await self.connection.stream(asking)
        finally:
            if asked and timer:
                timer.cancel()
                asked.set()
                self._asking = None
        text = _direct_ticket_of(response) if self.connection.cluster.has_token else None
        self._direct, self._expects_direct = _Ticket(text, renew_at) if text else None, bool(text)
        if not text:
            self._remember(request, _Ticket(response.headers.get("Stream-Ticket", ""), renew_at))
        return response

    def _remember(self, request: Request, ticket: _Ticket) -> None:
        if (now := time.monotonic()) - self._swept_at > _times.TICKET_SECONDS:
            self._swept_at = now
            self._tickets = {key: kept for key, kept in self._tickets.items() if kept.renew_at > now}
        self._tickets[_key_of(request)] = ticket

    def _add(self, request: Request, ticket: _Ticket, *, can_wait: bool) -> asyncio.Future[Response | None]:
        loop = self.connection.loop
        size = (
            len(request.body) + len(request.path) + len(request.headers.get("Stream-Message-Ids", "")) + _FIELDS_BYTES
        )
        if len(self._parts) == _PARTS_MAX or self._size + size > self.bytes_max:
            self._flush()
        seconds = self._sent_at + _times.COLLECT_SECONDS - time.monotonic() if can_wait else 0
        if seconds <= 0 and isinstance(self._timer, asyncio.TimerHandle):
            self._timer.cancel()
            self._timer = None
        if not self._timer:
            self._timer = loop.call_later(seconds, self._flush) if seconds > 0 else loop.call_soon(self._flush)
        self._parts.append(part := _Part(request, ticket, loop.create_future()))
        self._size += size
        return part.result

    def _flush(self) -> None:
        # The producer of a part can have failed meanwhile.
        parts, size = [part for part in self._parts if not part.result.done()], self._size
        if self._timer:
            self._timer.cancel()
        self._parts, self._size, self._timer = [], 0, None
        self._is_busy, self._sent_at = self._calls > 1, time.monotonic()
        if len(parts) > 1:
            sent_at = time.time()
            self.connection.start(self._send(parts, size, sent_at)).add_done_callback(partial(_abandon, parts, sent_at))
        elif parts:
            parts[0].result.set_result(None)

    async def _send(self, parts: list[_Part], size: int, sent_at: float) -> None:
        cluster, writers = self.connection.cluster, sum(part.request.keeps_token for part in parts)
        fields = [_fields_of(part, cluster.base_path) for part in parts]
        body = json.dumps(fields, ensure_ascii=False, separators=(",", ":")).encode()
        request = Request("POST", _PATH, JSON, body, keeps_token=writers == len(parts), is_once=True)
        request.is_urgent = writers > 0
        try:
            response = await self.connection.request(request)
            outcomes: Any = response.json("results")["results"]
            if not isinstance(outcomes, list) or [type(one) for one in outcomes] != [dict] * len(parts):
                raise response.foreign()
        except MainstemError as error:
            if is_too_large(error):
                self.lower_limit(size)
            elif (now := time.monotonic()) >= self._paused_until:
                self._pause = min(2 * self._pause or _times.UNSHARED_SECONDS, _times.UNSHARED_SECONDS_MAX)
                self._paused_until = now + self._pause
            for part in parts:
                _hand_back(part, sent_at, error)
            return
        self._pause = 0
        if writers > 1:
            self._shared_at = time.monotonic()
        for part, outcome in zip(parts, outcomes, strict=True):
            status = outcome.get("status")
            if status not in (200, 204):
                reason = outcome.get("problem", {}).get("reason")
                self._on_refusal(part, status, reason, response.node)
                _hand_back(part, sent_at, MainstemError("", status=status, reason=reason))
            elif not part.result.done():
                headers = {"Stream-Next-Index": str(outcome.get("next_index", ""))}
                if "duplicate" in outcome:
                    headers["Stream-Duplicate"] = outcome["duplicate"]
                part.result.set_result(Response(response.url, status, headers))

    def _on_refusal(self, part: _Part, status: int, reason: str | None, node: int) -> None:
        if status == 503:
            # A node without a leader would make the single request wait for the same time again.
            self.connection.cluster.leave(node)
        elif reason == "NOT_ALLOWED" or (reason == "TICKET_INVALID" and not part.ticket.text.startswith("*")):
            # A proxy sends this stream to another cluster, changes its name, or adds another credential for its path.
            self._remember(part.request, _Ticket("", time.monotonic() + _times.UNSHARED_SECONDS_MAX))
        elif reason in ("TICKET_INVALID", "TICKET_EXPIRED"):
            part.ticket.renew_at = 0


def _hand_back(part: _Part, sent_at: float, error: MainstemError) -> None:
    if not part.result.done():
        if part.request.doubt:
            part.request.doubt.note(sent_at, error)
        part.result.set_result(None)


# A task that is cancelled before its start runs no `finally`.
def _abandon(parts: list[_Part], sent_at: float, _: object) -> None:
    error = MainstemError("The shared request has ended without a result.")
    for part in parts:
        _hand_back(part, sent_at, error)


def is_too_large(error: Exception) -> bool:
    """Reports whether a node or a proxy has refused a request for the size of its body."""
    return isinstance(error, MainstemError) and error.status == 413 and error.reason in (None, "BODY_TOO_LARGE")


def _fits_part(request: Request) -> bool:
    headers = request.headers
    fits = headers["Content-Type"] == JSON_TYPE and 0 < len(request.body) <= _PART_BYTES_MAX
    # An impatient caller must not depend on the requests of others.
    return fits and headers.keys() <= _PART_HEADERS and (request.keeps_token or seconds_max.get() == math.inf)


# A ticket for one stream is bound to a producer, to all temporary producers, or to appends with IDs.
def _key_of(request: Request) -> tuple[str, str]:
    id = request.headers.get("Producer-Id", "")
    return TEMPORARY_PREFIX if id.startswith(TEMPORARY_PREFIX) else id, request.path


def _fields_of(part: _Part, base_path: str) -> dict[str, object]:
    request, headers, ticket = part.request, part.request.headers, part.ticket.text
    fields: dict[str, object] = {_FIELDS[name]: value for name, value in headers.items() if name in _FIELDS}
    if "producer_id" in fields:
        fields["producer_epoch"], fields["producer_seq"] = int(headers["Producer-Epoch"]), int(headers["Producer-Seq"])
    return fields | {"stream": request.path.removeprefix(base_path), "ticket": ticket, "body": request.body.decode()}


# A proxy that adds no header has another port, or changes Connection, which is only for one hop.
def _direct_ticket_of(response: Response) -> str | None:
    port, _, ticket = response.headers.get("Stream-Direct", "").partition(" ")
    is_direct = response.headers.get("Connection") == "keep-alive, Stream-Direct" and port == str(
        URL(response.url).port
    )
    return ticket if is_direct else None
