"""Calls the application as the model of a run.

The route can refuse a request, so the run enters the log when the response begins: that `send` returns once the log
has the run and the headers have left. A slow route is announced before that. If the route needs messages from the log,
it gets them from a preview. Only an approval and a user message with `overlap="wait"` enter the log before the route is
called, and a refusal takes them back. A response that is no answer passes unchanged.

The handler gets no disconnect when the client leaves, and gets one when a client stops the answer. So the framework
ends a stopped handler in its own way, with its cleanups and background tasks.
"""

import asyncio
import enum
import functools
import inspect
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Literal

from .. import _connection, _times
from .._chats.format.fields import Json
from .._chats.format.request import ChatRequest
from .._chats.routes import sse
from .._chats.routes.answering import interruption_of, reply_to_refusal
from .._chats.routes.responses import BrokenResponseError, Headers, KeepAlive, header
from .._chats.routes.sse import EventId, Interruption
from .._chats.run.local_runs import LocalRuns
from .._chats.run.run import State, patience_of
from .._chats.store.logger import logger
from .._tasks import keep
from ..errors import InvalidRequestError, MainstemError
from . import _readers
from ._body import Body, EarlierBodies
from ._events import format_of
from ._handler import ANSWER_KEY, Handler
from ._http import App, Message, Receive, Scope, Send, reply, send_body, send_reply
from ._readers import RoutePlace
from ._request import Request
from ._request_body import body_for_model, with_body
from ._run import RouteRun, UnloggedRouteRun
from ._stoppable import end_graph
from ._turn import RouteTurn
from ._waiting import Waiting


class _Response(enum.Enum):
    """What becomes of the response of the route. `Run.state` says whether the answer is running."""

    AWAITED = enum.auto()
    """The route has not begun it."""
    STREAMED = enum.auto()
    """It is the answer, and goes to the client and to the run."""
    PASSED = enum.auto()
    """It is no answer, and goes to the client unchanged."""
    DROPPED = enum.auto()
    """The user message needs no answer of its own, or its folder is blocked. The middleware responds instead."""


class RunningAnswer:
    """The answer for which a route is called. `answer_of` returns it.

    If the browser approves a stored tool call, `messages` has the stored name and input of this call, with either
    value of `context`. So a browser cannot change the input while it approves. In AG-UI, an approval is the field
    [`resume`](guides/frameworks.md#ag-ui) of the request.
    """

    def __init__(self, answer: "Answer") -> None:
        self.id: str = answer.turn.id
        """The ID of the answer, for `Chats.stop`."""
        self.chat: str = answer.turn.chat.name
        """The name of its chat, for the methods of `Chats`."""
        self.answer_id: str = answer.answer_id
        """The value of the header `Answer-Id`, for the URL that resumes and stops the answer."""
        self._answer = answer

    @property
    def messages(self) -> list[Json]:
        """The messages for the model, with the option `history`. Each interrupted tool call has an error as result."""
        if self._answer.run.state is State.WAITING:
            logger.warning("The messages for %s lack the running answer. Use await answer.accept().", self.chat)
        return self._answer.turn.prompt

    async def accept(self) -> list[Json]:
        """With `overlap="steer"`, call it after the checks of your route and before your model.

        It lets the running answer of the chat take this message, and waits for the end of that answer. It then
        returns the messages for the model. The list is empty if the message needs no answer of its own.

        ```python
        messages = await answer_of(request).accept()
        ```
        """
        return self._answer.turn.prompt if await self._answer.pass_check() else []

    async def steering(self) -> list[Json]:
        """Returns the user messages that have arrived since the last call, with `overlap="steer"`.

        They become parts of this answer, so pass them to your model. In later turns, the model gets them as ordinary
        user messages. Messages that you do not take get answers of their own afterwards.

        ```python
        new_messages = await answer.steering()
        ```
        """
        return await self._answer.take_steering()


def answer_of(scope: Mapping[str, Any]) -> RunningAnswer:
    """Returns the `RunningAnswer` for the request of a route.

    It takes an ASGI scope, or the `Request` of FastAPI or Starlette. It raises `InvalidRequestError` if the route is
    not in `paths`, or if the request has no owner.

    ```python
    answer = answer_of(request)
    await chats.set_metadata(answer.chat, {"model": "fast"})
    ```
    """
    answer = scope.get(ANSWER_KEY)
    if not isinstance(answer, RunningAnswer):
        raise InvalidRequestError("The request has no answer. Add its route to paths, and check that it has an owner.")
    return answer


class Answer:
    def __init__(
        self,
        place: RoutePlace,
        request: ChatRequest,
        local: LocalRuns,
        headers: Headers,
        scope: Scope,
        earlier: EarlierBodies,
        *,
        has_chat_id: bool,
    ) -> None:
        """`headers` are added to a streaming response. `has_chat_id` states that the body names the chat."""
        chat, has_header = place.chat, bool(header(scope["headers"], b"answer-id"))
        is_by_body = has_chat_id and not has_header
        # Only Answer-Id and a history ask for one answer at a time. A tab can ask two models with one ID in its body.
        self.turn = RouteTurn(chat, request, request.format, is_parallel=is_by_body and not chat.options.history)
        self.answer_id = _id_of_run(place.answer_id, self.turn.id) if is_by_body else place.answer_id
        self._place = place
        self._headers = [*headers, (b"answer-id", self.answer_id.encode())]
        if chat.options.history:
            self._headers.append((b"mainstem-answer", self.turn.id.encode()))
        self._scope = scope
        self._earlier = earlier
        self._send_to_server: Send | None = None
        # Without an ID of the client, nobody can ask for the answer before its response.
        self._is_named = has_header or is_by_body
        self.run = (RouteRun if self.turn.needs_log else UnloggedRouteRun)(self.turn, local, self._on_stop)
        self._body: Body | None = None
        self._timer: asyncio.TimerHandle | None = None
        # The beginning of a response whose route can still refuse the request.
        self._held: Message | None = None
        self._starting: asyncio.Task[None] | None = None
        self._sending: asyncio.Task[None] | None = None
        # The task of the application that has begun the response.
        self._starter: asyncio.Task[Any] | None = None
        self._response = _Response.AWAITED
        self._interruption: Interruption | None = None
        self._ended_at: float | None = None
        self._has_refused = False
        # A `send` holds it while it waits. The disconnect comes between two calls, as in a server with a fast client.
        self._sending_lock = asyncio.Lock()
        # The handler may get a disconnect: the answer has ended, or the response is no answer.
        self._may_disconnect = asyncio.Event()

    def cancel(self) -> None:
        self._handler.cancel()

    async def pass_check(self) -> bool:
        """Waits for the turn of the user message, and reports whether the route has to answer it."""
        self._pass_on_start()
        if self.turn.needs_log and not self.turn.is_logged:
            await self.run.enter()
            if not self.run.is_active and self._response is _Response.AWAITED:
                self._response = _Response.DROPPED
            elif self.run.is_active:
                await _connection.impatiently(self.turn.load_files())
        return self.run.is_active

    async def take_steering(self) -> list[Json]:
        body = self._body
        if self.turn.chat.options.overlap != "steer" or not (body and body.count and self.run.is_active):
            return []
        try:
            messages = await _connection.impatiently(self.run.steering.take())
        except MainstemError as error:
            logger.error("The answer %s cannot read new user messages. %s", self.turn.chat.name, error)
            return []
        if not self.run.is_active:
            return []
        for message, _ in messages:
            body.add_event({"type": "steering-message", "id": message["id"], "parts": message["parts"]})
        return [whole for _, whole in messages]

    async def serve(self, app: App, receive: Receive, send: Send, handled: set["Answer"]) -> None:
        """`handled` has this answer until its handler has ended, which can be after this call."""
        self._waiting = Waiting(self.run, send, self._headers, self._earlier)
        self._send_to_server = self._waiting.send
        self._request = Request(self._scope, receive)
        route = functools.partial(self._call_after_log if self.turn.needs_log else self._call, app)
        self._handler = Handler(route, self._scope, self._receive, self._intercept, RunningAnswer(self))
        self._handler.task.add_done_callback(lambda _: self._on_handled())
        handled.add(self)
        self._handler.task.add_done_callback(lambda _: handled.discard(self))
        self._watching = keep(asyncio.create_task(self._stop_if_unread())) if self._place.unread_seconds else None
        try:
            await asyncio.wait([self._handler.task])
            await self._finish()
        except asyncio.CancelledError as cancellation:
            if not self._outlives(cancellation):
                self._handler.cancel(*cancellation.args)
                await asyncio.wait([self._handler.task])
                if self._sending:
                    await asyncio.wait([self._sending], timeout=_times.CLOSING_SECONDS)
                if not self._handler.task.cancelled():
                    self._handler.task.result()
            raise
        finally:
            self._send_to_server = None
            self._waiting.close()
            for task in filter(None, [self._starting, self._sending]):
                task.cancel()
            self._handler.share_context()

    # A cancellation after the client has left is meant for the connection. That of uvicorn states its reason.
    def _outlives(self, cancellation: asyncio.CancelledError) -> bool:
        can_resume = self.run.is_active and (self._is_named or self._body is not None)
        return can_resume and self._request.left.is_set() and "shutdown" not in str(cancellation)

    async def _finish(self) -> None:
        handling = self._handler.task
        has_failed = handling.cancelled() or (handling.exception() is not None and not self._has_refused)
        if self._starting:
            await asyncio.wait([self._starting])
        if self._sending:
            await self._sending
        elif self._response is _Response.DROPPED and not has_failed:
            await self._respond_for_route()
        elif self._response is _Response.AWAITED and self._interruption == "stopped" and not has_failed:
            # The handler takes the client for gone, and has not responded.
            await reply(self._send, 204, headers=self._headers)
        # A server waits only for its requests at a shutdown, and a serverless host freezes the process after them.
        await asyncio.wait([self.run.task], timeout=_times.END_SECONDS if has_failed else patience_of(self.turn.chat))
        if has_failed:
            handling.result()

    async def _respond_for_route(self) -> None:
        if refusal := await reply_to_refusal(self.run):
            if refusal.status == 200 and self.turn.request.answer_id:
                refusal.headers += [one for one in self._headers if one not in refusal.headers]
            return await send_reply(self._send, refusal)
        # The request is stopped, or another answer has taken it. useChat throws at a response without a body, and
        # also reads a route that lacks the header of the AI SDK.
        if "ai-sdk" in (self.turn.request.format, self.turn.format):
            content_type, *others = sse.AI_SDK_HEADERS
            return await reply(self._send, 200, "data: [DONE]\n\n", [*others, *self._headers], content_type[1])
        return await reply(self._send, 204, headers=self._headers)

    def _on_handled(self) -> None:
        self._end("incomplete")
        self._cancel_timer()
        self._request.close()
        if self._watching:
            self._watching.cancel()

    # The log decides whether and when the route runs, and can give it the messages for its model.
    async def _call_after_log(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        await (self.run.preview() if self.turn.can_preview else self.run.enter())
        if not self.run.is_active:
            self._response = _Response.DROPPED
            return
        await self._call(app, scope, receive, send)

    async def _call(self, app: App, scope: Scope, receive: Receive, send: Send) -> None:
        self._timer = asyncio.get_running_loop().call_later(_times.ANNOUNCE_SECONDS, self._announce)
        if self.turn.chat.options.history:
            await _connection.impatiently(self.turn.load_files())
            receive = with_body(scope, receive, lambda: body_for_model(self.turn))
        await app(scope, receive, send)

    async def _receive(self) -> Message:
        while self._request.has_body:
            if message := await self._request.body():
                return message
        await self._may_disconnect.wait()
        if self._response is _Response.PASSED and self._ended_at is None:
            await self._request.left.wait()
        async with self._sending_lock:
            starter = self._starter
            if self._interruption and starter and starter not in (self._handler.task, asyncio.current_task()):
                self._starter = None
                await end_graph(starter, _times.STOP_SECONDS)
            return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        if self._send_to_server:
            await self._send_to_server(message)

    async def _intercept(self, message: Message) -> None:
        if self._held and message["type"] == "http.response.body":
            part = message.get("body", b"")
            if message.get("more_body") and part[:1] in (b"", b":"):
                return None
            await (self._begin() if part else self._pass(self._held))
        elif self._starting and not self._starting.done():
            await asyncio.shield(self._starting)
        if message["type"] == "http.response.start" and self._response is _Response.AWAITED:
            self._handler.share_scope()
            if not _is_streaming(message):
                return await self._pass(message)
            self._held, self._starter = message, asyncio.current_task()
            return None if self._checks_in_generator() else await self._begin()
        if self._response is _Response.DROPPED:
            return await self._drop(message.get("more_body", False))
        if self._body and message["type"] == "http.response.body":
            return await self._on_body(self._body, bytes(message.get("body", b"")), message.get("more_body", False))
        return await self._send(message)

    def _cancel_timer(self) -> None:
        if self._timer:
            self._timer.cancel()

    # A user message that waits must not hide the running answer.
    def _announce(self) -> None:
        if self._is_named and self.run.state is State.ENTERING:
            self.run.announce()

    async def _pass(self, start: Message) -> None:
        self._cancel_timer()
        self._held, self._response = None, _Response.PASSED
        self._may_disconnect.set()
        await self.run.withdraw(takes_back=self._is_refusal(start["status"]))
        await self._send(start)

    # A route can run an approved tool, and then succeed without a stream or fail. A second approval would run it again.
    # Status 500 stands for an exception, which fails the answer.
    def _is_refusal(self, status: int) -> bool:
        return status >= 300 and (status < 500 if self.turn.request.has_approval else status != 500)

    # FastAPI begins the response of a generator before its first line. A user message that steers would reach the
    # running model at once, so it waits for `accept` or for the first event.
    def _checks_in_generator(self) -> bool:
        steers = self.turn.chat.options.overlap == "steer" and self.turn.request.is_new_user_message
        route = self._scope.get("endpoint")
        return steers and not self.run.is_accepted and bool(route and inspect.isasyncgenfunction(inspect.unwrap(route)))

    def _pass_on_start(self) -> None:
        if start := self._held:
            self._held = None
            self._cancel_timer()
            self._starting = asyncio.create_task(self._enter_and_respond(start))

    # The earlier answer of the chat remains until the response begins, because the handler can still refuse.
    async def _begin(self) -> None:
        self._pass_on_start()
        assert self._starting
        # A framework cancels this call if its generator fails meanwhile. The client still gets the headers.
        await asyncio.shield(self._starting)
        # The framework needs a moment for the disconnect, which keeps it from starting the model.
        if not self.run.is_active:
            await asyncio.sleep(_times.LAST_SEND_SECONDS)

    async def _enter_and_respond(self, start: Message) -> None:
        headers, turn = list(start.get("headers", ())), self.turn
        async with self._sending_lock:
            self._waiting.headers_of_route = headers
            if not turn.is_logged:
                format = format_of(headers)
                turn.format = "ag-ui" if (format, turn.format) == ("sse", "ag-ui") else format
            await (self.pass_check() if turn.needs_log else self.run.enter())
            if self._response is _Response.AWAITED:
                await self._stream(start, headers)

    async def _stream(self, start: Message, headers: Headers) -> None:
        self._response = _Response.STREAMED
        body = self._body = Body(
            self.run, EventId(self.answer_id, self.turn.id, 0), self._scope, headers, self._earlier
        )
        if self._interruption:
            body.end(self._interruption)
        try:
            await self._send({**start, "headers": headers + self._headers})
        except OSError:
            body.outbox.close()
            return
        self._sending = asyncio.create_task(self._send_body(body))
        self._sending.add_done_callback(lambda _: body.outbox.close())

    async def _send_body(self, body: Body) -> None:
        with suppress(BrokenResponseError):
            await send_body(self._send, body.chunks(), body.has_events, KeepAlive(body.start.line()))

    async def _on_body(self, body: Body, part: bytes, has_more: bool) -> None:
        if self._ended_at is not None:
            return await self._drop(has_more)
        body.add(part)
        async with self._sending_lock:
            await (body.room() if has_more else asyncio.sleep(_times.LAST_SEND_SECONDS))
        if not has_more:
            body.has_last_part = True
            # An application can cancel the task that sends its answer, and then end the response properly.
            # sse-starlette does this at a shutdown.
            self._end("incomplete" if self._starter and self._starter.cancelled() else None)
        return None

    # An error in another task than that of the handler can leave the rest of the application waiting, as in a2wsgi. So
    # such a task gets the error only from a server that would raise it too.
    async def _drop(self, has_more: bool) -> None:
        seconds = time.monotonic() - (self._ended_at or 0)
        if seconds >= _times.BURST_SECONDS:
            await asyncio.sleep(0)
        can_raise = self._handler.server_raises or asyncio.current_task() is self._handler.task
        if seconds >= _times.STOP_SECONDS and has_more and can_raise:
            self._has_refused = True
            raise ConnectionResetError("The answer was stopped.")

    # The handler gets its disconnect, and the client the event for a stop.
    def _on_stop(self) -> None:
        self._end_response(interruption_of(self.run))
        if self.run.refusal == "blocked" and self._response is _Response.AWAITED:
            self._response = _Response.DROPPED
        # A reload must not get the earlier answer of the chat.
        if self._is_named and self.run.outcome and not (self.run.refusal or self.turn.follows_run):
            self.run.announce()

    def _end(self, interruption: Literal["incomplete"] | None) -> None:
        if self.run.is_active:
            self._end_response(interruption)
            self.run.end("failed" if interruption else "finished")

    def _end_response(self, interruption: Interruption | None) -> None:
        self._ended_at, self._interruption = time.monotonic(), interruption
        self.run.has_lost_sender = self._request.left.is_set()
        self._may_disconnect.set()
        if self._body:
            self._body.end(interruption)

    async def _stop_if_unread(self) -> None:
        await self._request.left.wait()
        if self.run.is_active:
            await _readers.until_unread(self._place)
            self.run.stop()


def _id_of_run(chat_id: str, run: str) -> str:
    """Returns an ID that keeps its answer when the chat goes on, unless it would be too long."""
    id = f"{chat_id}-run-{run}"
    return id if len(id) <= 128 else chat_id


def _is_streaming(start: Message) -> bool:
    has_length = bool(header(start.get("headers", ()), b"content-length"))
    return start["status"] in (200, 201, 202) and not has_length and not start.get("trailers")
