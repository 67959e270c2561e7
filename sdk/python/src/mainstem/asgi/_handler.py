"""Runs the application for one request, as its server would."""

import asyncio
import contextvars

from .._tasks import keep
from ._http import App, Receive, Scope, Send

ANSWER_KEY = "mainstem.answer"
_MISSING = object()


class Handler:
    """The application has its own task, because some servers cancel a request whose client has left.

    Outer middlewares still see what the application puts into the scope and into context variables.
    """

    def __init__(self, app: App, scope: Scope, receive: Receive, send: Send, answer: object) -> None:
        asgi = scope.get("asgi", {})
        self.server_raises = tuple(map(int, asgi.get("spec_version", "2.0").split("."))) >= (2, 4)
        """The `send` of the server raises OSError after a disconnect."""
        # An inner middleware must not compress the events. From ASGI 2.4 on, frameworks no longer listen for the
        # disconnect, so a stop would not reach a silent handler.
        self._own = {
            "headers": [(key, value) for key, value in scope["headers"] if key.lower() != b"accept-encoding"],
            "asgi": {**asgi, "spec_version": "2.3"} if self.server_raises else asgi,
            ANSWER_KEY: answer,
        }
        self._outer, self._inner = scope, {**scope, **self._own}
        self._context = contextvars.Context()
        self._is_cancelled = False
        self.task = keep(asyncio.create_task(self._run(app, receive, send)))

    def cancel(self, *message: object) -> None:
        """Cancels the application only once, so that it can await its cleanup."""
        if not self._is_cancelled:
            self._is_cancelled = True
            self.task.cancel(*message[:1])

    def share_scope(self) -> None:
        self._outer.update({key: value for key, value in self._inner.items() if key not in self._own})

    def share_context(self) -> None:
        """Gives the calling task the context variables with which the application has ended."""
        for variable, value in self._context.items():
            if variable.get(_MISSING) is not value:
                variable.set(value)

    async def _run(self, app: App, receive: Receive, send: Send) -> None:
        try:
            await app(self._inner, receive, send)
        finally:
            self._context = contextvars.copy_context()
            self.share_scope()
