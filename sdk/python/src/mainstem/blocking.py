"""The client for code without an event loop, such as Django, Flask, Celery and scripts.

It runs the asyncio client in a thread, so leases are renewed while the application blocks.
"""

import asyncio
import functools
import inspect
import os
import threading
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from functools import partial
from http import HTTPStatus
from ssl import SSLContext
from typing import TYPE_CHECKING, Any, Concatenate, Literal, ParamSpec, Protocol, TypeVar

from . import _chat_client, _client, _times, _writer
from ._chats.attempts import runs
from ._chats.format.options import BODY_BYTES_MAX, CONTEXT_BYTES_MAX, FILE_BYTES_MAX, Overlap
from ._chats.format.views import ChatList
from ._chats.routes import applications, frameworks, shutdown
from ._chats.routes.answering import Answering
from ._chats.routes.responses import Reply, Request
from ._chats.run.databases import call_and_close, close_databases
from ._chats.run.declared import DeclaredFormat
from ._chats.run.model_call import Model, ModelCall
from ._connection import impatiently
from ._consumer.handler import BatchHandler, Handler, OnError
from ._consumer.threads import ThreadedHandler, in_a_thread, run_until
from ._credentials import Token
from ._labels import LabelFilter, Labels, label_headers
from ._messages import checkpoint_headers, is_one, listed
from ._reader import Position, StreamEntry, check_end, entry_of
from ._sources import values_of
from ._threads import LoopThread, group_of_caller, result_of
from .errors import InvalidRequestError, MainstemError
from .parts import Message, ToolCall

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["AnswerResponse", "Chats", "Mainstem", "ModelRun", "Runs", "Writer"]

P = ParamSpec("P")
T = TypeVar("T")


def _call(
    method: Callable[Concatenate[_client.Mainstem, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate["Mainstem", P], T]:
    @functools.wraps(method)
    def call(self: "Mainstem", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._thread.run(method(self._client, *args, **kwargs))

    return call


def _iterate(
    method: Callable[Concatenate[_client.Mainstem, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Mainstem", P], Generator[T, None, None]]:
    @functools.wraps(method)
    def iterate(self: "Mainstem", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        yield from self._thread.iterate(method(self._client, *args, **kwargs))

    return iterate


class Mainstem:
    """Has the arguments and methods of `mainstem.Mainstem`. Threads and forked processes can share one client."""

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: Token | None = None,
        token_seconds: float = 1,
        headers: Mapping[str, str] | None = None,
        base_path: str = "/v1/stream",
        retry_seconds: float | None = None,
        ssl: SSLContext | None = None,
    ) -> None:
        self._client = _client.Mainstem(
            url,
            token=token,
            token_seconds=token_seconds,
            headers=headers,
            base_path=base_path,
            retry_seconds=retry_seconds,
            ssl=ssl,
        )
        # A forked process must neither use nor finalize the event loop of its parent.
        self._threads: dict[tuple[int, int], LoopThread] = {}
        weakref.finalize(self, _stop, self._threads)

    def __enter__(self) -> "Mainstem":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the operations, the connections and the thread. A later call opens new ones."""
        _stop(self._threads)

    def url(self, name: str) -> str:
        """Like `mainstem.Mainstem.url`."""
        return self._client.url(name)

    def writer(
        self,
        name: str,
        *,
        will: object = None,
        lease_seconds: int = 10,
        ttl_seconds: int | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> "Writer":
        """Creates a stream with a lease, and returns its writer. Use it in a `with` block."""
        inner = self._client._prepare_writer(
            _writer.InnerWriter, name, will, lease_seconds, ttl_seconds, labels, headers, content_type
        )
        thread = self._thread

        async def create() -> Writer:
            return Writer(self, thread, await inner())

        return thread.run(create())

    def append_all(
        self,
        name: str,
        messages: Iterable[object],
        *,
        id: str | None = None,
        create: bool | None = None,
        ttl_seconds: int | None = None,
        checkpoint: str | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> int | None:
        """Like `mainstem.Mainstem.append_all`."""
        # An iterable can block or use the database connection of this thread.
        values = listed(messages)
        return self._thread.run(
            self._client.append_all(
                name,
                values,
                id=id,
                content_type=content_type,
                create=create,
                ttl_seconds=ttl_seconds,
                checkpoint=checkpoint,
                labels=labels,
                headers=headers,
            )
        )

    def messages(
        self,
        name: str,
        *,
        live: bool = True,
        persistent: bool = False,
        timeout_seconds: float | None = None,
        **position: "Unpack[Position]",
    ) -> Generator[Any, None, None]:
        """Like `mainstem.Mainstem.messages`."""
        source = self.read(name, live=live, persistent=persistent, timeout_seconds=timeout_seconds, **position)
        with closing(source) as batches:
            for batch in batches:
                yield from batch.messages
                check_end(batch, name)

    def list(
        self, prefix: str, *, shallow: bool = False, labels: LabelFilter | None = None, without_label: str | None = None
    ) -> Generator[StreamEntry, None, None]:
        """Like `mainstem.Mainstem.list`."""
        with closing(self._thread.iterate(self._client._listings(prefix, shallow, labels, without_label))) as pages:
            for page in pages:
                yield from map(entry_of, page["streams"])

    def consume(
        self,
        name: str,
        pattern: str | Sequence[str],
        handler: Handler,
        *,
        exclude: str | Sequence[str] = (),
        start: Literal["start", "now"] = "start",
        wake_on: Literal["append", "close"] = "append",
        concurrency: int = 16,
        shared: bool = False,
        timeout_seconds: float | None = None,
        lease_seconds: float = 30,
        on_error: OnError | None = None,
        stop: threading.Event | None = None,
    ) -> None:
        """Like `mainstem.Mainstem.consume`."""
        work = partial(
            self._client.consume,
            name,
            pattern,
            exclude=exclude,
            start=start,
            wake_on=wake_on,
            concurrency=concurrency,
            shared=shared,
            timeout_seconds=timeout_seconds,
            lease_seconds=lease_seconds,
            on_error=in_a_thread(on_error),
        )
        run_until(self._thread, work, handler, stop)

    def consume_batches(
        self,
        name: str,
        pattern: str | Sequence[str],
        handler: BatchHandler,
        *,
        exclude: str | Sequence[str] = (),
        batch_size: int = 100,
        streams_per_call: int = 1,
        start: Literal["start", "now"] = "start",
        wake_on: Literal["append", "close"] = "append",
        concurrency: int = 16,
        shared: bool = False,
        timeout_seconds: float | None = None,
        lease_seconds: float = 30,
        on_error: OnError | None = None,
        stop: threading.Event | None = None,
    ) -> None:
        """Like `mainstem.Mainstem.consume_batches`."""
        work = partial(
            self._client.consume_batches,
            name,
            pattern,
            exclude=exclude,
            batch_size=batch_size,
            streams_per_call=streams_per_call,
            start=start,
            wake_on=wake_on,
            concurrency=concurrency,
            shared=shared,
            timeout_seconds=timeout_seconds,
            lease_seconds=lease_seconds,
            on_error=in_a_thread(on_error),
        )
        run_until(self._thread, work, handler, stop)

    def webhook(
        self,
        name: str,
        handler: Handler,
        *,
        concurrency: int = 16,
        timeout_seconds: float | None = None,
        seconds: float = 20,
        on_error: OnError | None = None,
    ) -> Callable[[bytes | str, str | None], int]:
        """Like `mainstem.Mainstem.webhook`."""
        threaded = ThreadedHandler(handler)
        inner = self._client.webhook(
            name,
            threaded,
            concurrency=concurrency,
            timeout_seconds=timeout_seconds,
            seconds=seconds,
            on_error=in_a_thread(on_error),
        )

        def receive(body: bytes | str, signature: str | None) -> int:
            thread = self._thread
            with threaded.serving(thread):
                return thread.run(inner(body, signature))

        return receive

    create = _call(_client.Mainstem.create)
    append = _call(_client.Mainstem.append)
    set_labels = _call(_client.Mainstem.set_labels)
    stop = _call(_client.Mainstem.stop)
    read = _iterate(_client.Mainstem.read)
    text = _iterate(_client.Mainstem.text)
    read_bytes = _iterate(_client.Mainstem.read_bytes)
    page = _call(_client.Mainstem.page)
    info = _call(_client.Mainstem.info)
    follow = _iterate(_client.Mainstem.follow)
    trim = _call(_client.Mainstem.trim)
    delete = _call(_client.Mainstem.delete)
    delete_prefix = _call(_client.Mainstem.delete_prefix)
    unblock_prefix = _call(_client.Mainstem.unblock_prefix)
    is_erased = _call(_client.Mainstem.is_erased)
    verify_webhook = _call(_client.Mainstem.verify_webhook)

    @property
    def _thread(self) -> LoopThread:
        group = group_of_caller()
        return self._threads.get(group) or self._threads.setdefault(group, LoopThread(self._client))


class Writer:
    """Writes one answer, like `mainstem.Writer`. It belongs to the process that has created it."""

    def __init__(self, client: Mainstem, thread: LoopThread, writer: _writer.InnerWriter) -> None:
        self.name = writer.name
        self.aborted = threading.Event()
        """Is set when another client has closed or deleted the stream, or a write has failed."""
        self._client = client  # The thread ends with the last reference to the client.
        self._thread = thread
        self._writer = writer
        writer.on_abort(functools.partial(thread.callers.call, self.aborted.set))
        # Nobody can end a forgotten writer, so its lease must expire.
        weakref.finalize(self, thread.call, functools.partial(_abandon, weakref.ref(writer)))

    @property
    def error(self) -> Exception | None:
        """Why `aborted` was set."""
        return self._writer.error

    def write(
        self, message: object, *, checkpoint: str | None = None, labels: Labels | None = None
    ) -> Future[int | None]:
        """Like `mainstem.Writer.write`. It does not block."""
        # The caller gets the errors of the arguments, and can change the message after the call.
        text = self._writer.encode(message)
        headers = checkpoint_headers(checkpoint) | label_headers(labels)
        stored = _Stored(functools.partial(self._thread.call, self._writer.hurry))

        def write() -> None:
            # This bypasses the method with which a caller reports that it waits.
            result = self._writer.add([text], headers)
            asyncio.Future.add_done_callback(result, functools.partial(self._thread.settle, stored))

        self._thread.submit(write)
        return stored

    def flush(self) -> None:
        """Like `mainstem.Writer.flush`."""
        self._thread.run(self._writer.flush())

    def claim(self, message: object) -> bool:
        """Like `mainstem.Writer.claim`."""
        return self._thread.run(self._writer.claim(message))

    def close(self, last: object = None, *, labels: Labels | None = None, failed: bool = False) -> None:
        """Like `mainstem.Writer.close`."""
        self._thread.run(self._writer.close(last, labels=labels, failed=failed))

    def fail(self) -> None:
        """Like `mainstem.Writer.fail`."""
        self._thread.run(self._writer.fail())

    def release(self) -> None:
        """Like `mainstem.Writer.release`."""
        self._thread.run(self._writer.release())

    def pipe(self, source: Iterable[object]) -> _writer.Outcome:
        """Writes all values of a source and closes the stream. The source runs in the calling thread.

        If another client closes the stream first, it closes the source after its next value, and returns "stopped".
        If the source raises an exception, it appends the will and raises the same exception.
        """
        try:
            if not isinstance(source, Iterable):
                raise InvalidRequestError("The source is not iterable. For an async source, use mainstem.Mainstem.")
            if is_one(source):
                raise InvalidRequestError("The source is one message. Pass a list or a generator, or use write.")
            self._copy(source)
            self.close()
        except BaseException as error:
            self._give_up()
            if self._writer.is_stop(error):
                return "stopped"
            raise
        return "complete"

    def __enter__(self) -> "Writer":
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind:
            self._give_up()
        elif not self._writer.is_reported:
            self.close()

    def _copy(self, source: Iterable[object]) -> None:
        size = 0
        with values_of(source) as values:
            for value in () if self.error else values:
                text = self._writer.encode(value)
                size += len(text) + _writer.MESSAGE_BYTES
                if size > _writer.BACKLOG_BYTES_MAX or self.error or self._writer.closing:
                    result_of(self.write(text))
                    size = 0
                else:
                    self._thread.defer(functools.partial(self._writer.put, text))

    def _give_up(self) -> None:
        # No error may replace that of the application.
        with suppress(Exception):
            self._thread.run(self._writer.__aexit__(Exception))


class _Stored(Future[int | None]):
    """A message for which a caller waits does not wait for its slot."""

    def __init__(self, hurry: Callable[[], None]) -> None:
        super().__init__()
        self._hurry = hurry

    def result(self, timeout: float | None = None) -> int | None:
        if not self.done():
            self._hurry()
        return super().result(timeout)


def _call_chats(
    method: Callable[Concatenate[_chat_client.Chats, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate["Chats", P], T]:
    @functools.wraps(method)
    def call(self: "Chats", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._mainstem._thread.run(method(self._chats, *args, **kwargs))

    return call


class AnswerResponse:
    """A WSGI application. For a framework, pass it as the body, with `status` and `headers`."""

    def __init__(self, client: Mainstem, response: applications.AnswerResponse) -> None:
        self.status = response.status
        self.headers = response.headers
        self._whole = response._whole
        self._client = client  # The thread ends with the last reference to the client.
        self._chunks = client._thread.iterate(response._chunks)

    def __iter__(self) -> Generator[bytes, None, None]:
        return self._chunks

    def __call__(self, environ: object, start_response: Callable[..., object]) -> "AnswerResponse":
        start_response(f"{self.status} {HTTPStatus(self.status).phrase}", list(self.headers.items()))
        return self

    def close(self) -> None:
        """Ends the read. The server or framework calls it."""
        self._chunks.close()


class ModelRun(Protocol):
    """The type of `mainstem.ModelRun` for a model that is not async."""

    name: str
    answer_id: str
    message_id: str
    body: dict[str, Any]
    messages: list[Message]
    has_older: bool
    data: Any
    attempt: int
    continues: bool
    interrupted: list[ToolCall]
    finish_reason: str | None

    @property
    def is_stopped(self) -> bool:
        """Like `mainstem.ModelRun.is_stopped`."""
        ...

    def wait_for_stop(self, seconds: float | None = None) -> bool:
        """Like `mainstem.ModelRun.wait_for_stop`."""
        ...

    def load_older(self, limit: int = 50) -> list[Message]:
        """Like `mainstem.ModelRun.load_older`."""
        ...

    def steering(self) -> list[Message]:
        """Like `mainstem.ModelRun.steering`."""
        ...

    def save(self) -> None:
        """Like `mainstem.ModelRun.save`."""
        ...

    def wait_for_call(self, call_id: str) -> None:
        """Like `mainstem.ModelRun.wait_for_call`."""
        ...


_CHAT_OPTIONS = inspect.signature(_chat_client.Chats).parameters.keys() - {"mainstem"}


class Chats:
    """Has the arguments and methods of `mainstem.Chats`, for the views of Django and Flask and for tasks."""

    def __init__(
        self,
        mainstem: Mainstem,
        *,
        context_turns: int = 50,
        max_context_bytes: int = CONTEXT_BYTES_MAX,
        page_tools: Sequence[str] | None = None,
        max_body_bytes: int = BODY_BYTES_MAX,
        max_file_bytes: int = FILE_BYTES_MAX,
        max_context_file_bytes: int | None = None,
        file_urls: Sequence[str] = (),
        common_files: bool = True,
        silence_seconds: float = 600,
        poll_seconds: float = 25,
        max_live_reads: int | None = None,
        lease_seconds: int = 10,
        ttl_seconds: int = 86_400,
        history_ttl_seconds: int | None = None,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the blocking client. Pass mainstem.blocking.Mainstem(url).")
        self._mainstem = mainstem
        # A debugger can add names to the frame.
        options = {name: value for name, value in locals().items() if name in _CHAT_OPTIONS}
        self._chats = _chat_client.Chats(mainstem._client, **options)
        # A server with threads calls no view in its main thread.
        shutdown.watch()

    def answer(
        self,
        chat: str,
        question: object,
        model: "Model | Runs",
        *,
        format: DeclaredFormat | None = None,
        overlap: Overlap = "replace",
        data: object = None,
    ) -> Any:
        """Like `mainstem.Chats.answer`. The model gets a thread, and an async one runs in that of the client.

        The result is a response of Django, Flask or Starlette, or else a WSGI application.
        """
        framework, thread = frameworks.calling_framework(), self._mainstem._thread
        source = model._runs if isinstance(model, Runs) else model
        call = thread.run(self._chats._ask(chat, frameworks.question_of(question), source, format, overlap, data))
        if isinstance(call, Answering):
            function = source._model if isinstance(source, runs.Runs) else source
            self._start(call.call, function, thread, frameworks.model_context(framework))
        reply = call if isinstance(call, Reply) else thread.run(impatiently(call.reply()))
        return frameworks.response_for(framework, self._response_of(reply))

    def serve(self, chat: str, request: object) -> Any:
        """Responds to each method at `API/ID/stream`. `request` is that of Django, Flask or Starlette."""
        return self._respond(request, lambda plain: self._chats._serve(chat, plain))

    def serve_list(self, prefix: str, request: object) -> Any:
        """Like `mainstem.Chats.serve_list`."""
        return self._respond(request, lambda plain: self._chats._serve_list(prefix, plain))

    def add_messages(self, chat: str, messages: Iterable[object]) -> None:
        """Like `mainstem.Chats.add_messages`."""
        # An iterable can use the database connection of this thread.
        self._mainstem._thread.run(self._chats.add_messages(chat, listed(messages)))

    def delete_messages(self, chat: str, ids: Iterable[str]) -> None:
        """Like `mainstem.Chats.delete_messages`."""
        self._mainstem._thread.run(self._chats.delete_messages(chat, map(str, listed(ids))))

    def follow(self, prefix: str, *, before: str | None = None, limit: int = 50) -> Generator[ChatList, None, None]:
        """Like `mainstem.Chats.follow`."""
        yield from self._mainstem._thread.iterate(self._chats.follow(prefix, before=before, limit=limit))

    history = _call_chats(_chat_client.Chats.history)
    branches = _call_chats(_chat_client.Chats.branches)
    open_branch = _call_chats(_chat_client.Chats.open_branch)
    add_file = _call_chats(_chat_client.Chats.add_file)
    read_file = _call_chats(_chat_client.Chats.read_file)
    inline_files = _call_chats(_chat_client.Chats.inline_files)
    rename = _call_chats(_chat_client.Chats.rename)
    set_metadata = _call_chats(_chat_client.Chats.set_metadata)
    stop = _call_chats(_chat_client.Chats.stop)
    delete = _call_chats(_chat_client.Chats.delete)
    list = _call_chats(_chat_client.Chats.list)

    def _respond(self, request: object, route: Callable[[Request], Coroutine[Any, Any, Reply]]) -> Any:
        framework = frameworks.framework_of(request)
        if framework == "django":
            close_databases()
        shutdown.watch()
        reply = self._mainstem._thread.run(route(frameworks.request_of(request)))
        return frameworks.response_for(framework, self._response_of(reply))

    def _response_of(self, reply: Reply) -> AnswerResponse:
        return AnswerResponse(self._mainstem, applications.response_of(reply))

    def _start(self, call: ModelCall, model: Any, thread: LoopThread, context: AbstractContextManager[object]) -> None:
        def drive() -> None:
            with context:
                try:
                    call_and_close(lambda: call.drive_blocking(model, thread))
                except Exception:
                    call.report_failure()

        # A worker that ends normally waits for this thread, and so for its answers, but not for a model that hangs.
        # The argument keeps the client, whose event loop ends with its last reference.
        def wait(_: Mainstem) -> None:
            with suppress(MainstemError):
                thread.run(asyncio.wait([call.run.task]))
            driver.join(_times.CLEANUP_SECONDS)

        driver = threading.Thread(target=drive, name="mainstem-model", daemon=True)
        driver.start()
        threading.Thread(target=wait, args=(self._mainstem,), name="mainstem-answer", daemon=False).start()


class Runs:
    """Has the arguments and methods of `mainstem.Runs`. Call `start` in each worker process, after its fork."""

    def __init__(
        self,
        chats: Chats,
        model: Model,
        *,
        folder: str,
        format: DeclaredFormat | None = None,
        grace_seconds: float = 20,
        max_attempts: int = 10,
        deadline_seconds: int = 600,
        on_attempt: Callable[[runs.AttemptStart], object] | None = None,
        model_retry_seconds: float = 300,
        max_runs: int | None = None,
        job: Callable[[str], object] | None = None,
    ) -> None:
        if not isinstance(chats, Chats):
            raise InvalidRequestError("chats is not the blocking class. Pass mainstem.blocking.Chats(mainstem).")
        self._chats = chats
        self._runs = runs.Runs(
            chats._chats,
            model,
            folder=folder,
            format=format,
            grace_seconds=grace_seconds,
            max_attempts=max_attempts,
            deadline_seconds=deadline_seconds,
            on_attempt=functools.partial(runs.call_outside_loop, on_attempt) if callable(on_attempt) else on_attempt,
            model_retry_seconds=model_retry_seconds,
            max_runs=max_runs,
            job=job,
        )
        self._runs._start_model = self._start_model

    def __enter__(self) -> "Runs":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.hand_over()

    def start(self) -> None:
        """Like `mainstem.Runs.start`."""
        shutdown.watch()
        self._chats._mainstem._thread.run(self._runs.start())

    def hand_over(self, *, grace_seconds: float | None = None) -> None:
        """Leaves all runs to other servers, and takes no more. It first waits for running tools, within the grace."""
        self._chats._mainstem._thread.run(self._runs.hand_over(grace_seconds=grace_seconds))

    def handle_wake(self, request: object) -> Any:
        """Like `mainstem.Runs.handle_wake`."""
        return self._chats._respond(request, self._runs._wake)

    def take(self, name: str) -> None:
        """Like `mainstem.Runs.take`. The model gets a thread. An exception in this thread hands the attempt over."""
        shutdown.watch()
        thread, release = self._chats._mainstem._thread, asyncio.Event()
        taking = thread.start(self._runs._take(name, release))
        try:
            result_of(taking)
        except BaseException:
            # A child of Celery gets its own SIGTERM as SystemExit, and exits without waiting for any thread.
            thread.call(release.set)
            with suppress(Exception):
                result_of(taking)
            raise

    def idle(self) -> None:
        """Like `mainstem.Runs.idle`."""
        self._chats._mainstem._thread.run(self._runs.idle())

    def _start_model(self, call: ModelCall) -> asyncio.Future[None]:
        thread = next(one for one in self._chats._mainstem._threads.copy().values() if one._is_current())
        ended: asyncio.Future[None] = asyncio.Future()

        context = ExitStack()
        context.callback(thread.call, functools.partial(ended.set_result, None))
        thread.callers.call(functools.partial(self._chats._start, call, self._runs._model, thread, context))
        return ended


# The reference is weak, because the traceback of an error leads from the writer back to its blocking one.
def _abandon(reference: weakref.ref[_writer.InnerWriter]) -> None:
    if writer := reference():
        writer.end_heartbeats()


def _stop(threads: dict[tuple[int, int], LoopThread]) -> None:
    for group in threads.copy():
        if group[0] == os.getpid() and (thread := threads.pop(group, None)):
            thread.stop()
