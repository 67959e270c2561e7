"""`Runs`: answers that another server continues after a crash or a deploy. runner.py does its work."""

import asyncio
import inspect
import math
import weakref
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol, TypeVar

from ..._client import Mainstem
from ..._connection import impatiently
from ..._names import escape_name
from ..._tasks import keep
from ...errors import InvalidRequestError, MainstemError, WebhookError
from ...parts import InterruptedCall
from ..format.declared import DeclaredFormat, check_format
from ..format.options import Options
from ..format.progress import Cause
from ..format.request import ChatRequest
from ..routes import frameworks, shutdown
from ..routes.answering import Answering
from ..routes.responses import Reply, Request, header, json_reply, text_reply
from ..run.model_call import Model, check_model
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import Attempt
from .forks import Forks
from .leases import LeaseFolder
from .reservation import Reservation
from .runner import Queue, Runner, Settings
from .start import Plan
from .steps import StepwiseCall

T = TypeVar("T")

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
    """Is "handover" if the last server has left the run, "lost" if it has died or lost the store, and "retry" after a
    pause."""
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
        model_retry_seconds: For how long a run outlasts errors of its model that may pass, such as status 429 and 529.
            It pauses after each one. With 0, the first error fails the run.
        max_runs: The most attempts that this process makes at a time. Further requests are stored for other servers.
        job: A function such as `task.delay`. It gets a name, and its task passes this name to `take`. This object then
            makes attempts only in `take`.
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
        model_retry_seconds: float = 0,
        max_runs: int | None = None,
        job: Callable[[str], object] | None = None,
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
        if type(model_retry_seconds) not in (int, float) or not model_retry_seconds >= 0:
            remedy = "Pass a number of seconds, or 0 for no retry."
            raise InvalidRequestError(f"model_retry_seconds is {model_retry_seconds!r}. {remedy}")
        if max_runs is not None and (type(max_runs) is not int or max_runs < 0):
            raise InvalidRequestError(f"max_runs is {max_runs!r}. Pass an int that is not negative, or None.")
        if not (job is None or callable(job)):
            raise InvalidRequestError("job is no function. Pass one that sends a name to your queue, as task.delay.")
        if job is not None and max_runs is not None:
            raise InvalidRequestError("max_runs has no effect with job. Omit it, and limit the tasks of your workers.")
        self._chats = chats
        self._model = model
        self._deadline_seconds = deadline_seconds
        self._on_attempt = on_attempt
        # The blocking class replaces it.
        self._start_model: Callable[[StepwiseCall], None] = self._start_task
        self._settings = Settings(
            chats._mainstem,
            chats._chat,
            LeaseFolder(chats._mainstem, escape_name(folder), chats._options.lease_seconds),
            format,
            max_attempts,
            grace_seconds,
            lambda call: self._start_model(call),
            self._report,
            max_runs,
            None if job is None else Queue(partial(call_outside_loop, job), Forks()),
            model_retry_seconds,
        )
        # A forked process has another event loop.
        self._runners: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, Runner] = weakref.WeakKeyDictionary()

    async def __aenter__(self) -> "Runs":
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.hand_over()

    async def start(self) -> None:
        """Checks the rights for the folder, and then continues each run there that needs a server.

        With `job`, it sends a task for each such run, and again while no worker has taken it.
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

    async def take(self, name: str) -> None:
        """Makes the next attempt at a run, and returns when this attempt has ended. `name` is the argument of `job`.

        It does nothing if the run has another attempt or has ended, or after a hand-over. A cancellation hands the
        attempt over.
        """
        release = asyncio.Event()
        taking = keep(asyncio.create_task(self._take(name, release)))
        try:
            await asyncio.shield(taking)
        finally:
            release.set()
            await asyncio.wait([taking])

    async def idle(self) -> None:
        """Returns when this object has no run."""
        await self._runner.idle()

    @property
    def _runner(self) -> Runner:
        loop = asyncio.get_running_loop()
        return self._runners.get(loop) or self._runners.setdefault(loop, Runner(self._settings))

    async def _answer(
        self, chat: Chat, request: ChatRequest, format: DeclaredFormat, data: object
    ) -> Answering | Reservation:
        is_reserved = bool(self._settings.queue) or not self._runner.has_room
        plan = Plan(format, self._deadline_seconds, data, self._settings.leases, is_reserved)
        if is_reserved:
            reservation = Reservation(chat, request, plan)
            await self._runner.reserve(reservation)
            return reservation
        attempt = Attempt.of_request(chat, request, plan)
        self._runner.add(attempt)
        return Answering(StepwiseCall(attempt))

    async def _take(self, name: str, release: asyncio.Event) -> None:
        leases = self._settings.leases
        if not isinstance(name, str) or leases.name_for(name) != name:
            remedy = "Pass the argument of job, and give the web servers and the workers the same folder."
            raise InvalidRequestError(f"{name!r} is no run of the folder {leases.prefix}. {remedy}")
        await self._runner.take(name, release)

    async def _wake(self, request: Request) -> Reply:
        signature = header(request.headers, b"webhook-signature")
        if (body := await request.read(_WAKE_BYTES_MAX)) is None:
            return text_reply(413, "The body is too large for a wake.")
        try:
            wake = await impatiently(self._settings.mainstem.verify_webhook(body=body, signature=signature))
            names = [one.path for one in wake.streams if one.closed and self._settings.leases.name_for(one.path)]
            has_room = await self._runner.serve_now(names)
        except WebhookError as error:
            return text_reply(401, str(error))
        except MainstemError as error:
            logger.error("This server cannot continue the runs of a wake. %s", error)
            return text_reply(503, "The runs cannot continue at the moment. Try again.")
        if self._runner.leaving.is_set():
            return text_reply(503, "This server has handed over its runs. Try again.")
        if not has_room:
            return text_reply(503, "This server has no room for these runs. Try again.")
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


async def call_outside_loop(function: Callable[[T], object], value: T) -> None:
    """Calls a function of the application that can block or be async."""
    if inspect.isawaitable(result := await asyncio.to_thread(function, value)):
        await result


def _check_grace(seconds: object) -> None:
    if not (isinstance(seconds, int | float) and not isinstance(seconds, bool) and 0 <= seconds < math.inf):
        raise InvalidRequestError(f"grace_seconds is {seconds!r}. Pass a number that is not negative.")
