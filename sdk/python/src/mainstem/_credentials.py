"""The token of a client, which can come from a function of the application."""

import asyncio
import inspect
import re
import time
from collections.abc import Awaitable, Callable

from . import _times
from .errors import AuthenticationError, UnavailableError

Token = str | Callable[[], str | Awaitable[str]]

_KEY_OR_JWT = ("ms_", "eyJ")


def checked(token: object) -> str:
    """Returns the token without the space around it. The error does not contain the token."""
    if not isinstance(token, str) or not re.fullmatch(r"\s*[!-~]+\s*", token):
        raise AuthenticationError('The token is not one word. Pass a str without "Bearer".')
    return token.strip()


class Credentials:
    """Calls a token function, one call at a time, and keeps its last result for `seconds`."""

    def __init__(self, function: Callable[[], str | Awaitable[str]], seconds: float) -> None:
        self._function = function
        self._seconds = seconds
        self._lock = asyncio.Lock()
        self._last: str | None = None
        self._failure: UnavailableError | None = None
        self._returned_at = 0.0
        # Advances with each new token that has not helped a forbidden request.
        self._owed_until = 0.0

    async def get(self, *, keeps: bool, rejected: str | None) -> str:
        """Returns a token. With `keeps`, the request continues an operation, so the last token is sufficient."""
        asked_at = time.monotonic()
        if self._last and self._last != rejected and (keeps or asked_at - self._returned_at < self._seconds):
            return self._last
        async with self._lock:
            if self._returned_at <= asked_at or not (self._last or self._failure):
                await self._refresh()
            if self._last and not (self._failure and self._last == rejected):
                return self._last
            raise self._failure or AssertionError

    def may_help(self, token: str, *, is_new: bool) -> bool:
        """Reports whether a request that was forbidden with a token is sent again. With `is_new`, it already was."""
        now = time.monotonic()
        owed = max(0.0, self._owed_until - now)
        if is_new:
            self._owed_until = now + min(owed, _times.FORBIDDEN_PAUSE_SECONDS) + _times.FORBIDDEN_PAUSE_SECONDS
        return not is_new and (token != self._last or owed <= _times.FORBIDDEN_PAUSE_SECONDS)

    async def _refresh(self) -> None:
        self._failure = None
        try:
            result = await self._call_in_time()
        except AuthenticationError:
            self._last = None
            raise
        except Exception as cause:
            # An outage of the application does not end a token that the nodes still accept.
            self._failure = UnavailableError(f"The token function has failed with {type(cause).__name__}. Check it.")
            self._failure.__cause__ = cause
        else:
            self._accept(result)
        self._returned_at = time.monotonic()

    def _accept(self, result: object) -> None:
        # A function can return the text of an error response, which must not replace a token.
        try:
            token = checked(result)
        except AuthenticationError:
            if not self._last and not (isinstance(result, str) and re.search(r"<|^(?!Bearer)\w+ ", result)):
                raise
            token = None
        if not token or (self._last and self._last.startswith(_KEY_OR_JWT) and not token.startswith(_KEY_OR_JWT)):
            self._failure = UnavailableError("The token function has returned no token. Check it.")
        else:
            self._last = token

    # Before Python 3.12, asyncio.wait_for loses a cancellation that arrives together with the result.
    async def _call_in_time(self) -> object:
        call = asyncio.create_task(self._call())
        call.add_done_callback(lambda task: task.cancelled() or task.exception())
        try:
            await asyncio.wait([call], timeout=_times.TOKEN_CALL_SECONDS)
        finally:
            is_late = call.cancel()
        if is_late:
            raise TimeoutError
        return call.result()

    async def _call(self) -> object:
        if inspect.iscoroutinefunction(self._function):
            return await self._function()
        # A function that blocks must not delay the heartbeats of writers.
        result = await asyncio.to_thread(self._function)
        return await result if inspect.isawaitable(result) else result
