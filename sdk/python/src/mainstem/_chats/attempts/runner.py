"""`Runs`: answers that another server continues after a crash or a deploy."""

import asyncio
import inspect
import math
import weakref
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Protocol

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
from ..routes.wire import Reply, Request, header, json_reply, text_reply
from ..run.model_call import Model, check_model
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import Attempt
from .first import FirstAttempt
from .leases import LeaseFolder
from .start import Plan
from .taker import Settings, Taker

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
        grace_seconds: At a hand-over, a running tool has this time to finish.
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
        self._start_model: Callable[[Attempt], None] = self._start_task
        self._settings = Settings(
            chats._mainstem,
            chats._chat,
            LeaseFolder(chats._mainstem, escape_name(folder), chats._options.lease_seconds),
            format,
            max_attempts,
            grace_seconds,
            lambda attempt: self._start_model(attempt),
            self._report,
        )
        # A forked process has another event loop.
        self._takers: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, Taker] = weakref.WeakKeyDictionary()

    async def __aenter__(self) -> "Runs":
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.hand_over()

    async def start(self) -> None:
        """Checks the rights for the folder, and then continues each run there that needs a server."""
        if self._taker.leaving.is_set():
            raise InvalidRequestError("These runs have been handed over. Create another Runs.")
        await self._settings.leases.check_rights()
        shutdown.end_readers_too()
        self._taker.follow()

    async def hand_over(self, *, grace_seconds: float | None = None) -> None:
        """Leaves all runs to other servers, and takes no more. It first waits for running tools, within the grace.

        SIGTERM has the same effect in uvicorn and gunicorn. A later question is stored, and handed over at once.
        """
        if grace_seconds is not None:
            _check_grace(grace_seconds)
        self._taker.hand_over(grace_seconds)
        await self.idle()

    async def handle_wake(self, request: object) -> Any:
        """Responds to the webhook of a subscription to the folder, and continues its runs in the background.

        `request` is that of FastAPI, Starlette or Django. A function must then wait with `idle` or `hand_over`.
        """
        return await self._chats._respond(request, self._wake)

    async def idle(self) -> None:
        """Returns when this object has no run."""
        await self._taker.idle()

    @property
    def _taker(self) -> Taker:
        loop = asyncio.get_running_loop()
        return self._takers.get(loop) or self._takers.setdefault(loop, Taker(self._settings))

    def _answer(self, chat: Chat, request: ChatRequest, format: DeclaredFormat, data: object) -> FirstAttempt:
        call = FirstAttempt(chat, request, Plan(format, self._deadline_seconds, data, self._settings.leases))
        self._taker.add(call)
        return call

    async def _wake(self, request: Request) -> Reply:
        signature = header(request.headers, b"webhook-signature")
        if (body := await request.read(_WAKE_BYTES_MAX)) is None:
            return text_reply(413, "The body is too large for a wake.")
        try:
            wake = await impatiently(self._settings.mainstem.verify_webhook(body=body, signature=signature))
            await self._taker.take_now([stream.path for stream in wake.streams if stream.closed])
        except WebhookError as error:
            return text_reply(401, str(error))
        except MainstemError as error:
            logger.error("This server cannot continue the runs of a wake. %s", error)
            return text_reply(503, "The runs cannot continue at the moment. Try again.")
        if self._taker.leaving.is_set():
            return text_reply(503, "This server has handed over its runs. Try again.")
        return json_reply({"done": True})

    def _start_task(self, attempt: Attempt) -> None:
        keep(frameworks.start_model(frameworks.framework_of_process(), attempt.drive_alone(self._model)))

    async def _report(self, attempt: Attempt, cause: Cause) -> None:
        turn = attempt.run.turn
        start = AttemptStart(turn.chat.name, turn.id, attempt.number, cause, [*attempt.interrupted])
        try:
            if self._on_attempt and inspect.isawaitable(result := self._on_attempt(start)):
                await result
        except Exception:
            logger.exception("on_attempt has failed for %s.", turn.chat.name)


def _check_grace(seconds: object) -> None:
    if not (isinstance(seconds, int | float) and not isinstance(seconds, bool) and 0 <= seconds < math.inf):
        raise InvalidRequestError(f"grace_seconds is {seconds!r}. Pass a number that is not negative.")
