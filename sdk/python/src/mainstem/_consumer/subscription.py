"""Gets the wakes of a subscription: by a claim, or as a webhook. wake.py works on one wake."""

import asyncio
import itertools
import json
import math
import uuid
from collections.abc import AsyncGenerator, Coroutine
from contextlib import aclosing, suppress
from typing import Any
from urllib.parse import quote

from .. import _times
from .._connection import JSON, NO_RULES, Connection, Request, lacks
from .._names import escape_name
from .._webhooks import WebhookVerifier
from ..errors import (
    ConflictError,
    GoneError,
    InvalidRequestError,
    NotFoundError,
    UnavailableError,
    WebhookError,
    WrongUrlError,
)
from ..errors import PermissionError as DeniedError
from .visit import Consumer
from .wake import Lease, WakeWork, subscription_path

# A consumer needs only the newest event of its wake stream.
_WAKE_STREAM_BYTES = 65_536
_TOO_OLD = "The cluster does not support consumers. Upgrade all its nodes, and remove cluster.max_feature_level."


async def consume(
    consumer: Consumer, connection: Connection, pattern: str, start: str, wake_on: str, lease_seconds: float
) -> None:
    """Claims each wake of a subscription and works on it, until it is cancelled."""
    if not (isinstance(lease_seconds, int | float) and math.isfinite(lease_seconds)):
        raise InvalidRequestError("lease_seconds is no number. Pass a time from 1 to 600.")
    wanted = {
        "type": "pull-wake",
        "pattern": escape_name(pattern),
        "wake_stream": f"_wakes/{quote(consumer.name, safe='')}",
        "wake_on": [wake_on],
        "lease_ttl_ms": round(lease_seconds * 1000),
        "from": start,
    }
    worker, wake_stream = str(uuid.uuid4()), ""
    while True:
        try:
            # A subscription that an operator has deleted is not created again, because it would repeat all messages.
            wake_stream = wake_stream or await _subscribe(connection, consumer, wanted)
            async with aclosing(_wake_events(connection, wake_stream)) as events:
                async for _ in events:
                    work = WakeWork(consumer, connection, _times.WAKE_SECONDS_MAX)
                    await _to_its_end(work, _claim_and_run(work, worker))
        except (UnavailableError, WrongUrlError) as error:  # A proxy can respond with 404 while it has no node.
            if connection.is_closed or (isinstance(error, WrongUrlError) and not wake_stream):
                raise
            consumer.report(error)
        await asyncio.sleep(_times.CONSUMER_SECONDS)


async def until(stop: asyncio.Event, work: Coroutine[Any, Any, None]) -> None:
    """Cancels the work when the event is set, and waits for its end."""
    task, stopped = asyncio.create_task(work), asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([task, stopped], return_when=asyncio.FIRST_COMPLETED)
    finally:
        stopped.cancel()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    if not task.cancelled():
        task.result()


class Webhook:
    """Serves the requests of a webhook."""

    def __init__(self, consumer: Consumer, seconds: float) -> None:
        if not (isinstance(seconds, int | float) and seconds > 0):
            raise InvalidRequestError("seconds is not a positive number. Pass a time such as 20.")
        self._consumer = consumer
        self._seconds = min(seconds, _times.WAKE_SECONDS_MAX)
        self._work: WakeWork | None = None

    async def receive(
        self, connection: Connection, verifier: WebhookVerifier, body: bytes | str, signature: str | None
    ) -> int:
        """Returns the status of the response."""
        name = self._consumer.name
        try:
            wake = await verifier.verify(body, signature)
            if wake.subscription_id != name:
                raise WebhookError(f"The webhook is for {wake.subscription_id}, not for {name}. Check its URL.")
            if not self._work and await lacks("consumers", connection, connection.path_of("any")):
                raise UnavailableError(_TOO_OLD)
            if self._work and not self._work.is_over:  # A new leader can send a wake again.
                return 503
            work = self._work = WakeWork(self._consumer, connection, self._seconds)
            try:
                await _to_its_end(work, work.run(Lease("callback", wake.wake_id, wake.generation, wake.callback_token)))
            finally:
                work.is_over = True
        except Exception as error:
            self._consumer.report(error)
            return 401 if isinstance(error, WebhookError) else 503
        return 204


async def _to_its_end(work: WakeWork, steps: Coroutine[Any, Any, None]) -> None:
    """Turns the first cancellation into a clean stop. A second one also cancels the handlers."""
    task = asyncio.create_task(steps)
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        work.stop()
        try:
            await task
        except Exception as error:
            work.consumer.report(error)
        raise
    task.result()


async def _subscribe(connection: Connection, consumer: Consumer, wanted: dict[str, Any]) -> str:
    """Creates the subscription unless it exists, and returns the name of its wake stream."""
    # An old node would ignore `from`. A new cluster needs a moment to reach its feature level.
    tries = itertools.count()
    while await lacks("consumers", connection, connection.path_of("any")):
        if next(tries) % 60 == 3:
            consumer.report(UnavailableError(_TOO_OLD))
        await asyncio.sleep(_times.CONSUMER_SECONDS)
    name = consumer.name
    path = subscription_path(connection, name)
    try:
        found = (await connection.request(Request("PUT", path, JSON, json.dumps(wanted).encode()))).json("type")
    except ConflictError:
        found = (await connection.request(Request("GET", path))).json("type")
        if _describe(found) != _describe(wanted):
            text = f"The subscription {name} exists as {_describe(found)}, not as {_describe(wanted)}."
            raise ConflictError(
                f"{text} Use another name, or delete it.", status=409, reason="SUBSCRIPTION_ALREADY_EXISTS"
            ) from None
    return str(found["wake_stream"])


def _describe(subscription: dict[str, Any]) -> str:
    events = " and ".join(subscription.get("wake_on", ["append"]))
    return f"{subscription['type']} for {subscription['pattern'] or 'single streams'} on {events}"


async def _wake_events(connection: Connection, name: str) -> AsyncGenerator[None, None]:
    """Yields at once, and then whenever a claim can succeed. It ends if the wake stream has lost its position."""
    path = connection.path_of(name)
    with suppress(ConflictError):
        await connection.stream(Request("PUT", path, {**JSON, "Stream-Retention-Bytes": str(_WAKE_STREAM_BYTES)}))
    request = Request("GET", f"{path}?offset=now", NO_RULES)
    try:
        while True:
            headers = (await connection.stream(request)).headers
            if "Stream-Closed" in headers:
                raise ConflictError(f"The wake stream {name} is closed. Delete it.")
            query = f"offset={headers['Stream-Next-Offset']}&live=long-poll"
            request = Request("GET", f"{path}?{query}", NO_RULES, is_long_poll=True)
            yield
    except (NotFoundError, GoneError):
        pass
    except InvalidRequestError as error:
        if error.reason != "INVALID_OFFSET":  # after a restore
            raise


# A stop does not cancel a claim, because the lease would then have no worker that gives it back.
async def _claim_and_run(work: WakeWork, worker: str) -> None:
    path = f"{subscription_path(work.connection, work.consumer.name)}/claim"
    try:
        response = await work.connection.request(Request("POST", path, JSON, json.dumps({"worker": worker}).encode()))
    except ConflictError:
        work.consumer.failed.clear()  # Another process can move the cursors.
        return
    # A claim needs the same right as the read of the wake stream before it. Only an administrator gets 404.
    except (NotFoundError, DeniedError) as cause:
        text = f"The subscription {work.consumer.name} was deleted. A new start of the consumer creates it again."
        raise NotFoundError(text, status=cause.status, reason=cause.reason) from cause
    claim = response.json("token")
    await work.run(Lease("ack", claim["wake_id"], claim["generation"], claim["token"]))
