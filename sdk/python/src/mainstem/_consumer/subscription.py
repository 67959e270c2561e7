"""Creates the subscription of a consumer."""

import json
import math
from collections.abc import Iterable, Sequence
from typing import Any, cast
from urllib.parse import quote

from .._connection import JSON, Connection, Request
from .._names import escape_name
from ..errors import ConflictError, InvalidRequestError
from .handler import Consumer


def selection_of(pattern: str | Sequence[str], exclude: str | Sequence[str]) -> dict[str, Any]:
    """Returns the fields that select the streams. A list omits `pattern`, so a node that knows no lists refuses it."""
    patterns, excluded = _list_of(pattern), _list_of(exclude)
    if not patterns:
        raise InvalidRequestError('The list of patterns is empty. Pass one such as "orders/*".')
    if excluded:
        return {"patterns": patterns, "exclude": excluded}
    return {"patterns": patterns} if len(patterns) > 1 else {"pattern": patterns[0]}


async def subscribe(
    consumer: Consumer,
    connection: Connection,
    selection: dict[str, Any],
    start: str,
    wake_on: str,
    lease_seconds: float,
) -> None:
    """Creates the subscription unless it exists. An existing one can also have the type pull-wake."""
    if not (isinstance(lease_seconds, int | float) and math.isfinite(lease_seconds)):
        raise InvalidRequestError("lease_seconds is no number. Pass a time from 1 to 600.")
    wanted = {
        "type": "fetch",
        **selection,
        "wake_on": [wake_on],
        "lease_ttl_ms": round(lease_seconds * 1000),
        "from": start,
    }
    name = consumer.name
    path = subscription_path(connection, name) + "?max_streams=0"  # A worker needs no cursors.
    try:
        (await connection.request(Request("PUT", path, JSON, json.dumps(wanted).encode()))).json("type")
    except ConflictError as error:
        if error.reason != "SUBSCRIPTION_ALREADY_EXISTS":
            raise
        found = (await connection.request(Request("GET", path))).json("type")
        accepted = {**wanted, "type": "pull-wake"} if found["type"] == "pull-wake" else wanted
        if _describe(found) != _describe(accepted):
            text = f"The subscription {name} exists as {_describe(found)}, not as {_describe(wanted)}."
            raise ConflictError(f"{text} {error}", status=error.status, reason=error.reason) from None


def subscription_path(connection: Connection, name: str) -> str:
    return connection.path_of(f"__ds/subscriptions/{quote(name, safe='')}")


def _list_of(patterns: str | Sequence[str]) -> list[str]:
    is_list = isinstance(patterns, Iterable) and not isinstance(patterns, str | bytes)
    return sorted({escape_name(one) for one in (patterns if is_list else [cast(str, patterns)])})


def _describe(subscription: dict[str, Any]) -> str:
    events = " and ".join(subscription.get("wake_on", ["append"]))
    streams = ", ".join(sorted(subscription.get("patterns") or [subscription["pattern"] or "single streams"]))
    if exclude := subscription.get("exclude"):
        streams += f" except {', '.join(sorted(exclude))}"
    return f"{subscription['type']} for {streams} on {events}"
