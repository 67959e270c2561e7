"""Decodes the responses that contain messages, however deeply a valid message is nested."""

import re
from typing import Any

from .._connection import Response
from .._messages import decode
from ..errors import InvalidRequestError

_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[\[\]{}]|[^\s\[\]{},:"]+')


def decode_response(response: Response, key: str | None = None) -> Any:
    """Works like `Response.json`. A message that never reached its handler could not be dead-lettered."""
    try:
        return response.json(key)
    except InvalidRequestError:
        return decode_without_recursion(response.body)


def decode_without_recursion(valid_json: bytes) -> Any:
    stack: list[list[Any]] = [[]]
    for match in _TOKEN.finditer(valid_json):
        token = match[0]
        if token in (b"[", b"{"):
            stack.append([])
        elif token in (b"]", b"}"):
            items = stack.pop()
            stack[-1].append(items if token == b"]" else dict(zip(items[::2], items[1::2], strict=True)))
        else:
            stack[-1].append(decode(token))
    return stack[0][0]
