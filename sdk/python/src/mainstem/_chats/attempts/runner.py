"""`Runs`: answers that another server continues after a crash or a deploy.

SIGTERM arrives here: `_Runner._watch` sees the sign of the server, and calls `hand_over`. `_Runner._follow` finds the
runs that need a server, and gives them to takeover.py.
"""

import asyncio
import inspect
import math
import random
import threading
import weakref
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import aclosing
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from ... import _times
from ..._client import Mainstem
from ..._connection import impatiently
from ..._names import escape_name
from ..._tasks import is_set_within, keep
from ...errors import InvalidRequestError, MainstemError, WebhookError
from ...parts import InterruptedCall
from ..format.declared import DeclaredFormat, check_format
from ..format.options import Options
from ..format.progress import Cause
from ..format.request import ChatRequest
from ..routes import frameworks, shutdown
from ..routes.answering import Answering, stored_format
from ..routes.responses import Reply, Request, header, json_reply, text_reply
from ..run.model_call import Model, check_model
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import Attempt, Terms
from .leases import LeaseFolder
from .start import Plan
from .steps import StepwiseCall
from .takeover import Takeover, Won

# A wake lists at most 1,000 streams.
_WAKE_BYTES_MAX = 4 * 1024 * 1024


class AsyncChats(Protocol):
    """What `Runs` needs of `mainstem.Chats`."""

    _mainstem: Mainstem
    _options: Options

    def _chat(self, name: str) -> Chat: ...

    async def _respond(self, request: Any, route: Callable[[Request], Coroutine[Any, Any, Reply]]) -> Any: ...


@dataclass(frozen=True)
class AttemptStart:
    """The argument of `on_attempt`."""

    chat: str
    answer_id: str
    attempt: int
    """The number of the attempt that begins. It is at least 2."""
    cause: str
    """Is "handover" if the last server has left the run, and "lost" if it has died or lost the store."""
    interrupted: list[InterruptedCall]
    """The calls whose outcome is unknown."""


class Runs:
    """Continues answers whose server has stopped. Pass it to `Chats.answer` in place of its model.

    Args:
        chats: The later attempts use its client and its options.
        model: The model of all attempts. In a later one, `run.messages` ends with the finished steps.
        folder: All servers that can continue each other's runs share it. It must be outside of the folders of users,
            and the key needs the scopes read, append, create and delete there.
        format: What the model yields. Default: the argument of `answer`, and "ai-sdk" for a run of JavaScript.
        grace_seconds: At a hand-over, the running step has this time to finish.
        max_attempts: A run fails when this many attempts were lost, or when this many in a row have stored no step.
        deadline_seconds: A run is lost if no attempt has been alive for this time.
        on_attempt: A function, async or not, that gets an `AttemptStart` when this server continues a run.
    """

    def __init__(
        self,
        chats: AsyncChats,
        model: Model,
        *,
        folder: str,
        format: DeclaredFormat | None = None,
        grace_seconds: float = 20,
        max_attempts: int = 10,
        deadline_seconds: int = 600,
        on_attempt: Callable[[AttemptStart], object] | None = None,
    ) -> None:
        if not inspect.iscoroutinefunction(getattr(chats, "answer", None)):
            raise InvalidRequestError("chats is not the class for asyncio. Use mainstem.blocking.Runs with it.")
        check_model(model)
        if format is not None:
            check_format(format)
        if not (isinstance(folder, str) and folder.endswith("/")):
            raise InvalidRequestError('folder is no folder. End it with a slash, as in "runs/chat/".')
        _check_grace(grace_seconds)
        if type(max_attempts) is not int or max_attempts < 1:
            raise InvalidRequestError(f"max_attempts is {max_attempts!r}. Pass an int that is at least 1.")
        lowest, highest = chats._options.lease_seconds + 1, min(chats._options.ttl_seconds, 86_400)
        if type(deadline_seconds) is not int or not lowest <= deadline_seconds <= highest:
            remedy = f"Pass an int above lease_seconds ({lowest - 1}), and at most {highest}."
            raise InvalidRequestError(f"deadline_seconds is {deadline_seconds!r}. {remedy}")
        if not (on_attempt is None or callable(on_attempt)):
            raise InvalidRequestError("on_attempt is no function. Pass one that takes an AttemptStart.")
        self._chats = chats
        self._model = model
        self._deadline_seconds = deadline_seconds
        self._on_attempt = on_attempt
        # The blocking class replaces it.
        self._start_model: Callable[[StepwiseCall], None] = self._start_task
        self._settings = _Settings(
            chats._mainstem,
            chats._chat,
            LeaseFolder(chats._mainstem, escape_name(folder), chats._options.lease_seconds),
            format,
            max_attempts,
            grace_seconds,
            lambda call: self._start_model(call),
            self._report,
        )
        # A forked process has another event loop.
        self._runners: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Runner] = weakref.WeakKeyDictionary()

    async def __aenter__(self) -> "Runs":
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.hand_over()

    async def start(self) -> None:
        """Checks the rights for the folder, and then continues each run there that needs a server.

        If the store is slow or away, it returns after a few seconds, and does both in the background.
        """
        if self._runner.leaving.is_set():
            raise InvalidRequestError("These runs have been handed over. Create another Runs.")
        is_checked = await self._settings.leases.try_rights()
        shutdown.end_readers_too()
        self._runner.follow(is_checked)

    async def hand_over(self, *, grace_seconds: float | None = None) -> None:
        """Leaves all runs to other servers, and takes no more. It first lets their steps finish, within the grace.

        An orderly end of the server has the same effect. A later user message is stored, and handed over at once.
        """
        if grace_seconds is not None:
            _check_grace(grace_seconds)
        self._runner.hand_over(grace_seconds)
        await self.idle()

    async def handle_wake(self, request: object) -> Any:
        """Responds to the webhook of a subscription to the folder, and continues its runs in the background.

        `request` is that of FastAPI, Starlette or Django. A function must then wait with `idle` or `hand_over`.
        """
        return await self._chats._respond(request, self._wake)

    async def idle(self) -> None:
        """Returns when this object has no run."""
        await self._runner.idle()

    @property
    def _runner(self) -> "_Runner":
        loop = asyncio.get_running_loop()
        return self._runners.get(loop) or self._runners.setdefault(loop, _Runner(self._settings))

    def _answer(self, chat: Chat, request: ChatRequest, format: DeclaredFormat, data: object) -> Answering:
        plan = Plan(format, self._deadline_seconds, data, self._settings.leases, is_reserved=False)
        attempt = Attempt.of_request(chat, request, plan)
        self._runner.add(attempt)
        return Answering(StepwiseCall(attempt))

    async def _wake(self, request: Request) -> Reply:
        signature = header(request.headers, b"webhook-signature")
        if (body := await request.read(_WAKE_BYTES_MAX)) is None:
            return text_reply(413, "The body is too large for a wake.")
        try:
            wake = await impatiently(self._settings.mainstem.verify_webhook(body=body, signature=signature))
            await self._runner.take_now([stream.path for stream in wake.streams if stream.closed])
        except WebhookError as error:
            return text_reply(401, str(error))
        except MainstemError as error:
            logger.error("This server cannot continue the runs of a wake. %s", error)
            return text_reply(503, "The runs cannot continue at the moment. Try again.")
        if self._runner.leaving.is_set():
            return text_reply(503, "This server has handed over its runs. Try again.")
        return json_reply({"done": True})

    def _start_task(self, call: StepwiseCall) -> None:
        keep(frameworks.start_model(frameworks.framework_of_process(), call.drive_alone(self._model)))

    async def _report(self, cause: Cause, call: StepwiseCall) -> None:
        turn = call.run.turn
        unknown = [one for one in call.interrupted if one.id not in call.unstarted]
        start = AttemptStart(turn.chat.name, turn.id, call.number, cause, unknown)
        try:
            if self._on_attempt and inspect.isawaitable(result := self._on_attempt(start)):
                await result
        except Exception:
            logger.exception("on_attempt has failed for %s.", turn.chat.name)


@dataclass(frozen=True)
class _Settings:
    """The arguments of `Runs`."""

    mainstem: Mainstem
    chat_of: Callable[[str], Chat]
    leases: LeaseFolder
    format: DeclaredFormat | None
    max_attempts: int
    grace_seconds: float
    start_model: Callable[[StepwiseCall], None]
    on_start: Callable[[Cause, StepwiseCall], Awaitable[None]]


class _Runner:
    """The work of `Runs` in one event loop."""

    def __init__(self, settings: _Settings) -> None:
        self.leaving = asyncio.Event()
        """Is set from the hand-over on."""
        self._settings = settings
        self._grace_seconds = settings.grace_seconds
        self._attempts: set[Attempt] = set()
        # What `idle` waits for: the runs, and the tries to take one.
        self._work: set[asyncio.Task[None]] = set()
        self._takeover = Takeover(
            settings.leases, settings.chat_of, settings.max_attempts, self.leaving, self._continue
        )
        self._following: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    def follow(self, is_checked: bool) -> None:
        if not (self.leaving.is_set() or (self._following and not self._following.done())):
            self._following = self._start(self._follow(is_checked))
            self._watch()

    def add(self, attempt: Attempt) -> None:
        """Includes an attempt in the hand-over, also if this has begun."""
        self._attempts.add(attempt)
        attempt.notice_shutdown = self._notice_shutdown
        attempt.run.task.add_done_callback(lambda _: self._attempts.discard(attempt))
        self._track(attempt.run.task)
        if self.leaving.is_set():
            self._hand_over(attempt)
        self._watch()

    def hand_over(self, grace_seconds: float | None) -> None:
        """A further call can shorten the grace."""
        self._grace_seconds = self._grace_seconds if grace_seconds is None else grace_seconds
        self.leaving.set()
        for task in self._following, self._watching:
            if task and task.cancel():
                self._track(task)
        for attempt in self._attempts:
            self._hand_over(attempt)

    async def idle(self) -> None:
        while self._work:
            await asyncio.wait(self._work)

    async def take_now(self, names: list[str]) -> None:
        """Returns when each of these lease streams has a successor or needs none. It raises the first failure."""
        tasks = [self._track(self._start(self._takeover.take(name))) for name in names]
        for result in await asyncio.shield(asyncio.gather(*tasks, return_exceptions=True)):
            if isinstance(result, BaseException):
                raise result

    def _hand_over(self, attempt: Attempt) -> None:
        attempt.is_leaving = True
        self._track(self._start(attempt.end_within(self._grace_seconds)))

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        return self._settings.mainstem._connection.start(work)

    def _track(self, task: asyncio.Task[None]) -> asyncio.Task[None]:
        if not self._work:
            shutdown.delay_exit(self.idle)
        self._work.add(task)
        task.add_done_callback(self._work.discard)
        return task

    # A server first waits for its requests, and only then ends the lifespan. A script waits for its threads.
    def _notice_shutdown(self) -> bool:
        if not self.leaving.is_set() and (shutdown.has_begun() or not threading.main_thread().is_alive()):
            self.hand_over(None)
        return self.leaving.is_set()

    def _watch(self) -> None:
        async def watch() -> None:
            while (self._attempts or self._following) and not self._notice_shutdown():  # noqa: ASYNC110
                await asyncio.sleep(_times.RUNS_SIGNAL_SECONDS)

        if not self.leaving.is_set() and (not self._watching or self._watching.done()):
            shutdown.watch()
            self._watching = self._start(watch())

    async def _follow(self, is_checked: bool) -> None:
        mainstem, prefix = self._settings.mainstem, self._settings.leases.prefix
        seen: set[str] = set()

        async def follow() -> None:
            nonlocal seen
            async with aclosing(mainstem.follow(prefix, shallow=True)) as folders:
                async for folder in folders:
                    closed = {stream.name for stream in folder.streams if stream.closed}
                    for name in closed - seen:
                        self._track(self._start(self._take_soon(name)))
                    seen = closed

        if not is_checked:
            await self._persist(self._settings.leases.check_rights, f"check its rights for {prefix}")
        await self._persist(follow, f"follow the folder {prefix}")

    async def _take_soon(self, name: str) -> None:
        await asyncio.sleep(_times.SPREAD_SECONDS * random.random())
        await self._persist(partial(self._takeover.take, name), f"continue the run of {name}")

    async def _persist(self, work: Callable[[], Awaitable[None]], purpose: str) -> None:
        seconds = _times.TAKE_RETRY_SECONDS
        while not self.leaving.is_set():
            try:
                return await work()
            except Exception as error:  # The token function of the application can raise anything.
                logger.error("This server cannot %s, and tries again. %s", purpose, error)
            await is_set_within(seconds, self.leaving)
            seconds = min(2 * seconds, _times.TAKE_RETRY_SECONDS_MAX)
        return None

    def _continue(self, won: Won) -> None:
        own = self._settings.format
        format = own if own and stored_format(own) == stored_format(won.stored.job["format"]) else None
        attempt = Attempt.of_store(won.stored, Terms(won.number, won.kept, format=format), won.lease)
        self.add(attempt)
        self._settings.start_model(StepwiseCall(attempt, partial(self._settings.on_start, won.cause)))


def _check_grace(seconds: object) -> None:
    if not (isinstance(seconds, int | float) and not isinstance(seconds, bool) and 0 <= seconds < math.inf):
        raise InvalidRequestError(f"grace_seconds is {seconds!r}. Pass a number that is not negative.")
