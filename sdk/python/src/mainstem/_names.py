"""Names of streams, as users write them and as URLs contain them."""

import re
import string
from collections.abc import Mapping, Sequence
from urllib.parse import quote, unquote_to_bytes
from uuid import UUID

from .errors import InvalidRequestError

_PLAIN = re.compile(r"[\w/-]+", re.ASCII)
_DOTS = re.compile(r"(^|/)(\.|%2e){1,2}(/|\Z)", re.IGNORECASE)
_UNSAFE = re.compile(r"%(?![\da-fA-F]{2})|[^\w\-.~:@!$&'()*+,;=/%]+", re.ASCII)


class _Template(string.Formatter):
    # With an unused ID, all users would get the same name.
    def check_unused_args(self, used: set[int | str], args: Sequence[object], kwargs: Mapping[str, object]) -> None:
        if len(used) < len(args) + len(kwargs):
            raise ValueError("an ID is unused")


def path(template: str, /, *ids: str | int | UUID, **named_ids: str | int | UUID) -> str:
    """Builds the name of a stream or a folder. An ID can be a string, an integer or a UUID.

    Use it for each ID that comes from a user. It escapes the ID, so a value such as `../bob` or `*` cannot select
    another folder or act as a pattern. An empty ID raises `InvalidRequestError`.

    ```python
    from mainstem import path

    name = path("users/{}/notes/{}", user.id, note_id)
    ```
    """
    segments = [_segment(value) for value in ids]
    named = {key: _segment(value) for key, value in named_ids.items()}
    try:
        return escape_name(_Template().vformat(template, segments, named))
    except (LookupError, ValueError, AttributeError, TypeError) as cause:
        raise InvalidRequestError("The template does not fit the IDs. Pass one ID for each {}.") from cause


def escape_name(name: str) -> str:
    """Returns a name as the path of a URL. Escapes remain, so the names of a listing do not change."""
    if not isinstance(name, str):
        raise InvalidRequestError(f"The name has the type {type(name).__name__}. Pass a str.")
    if _PLAIN.fullmatch(name):
        return name
    # A URL would resolve these segments, and address another stream.
    if not name or _DOTS.search(name):
        raise InvalidRequestError('The name is empty or has the segment "." or "..". Use another.')
    return _UNSAFE.sub(lambda match: _quote(match[0]), name)


def key_of(name: str) -> tuple[bytes, ...]:
    """Returns a value that is equal for all spellings of one name."""
    escaped = escape_name(name)
    segments = escaped.encode().split(b"/")
    return tuple(map(unquote_to_bytes, segments) if "%" in escaped else segments)


def _segment(value: object) -> str:
    if not isinstance(value, str | int | UUID) or value == "":
        raise InvalidRequestError("An ID in the name is empty or has another type. Pass a str, an int or a UUID.")
    return _quote(str(value))


def _quote(text: str) -> str:
    try:
        return quote(text, safe="!'()")
    except UnicodeEncodeError as cause:
        raise InvalidRequestError("The name has half of a surrogate pair. Pass valid Unicode.") from cause
