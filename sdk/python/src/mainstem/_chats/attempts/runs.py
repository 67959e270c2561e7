"""`Runs`: answers that another server continues after a crash or a deploy. runner.py does its work."""

import asyncio
import contextvars
import inspect
import math
import weakref
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol, TypeVar

from ..._client import Mainstem
from ..._connection import Connection, impatiently
from ..._names import escape_name
from ..._tasks import keep
from ...errors import InvalidRequestError, MainstemError, WebhookError
from ...parts import InterruptedCall
from ..format.options import Options
from ..format.progress import Cause
from ..format.request import ChatRequest
from ..routes import frameworks, shutdown
from ..routes.answering import Answering, reply_to_delay
from ..routes.responses import Reply, Request, header, json_reply, text_reply
from ..run.databases import call_and_close, managed_databases
from ..run.declared import DeclaredFormat, check_format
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
# The runner that follows each folder for a client. A program can create `Runs` in each request.
_followers: weakref.WeakValueDictionary[tuple[Connection, str], Runner] = weakref.WeakValueDictionary()


class AsyncChats(Protocol):
    """What `Runs` needs of `mainstem.Chats`."""

    _mainstem: Mainstem
    _options: Options
    _all_runs: "weakref.WeakKeyDictionary[Runs, None]"

    def _chat(self, name: str) -> Chat: ...

    async def _respond(self, request: Any, route: Callable[[Request], Coroutine[Any, Any, Reply]]) -> Any: ...


@dataclass(frozen=True)
class AttemptStart:
    """The argument of `on_attempt`."""

    chat: str
    """The name of the chat."""
    answer_id: str
    """The ID of the run, for `Chats.stop`."""
    attempt: int
    """The number of the attempt that begins. It is at least 2."""
    cause: str
    """Is `"handover"` after an orderly shutdown, `"lost"` if the last server has died or lost contact with the
    store, and `"retry"` after a pause for [`model_retry_seconds`](#model_retry_seconds).
    """
    interrupted: list[InterruptedCall]
    """The calls whose outcome is unknown."""


class Runs:
    """Continues the answers whose server has stopped.

    All attempts call `model`. The later ones use the client and the options of `chats`. Pass `runs` to `answer`
    in place of the model:

    ```python
    runs = Runs(chats, model, folder="runs/chat/")

    @asynccontextmanager
    async def lifespan(app):
        async with runs:
            yield

    app = FastAPI(lifespan=lifespan)

    @app.post("/api/chat")
    async def ask(request: Request, user=Depends(current_user)):
        folder = path("users/{}/chats/", user.id)
        return await chats.answer(folder, request, runs, data={"user": user.id})
    ```

    `async with runs` calls [`start`](#runsstart) at its beginning, and [`hand_over`](#runshand_over) at its end.

    A later attempt has no request, and in Flask no application context. Put what it needs into the option
    [`data`](#data) of `answer`.

    `mainstem.blocking.Runs` takes the blocking `Chats`, and has the same methods without `await`.

    Args:
        folder: The folder in which the servers find the runs that need a server. Its name ends with a slash. Any
            server with the same folder can take a run, so give each model its own folder.

            The folder must be outside of the folders of your users. The key of your servers needs the scopes `read`,
            `append`, `create` and `delete` in it.
        format: [What the model yields](#formats). With `None`, each run has the format that was passed to `answer`.
            A run that a JavaScript server has started then has `"ai-sdk"`, so set the option if your Python model
            yields something else.
        grace_seconds: How long a server that shuts down waits for the current step, before it hands the run over.
            The shutdown timeout of your web server must be longer.
        max_attempts: The answer fails when this number of attempts have lost their server. It also fails when this
            number of attempts in a row have ended without a new step. So
            [a run that crashes each server](chat-behaviour.md#a-run-that-crashes-its-server) does not go on for
            ever.
        model_retry_seconds: For how long a run outlasts
            [errors of its model that may pass](chat-behaviour.md#when-the-model-fails), such as status 429 or 529.
            After each one, the run logs a warning, pauses, and continues in another attempt. These attempts do not
            count for `max_attempts`. With `0`, the first error fails the run.

            Let the exception leave your model. The package recognises those of `openai`, `anthropic`,
            `google-genai`, `httpx`, Pydantic AI, LangChain and the OpenAI Agents SDK, also as the `__cause__` of
            your own exception.

            A timeout of your own, such as `asyncio.timeout` or a framework's request timeout, is retried if the model
            has gone silent. If tokens were still arriving, the run fails, because a retry would spend the same budget
            again. To make a timeout always fail the run, catch it and raise your own exception `from None`.

            An error fails the run while a tool is running, because it can be that of the tool. In your own loop, a tool
            runs from its `ToolCall` to its result. So yield the calls only when the response of the model is whole.
        deadline_seconds: A run is `lost` if no server works on it for this time. The value must be above the
            `lease_seconds` of `Chats`. It can be at most its `ttl_seconds`, and at most 86400.
        on_attempt: A function that is called when this server continues a run, for example to log it. It can be
            async.
        max_runs: The most attempts that this process makes at a time. Further runs
            [wait for a server with room](chat-behaviour.md#limit-runs-per-server). `None` means no limit.
            Paused runs and waiting messages do not count.
        job: A function that sends a task to your queue, so that [a worker runs the model](guides/jobs.md). It gets a
            name, and the task passes this name to [`take`](#runstake). This object then makes attempts only in
            `take`. The function can block or be async.

            If the queue loses a task or the function raises an exception, each process that has called `start` sends
            the task again.

            You cannot combine `job` with `max_runs`. Limit the tasks of your workers instead.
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
        model_retry_seconds: float = 300,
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
        if job is not None:
            # A web server only reads the answers of the workers, and need not call `start`.
            shutdown.end_readers_too()
        self._chats = chats
        self._model = model
        self._on_attempt = on_attempt
        # The blocking class replaces it.
        self._start_model: Callable[[StepwiseCall], asyncio.Future[None]] = self._start_task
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
            deadline_seconds,
        )
        # A forked process has another event loop.
        self._runners: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, Runner] = weakref.WeakKeyDictionary()
        chats._all_runs[self] = None

    async def __aenter__(self) -> "Runs":
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.hand_over()

    async def start(self) -> None:
        """Checks the rights for `folder`, and raises `PermissionError` if one is missing.

        From then on, this process continues the runs that have no server. With [`job`](#job-of-runs), it sends a
        task for each of them instead.

        Without this call, `Runs` starts itself when `chats` first answers with it or serves a chat, and logs a warning.
        A server that has had no such request continues no run. It does not start itself with `job`, or outside of
        [a web server](#when-a-server-shuts-down), as in a script or a serverless function.

        `start` also raises an error for a wrong token, for a failure of TLS, and if another program responds at the
        URL. An outage does not stop your application: `start` logs a warning, and repeats the check in the background.
        A URL at which nothing responds counts as an outage.

        With the blocking class, call `start` in each worker process. The usual place is `wsgi.py`. If gunicorn runs
        with `--preload`, use its hook `post_worker_init` instead. Django's ASGI application has no lifespan, so use
        the blocking classes there too, and call `start` in `asgi.py`.

        `start` cannot check the rights for the chats. If a server lacks such a right, it logs an error each time it
        tries to continue the run.
        """
        if self._runner.leaving.is_set():
            raise InvalidRequestError("These runs have been handed over. Create another Runs.")
        self._runner.has_had_start = True
        _followers[self._chats._mainstem._connection, self._settings.leases.prefix] = self._runner
        is_checked = await self._settings.leases.try_rights()
        shutdown.end_readers_too()
        self._runner.follow(is_checked)

    async def hand_over(self, *, grace_seconds: float | None = None) -> None:
        """Leaves all runs of this process to other servers, and takes no more.

        It first lets their steps finish, within the grace period. A server waits for its requests before it ends the
        lifespan, so the hand-over already begins [when the server shuts down](#when-a-server-shuts-down).

        The worker then stays alive until its steps have finished, and gunicorn's `--timeout` does not apply to it.
        Two limits still do, so keep them above `grace_seconds`: `--graceful-timeout` of gunicorn, and
        `--workers-kill-timeout` of Granian. gunicorn replaces a worker only after its end, so run at least two
        workers if you use `--max-requests`.

        Args:
            grace_seconds: How long to wait for the current steps. `None` means the `grace_seconds` of `Runs`.
        """
        if grace_seconds is not None:
            _check_grace(grace_seconds)
        self._runner.hand_over(grace_seconds)
        await self.idle()

    async def handle_wake(self, request: object) -> Any:
        """Replaces `start` on a host of serverless functions, where no process stays alive to watch the folder.

        Create a [subscription with a webhook](guides/webhooks.md) for the folder, with
        `"wake_on": ["close"]`. This method verifies the webhook, returns a response, and continues the runs in the
        background.

        ```python
        @app.post("/api/wake")
        async def wake(request: Request):
            return await runs.handle_wake(request)
        ```

        Keep the function alive afterwards, until `idle` or `hand_over` has returned.
        """
        return await self._chats._respond(request, self._wake)

    async def take(self, name: str) -> None:
        """Makes the next attempt at a run, and returns when this attempt has ended.

        Call it in the task of your queue, with the name that [`job`](#job-of-runs) has received.
        [The guide](guides/jobs.md#write-the-task) has a task for Celery.

        A repeated task is harmless: `take` does nothing if the run has another attempt or has ended. It also does
        nothing after `hand_over`.

        If the call is cancelled, it hands the attempt over. The blocking `take` runs the model in another thread,
        and hands the attempt over if the calling thread gets an exception, such as `SystemExit`.
        """
        release = asyncio.Event()
        taking = keep(asyncio.create_task(self._take(name, release)))
        try:
            await asyncio.shield(taking)
        finally:
            release.set()
            await asyncio.wait([taking])

    async def idle(self) -> None:
        """Returns when this object has no run left."""
        await self._runner.idle()

    @property
    def _runner(self) -> Runner:
        loop = asyncio.get_running_loop()
        return self._runners.get(loop) or self._runners.setdefault(loop, Runner(self._settings))

    # An import is too early, because a model can need what the lifespan prepares.
    def _start_itself(self) -> None:
        runner, folder = self._runner, self._settings.leases.prefix
        if runner.has_had_start or runner.leaving.is_set() or self._settings.queue:
            return
        key = self._chats._mainstem._connection, folder
        if (follower := _followers.get(key)) and not follower.leaving.is_set():
            return
        runner.has_had_start, _followers[key] = True, runner
        if not shutdown.has_server():
            remedy = "Call Runs.start, unless a webhook calls Runs.handle_wake."
            logger.warning("This process continues no run of the folder %s. %s", folder, remedy)
            return
        remedy = "A server without a request continues no run, so call Runs.start when the process begins."
        logger.warning("Runs starts only now for the folder %s. %s", folder, remedy)
        shutdown.end_readers_too()
        # The runs of others must not inherit the variables of this request.
        contextvars.Context().run(runner.follow, False)

    async def _answer(
        self, chat: Chat, request: ChatRequest, format: DeclaredFormat, data: object
    ) -> Answering | Reservation | Reply:
        self._start_itself()
        is_reserved = bool(self._settings.queue) or not self._runner.has_room
        plan = Plan(format, self._settings.deadline_seconds, data, self._settings.leases, is_reserved)
        if is_reserved:
            reservation = Reservation(chat, request, plan)
            return reservation if await self._runner.reserve(reservation) else reply_to_delay()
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
        self._runner.has_had_start = True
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

    def _start_task(self, call: StepwiseCall) -> asyncio.Future[None]:
        return frameworks.start_model(None, call.drive_alone(self._model))

    async def _report(self, cause: Cause, call: StepwiseCall) -> None:
        turn = call.run.turn
        unknown = [one for one in call.interrupted if one.id not in call.unstarted]
        start = AttemptStart(turn.chat.name, turn.id, call.number, cause, unknown)
        try:
            if self._on_attempt and inspect.isawaitable(result := self._on_attempt(start)):
                async with managed_databases():
                    await result
        except Exception:
            logger.exception("on_attempt has failed for %s.", turn.chat.name)


async def call_outside_loop(function: Callable[[T], object], value: T) -> None:
    """Calls a function of the application that can block or be async."""
    if inspect.isawaitable(result := await asyncio.to_thread(call_and_close, partial(function, value))):
        async with managed_databases():
            await result


def _check_grace(seconds: object) -> None:
    if not (isinstance(seconds, int | float) and not isinstance(seconds, bool) and 0 <= seconds < math.inf):
        raise InvalidRequestError(f"grace_seconds is {seconds!r}. Pass a number that is not negative.")
