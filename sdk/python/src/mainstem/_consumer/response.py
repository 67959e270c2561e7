"""Decodes a fetch response. A message that Python cannot decode must fail alone."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Any

from .._connection import Response
from .._messages import decode
from ..errors import InvalidRequestError, MainstemError

_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[\[\]{},]')


def decode_fetch(response: Response) -> Any:
    """Returns the body. If it cannot be decoded as a whole, the `messages` of each stream remain bytes."""
    with suppress(MainstemError):
        return response.json("streams")
    # The messages are the only arrays within an array. They become the odd parts.
    parts, depth, start = [], 0, 0
    for token in _TOKEN.finditer(response.body):
        depth += (token[0] == b"[") - (token[0] == b"]")
        if (token[0], depth) in ((b"[", 2), (b"]", 1)):
            end = token.start() if depth == 2 else token.end()
            parts.append(response.body[start:end])
            start = end
    body = replace(response, body=b"[]".join([*parts[::2], response.body[start:]])).json("streams")
    for grant, messages in zip((one for one in body["streams"] if "messages" in one), parts[1::2], strict=True):
        grant["messages"] = messages
    return body


def decode_messages(array: bytes, skip: int = 0) -> list[Any]:
    """Returns the messages after `skip` others, up to an undecodable one. It raises an error if that is the first."""
    with suppress(InvalidRequestError):
        return list(decode(array)[skip:])
    messages: list[Any] = []
    with suppress(InvalidRequestError):
        for text in islice(_elements(array), skip, None):
            messages += [decode(text)]
        return messages
    if not messages:
        raise InvalidRequestError("The message is nested too deeply for Python. Use `mainstem subscription skip`.")
    return messages


def _elements(array: bytes) -> Iterator[bytes]:
    depth, start = 0, 1
    for token in _TOKEN.finditer(array):
        depth += (token[0] in (b"[", b"{")) - (token[0] in (b"]", b"}"))
        if (token[0], depth) in ((b",", 1), (b"]", 0)):
            yield array[start : token.start()]
            start = token.end()
