"""Turns the values of an application into JSON, and back."""

import dataclasses
import datetime
import decimal
import enum
import json
import re
import uuid
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import quote

from .errors import InvalidRequestError

JSON_TYPE = "application/json"
_ID_BYTES_MAX = 1024


class _Encoded(bytes):
    """The JSON of a message."""


def encode(message: object) -> bytes:
    """Returns the JSON of a message. The result is a valid message itself, with the same JSON."""
    if isinstance(message, _Encoded):
        return message
    try:
        text = _encoder.encode(message)
    except (TypeError, ValueError, RecursionError) as cause:
        raise InvalidRequestError(f"A message is no JSON value ({cause}). Convert or remove this part.") from cause
    # A model can split a surrogate pair between two tokens. Each half becomes an escape of JSON.
    return _Encoded(text, "utf-8", "backslashreplace")


def is_json(content_type: str) -> bool:
    return content_type == JSON_TYPE or content_type.partition(";")[0].strip().lower() == JSON_TYPE


def encode_as(message: object, content_type: str) -> bytes:
    """Returns a message as a stream of this type stores it. Only JSON is never empty."""
    if is_json(content_type):
        return encode(message)
    if isinstance(message, str):
        return message.encode(errors="replace")
    if isinstance(message, bytes | bytearray | memoryview):
        return bytes(message)
    raise InvalidRequestError(f"A message for {content_type} is not text or bytes. Pass a str or bytes.")


def decode(data: bytes, **parsers: Any) -> Any:
    """Returns a JSON value. What another client has stored must not keep a reader from the other messages."""
    try:
        try:
            return json.loads(data, **parsers)
        except ValueError:
            # Python refuses an integer with thousands of digits. JavaScript reads it as infinity.
            return json.loads(data, parse_int=lambda digits: int(digits) if len(digits) < 640 else float(digits))
    except RecursionError:
        remedy = "To skip it, read from a later position."
        raise InvalidRequestError(f"A message is nested too deeply for Python. {remedy}") from None


def is_one(value: object) -> bool:
    """Reports whether an iteration would take a message apart, for example into its characters or keys."""
    return isinstance(value, str | bytes | bytearray | memoryview | Mapping) or hasattr(value, "model_dump")


def listed(messages: Iterable[object]) -> list[object]:
    if type(messages) is not list and (is_one(messages) or not isinstance(messages, Iterable)):
        raise InvalidRequestError("messages is one message. Pass a list, or use append.")
    return list(messages)


def array_of(messages: list[bytes]) -> bytes:
    """Returns the body of an append. The server splits the outer array, so a list remains one message."""
    return b"[%b]" % b",".join(messages) if messages else b""


def body_of(messages: list[bytes], content_type: str) -> bytes:
    return array_of(messages) if is_json(content_type) else b"".join(messages)


def escape_id(id: object) -> str:
    """Returns a message ID in the form for its header."""
    if isinstance(id, str) and not re.search(r"[\ud800-\udfff]", id) and 0 < len(id.encode()) <= _ID_BYTES_MAX:
        return quote(id, safe="")
    raise InvalidRequestError("The id is invalid. Pass a str of 1 to 1,024 bytes.")


def checkpoint_headers(checkpoint: str | None) -> dict[str, str]:
    if checkpoint is None:
        return {}
    if isinstance(checkpoint, str) and re.fullmatch(r"[\w.-]{1,64}", checkpoint, re.ASCII):
        return {"Stream-Checkpoint": checkpoint}
    raise InvalidRequestError("The checkpoint is invalid. Use 1 to 64 letters, digits, dots, hyphens or underscores.")


def _plain(value: Any) -> object:
    if not isinstance(value, type):
        if hasattr(value, "model_dump"):
            # With aliases, as in FastAPI, `model_validate` accepts the message.
            return value.model_dump(mode="json", by_alias=True)
        if dataclasses.is_dataclass(value):
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, bytes | bytearray | memoryview):
        raise InvalidRequestError("A message has bytes, which JSON cannot hold. Decode them, or use Base64.")
    raise InvalidRequestError(
        f"A message has a value of the type {type(value).__name__}. Pass JSON values, dataclasses or pydantic models."
    )


_encoder = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain)
