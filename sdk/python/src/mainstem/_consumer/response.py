"""Decodes a fetch response. A message that Python cannot decode must fail only its own stream."""

import re
from contextlib import suppress
from dataclasses import replace
from typing import Any

from .._connection import Response
from ..errors import MainstemError

_STRING_OR_BRACKET = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[\[\]]')


def decode_fetch(response: Response) -> Any:
    """Returns the body. If it cannot be decoded as a whole, the `messages` of each stream remain bytes."""
    with suppress(MainstemError):
        return response.json("streams")
    # The messages are the only arrays within an array. They become the odd parts.
    parts, depth, start = [], 0, 0
    for token in _STRING_OR_BRACKET.finditer(response.body):
        depth += (token[0] == b"[") - (token[0] == b"]")
        if (token[0], depth) in ((b"[", 2), (b"]", 1)):
            end = token.start() if depth == 2 else token.end()
            parts.append(response.body[start:end])
            start = end
    body = replace(response, body=b"[]".join([*parts[::2], response.body[start:]])).json("streams")
    for grant, messages in zip((one for one in body["streams"] if "messages" in one), parts[1::2], strict=True):
        grant["messages"] = messages
    return body
