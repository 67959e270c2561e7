"""The errors of this package. Each message states the cause and the remedy."""

import json
import math
import time
from contextlib import suppress
from datetime import datetime, timedelta
from email.utils import mktime_tz, parsedate_tz


class MainstemError(Exception):
    """The base class for this package's errors.

    ```python
    from mainstem import NotFoundError
    from mainstem.blocking import Mainstem

    try:
        Mainstem("http://127.0.0.1:4437").append("missing", "Hello")
    except NotFoundError as error:
        print(error.status, error.reason)
    ```

    ```text
    404 STREAM_NOT_FOUND
    ```

    Error messages give a cause and a remedy. They never contain tokens, but can name nodes and streams, so log them
    rather than showing them to users.
    """

    def __init__(
        self, message: str, *, status: int | None = None, reason: str | None = None, cause_code: str | None = None
    ) -> None:
        super().__init__(message)
        self.status: int | None = status
        """The HTTP status, if a response caused the error."""
        self.reason: str | None = reason
        """The `reason` of the response, which is one of [these codes](errors.md)."""
        self.cause_code: str | None = cause_code
        """The `cause` of the response, if its reason has several."""


class WrongUrlError(MainstemError):
    """The URL is invalid, or no Mainstem node has ever responded at it."""


class UnavailableError(MainstemError):
    """No node could serve the request in time, or a disk is full. A write may have been stored nevertheless."""


class ReadTimeoutError(MainstemError, TimeoutError):
    """A read has returned nothing new for `timeout_seconds`. This is also a built-in `TimeoutError`."""


class AuthenticationError(MainstemError):
    """The token is missing or invalid."""


class TokenExpiredError(AuthenticationError):
    """The token has expired, and no function returned a valid one. This is also an `AuthenticationError`."""


class PermissionError(MainstemError):
    """The token is valid, but lacks the scope or the stream.

    It differs from Python's built-in `PermissionError`, so import it to catch it.
    """


class NotFoundError(MainstemError):
    """The stream does not exist, has expired or was deleted."""


class GoneError(MainstemError):
    """The stream no longer has the data at this position."""


class ClosedError(MainstemError):
    """The stream is closed."""


class LeaseExpiredError(ClosedError):
    """The lease of this writer has expired, or a client has closed its stream as failed.

    This is also a `ClosedError`.
    """


class WriterFailedError(MainstemError):
    """A read has reached the end of a stream whose writer has failed or died without a will."""


class ConflictError(MainstemError):
    """The stream has a different configuration or writer, or its folder is blocked."""


class InvalidRequestError(MainstemError):
    """An argument or a request is invalid, or exceeds a limit."""


class RetryAfterError(MainstemError):
    """Raise this in a consumer's handler to get its message again later, as a [timer](guides/timers.md) does.

    Only that stream waits, and it does not count towards `concurrency` meanwhile. `seconds` is a number, a `timedelta`,
    an aware `datetime`, or the text of a `Retry-After` header. The delay is limited to 30 days. The call counts as an
    attempt, but not as a failure, and is not reported to `on_error`. A `datetime` in the past retries at once. Any
    other value that is not a positive delay makes the call an ordinary failure.
    """

    def __init__(self, seconds: float | timedelta | datetime | str | None) -> None:
        self.seconds: float = 0
        """The requested delay, or 0 for the normal backoff."""
        if isinstance(seconds, timedelta):
            seconds = seconds.total_seconds()
        elif isinstance(seconds, datetime):
            if seconds.utcoffset() is None:
                raise InvalidRequestError("The datetime has no time zone. Pass one with tzinfo, such as timezone.utc.")
            seconds = max(seconds.timestamp() - time.time(), 0.001)  # The time can pass after the handler's check.
        with suppress(ValueError, OverflowError):
            if isinstance(seconds, str) and (date := parsedate_tz(seconds)):
                seconds = math.ceil(mktime_tz(date) - time.time())
            self.seconds = max(0, float(seconds or 0))
        super().__init__("The handler asked for a retry" + (f" in {self.seconds:g} s" if self.seconds else ""))


class WebhookError(MainstemError):
    """The webhook signature is missing, invalid or expired. Respond with status 401."""


URL_REMEDY = "Set url to the address of a node."
# These responses come from a proxy, or from a node that has not read the request.
_REMEDIES_WITHOUT_REASON = {
    400: "If the node uses TLS, begin url with https.",
    413: "Send less, or raise the limit of the proxy for bodies.",
    414: "Use a shorter name.",
    431: "Use a shorter name, will or token.",
}


def error_of(request: str, status: int, body: bytes) -> MainstemError:
    """Returns the error for a failed response. `request` names the method and the URL, without the query."""
    try:
        problem = json.loads(body)
        reason, cause_code, detail = problem.get("reason"), problem.get("cause"), problem.get("detail")
    except (ValueError, AttributeError):
        reason = cause_code = detail = None
    kind, remedy = _classify(status, reason)
    cause = f"{request} got {status}: {detail}" if detail else f"{request} got {status}"
    return kind(f"{cause}. {remedy}".strip(), status=status, reason=reason, cause_code=cause_code)


def _classify(status: int, reason: str | None) -> tuple[type[MainstemError], str]:
    if reason == "CREDENTIALS_EXPIRED":
        return TokenExpiredError, "Set token to a function that returns a new token."
    if status == 401:
        return AuthenticationError, "Set token to a valid key or token."
    if reason == "STREAM_CLOSED":
        return ClosedError, "Write to a new stream."
    if status in (409, 412) or reason == "PRODUCER_FENCED":
        return ConflictError, ""
    if status == 403:
        return PermissionError, "Use a token with this scope and stream." if reason == "NOT_ALLOWED" else ""
    if status < 400 or reason == "NO_ROUTE" or (not reason and status in (404, 405)):
        return WrongUrlError, URL_REMEDY
    if status == 404 or reason == "STREAM_GONE":
        return NotFoundError, "Check the name, or create the stream."
    if status == 410:
        return GoneError, "Read again from the start, which can repeat messages."
    if status in (408, 429):
        return UnavailableError, ""
    if status >= 500:
        return UnavailableError, "Run mainstem doctor."
    return InvalidRequestError, "" if reason else _REMEDIES_WITHOUT_REASON.get(status, "")
