"""The names of the streams of sessions."""

import hashlib
import re
from urllib.parse import quote

from .._names import escape_name
from ..errors import InvalidRequestError

# A name has up to three keys and 1,024 bytes, so 400 bytes remain for the prefix.
_SEGMENT_BYTES_MAX = 200
_NOT_LITERAL = re.compile(r"\A\.{0,2}\Z|\A~|[\ud800-\udfff]")


def folder_of(prefix: str) -> str:
    if not escape_name(prefix).endswith("/"):
        raise InvalidRequestError(f"The prefix {prefix} is no folder. End it with a slash.")
    return prefix


def segment_of(key: str) -> str:
    """Returns a valid segment that no other key has. A key that cannot be a segment becomes ~ and its hash."""
    if not isinstance(key, str):
        raise InvalidRequestError(f"The key of a session has the type {type(key).__name__}. Pass a str.")
    if not _NOT_LITERAL.search(key) and len(segment := quote(key, safe="")) <= _SEGMENT_BYTES_MAX:
        return segment
    # UTF-8 cannot hold half of a surrogate pair.
    return "~" + hashlib.sha256(key.encode("utf-16-le", "surrogatepass")).hexdigest()


def is_hash(segment: str) -> bool:
    return segment.startswith("~")
