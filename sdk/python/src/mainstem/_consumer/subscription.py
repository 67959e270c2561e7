"""Creates the subscription of a consumer."""

import json
import math
from typing import Any
from urllib.parse import quote

from .._connection import JSON, Connection, Request
from .._names import escape_name
from ..errors import ConflictError, InvalidRequestError
from .handler import Consumer


async def subscribe(
    consumer: Consumer, connection: Connection, pattern: str, start: str, wake_on: str, lease_seconds: float
) -> None:
    """Creates the subscription unless it exists. An existing one can also have the type pull-wake."""
    if not (isinstance(lease_seconds, int | float) and math.isfinite(lease_seconds)):
        raise InvalidRequestError("lease_seconds is no number. Pass a time from 1 to 600.")
    wanted = {
        "type": "fetch",
        "pattern": escape_name(pattern),
        "wake_on": [wake_on],
        "lease_ttl_ms": round(lease_seconds * 1000),
        "from": start,
        "require_subscribe": True,
    }
    name = consumer.name
    path = subscription_path(connection, name)
    try:
        (await connection.request(Request("PUT", path, JSON, json.dumps(wanted).encode()))).json("type")
    except ConflictError:
        found = (await connection.request(Request("GET", path))).json("type")
        accepted = {**wanted, "type": "pull-wake"} if found["type"] == "pull-wake" else wanted
        if _describe(found) != _describe(accepted):
            text = f"The subscription {name} exists as {_describe(found)}, not as {_describe(wanted)}."
            raise ConflictError(
                f"{text} Use another name, or delete it.", status=409, reason="SUBSCRIPTION_ALREADY_EXISTS"
            ) from None


def subscription_path(connection: Connection, name: str) -> str:
    return connection.path_of(f"__ds/subscriptions/{quote(name, safe='')}")


def _describe(subscription: dict[str, Any]) -> str:
    events = " and ".join(subscription.get("wake_on", ["append"]))
    return f"{subscription['type']} for {subscription['pattern'] or 'single streams'} on {events}"
