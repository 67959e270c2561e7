"""Calls the model of an application for a run.

An async model runs in the event loop of its run. A stop sets `ModelCall.ended`, and `_pull` then cancels the model
as soon as no tool is running. Another one runs in a thread. It ends at its next value, or earlier if it asks
`ModelRun`. It can hang, so nothing waits long for this thread after the run.

Each entrance reaches an async model through `_pull`, which also owns its connections to databases.
"""

import asyncio
import inspect
import math
import threading
from collections.abc import AsyncIterable, Awaitable, Callable, Collection, Coroutine, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from contextvars import copy_context
from functools import partial
from typing import Any, Literal, Protocol, TypeVar, cast

from ... import _times
from ..._messages import is_one
from ..._sources import close, pull, values_of
from ..._tasks import is_set_within
from ...errors import ClosedError, InvalidRequestError, MainstemError
from ...parts import Decision, InterruptedCall, Message, decisions_of
from ..format.endings import with_finish_reason
from ..format.fields import Json
from ..format.file_parts import FILE_TYPES
from ..format.previews import Previews
from ..format.records import COMPLETE, SAVED
from ..store.logger import logger
from .databases import call_and_close, managed_databases
from .declared import Encoder
from .memory import CanTake, HasSecret, Memory, Messages, Step
from .run import Run

T = TypeVar("T")
Source = AsyncIterable[object] | Iterable[object] | Awaitable[AsyncIterable[object]]
# Its argument is a `ModelRun`. For a blocking model, the type is `mainstem.blocking.ModelRun`.
Model = Callable[[Any], Source]

# A blocking model waits for the event loop after this number of values, which limits the memory between them.
_VALUES_AHEAD_MAX = 1000


class Bridge(Protocol):
    """The way from a thread to the event loop of a run. It keeps the order of the calls."""

    def defer(self, function: Callable[[], object]) -> None: ...

    def run(self, work: Coroutine[Any, Any, T]) -> T: ...


class Sender(Protocol):
    """The response to the request of a run. It passes each event on to the run."""

    @property
    def is_full(self) -> bool: ...

    def add_event(self, record: Json) -> None: ...

    async def room(self) -> None: ...

    def end(self, interruption: Literal["incomplete"] | None) -> None: ...


class ModelRun:
    """The argument of a model.

    A model without `async` calls its methods without `await`, and annotates it as `mainstem.blocking.ModelRun`.
    """

    def __init__(self, call: "ModelCall") -> None:
        turn = call.run.turn
        self.name: str = turn.chat.name
        """The name of the chat, for the methods of `Chats`."""
        self.answer_id: str = turn.id
        """The ID of this run, for `Chats.stop`."""
        self.message_id: str = turn.message_id
        """The ID of the message that this run writes or continues."""
        self.body: Json = call.body
        """The body of the request. It includes the fields that the browser has added, such as a chosen model. Check
        them like any other input. In a later attempt or a task, `body` has no messages.
        """
        self.messages: list[Message] = cast(list[Message], turn.prompt)
        """The messages for the LLM. They normally end with the new user message. If the run continues an answer, for
        example after an approval, they end with that answer.
        """
        self.has_older: bool = turn.has_older
        """The history has messages before `messages`."""
        self.data: Any = call.data
        """The option [`data`](#data) of `Chats.answer`."""
        self.attempt: int = call.number
        """The number of this attempt, from 1. The first call of your model
        [can have a higher one](chat-behaviour.md#what-can-happen-twice).
        """
        self.continues: bool = call.continues
        """A later attempt would keep the finished steps of this one."""
        self.interrupted: list[InterruptedCall] = [*call.interrupted]
        """The calls that an earlier attempt has left without a result. In `messages`, each has an error that says
        so. You can [repeat an idempotent one](#tools-in-a-run-that-continues).
        """
        self.finish_reason: str | None = None
        """Set it to the reason with which your LLM has ended its last response, such as `finish_reason` of OpenAI or
        `stop_reason` of Anthropic. The user can then [continue](chat-behaviour.md#continuing-an-incomplete-answer) an
        answer that was cut at the limit of tokens. The adapters of the frameworks report the reason themselves.
        """
        self._call = call

    @property
    def is_stopped(self) -> bool:
        """Is true once the answer has ended, so that further values are lost.

        A stop [lets a started tool finish](chat-behaviour.md#a-stop-while-a-tool-runs), and ends your own loop at its
        next value. So check it before each tool:

        ```python
        def model(run):
            for tool in plan(run.messages):
                if run.is_stopped:
                    return
                tool()
            yield "Done."
        ```
        """
        return not self._call.run.is_active

    def wait_for_stop(self, seconds: float | None = None) -> Awaitable[bool]:
        """Waits until the answer has ended, and returns `is_stopped`. In a thread, use it in place of `time.sleep`.

        ```python
        def model(run):
            while not report.is_ready():
                if run.wait_for_stop(5):
                    return
            yield report.text
        ```

        Args:
            seconds: The longest time to wait. `None` means no limit.
        """
        return self._call.for_model(is_set_within(seconds, self._call.ended))

    def load_older(self, limit: int = 50) -> Awaitable[list[Message]]:
        """Adds older messages to the start of `run.messages`, and returns the whole list.

        ```python
        while run.has_older:
            await run.load_older(limit=200)
        ```

        Args:
            limit: How many user messages it adds, each with its answer.
        """

        async def load() -> list[Message]:
            await self._call.run.from_store(self._call.run.turn.load_older(limit))
            self._reload()
            return self.messages

        return self._call.for_model(load())

    def steering(self) -> Awaitable[list[Message]]:
        """Returns the user messages with `overlap="steer"` that have arrived since the last call.

        It does not wait for one. The returned messages become parts of this answer, and get no answer of their own.
        So always pass them to your LLM.

        ```python
        for message in await run.steering():
            prompt.append({"role": "user", "content": parts.text_of(message)})
        ```

        [A message during an answer](chat-behaviour.md#a-message-during-an-answer) says what happens to the messages
        that you do not take, and what later turns get.
        """
        return self._call.for_model(self._call.take_steering())

    def save(self) -> Awaitable[None]:
        """Stores the answer so far as a finished step, which a [later attempt](#runs-that-continue) keeps.

        Use it in a long answer without tools, which would otherwise start again from its beginning. It does nothing
        unless `run.continues` is true.

        ```python
        for topic in remaining_topics(run.messages):
            yield await write_chapter(topic)
            await run.save()
        ```
        """
        return self._call.for_model(self._call.save())

    def wait_for_call(self, call_id: str) -> Awaitable[None]:
        """Returns when the model has yielded the tool call with this ID, and the store has it.

        Use it in a tool that runs in another task than your generator, so that the tool never starts before its call
        is stored. It raises an error if the attempt has ended. It does nothing unless `run.continues` is true.

        ```python
        await run.wait_for_call(call_id)
        await pay(euros, key=call_id)
        ```
        """
        return self._call.for_model(self._call.wait_for_call(call_id))

    def _reload(self) -> None:
        turn = self._call.run.turn
        self.messages, self.has_older = cast(list[Message], turn.prompt), turn.has_older


class ModelCall:
    """The steps from the entry into the log to the last value."""

    # These are for `ModelRun`. ../attempts/steps.py gives them other values, and the methods for attempts their effect.
    data: object = None
    number = 1
    continues = False
    interrupted: Sequence[InterruptedCall] = ()
    unstarted: Collection[str] = ()
    """The IDs of the interrupted calls whose tools have certainly not started."""
    held: Collection[str] = ()
    """The same for all calls, also those of `expect_again`."""

    def __init__(self, run: Run, encoder: Encoder, body: Json, *, extracts_files: bool) -> None:
        """Only a tab that names its run knows references. Other programs expect the data URLs of their model."""
        self.run = run
        self.sender: Sender | None = None
        """Without it, all clients read the stream of the run."""
        self.body = body
        self._extracts_files = extracts_files
        self.ended = asyncio.Event()
        """Is set when the run has ended before its model."""
        run.on_stop.append(self.ended.set)
        self._encoder = encoder
        self._loop = asyncio.get_running_loop()
        self._bridge: Bridge = _LoopBridge(self._loop)
        # A notebook runs blocking code within an event loop.
        self._loop_of_caller: asyncio.AbstractEventLoop | None = None
        self._has_events = False
        self._previews = Previews()
        self._preview_timer: asyncio.TimerHandle | None = None
        self._argument: ModelRun | None = None
        # It is present while an adapter of ../../frameworks runs its loop.
        self._memory: Memory | None = None
        self._has_had_loop = False
        # The adapter asks before each tool, so it starts none after a stop.
        self._guards_tools = False
        # A loop of the application has ended its step during a hand-over.
        self._is_due = False

    async def drive(self, model: Model) -> None:
        """Calls the model if the log takes the request. It raises the exception of the model."""
        try:
            if argument := await self._begin():
                call = partial(self._call, model, argument)
                if (source := call() if _is_async_model(model) else await self._in_thread(call)) is not None:
                    await self._pull(source)
                self._finish()
        except Exception as error:
            if not await self._outlast(error):
                raise
        finally:
            self._leave()

    async def drive_alone(self, model: Model) -> None:
        """Like `drive`, for a task whose exception no caller can get."""
        try:
            await self.drive(model)
        except Exception:
            self.report_failure()

    def report_failure(self) -> None:
        """Logs the current exception of the model."""
        logger.exception("The model of %s has failed.", self.run.turn.chat.name)

    def drive_blocking(self, model: Model, bridge: Bridge) -> None:
        """Like `drive`, for another thread than that of the event loop. A blocking model runs in this thread."""
        self._bridge, self._loop_of_caller = bridge, asyncio._get_running_loop()
        try:
            if argument := bridge.run(self._begin()):
                if (source := self._call(model, argument)) is not None:
                    bridge.run(self._pull(source))
                bridge.defer(self._finish)
        except Exception as error:
            with suppress(MainstemError):
                if bridge.run(self._outlast(error)):
                    return
            raise
        finally:
            # The client can be closed. No error may replace that of the model.
            with suppress(MainstemError):
                bridge.defer(self._leave)

    def for_model(self, work: Coroutine[Any, Any, T]) -> Awaitable[T]:
        """Runs work in the event loop of the run. A caller without an event loop gets the result itself."""
        running = asyncio._get_running_loop()
        if running is self._loop:
            return work
        if running in (None, self._loop_of_caller):
            return cast(Awaitable[T], self._bridge.run(work))
        return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self._loop))

    async def take_steering(self) -> list[Message]:
        # A run of AG-UI must begin with RUN_STARTED.
        if not self.run.is_active or (self._encoder.format == "ag-ui" and not self._has_events):
            return []
        try:
            messages = await self.run.from_store(self.run.steering.take(), is_optional=True)
        except MainstemError as error:
            logger.error("The answer %s cannot read new user messages. %s", self.run.turn.chat.name, error)
            return []
        for message, _ in messages:
            self._add_all(self._encoder.steer(message))
        return cast(list[Message], [whole for _, whole in messages]) if self.run.is_active else []

    @property
    def decisions(self) -> list[Decision]:
        """The decisions of the request, also those that an earlier attempt has carried out."""
        turn = self.run.turn
        return decisions_of(turn.context or turn.request.messages)

    async def when_ended(self, clean_up: Callable[[], Awaitable[object]]) -> None:
        """Removes what only another attempt would need. A run with attempts does this after the store has its end."""
        await clean_up()

    # ../../frameworks/_loop.py describes the next methods.

    @contextmanager
    def following(self, framework: str, has_secret: HasSecret, *, starts_tools: bool) -> Iterator[None]:
        outer, ids = self._memory, [call.id for call in self.interrupted]
        self._memory = Memory(self.run, framework, has_secret, self._encoder.format, ids)
        # A second agent of the same answer lacks the steps of the first one, so its messages would not fit to them.
        self._memory.is_exact, self._has_had_loop = not self._has_had_loop, True
        tools = self.run.tools
        # Without attempts, a tool does not wait for the store, so a reader could take it for one that has not started.
        if starts_tools and self.continues:
            tools.holds = True
            if approved := self._approved_ids():
                self._add_records([*tools.hold(approved), SAVED])
        self._guards_tools = starts_tools
        try:
            yield
        finally:
            self._add_all(self._memory.release())
            self._memory, tools.holds, self._guards_tools = outer, False, False

    def expect(self, value: object) -> None:
        assert self._memory
        self._memory.expect(value)

    async def recall(self, messages: list[Json], can_take: CanTake | None) -> list[Step]:
        assert self._memory
        return await self._memory.history(messages, can_take)

    def hold(self) -> None:
        assert self._memory
        self._memory.hold()

    async def keep(self, messages: Messages, call_id: str | None) -> bool:
        assert self._memory
        record = await self._memory.record(messages, call_id) if self.run.is_active else None
        events = [*self._memory.release(), *(self._encoder.end_response() if record and call_id is None else ())]
        self._add_all(events)
        self._add_records([record] if record else [])
        if self._needs_store(events):
            await self._store()
        return bool(record)

    async def start_tool(self, id: str) -> None:
        tools = self.run.tools
        if tools.holds:
            if id not in tools.running and (id in self.unstarted or all(call.id != id for call in self.interrupted)):
                tools.starting.add(id)
            self._add_records(tools.start([id]))
            try:
                await self._store()
            finally:
                tools.starting.discard(id)
        if not self.run.is_active:
            raise ClosedError("This attempt has ended, so it must start no tool.")

    async def add_late(self, value: object) -> None:
        if not self.run.is_active:
            self._add_all(self._encoder.encode(value))

    def expect_again(self, ids: Collection[str]) -> None:
        tools = self.run.tools
        self._add_records(tools.hold(ids) if tools.holds else tools.start(ids))

    @property
    def is_leaving(self) -> bool:
        return False

    @property
    def retries_model(self) -> bool:
        return False

    async def next_step(self, keeps_text: bool) -> None:
        if not self.run.is_active:
            raise ClosedError("This attempt has ended, so it must not call the model.")

    async def save(self) -> None:
        pass

    async def wait_for_call(self, id: str) -> None:
        pass

    def _check_protection(self, value: object, records: list[Json]) -> None:
        """Takes a value that has not passed through a function of `mainstem.frameworks`."""

    def _needs_store(self, records: list[Json]) -> bool:
        """Reports whether the model has to wait for `_store` after these events."""
        return False

    async def _store(self) -> None:
        pass

    async def _open(self) -> None:
        """Begins the answer when no earlier run goes first."""
        self._add_all(self._encoder.begin())
        self._add_records(self.run.tools.start(self._approved_ids()))

    # Returns the approved calls that have no result.
    def _approved_ids(self) -> list[str]:
        decisions = decisions_of(self.run.turn.stored_prompt) if self.decisions else []
        return [decision.call.id for decision in decisions if decision.is_approved]

    @property
    def _is_full(self) -> bool:
        return (self.sender or self.run).is_full

    def _add(self, record: Any) -> None:
        self.sender.add_event(record) if self.sender else self.run.add(record)

    async def _room(self) -> None:
        await (self.sender or self.run).room()

    def _complete(self) -> None:
        """Ends a run whose model has returned its last value."""
        if self.sender:
            self.sender.end(None)
        elif self.run.turn.format != "ai-sdk":
            self.run.add(COMPLETE)
        self.run.end("finished")

    async def _outlast(self, error: Exception) -> bool:
        """Takes an exception of the model, and reports whether another attempt continues the run."""
        return False

    def _abandon(self) -> None:
        """Ends a run whose model has raised an exception or was cancelled."""
        if self.sender:
            self.sender.end("incomplete")
        self.run.end("failed")

    async def _begin(self) -> ModelRun | None:
        await self.run.ready()
        await self._open()
        if self.run.is_active:
            await self.run.from_store(self.run.turn.load_files())
        self._argument = ModelRun(self) if self.run.is_active else None
        return self._argument

    def _finish(self) -> None:
        if self.run.is_active:
            self._add_previews(math.inf)
            self._add_all(self._encoder.finish())
            self._complete()

    def _leave(self) -> None:
        if self.run.is_active:
            self._abandon()
        self._plan_previews()
        self.run.task.add_done_callback(lambda _: self._forget())
        self.ended.set()
        self.run.tools.is_over = True
        self.run.notify()

    def _forget(self) -> None:
        self.body, self._argument = {}, None
        self.run.turn.forget()

    def _add_all(self, records: list[Json]) -> None:
        for record in records:
            if self.run.is_active:
                self._has_events = True
                record = with_finish_reason(record, self._argument and self._argument.finish_reason)
                self._add_records(self.run.tools.add(record))
            else:
                self.run.tools.add_late(record)
                self.run.notify()

    def _add_records(self, records: list[Json]) -> None:
        for record in records if self.run.is_active else ():
            self.run.hear()
            for leaving in self._previews.add(record, self._loop.time()):
                self._add(leaving)
        self._plan_previews()

    def _plan_previews(self) -> None:
        due_at, timer = self._previews.due_at if self.run.is_active else None, self._preview_timer
        if timer:
            timer.cancel()
        self._preview_timer = None if due_at is None else self._loop.call_at(due_at, self._add_previews, due_at)

    def _add_previews(self, now: float) -> None:
        for record in self._previews.take(now) if self.run.is_active else ():
            self._add(record)
        self._plan_previews()

    def _has_file(self, records: list[Json]) -> bool:
        return self._extracts_files and any(record["type"] in FILE_TYPES for record in records)

    # After a failure of the store, a file keeps its data URL.
    async def _add_and_wait(self, records: list[Json]) -> None:
        chat = self.run.turn.chat
        for record in records:
            if self.run.is_active and self._has_file([record]):
                try:
                    record = await self.run.from_store(chat.files.extract(record), is_optional=True)
                except MainstemError as error:
                    logger.error("The answer %s keeps a file in its message. %s", chat.name, error)
            self._add_all([record])
        if self._needs_store(records):
            await self._store()

    # Takes the values of a blocking source in this thread. It returns an async one, which needs the event loop.
    def _call(self, model: Model, argument: ModelRun) -> Source | None:
        source = model(argument)
        if _is_async(source):
            return source
        self._pull_blocking(source)
        return None

    # A pool has too few threads for long answers, and the exit of the process would wait for them.
    async def _in_thread(self, function: Callable[[], T]) -> T | None:
        result: Future[T] = Future()
        result.set_running_or_notify_cancel()

        def call() -> None:
            try:
                result.set_result(call_and_close(function))
            except BaseException as error:
                # A future of asyncio cannot hold StopIteration, and SystemExit would end the loop.
                is_plain = isinstance(error, Exception) and not isinstance(error, StopIteration)
                result.set_exception(error if is_plain else RuntimeError(repr(error)))

        threading.Thread(target=copy_context().run, args=(call,), name="mainstem-model", daemon=True).start()
        calling, ending = asyncio.wrap_future(result), asyncio.create_task(self.ended.wait())
        both: list[asyncio.Future[Any]] = [calling, ending]
        try:
            await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
            await asyncio.wait([calling], timeout=_times.CLEANUP_SECONDS)
            return calling.result() if calling.done() else None
        finally:
            calling.cancel()
            ending.cancel()

    async def _pull(self, source: Any) -> None:
        run = self.run
        may_finish = run.is_active

        def waits_for_tools() -> bool:
            return may_finish and run.outcome == "stopped" and bool(run.tools.running)

        async def take(value: object) -> None:
            nonlocal may_finish
            records = self._encoder.encode(value)
            if self._memory:
                records = self._memory.take(value, records, can_hold=not self._has_file(records))
            else:
                self._check_protection(value, records)
            await self._add_and_wait(records)
            await self._room()
            # A loop of the application could start its next tool.
            may_finish &= run.is_active or self._guards_tools

        try:
            values = source if isinstance(source, AsyncIterable) else _awaited(source)
            async with managed_databases():
                limit = run.turn.chat.options.silence_seconds or None
                await pull(values, take, self.ended, lambda: self._is_due, waits_for_tools, limit)
        finally:
            # After an early stop, nothing has awaited it.
            if inspect.iscoroutine(source):
                source.close()

    def _pull_blocking(self, source: Any) -> None:
        if is_one(source) or not isinstance(source, Iterable):
            raise _no_source(source)
        with values_of(source) as values:
            for count, value in enumerate(values if self.run.is_active else (), 1):
                records = self._encoder.encode(value)
                if self._has_file(records) or self._needs_store(records):
                    self._bridge.run(self._add_and_wait(records))
                else:
                    self._bridge.defer(partial(self._add_all, records))
                if self._is_full or count % _VALUES_AHEAD_MAX == 0:
                    self._bridge.run(self._room())
                if not self.run.is_active:
                    return


class _LoopBridge:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def defer(self, function: Callable[[], object]) -> None:
        self._loop.call_soon_threadsafe(function)

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()


def check_model(model: object) -> None:
    if not callable(model):
        raise InvalidRequestError("model is no function. Pass the function itself, which gets the run: def model(run).")


# Any other function can block before it returns its source, as the blocking clients of providers do.
def _is_async_model(model: object) -> bool:
    functions = model, type(model).__call__
    return any(inspect.isasyncgenfunction(one) or inspect.iscoroutinefunction(one) for one in functions)


def _is_async(source: object) -> bool:
    return isinstance(source, AsyncIterable) or inspect.isawaitable(source)


# Returns the values of an async function that returns a stream, as the packages of providers do.
async def _awaited(call: Awaitable[object]) -> AsyncIterable[object]:
    source = await call
    if not isinstance(source, AsyncIterable):
        raise _no_source(source)
    try:
        async for value in source:
            yield value
    finally:
        await close(source)


def _no_source(source: object) -> InvalidRequestError:
    return InvalidRequestError(
        f"The source is one message of the type {type(source).__name__}. Use yield for each value."
    )
