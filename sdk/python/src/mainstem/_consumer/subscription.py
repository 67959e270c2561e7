"""Creates the subscription of a consumer. Its type is pull-wake if possible, so that workers with wakes can join."""

import asyncio
import itertools
import json
import math
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from .. import _times
from .._connection import JSON, Connection, Request, lacks
from .._names import escape_name
from ..errors import ConflictError, InvalidRequestError, UnavailableError
from ..errors import PermissionError as DeniedError
from .handler import Consumer

# A consumer needs only the newest event of its wake stream.
_WAKE_STREAM_BYTES = 65_536
TOO_OLD = "The cluster does not support consumers. Upgrade all its nodes, and remove cluster.max_feature_level."


async def subscribe(
    consumer: Consumer, connection: Connection, pattern: str, start: str, wake_on: str, lease_seconds: float
) -> str:
    """Creates the subscription unless it exists, and returns the name of its wake stream, or "" if it has none."""
    if not (isinstance(lease_seconds, int | float) and math.isfinite(lease_seconds)):
        raise InvalidRequestError("lease_seconds is no number. Pass a time from 1 to 600.")
    wanted = {
        "type": "pull-wake",
        "pattern": escape_name(pattern),
        "wake_stream": _wake_stream_of(consumer),
        "wake_on": [wake_on],
        "lease_ttl_ms": round(lease_seconds * 1000),
        "from": start,
        "require_subscribe": True,
    }
    # An old node would ignore `from`. A new cluster needs a moment to reach its feature level.
    tries = itertools.count()
    while await cluster_lacks("consumers", consumer, connection):
        if next(tries) % 60 == 3:
            consumer.report(UnavailableError(TOO_OLD))
        await asyncio.sleep(_times.CONSUMER_SECONDS)
    name = consumer.name
    path = subscription_path(connection, name)
    try:
        found = await _create(consumer, connection, path, wanted)
    except ConflictError:
        found = (await connection.request(Request("GET", path))).json("type")
        if found["type"] == "fetch":
            wanted["type"] = "fetch"
        if _describe(found) != _describe(wanted):
            text = f"The subscription {name} exists as {_describe(found)}, not as {_describe(wanted)}."
            raise ConflictError(
                f"{text} Use another name, or delete it.", status=409, reason="SUBSCRIPTION_ALREADY_EXISTS"
            ) from None
    return str(found.get("wake_stream") or "")


async def create_wake_stream(connection: Connection, name: str) -> None:
    headers = {**JSON, "Stream-Retention-Bytes": str(_WAKE_STREAM_BYTES)}
    with suppress(ConflictError):
        await connection.stream(Request("PUT", connection.path_of(name), headers))


def subscription_path(connection: Connection, name: str) -> str:
    return connection.path_of(f"__ds/subscriptions/{quote(name, safe='')}")


async def cluster_lacks(extension: str, consumer: Consumer, connection: Connection) -> bool:
    """Probes the wake stream, which each consumer that an old node accepts may read."""
    return await lacks(extension, connection, connection.path_of(_wake_stream_of(consumer)))


def _wake_stream_of(consumer: Consumer) -> str:
    return f"_wakes/{quote(consumer.name, safe='')}"


async def _create(consumer: Consumer, connection: Connection, path: str, wanted: dict[str, Any]) -> Any:
    async def put(body: object) -> Any:
        return (await connection.request(Request("PUT", path, JSON, json.dumps(body).encode()))).json("type")

    try:
        return await put(wanted)
    except DeniedError:
        # This type needs no access to a wake stream. An old node rejects it as invalid.
        if not await cluster_lacks("fetch", consumer, connection):
            with suppress(InvalidRequestError):
                return await put({key: wanted[key] for key in wanted if key != "wake_stream"} | {"type": "fetch"})
        raise


def _describe(subscription: dict[str, Any]) -> str:
    events = " and ".join(subscription.get("wake_on", ["append"]))
    return f"{subscription['type']} for {subscription['pattern'] or 'single streams'} on {events}"
