"""The options of chats, and their check."""

import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass, fields
from typing import Any, Literal, get_args

from ... import _times
from ...errors import InvalidRequestError
from .input.file_urls import is_url_prefix

Overlap = Literal["replace", "wait", "steer"]

BODY_BYTES_MAX = 8 * 2**20
CONTEXT_BYTES_MAX = 8 * 2**20
FILE_BYTES_MAX = 10 * 2**20
_OPTIONAL = ("history_ttl_seconds", "max_live_reads", "max_context_file_bytes")


@dataclass(frozen=True, kw_only=True)
class Options:
    """`Chats` describes the options, and its signature has the defaults."""

    ttl_seconds: int
    lease_seconds: int
    history_ttl_seconds: int | None
    context_turns: int
    page_tools: Collection[str] | None
    silence_seconds: float
    poll_seconds: float
    max_file_bytes: int
    max_context_file_bytes: int | None
    file_urls: Collection[str]
    common_files: bool
    max_body_bytes: int
    max_context_bytes: int
    max_live_reads: int | None
    overlap: Overlap = "replace"

    @staticmethod
    def of(arguments: Mapping[str, Any]) -> "Options":
        """Takes its fields from the arguments of a constructor, and checks them."""
        return Options(**{one.name: arguments[one.name] for one in fields(Options) if one.name in arguments})

    def __post_init__(self) -> None:
        tools = () if self.page_tools is None else self.page_tools
        if isinstance(tools, str) or not isinstance(tools, Collection) or any(type(one) is not str for one in tools):
            raise InvalidRequestError(f"page_tools is {tools!r}. Pass a list with the names of tools.")
        urls = self.file_urls
        if isinstance(urls, str) or not isinstance(urls, Collection) or not all(map(is_url_prefix, urls)):
            raise InvalidRequestError(f'file_urls is {urls!r}. Pass a list of prefixes, with a "/" after each host.')
        if type(self.poll_seconds) not in (int, float) or not 0 < self.poll_seconds <= _times.POLL_SECONDS_MAX:
            remedy = f"Pass a number above 0, and at most {_times.POLL_SECONDS_MAX}."
            raise InvalidRequestError(f"poll_seconds is {self.poll_seconds!r}. {remedy}")
        for option in "ttl_seconds", "lease_seconds", "history_ttl_seconds", "context_turns", "max_live_reads":
            value = getattr(self, option)
            if (type(value) is not int or value < 1) and not (value is None and option in _OPTIONAL):
                raise InvalidRequestError(f"{option} is {value!r}. Pass an int that is at least 1.")
        if type(self.silence_seconds) not in (int, float) or not 0 <= self.silence_seconds < math.inf:
            raise InvalidRequestError(f"silence_seconds is {self.silence_seconds!r}. Pass a number, or 0 for no limit.")
        for option in "max_body_bytes", "max_file_bytes", "max_context_file_bytes", "max_context_bytes":
            value = getattr(self, option)
            if (type(value) is not int or value < 1) and not (value is None and option in _OPTIONAL):
                raise InvalidRequestError(f"{option} is {value!r}. Pass a number of bytes.")
        if type(self.common_files) is not bool:
            raise InvalidRequestError(f"common_files is {self.common_files!r}. Pass True or False.")
        if self.overlap not in get_args(Overlap):
            raise InvalidRequestError(f"overlap is {self.overlap!r}. Pass one of {', '.join(get_args(Overlap))}.")
