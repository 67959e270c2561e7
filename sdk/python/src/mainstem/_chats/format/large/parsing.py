"""Parses JSON that can have many megabytes, and measures the memory of the result."""

import json
import sys
from collections.abc import Callable, Iterable
from typing import Any

from .garbage import LARGE_BYTES, collect_garbage

# There are about 20,000 numbers with at most this many characters.
_SHORT_NUMBER_LENGTH = 4


def parse_large(data: bytes | str, parse: Callable[..., Any] = json.loads) -> Any:
    """Equal short numbers become one object. Three bytes could otherwise need 40."""
    if len(data) < LARGE_BYTES:
        return parse(data)
    collect_garbage()
    return parse(data, parse_int=_Numbers(int).__getitem__, parse_float=_Numbers(float).__getitem__)


def exceeds_memory(value: object, bytes_max: int) -> bool:
    """Reports whether a parsed value needs more than this memory. A shared object counts each time."""
    rest: list[Iterable[object]] = [[value]]
    while rest:
        for one in rest.pop():
            bytes_max -= sys.getsizeof(one)
            if bytes_max < 0:
                return True
            if isinstance(one, dict):
                rest += one, one.values()
            elif isinstance(one, list):
                rest.append(one)
    return False


class _Numbers(dict[str, float]):
    def __init__(self, parse: Callable[[str], float]) -> None:
        self._parse = parse

    def __missing__(self, text: str) -> float:
        number = self._parse(text)
        if len(text) <= _SHORT_NUMBER_LENGTH:
            self[text] = number
        return number
