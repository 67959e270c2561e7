"""Which errors of a model may pass. Each package has its own classes, so only their names and their fields decide."""

import math
import re
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any

from ... import _times

# The fields in which an error has another one, or a response and its body.
_WRAPPERS = ("__cause__", "response", "body", "details", "error", "ResponseMetadata")
_LAYERS_MAX = 16
_TEXT_LENGTH_MAX = 10_000

_PASSING_CLASSES = {
    "ConnectionError",
    # openai and anthropic
    *("APIConnectionError", "RetryableError", "WebSocketConnectionClosedError"),
    # httpx, aiohttp and requests
    *("TimeoutException", "NetworkError", "RemoteProtocolError", "ProxyError"),
    *("ClientConnectionError", "ClientPayloadError", "ChunkedEncodingError", "Timeout"),
    # Pydantic AI, LangChain and the OpenAI Agents SDK
    *("ModelRateLimitError", "ModelUnavailableError", "ModelServerError", "ModelConnectionError"),
    *("ModelTimeoutError", "ModelRequestTimeout", "ModelEmptyResponseError", "IncompleteStreamError"),
    "StreamChunkTimeoutError",
}
# These can have a status or a cause that looks as if it passed.
_LASTING_CLASSES = {
    *("MainstemError", "ModelQuotaExceededError", "RunCancelled", "UserError"),
    *("SSLCertVerificationError", "UnsupportedProtocol", "LocalProtocolError"),
}
# Providers send some of these with status 429. Gemini names its daily quota.
_EXHAUSTED = re.compile(
    r"(?i:insufficient_(quota|credit|balance)|billing_(error|hard_limit|not_active)|credit balance)|PerDay"
)
# Within a stream, an error has no status. Some frameworks keep its code only in their text.
_PASSING_TEXT = re.compile(
    r"\b(overloaded_error|api_error|rate_limit_(error|exceeded)|server_error|server_is_overloaded)\b"
    r"|stream ended before|^(overloaded|internal server error|service unavailable)\.?$",
    re.IGNORECASE,
)
_MODEL_MODULES = re.compile(
    r"(openai|anthropic|google\.genai|litellm|pydantic_ai|langchain_core\.(language_models|exceptions))(\.|$)"
)


class Pace:
    """Tells a silent model from one that is still writing. A timeout raises the same exception for both."""

    def __init__(self) -> None:
        self._last: float | None = None
        self._longest_gap = 0.0

    def add_token(self, now: float) -> None:
        if self._last is not None:
            self._longest_gap = max(self._longest_gap, now - self._last)
        self._last = now

    def is_silent(self, now: float) -> bool:
        return self._last is None or now - self._last > min(2 * self._longest_gap, _times.MODEL_GAP_SECONDS_MAX)


def wait_after(error: BaseException, *, is_silent: bool = True) -> float | None:
    """Returns the seconds for which the provider wants to be left alone, or 0. It returns None if no retry helps."""
    layers = _layers_of(error)
    classes = {kind.__name__ for layer in layers for kind in type(layer).__mro__}
    texts = [text for layer in layers for text in _texts_of(layer)]
    if classes & _LASTING_CLASSES or any(map(_EXHAUSTED.search, texts)):
        return None
    if not is_silent and any(map(_is_total_timeout, layers)):
        return None
    if "BaseExceptionGroup" in classes:
        return _wait_after_group(next(layer for layer in layers if _field(layer, "exceptions")), is_silent)
    if status := next(filter(None, map(_status_of, layers)), None):
        may_pass = status in (408, 429) or status >= 500
    else:
        is_marked = any(_field(layer, "is_retryable") is True or _is_connection_timeout(layer) for layer in layers)
        is_marked |= is_silent and "TimeoutError" in classes
        may_pass = is_marked or bool(classes & _PASSING_CLASSES) or any(map(_PASSING_TEXT.search, texts))
    if not may_pass or _is_of_other_node(layers):
        return None
    delays = (float(delay) for text in texts for delay in re.findall(r"retryDelay\W+(\d{1,9}(?:\.\d+)?)s", text))
    return max(0, *map(_asked_seconds_of, layers), *delays)


def _wait_after_group(group: Any, is_silent: bool) -> float | None:
    waits = [wait_after(error, is_silent=is_silent) for error in group.exceptions]
    passing = [seconds for seconds in waits if seconds is not None]
    # Of several models that replace each other, one is sufficient.
    if type(group).__name__ == "FallbackExceptionGroup":
        return min(passing, default=None)
    return max(passing) if len(passing) == len(waits) else None


# These settings also end a healthy response that is too long, so a retry would multiply the cost that they limit.
def _is_total_timeout(layer: object) -> bool:
    kind = type(layer)
    if kind.__name__ == "ModelRequestTimeout":
        return bool(_field(layer, "setting") != "first_event_timeout")
    return kind.__name__ == "ModelTimeoutError" and kind.__module__.startswith("agents.")


# A deadline of the application, such as `asyncio.timeout`, raises the same class as a socket, but without its details.
def _is_connection_timeout(layer: object) -> bool:
    return isinstance(layer, TimeoutError) and bool(layer.errno or re.fullmatch("(.*operation )?timed out", str(layer)))


def _layers_of(error: BaseException) -> list[Any]:
    layers: list[Any] = [error]
    for layer in layers:
        # The members of a group have their own causes.
        for inner in () if _field(layer, "exceptions") else (_field(layer, name) for name in _WRAPPERS):
            if inner is not None and len(layers) < _LAYERS_MAX and all(inner is not one for one in layers):
                layers.append(inner)
    return layers


# A property of an error can raise anything.
def _field(layer: object, name: str) -> Any:
    with suppress(Exception):
        return layer.get(name) if isinstance(layer, dict) else getattr(layer, name, None)
    return None


def _texts_of(layer: object) -> list[str]:
    texts = [_field(layer, "type"), _field(layer, "code"), _field(layer, "message")]
    with suppress(Exception):
        texts.append(str(layer) if isinstance(layer, BaseException | str) else None)
    return [text[:_TEXT_LENGTH_MAX] for text in texts if isinstance(text, str)]


# An error within a stream can have the status 200 of its response.
def _status_of(layer: object) -> int | None:
    values = (_field(layer, name) for name in ("status_code", "status", "code", "HTTPStatusCode"))
    texts = (f"{value}" for value in values if isinstance(value, int | str))
    return next((int(text) for text in texts if re.fullmatch("[45][0-9]{2}", text)), None)


# A node of a graph can call any service without a tool call, and a retry would repeat its effects.
def _is_of_other_node(layers: list[Any]) -> bool:
    errors = [layer for layer in layers if isinstance(layer, BaseException)]
    modules = {kind.__module__ for error in errors for kind in type(error).__mro__}
    for error in errors:
        modules |= {str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_tb(error.__traceback__)}
    return any(name.startswith("langgraph.") for name in modules) and not any(map(_MODEL_MODULES.match, modules))


def _asked_seconds_of(layer: object) -> float:
    given = _field(layer, "headers")
    headers = {str(name).lower(): value for name, value in given.items()} if isinstance(given, Mapping) else {}
    readers: tuple[Callable[[], float], ...] = (
        lambda: float(headers["retry-after-ms"]) / 1000,
        lambda: float(headers["retry-after"]),
        lambda: parsedate_to_datetime(headers["retry-after"]).timestamp() - time.time(),
        lambda: float(_field(layer, "retry_after")),
    )
    for read in readers:
        with suppress(KeyError, TypeError, ValueError, OverflowError):
            if math.isfinite(seconds := read()):
                return seconds
    return 0
