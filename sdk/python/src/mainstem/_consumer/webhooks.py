"""Checks that a webhook comes from the cluster."""

import asyncio
import base64
import json
import math
import re
import time
from dataclasses import dataclass, fields

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from .. import _times
from .._connection import Connection, Request
from ..errors import InvalidRequestError, WebhookError

_SIGNATURE = re.compile(r"t=(\d{1,12}),kid=([^,]+),ed25519=([\w-]{86})", re.ASCII)


@dataclass(frozen=True)
class WakeStream:
    """One of the streams of a `Wake`."""

    path: str
    link_type: str
    acked_offset: str
    tail_offset: str
    has_pending: bool
    closed: bool = False


@dataclass(frozen=True)
class Wake:
    """The body of a webhook. [The HTTP reference](http-api.md#raw-wakes) describes its fields."""

    subscription_id: str
    wake_id: str
    generation: int
    streams: list[WakeStream]
    callback_url: str
    callback_token: str


class WebhookVerifier:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._lock = asyncio.Lock()
        self._keys: dict[str, str] = {}
        self._loaded_at = -math.inf

    async def verify(self, body: bytes | str, header: str | None) -> Wake:
        if not isinstance(body, bytes | bytearray | str):
            raise InvalidRequestError("The body is no bytes or str. Pass it as it arrived, before parsing it.")
        match = _SIGNATURE.fullmatch(header) if isinstance(header, str) else None
        if not match:
            raise WebhookError("The request has no valid header Webhook-Signature. Check that proxies pass it on.")
        seconds, key_id, signature = match.groups()
        if abs(time.time() - int(seconds)) > _times.SIGNATURE_AGE_SECONDS_MAX:
            raise WebhookError("The time of the webhook differs by more than five minutes. Check the clocks.")
        key = await self._key(key_id, _times.KEYS_AGE_SECONDS_MAX) or await self._key(
            key_id, _times.KEYS_AGE_SECONDS_MIN
        )
        if not key:
            raise WebhookError("The cluster does not have the key of the webhook. Check that url is its sender.")
        raw = body.encode(errors="replace") if isinstance(body, str) else bytes(body)
        try:
            Ed25519PublicKey.from_public_bytes(_bytes(key)).verify(_bytes(signature), f"{seconds}.".encode() + raw)
        except InvalidSignature:
            text = "The signature does not match the body. Pass the body as it arrived, before parsing it."
            raise WebhookError(text) from None
        wake = json.loads(raw)
        names = {field.name for field in fields(WakeStream)}
        wake["streams"] = [WakeStream(**{name: one[name] for name in names & one.keys()}) for one in wake["streams"]]
        return Wake(**{field.name: wake[field.name] for field in fields(Wake)})

    async def _key(self, key_id: str, age_seconds_max: float) -> str | None:
        if time.monotonic() - self._loaded_at > age_seconds_max:
            async with self._lock:
                if time.monotonic() - self._loaded_at > age_seconds_max:
                    request = Request("GET", self._connection.path_of("__ds/jwks.json"))
                    keys = (await self._connection.request(request)).json("keys")["keys"]
                    self._keys = {key["kid"]: key["x"] for key in keys}
                    self._loaded_at = time.monotonic()
        return self._keys.get(key_id)


def _bytes(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")
