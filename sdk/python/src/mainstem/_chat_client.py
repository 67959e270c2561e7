"""The chats for the code of an application."""

import asyncio
import weakref
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Literal, overload

from . import _times
from ._chats.attempts.reservation import Reservation, reserve
from ._chats.attempts.runs import Runs
from ._chats.attempts.start import Plan, checked_data
from ._chats.format.declared import DeclaredFormat, check_format, encoder_of
from ._chats.format.large.garbage import return_large_blocks
from ._chats.format.options import BODY_BYTES_MAX, FILE_BYTES_MAX, Options, Overlap, check_deadline
from ._chats.format.request import ChatRequest, check_other_fields, message_of
from ._chats.format.views import Branch, ChatList, History
from ._chats.jobs import sending
from ._chats.jobs.job import AttemptOutcome, Job, JobOutcome
from ._chats.jobs.sending import SendJob
from ._chats.log import metadata, summary
from ._chats.routes import event_source, frameworks, serve, servers
from ._chats.routes.answering import Answering, failure_of_refusal, refusal_of_files, stored_format
from ._chats.routes.applications import AnswerResponse, response_of, until_disconnect
from ._chats.routes.errors import reply_to_error
from ._chats.routes.naming import id_in_path, is_folder, name_in
from ._chats.routes.request import chat_and_question, chat_for, claimed_body, is_body, request_of
from ._chats.routes.responses import Reply, Request, header
from ._chats.run.compat.unlogged import UnloggedRun
from ._chats.run.local_runs import LocalRuns
from ._chats.run.model_call import Model, ModelCall, check_model
from ._chats.run.run import Run
from ._chats.run.turn import Turn
from ._chats.store import history
from ._chats.store.chat import Chat
from ._chats.store.files import StoredFile, media_type_of
from ._chats.store.large_requests import Claim
from ._chats.store.listing import Lister
from ._client import Mainstem
from ._connection import impatiently
from ._messages import listed
from ._names import escape_name
from ._tasks import keep
from .errors import ConflictError, InvalidRequestError


class Chats:
    """Answers user messages in routes and jobs, serves the requests of tabs, and reads and changes histories.

    `chat` is the whole name of a chat, such as `path("users/{}/chats/{}", user, id)`. The name decides who can
    read and stop an answer, so build it from the user of the request.

    Args:
        context: With "page", a model gets the messages of the request, if the browser sends them all. A browser can
            then invent a history. Default: they come from the store.
        context_turns: The largest number of user messages, each with its answer, that a model gets from the store.
        max_context_bytes: The most bytes of messages that a model gets from the store, and that a page of the history
            has. Both have at least one turn. A larger user message is refused. Default: no limit for a model, and
            32 MiB for the page of a tab.
        page_tools: The names of all tools that run in the browser. A browser can supply only their results. Default:
            the tools that a finished answer could have run, and has left without a result.
        silence_seconds: An answer fails when its model has yielded nothing for this time. 0 is no limit.
        poll_seconds: For how long the request of a tab waits for a change, at most 25.
        max_live_reads: The most live reads that the waiting tabs of one folder of chats hold in this process. Further
            chats are checked each second. Default: 32, or no limit as long as the client has served only one folder.
        max_body_bytes: The size of the largest JSON body that the package reads from a request.
        max_file_bytes: The size of the largest file. Above 10 MiB, the nodes need a higher `limits.max_body_bytes`.
        max_context_file_bytes: The size of all files that one model gets. Older ones become notes. Default: 32 MiB,
            or twice `max_context_bytes` if that is less.
        file_urls: The prefixes of the URLs that a file in a message may have. Your server or the provider downloads
            such a file. `[]` permits only uploads and data URLs. Default: "http://", "https://" and "/".
        lease_seconds: After this time, the readers of an answer whose server has died get its end.
        deadline_seconds: The answer of a job is lost when no attempt has been alive for this time. It must cover the
            wait in the queue and the pause before a retry.
        ttl_seconds: For how long the stream of an answer remains after its last read or write.
        history_ttl_seconds: The same for a history that this object creates. Default: no limit.
    """

    def __init__(
        self,
        mainstem: Mainstem,
        *,
        context: Literal["page", "store"] = "store",
        context_turns: int = 50,
        max_context_bytes: int | None = None,
        page_tools: Sequence[str] | None = None,
        max_body_bytes: int = BODY_BYTES_MAX,
        max_file_bytes: int = FILE_BYTES_MAX,
        max_context_file_bytes: int | None = None,
        file_urls: Sequence[str] | None = None,
        silence_seconds: float = 600,
        poll_seconds: float = 25,
        max_live_reads: int | None = None,
        lease_seconds: int = 10,
        deadline_seconds: int = 60,
        ttl_seconds: int = 86_400,
        history_ttl_seconds: int | None = None,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the client for asyncio. Use mainstem.blocking.Chats with it.")
        check_deadline(deadline_seconds, ttl_seconds)
        self._mainstem = mainstem
        self._deadline_seconds = deadline_seconds
        self._options = Options.of(locals())
        if self._options.max_context_bytes:
            return_large_blocks()
        self._runs_of_loops: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, LocalRuns]
        self._runs_of_loops = weakref.WeakKeyDictionary()

    async def answer(
        self,
        chat: str,
        question: object,
        model: Model | Runs | None = None,
        *,
        job: SendJob | None = None,
        format: DeclaredFormat | None = None,
        overlap: Overlap = "replace",
        data: object = None,
    ) -> Any:
        """Stores a user message and answers it. Call it after the checks of a route, and return its result.

        The result is a response of FastAPI, Starlette or Django, or else an ASGI application. A bad request, a refusal
        and a failure of the store become its status. The answer goes on if the tab leaves.

        Args:
            chat: The name of the chat. Or a folder that ends with a slash, to which the `id` in the body is added.
            question: The request of the framework, or its body as a dict, a pydantic model or bytes. Or a text, or a
                message.
            model: A generator function, async or not, that gets a `ModelRun`. It is called only if the request needs
                an answer of its own. With `Runs` in its place, another server continues the answer if this one stops.
            job: In place of `model`: a function such as `task.delay`, which gets `chat` and the ID of the answer. Its
                task passes them to `write`.
            format: What the model yields. Default: the format of `Runs`, or else "text".
            overlap: The user message stops the running answer of the chat, waits for its end, or enters it.
            data: A JSON value of at most 16 KiB, which each attempt gets as `run.data`. No browser can set it.
                Put no secret into it: a token that can read the streams of the chat can read it.
        """
        framework = frameworks.calling_framework()
        await frameworks.prepare(framework)
        call = await self._ask(chat, frameworks.question_of(question), model, job, format, overlap, data)
        if isinstance(call, Answering):
            assert model
            driving = call.call.drive_alone(model._model if isinstance(model, Runs) else model)
            work = keep(frameworks.start_model(framework, driving))
            return frameworks.response_for(framework, response_of(await call.reply(), [work, call.run.task]))
        if isinstance(call, Reservation):
            if job and call.needs_attempt:
                # A server can cancel a route whose client has left. The answer must still get its job.
                await asyncio.shield(keep(asyncio.create_task(sending.send(job, call.run.turn, chat))))
            call = await impatiently(call.reply())
        return frameworks.response_for(framework, response_of(call))

    async def serve(self, chat: str, request: object) -> Any:
        """Responds to each method at `API/ID/stream`: the history, the running answer, the stop and the files.

        `request` is that of FastAPI, Starlette or Django, and the result is their response. If `chat` is a folder
        that ends with a slash, the parameter `id` of the route is added to it.
        """
        return await self._respond(request, lambda plain: self._serve(chat, plain))

    async def serve_list(self, prefix: str, request: object) -> Any:
        """Responds to GET, PATCH and DELETE at `API`: the list of the chats in a folder, a rename and a deletion."""
        return await self._respond(request, lambda plain: self._serve_list(prefix, plain))

    async def history(
        self, chat: str, *, before: str | None = None, limit: int = 25, branch: str | None = None
    ) -> History:
        """Returns the last `limit` user messages with their answers, or those before an earlier page or of a branch."""
        size = self._options.max_context_bytes
        page, _ = await impatiently(history.read_page(self._chat(chat), before or branch, limit, size=size))
        # A resumed response has the earlier part of a continued answer.
        if page.answer_id and page.messages and page.messages[-1]["role"] == "assistant":
            page.messages.pop()
        return page

    async def branches(self, chat: str, *, limit: int = 25) -> list[Branch]:
        """Returns the other branches, the one that was left last first."""
        return await impatiently(self._chat(chat).read(lambda log: history.list_branches(log, limit)))

    async def open_branch(self, chat: str, id: str) -> None:
        """Makes another branch the current one. It also takes an ID from `History.versions`."""
        one = self._chat(chat)
        await impatiently(one.change(lambda log: history.open_branch(one, log, id)))

    async def add_messages(self, chat: str, messages: Iterable[object]) -> None:
        """Adds messages to the end of a chat, or imports a chat. It starts no model, and skips known IDs."""
        one, checked = self._chat(chat), [message_of(message) for message in listed(messages)]
        await impatiently(one.files.check(checked))
        await impatiently(one.change(lambda log: history.add_messages(one, log, checked)))

    async def delete_messages(self, chat: str, ids: Iterable[str]) -> None:
        """Hides messages in all branches. Their bytes stay until the chat is deleted."""
        checked = [str(id) for id in listed(ids)]
        await impatiently(self._chat(chat).change(lambda log: history.delete_messages(log, checked)))

    async def add_file(self, chat: str, data: bytes, media_type: str, *, filename: str | None = None) -> dict[str, Any]:
        """Stores a file in a chat, and returns the part for a message. Without such a message, the file expires."""
        if not (isinstance(data, bytes) and isinstance(media_type, str)):
            raise InvalidRequestError('The file is invalid. Pass bytes, and a media type such as "image/png".')
        url = await impatiently(self._chat(chat).files.add(data, media_type))
        name = {"filename": filename} if filename else {}
        return {"type": "file", "mediaType": media_type_of(media_type), **name, "url": url}

    async def read_file(self, chat: str, url: str) -> StoredFile | None:
        """Returns the file that the `url` of a part refers to, or None if the chat lacks it."""
        return await impatiently(self._chat(chat).files.read(url))

    async def inline_files(self, chat: str, messages: Sequence[object]) -> list[dict[str, Any]]:
        """Returns messages of the history with their files as data URLs, within the limits for a model."""
        return await impatiently(self._chat(chat).files.inline([message_of(message) for message in listed(messages)]))

    async def rename(self, chat: str, title: str) -> None:
        """Replaces the title, which is at first the beginning of the first user message."""
        await impatiently(self._chat(chat).change(lambda log: summary.rename(log, title)))

    async def set_metadata(self, chat: str, values: Mapping[str, object], *, message_id: str | None = None) -> None:
        """Merges values into the metadata of a chat, or of one of its messages. None removes a key.

        As JSON, a chat can have 256 bytes, and a message 1,024.
        """
        await impatiently(self._chat(chat).change(lambda log: metadata.set_metadata(log, values, message_id)))

    async def stop(self, chat: str, answer_id: str | None = None) -> bool:
        """Stops the current answer or the one with this ID, wherever it runs or waits. Returns whether it was open."""
        one = self._chat(chat)
        was_open = await impatiently(self._runs.stop(one, answer_id, _times.LOCAL_RUN_SECONDS))
        if was_open:
            # The stream of the answer expires, and its end must not depend on a reader.
            await impatiently(one.save_end())
        return was_open

    async def delete(self, chat: str, *, erase: bool = False, block_seconds: int | None = None) -> None:
        """Stops the current answer, and deletes all streams of the chat.

        `block_seconds` refuses user messages for this chat for a time, so that none that is on its way brings it back.
        """
        await impatiently(self._runs.delete(self._chat(chat), erase=erase, block_seconds=block_seconds))

    async def list(self, prefix: str, *, before: str | None = None, limit: int = 50) -> ChatList:
        """Returns a page of the chats in a folder."""
        return await impatiently(Lister(self._mainstem, self._options, prefix, before, limit).page())

    async def follow(
        self, prefix: str, *, before: str | None = None, limit: int = 50
    ) -> AsyncGenerator[ChatList, None]:
        """Returns the result of `list` at first and after each change, without an end."""
        async with aclosing(Lister(self._mainstem, self._options, prefix, before, limit).pages()) as pages:
            async for page in pages:
                yield page

    async def reserve(
        self,
        chat: str,
        question: object = None,
        *,
        format: DeclaredFormat | None = None,
        overlap: Overlap = "replace",
        data: object = None,
    ) -> str:
        """Begins an answer for a job, and returns its ID. Clients can read and stop it at once.

        The arguments are those of `answer`. Without a user message, the history gets nothing. Without `format`, the
        model of a text or a message can yield any JSON values, and that of a body yields text.
        """
        format = format or ("text" if is_body(question) else None)
        if format:
            check_format(format)
        plan = Plan(format, self._deadline_seconds, checked_data(data))
        one = self._chat(chat, lease_seconds=self._deadline_seconds, overlap=overlap)
        request = ChatRequest() if question is None else request_of(question, format, one.options)
        if not request.body:
            one.options = replace(one.options, history=question is not None, context="page")
        await impatiently(one.files.check(last for last in request.messages[-1:] if last["role"] == "user"))
        reservation = await impatiently(reserve(chat_for(request, one) if request.body else one, request, plan))
        if reservation.run.refusal in ("blocked", "unavailable"):
            raise reservation.attempt.error
        if request.body and (failure := failure_of_refusal(reservation.run)):
            raise ConflictError(failure.text)
        return reservation.run.turn.id

    @overload
    async def write(
        self, chat: str, answer_id: str, source: Model, *, is_last: bool = False, continues: bool = False
    ) -> AttemptOutcome: ...

    @overload
    async def write(
        self, chat: str, answer_id: str, source: AsyncIterable[object], *, is_last: bool = False
    ) -> JobOutcome: ...

    async def write(
        self, chat: str, answer_id: str, source: Any, *, is_last: bool = False, continues: bool = False
    ) -> str:
        """Replaces all earlier attempts of a job with the values of a model, unless the answer has ended.

        `source` is the `model` of `answer`. The result is the outcome of the answer, or "replaced" if another attempt
        has taken over or has finished it. An exception of the model is raised again. The answer then waits for the next
        attempt, unless `is_last` is true. With `continues`, an attempt keeps the finished steps of the earlier ones.

        `source` can also be the values themselves. The result then has the words of version 0.2.0.
        """
        job = Job(self._chat(chat), answer_id, source, is_last=is_last, continues=continues)
        try:
            if call := await job.begin():
                await call.drive(job.model)
        finally:
            await job.end()
        return await job.result()

    @overload
    async def response(self, chat: str, answer_id: str, last_event_id: str | None = None) -> AnswerResponse: ...

    @overload
    async def response(self, chat: str, answer_id: str, *, request: object) -> Any: ...

    async def response(
        self, chat: str, answer_id: str, last_event_id: str | None = None, *, request: object = None
    ) -> Any:
        """Returns the answer of a job for `EventSource`, after the event in the header `Last-Event-ID`.

        With `request`, it reads this header itself, and the result is the response of the framework.
        """
        if request is not None:
            return await self._respond(request, lambda plain: self._events(chat, answer_id, plain))
        return response_of(await impatiently(event_source.response(self._chat(chat), answer_id, last_event_id)))

    @property
    def _runs(self) -> LocalRuns:
        return self._runs_of_loops.setdefault(asyncio.get_running_loop(), LocalRuns())

    def _chat(self, name: str, **options: Any) -> Chat:
        return Chat(self._mainstem, name, replace(self._options, **options) if options else self._options)

    # Returns the run of a request, or the response to a bad one.
    async def _ask(self, name: str, argument: object, *more: Any) -> Answering | Reservation | Reply:
        if not isinstance(argument, Request):
            return await self._read_and_ask(name, argument, *more)
        prefix = escape_name(name[: name.rfind("/") + 1]) if "/" in name else ""
        claim, call = Claim(self._mainstem, prefix, self._options, "body"), None
        try:
            call = await self._read_and_ask(name, claimed_body(argument, claim, self._options), *more)
            return call
        finally:
            if isinstance(call, Answering):
                call.call.keep_claim(claim)
            else:
                claim.release()

    async def _read_and_ask(
        self,
        name: str,
        argument: object,
        model: object,
        job: object,
        format: DeclaredFormat | None,
        overlap: Overlap,
        data: object,
    ) -> Answering | Reservation | Reply:
        if (model is None) == (job is None):
            raise InvalidRequestError("answer needs either model or job. Pass one of them.")
        runs = model if isinstance(model, Runs) else None
        own_format = runs._settings.format if runs else None
        if not runs:
            check_model(model if job is None else job)
        if format and own_format not in (None, format):
            raise InvalidRequestError(f'format is "{format}", but that of Runs is "{own_format}". Omit it here.')
        format = own_format or ("text" if format is None else format)
        check_format(format)
        data = checked_data(data)
        try:
            name, argument, is_posted = await chat_and_question(name, argument, self._options)
        except InvalidRequestError as error:
            return reply_to_error(error, name)
        chat = self._chat(name, overlap=overlap, **({"lease_seconds": self._deadline_seconds} if job else {}))
        try:
            request = request_of(argument, format, chat.options, is_posted=is_posted)
            if job or runs:
                check_other_fields(request.body)
        except InvalidRequestError as error:
            return reply_to_error(error, name)
        if refusal := await refusal_of_files(chat, request):
            return refusal
        chat = chat_for(request, chat)
        if job:
            return await impatiently(reserve(chat, request, Plan(format, self._deadline_seconds, data)))
        if runs:
            return await runs._answer(chat, request, format, data)
        turn = Turn(chat, request, stored_format(format))
        run = (Run if turn.needs_log else UnloggedRun)(turn, self._runs)
        call = ModelCall(run, encoder_of(format, turn.message_id), request.body, extracts_files=bool(request.answer_id))
        call.data = data
        return Answering(call)

    async def _respond(self, request: Any, route: Callable[[Request], Coroutine[Any, Any, Reply]]) -> Any:
        framework = frameworks.framework_of(request)
        await frameworks.prepare(framework)
        plain, reply = frameworks.request_of(request), Reply(499)

        async def work() -> None:
            nonlocal reply
            reply = await route(plain)

        # Unlike Django, Starlette lets a route go on after its tab has left, so a poll would keep its read.
        may_watch = "after" in plain.query or servers.can_cancel_receive()
        is_watched = framework == "starlette" and plain.method == "GET" and may_watch
        await (until_disconnect(work(), request.receive) if is_watched else work())
        return frameworks.response_for(framework, response_of(reply))

    async def _serve(self, chat: str, request: Request) -> Reply:
        if is_folder(chat):
            id = id_in_path(request)
            try:
                chat = name_in(chat, id)
            except InvalidRequestError as error:
                return serve.for_method(reply_to_error(error, chat), request)
        return await impatiently(serve.serve(self._chat(chat), request, self._runs))

    async def _serve_list(self, prefix: str, request: Request) -> Reply:
        # Without the slash, a DELETE would reach the folder of another user.
        if not is_folder(prefix):
            raise InvalidRequestError('prefix is no folder. End it with a slash, as in "chats/".')
        return await impatiently(serve.serve_list(self._mainstem, self._options, prefix, request, self._runs))

    async def _events(self, chat: str, answer_id: str, request: Request) -> Reply:
        return await impatiently(
            event_source.response(self._chat(chat), answer_id, header(request.headers, b"last-event-id"))
        )
