"""The chats for the code of an application."""

import asyncio
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any

from . import _times
from ._chats.attempts.reservation import Reservation
from ._chats.attempts.runs import Runs
from ._chats.attempts.start import checked_data
from ._chats.format.input.readable import readable_message
from ._chats.format.options import BODY_BYTES_MAX, CONTEXT_BYTES_MAX, FILE_BYTES_MAX, Options, Overlap
from ._chats.format.request import check_other_fields, message_of
from ._chats.format.views import Branch, ChatList, History
from ._chats.log import metadata, summary
from ._chats.routes import frameworks, serve, servers
from ._chats.routes.answering import Answering, refusal_of_files, stored_format
from ._chats.routes.applications import response_of, until_disconnect
from ._chats.routes.errors import reply_to_error
from ._chats.routes.naming import id_in_path, is_folder, name_in
from ._chats.routes.request import chat_and_question, request_of
from ._chats.routes.responses import Reply, Request
from ._chats.run.declared import DeclaredFormat, check_format, encoder_of
from ._chats.run.local_runs import LocalRuns
from ._chats.run.model_call import Model, ModelCall, check_model
from ._chats.run.run import Run
from ._chats.run.turn import Turn
from ._chats.store import history
from ._chats.store.chat import Chat
from ._chats.store.files import StoredFile, media_type_of
from ._chats.store.listing import Lister
from ._client import Mainstem
from ._connection import impatiently
from ._messages import listed
from .errors import InvalidRequestError


class Chats:
    """Answers user messages, serves the requests of tabs, and reads and changes histories.

    It takes a [client](python.md#connect). Create one object, and use it for all users. `mainstem.blocking.Chats`
    takes the blocking client, and has the same methods without `await`:

    ```python
    from mainstem.blocking import Chats, Mainstem

    chats = Chats(Mainstem("http://127.0.0.1:4437"))
    name = "users/ada/chats/1"
    answer = {"role": "assistant", "content": "In Norway."}
    chats.add_messages(name, ["Where is Oslo?", answer])
    print([message["parts"][0]["text"] for message in chats.history(name).messages])
    page = chats.list("users/ada/chats/")
    print([(chat.id, chat.title, chat.state) for chat in page.chats])
    ```

    ```text
    ['Where is Oslo?', 'In Norway.']
    [('1', 'Where is Oslo?', 'idle')]
    ```

    Most methods take the whole name of a chat as their first argument. The methods do not check who owns a chat. So
    always build the name from the user of the request: `path("users/{}/chats/{}", user.id, id)`.

    The model gets the earlier messages from the store, which limits
    [what a browser can add](chat-behaviour.md#what-a-browser-can-add). The JavaScript package stores chats in the same
    format, so both can share them.

    If no node is reachable, a method raises an error after five seconds, or returns a response with status 503. If
    you have set `retry_seconds` on the client, it tries for that time instead.

    Args:
        context_turns: The largest number of user messages, each with its answer, that
            [a model gets](chat-behaviour.md#what-a-model-gets) from the history. [`load_older`](#modelrunload_older)
            loads more.
        max_context_bytes: The most [bytes](limits.md#chats) of messages that a model gets from the history, and that
            one call of `load_older` adds. A page of the history has the same limit, and a larger user message gets
            status 413. A model and a page always get at least one turn.

            Each request holds these bytes [in memory](limits.md#the-memory-of-your-server). The default holds a long
            book.
        page_tools: The names of all tools that run in the browser. The server accepts a result from a browser only
            for these tools.

            With `None`, a tool counts as a tool of the browser if a finished answer could have run it, but has left
            it without a result. Name the tools if one of them needs an approval.
        silence_seconds: An answer fails if its model yields nothing for this time. The time during which a tool runs
            counts too, so raise the value if a tool can take longer. A wait for the store does not count. 0 means no
            limit.
        lease_seconds: If the server that writes an answer dies, the answer ends as `lost` after this time. With
            [`Runs`](#runs-that-continue), another server continues it instead. A blocked event loop looks like a
            dead server, so raise the value if your code can block the loop for seconds.
        ttl_seconds: Each answer has a stream with its events, from which browsers resume it. The server deletes this
            stream after this time without use. The message in the history stays.
        history_ttl_seconds: The server deletes the history of a chat after this time without a read or a write. The
            value applies to the chats that this object creates. With `None`, the package sets no TTL.
        poll_seconds: An open tab follows its chat with requests that wait for a change. This is the longest time
            that one request waits, and it can be at most 25. Lower it if your host ends requests earlier.
        max_live_reads: The most [live reads](limits.md#live-reads-of-tabs) that the open tabs of one folder of chats
            hold in this process. Further chats are checked each second. `None` means no limit while the nodes have
            room, and otherwise 32.
        max_body_bytes: The size of the largest JSON body that `answer` and `serve` read from a request. A larger one
            gets status 413 before it is parsed. A plain `useChat` sends all messages with their files in each
            request, and can need more. If your route parses the body itself, set the limit of your framework instead.
        max_file_bytes: The size of the largest [file](guides/attachments.md) that a chat accepts. For more than 10
            MiB, also raise the setting `limits.max_body_bytes` of the nodes.
        max_context_file_bytes: The total size of the files that one call of a model gets. `None` means twice
            `max_context_bytes`, and at most 32 MiB. The model gets the newest files, and a short note in place of
            each older one.
        file_urls: The prefixes of the URLs that a browser may give to a file, besides uploads and data URLs. Your
            server or the provider downloads such a file, so list only
            [your own storage](guides/attachments.md#files-with-a-url). The entry `"providerReference"` permits
            [files at the provider](chat-behaviour.md#files-that-a-browser-names).
        common_files: The model gets only the attachments that all providers read: PDFs, and PNG, JPEG, GIF and WebP
            images. A text file becomes a text, and any other file a short note. Pass `False` if your model reads
            further types, such as audio. A file that its provider rejects then fails each later turn of its chat.
    """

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
            raise InvalidRequestError("mainstem is not the client for asyncio. Use mainstem.blocking.Chats with it.")
        self._mainstem = mainstem
        self._options = Options.of(locals())
        self._runs_of_loops: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, LocalRuns]
        self._runs_of_loops = weakref.WeakKeyDictionary()
        # Unlike a WeakSet, it can be listed while another thread adds to it.
        self._all_runs: weakref.WeakKeyDictionary[Runs, None] = weakref.WeakKeyDictionary()

    async def answer(
        self,
        chat: str,
        question: object,
        model: Model | Runs,
        *,
        format: DeclaredFormat | None = None,
        overlap: Overlap = "replace",
        data: object = None,
    ) -> Any:
        """Stores a user message, starts the model, and returns a response that streams the answer.

        Call it after the checks of your route. The answer continues if the browser disconnects.

        ```python
        @app.post("/api/chat")
        async def ask(request: Request, user=Depends(current_user)):
            folder = path("users/{}/chats/", user.id)
            return await chats.answer(folder, request, model)
        ```

        `chat` is the name of the chat, or a folder that ends with a slash. The package adds the `id` in the body to
        a folder, or the `threadId` of AG-UI.

        `question` is usually the request of the hook, `useChat` or a client of AG-UI. The package then reads and
        checks its body, and the model gets it as `run.body`. If your route needs the body itself, pass it as a dict,
        a Pydantic model with `extra="allow"`, or bytes. All these forms get the
        [checks for a browser](chat-routes.md#user-message-parts). `question` can also be a text. To store any other
        message of your server, use [`add_messages`](#chatsadd_messages).

        The response has the ID of the answer in its header `Mainstem-Answer`. An invalid body, a conflict and a
        failure of the store get [a status, a reason and a text](chat-routes.md#refusals).

        Args:
            model: The [function that yields the answer](#models). Pass a [`Runs`](#runs-that-continue) object in its
                place if the answer must survive this server.

                The model is called only if the message needs an answer of its own. For example, it is not called if
                a running answer takes the message.

                ```python
                await chats.answer(name, body, lambda run: llm.stream(run.messages))
                ```
            format: [What the model yields](#formats). `None` means `"text"`, unless you pass a `Runs` object that
                has a format.
            overlap: What a [message during an answer](chat-behaviour.md#a-message-during-an-answer) does: it stops
                this answer, waits for its end, or steers it. To be steered, your model must call
                [`run.steering()`](#modelrunsteering).
            data: A JSON value of at most 16 KiB, which the model gets as `run.data`. A browser cannot set it, so use
                it for what the model must trust, such as the ID of the user.

                Put no secret into it. A token that can read the streams of the chat can read this value too.

                ```python
                await chats.answer(name, body, model, data={"user": user.id})
                ```
        """
        framework = frameworks.calling_framework()
        await frameworks.prepare(framework)
        call = await self._ask(chat, frameworks.question_of(question), model, format, overlap, data)
        if isinstance(call, Answering):
            driving = call.call.drive_alone(model._model if isinstance(model, Runs) else model)
            work = frameworks.start_model(framework, driving)
            return frameworks.response_for(framework, response_of(await call.reply(), [work, call.run.task]))
        if isinstance(call, Reservation):
            call = await impatiently(call.reply())
        return frameworks.response_for(framework, response_of(call))

    async def serve(self, chat: str, request: object) -> Any:
        """Responds to all other requests for one chat.

        With them, a browser loads the history, resumes and stops an answer, and uploads and downloads files.

        ```python
        METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"]

        @app.api_route("/api/chat/{id:path}/stream", methods=METHODS)
        async def chat(id: str, request: Request, user=Depends(current_user)):
            return await chats.serve(path("users/{}/chats/", user.id), request)
        ```

        The first argument is the name of the chat, or a folder. The package adds the parameter `id` of the route to
        a folder. This parameter must match each character that your IDs have. `{id:path}` and `<path:id>` match all
        except line breaks. For these too, use a converter with `regex = "(?s:.+)"`, as
        [the guide](guides/fastapi.md#write-the-server) does. In Flask, it also needs `part_isolating = False`.
        """
        return await self._respond(request, lambda plain: self._serve(chat, plain))

    async def serve_list(self, prefix: str, request: object) -> Any:
        """Responds to the requests that list, rename and delete the chats in a folder.

        The name of the folder must end with a slash.

        ```python
        @app.api_route("/api/chat", methods=["GET", "PATCH", "DELETE"])
        async def chat_list(request: Request, user=Depends(current_user)):
            return await chats.serve_list(path("users/{}/chats/", user.id), request)
        ```
        """
        return await self._respond(request, lambda plain: self._serve_list(prefix, plain))

    async def history(
        self, chat: str, *, before: str | None = None, limit: int = 25, branch: str | None = None
    ) -> History:
        """Returns the last messages of a chat as a `History`, oldest first.

        An answer that is still running is not among them.

        ```python
        history = await chats.history(name)
        texts = [parts.text_of(message) for message in history.messages]
        ```

        Args:
            limit: How many user messages the page has, each with its answer.
            before: Selects an older page. Pass the field `before` of the page that you have.
            branch: Reads another branch of the chat, without making it the current one.
        """
        size = self._options.max_context_bytes
        page, _ = await impatiently(history.read_page(self._chat(chat), before or branch, limit, size=size))
        # A resumed response has the earlier part of a continued answer.
        if page.answer_id and page.messages and page.messages[-1]["role"] == "assistant":
            page.messages.pop()
        return page

    async def branches(self, chat: str, *, limit: int = 25) -> list[Branch]:
        """Returns the branches other than the current one, beginning with the one that was left last.

        [An edit or a regeneration](chat-behaviour.md#edits-and-stale-tabs) starts a new branch.

        Args:
            limit: The largest number of branches to return.
        """
        return await impatiently(self._chat(chat).read(lambda log: history.list_branches(log, limit)))

    async def open_branch(self, chat: str, id: str) -> None:
        """Makes another branch the current one. It takes an ID from `branches` or from `history.versions`.

        ```python
        await chats.open_branch(name, branches[0].id)
        ```
        """
        one = self._chat(chat)
        await impatiently(one.change(lambda log: history.open_branch(one, log, id)))

    async def add_messages(self, chat: str, messages: Iterable[object]) -> None:
        """Adds messages to the end of a chat, and starts no model.

        It creates the chat if necessary, so you can import chats with it. A string becomes a user message. If an
        answer is running, the messages wait for its end.

        A message is skipped if one of the last messages of the chat has the same `id`. So if your messages have IDs,
        you can safely repeat a call that has failed.

        ```python
        await chats.add_messages(name, [{"role": "system", "content": "Answer in French."}])
        ```
        """
        one, checked = self._chat(chat), [message_of(message) for message in listed(messages)]
        await impatiently(one.files.check(checked))
        await impatiently(one.change(lambda log: history.add_messages(one, log, checked)))

    async def delete_messages(self, chat: str, ids: Iterable[str]) -> None:
        """Hides the messages with these IDs in all branches. Their bytes stay in the store until the chat is deleted.

        ```python
        await chats.delete_messages(name, [message["id"]])
        ```
        """
        checked = [str(id) for id in listed(ids)]
        await impatiently(self._chat(chat).change(lambda log: history.delete_messages(log, checked)))

    async def add_file(self, chat: str, data: bytes, media_type: str, *, filename: str | None = None) -> dict[str, Any]:
        """[Stores a file](guides/attachments.md) in a chat, and returns a part that refers to it.

        Put this part into a message, because a file without a message expires.

        [The guide](guides/attachments.md#use-files-on-the-server) has an example with `read_file` and `inline_files`.

        Args:
            filename: The name that the part shows to the user.
        """
        if not (isinstance(data, bytes) and isinstance(media_type, str)):
            raise InvalidRequestError('The file is invalid. Pass bytes, and a media type such as "image/png".')
        url = await impatiently(self._chat(chat).files.add(data, media_type))
        name = {"filename": filename} if filename else {}
        return {"type": "file", "mediaType": media_type_of(media_type), **name, "url": url}

    async def read_file(self, chat: str, url: str) -> StoredFile | None:
        """Returns the file to which the `url` of a part refers, or `None` if the chat does not have it."""
        return await impatiently(self._chat(chat).files.read(url))

    async def inline_files(self, chat: str, messages: Sequence[object]) -> list[dict[str, Any]]:
        """Returns messages with their files as data URLs, as a model gets them.

        The messages of `history` contain only references to their files. The limit `max_context_file_bytes` applies,
        and the result omits [what no model gets](chat-routes.md#user-message-parts). Call it before you
        convert a history yourself.
        """
        inlined = await impatiently(self._chat(chat).files.inline([*map(message_of, listed(messages))]))
        return [readable_message(message, self._options.common_files) for message in inlined]

    async def rename(self, chat: str, title: str) -> None:
        """Sets the title of a chat, which can have up to 256 bytes.

        Until then, the title is the beginning of the first user message.

        ```python
        await chats.rename(name, "Trip to Oslo")
        ```
        """
        await impatiently(self._chat(chat).change(lambda log: summary.rename(log, title)))

    async def set_metadata(self, chat: str, values: Mapping[str, object], *, message_id: str | None = None) -> None:
        """Merges your own values into the metadata of a chat.

        The value `None` removes a key. As JSON, the metadata of a chat can have 256 bytes.

        ```python
        await chats.set_metadata(name, {"pinned": True})
        ```

        Args:
            message_id: Changes the metadata of this message instead, which can have 1,024 bytes.

                ```python
                await chats.set_metadata(name, {"vote": "up"}, message_id=message["id"])
                ```
        """
        await impatiently(self._chat(chat).change(lambda log: metadata.set_metadata(log, values, message_id)))

    async def stop(self, chat: str, answer_id: str | None = None) -> bool:
        """Stops the running answer of a chat, on whichever server it runs.

        It returns whether there was an answer to stop.

        Args:
            answer_id: Stops only the answer with this ID, also if it is still queued. Pass it so that a late call
                cannot stop a newer answer.
        """
        one = self._chat(chat)
        was_open = await impatiently(self._runs.stop(one, answer_id, _times.LOCAL_RUN_SECONDS))
        if was_open:
            # The stream of the answer expires, and its end must not depend on a reader.
            await impatiently(one.save_end())
        return was_open

    async def delete(self, chat: str, *, erase: bool = False, block_seconds: int | None = None) -> None:
        """Stops the running answer, and deletes the chat with all its streams.

        Args:
            erase: With `True`, the cluster also [removes the bytes](python.md#erase) of the chat from forks, from
                all disks and from the tier.
            block_seconds: Refuses user messages for this chat for this time. Without it, a message that arrives just
                after the deletion creates the chat again.
        """
        await impatiently(self._runs.delete(self._chat(chat), erase=erase, block_seconds=block_seconds))

    async def list(self, prefix: str, *, before: str | None = None, limit: int = 50) -> ChatList:
        """Returns the chats in a folder as a `ChatList`.

        The method reads the names of all streams in the folder, so give each user a folder of their own.

        ```python
        page = await chats.list(path("users/{}/chats/", user.id))
        ```

        Args:
            limit: How many chats the page has.
            before: Selects the next page. Pass the field `before` of the page that you have. This field is `None` on
                the last page.
        """
        return await impatiently(Lister(self._mainstem, self._options, prefix, before, limit).page())

    async def follow(
        self, prefix: str, *, before: str | None = None, limit: int = 50
    ) -> AsyncGenerator[ChatList, None]:
        """Yields the result of [`list`](#chatslist) at once, and again after each change. It never ends by itself.

        ```python
        async for page in chats.follow(folder):
            print([chat.title for chat in page.chats if chat.state == "running"])
        ```

        Args:
            before, limit: As in [`list`](#chatslist).
        """
        async with aclosing(Lister(self._mainstem, self._options, prefix, before, limit).pages()) as pages:
            async for page in pages:
                yield page

    @property
    def _runs(self) -> LocalRuns:
        return self._runs_of_loops.setdefault(asyncio.get_running_loop(), LocalRuns())

    def _chat(self, name: str, **options: Any) -> Chat:
        return Chat(self._mainstem, name, replace(self._options, **options) if options else self._options)

    # Returns the run of a request, or the response to a bad one.
    async def _ask(
        self,
        name: str,
        argument: object,
        model: object,
        format: DeclaredFormat | None,
        overlap: Overlap,
        data: object,
    ) -> Answering | Reservation | Reply:
        runs = model if isinstance(model, Runs) else None
        own_format = runs._settings.format if runs else None
        if not runs:
            check_model(model)
        if format and own_format not in (None, format):
            raise InvalidRequestError(f'format is "{format}", but that of Runs is "{own_format}". Omit it here.')
        format = own_format or ("text" if format is None else format)
        check_format(format)
        data = checked_data(data)
        try:
            name, argument = await chat_and_question(name, argument, self._options)
        except InvalidRequestError as error:
            return reply_to_error(error, name)
        chat = self._chat(name, overlap=overlap)
        try:
            request = request_of(argument, format, chat.options)
            if runs:
                check_other_fields(request.body)
        except InvalidRequestError as error:
            return reply_to_error(error, name)
        if refusal := await refusal_of_files(chat, request):
            return refusal
        if runs:
            return await runs._answer(chat, request, format, data)
        turn = Turn(chat, request, stored_format(format))
        run = Run(turn, self._runs)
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
        # After a deploy, the first request can be that of a tab whose answer needs a server.
        for reference in self._all_runs.keyrefs():
            if runs := reference():
                runs._start_itself()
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
