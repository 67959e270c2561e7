"""What the server stores about a failed call."""

from contextlib import suppress
from typing import NamedTuple

from ..errors import MainstemError, RetryAfterError

_TEXT_BYTES_MAX = 256
_CAUSES_MAX = 8


class Failure(NamedTuple):
    text: str
    # 0 selects the normal backoff.
    delay_seconds: float


def failure_of(error: BaseException) -> Failure:
    return Failure(_shorten(_describe(error)), error.seconds if isinstance(error, RetryAfterError) else 0)


def _describe(error: BaseException) -> str:
    """Joins an error and its causes. Many texts, such as that of a KeyError, mean little without the type."""
    parts: list[str] = []
    for _ in range(_CAUSES_MAX):
        part = type(error).__name__
        with suppress(Exception):  # The application defines __str__.
            if text := str(error):
                part = text if isinstance(error, MainstemError) else f"{part}: {text}"
        if part not in parts:
            parts.append(part)
        cause = error.__cause__ if error.__suppress_context__ else error.__context__
        match getattr(error, "exceptions", None):
            case [BaseException() as first, *_]:  # An ExceptionGroup, or its backport.
                cause = first
        if cause is None:
            break
        error = cause
    return ": ".join(parts)


def _shorten(text: str) -> str:
    """Cuts out the middle, because the root cause comes last."""
    data, half = text.encode(errors="replace"), _TEXT_BYTES_MAX // 2 - 2
    if len(data) > _TEXT_BYTES_MAX:
        data = data[:half] + "…".encode() + data[-half:]
    return data.decode(errors="ignore")
