"""The chats for the code of an application."""

from collections.abc import AsyncGenerator, AsyncIterable, Iterable
from contextlib import aclosing
from dataclasses import replace

from . import _jobs
from ._chats import history, summary
from ._chats.chat import Chat, Options
from ._chats.history import Branch, History
from ._chats.listing import ChatList, Lister
from ._chats.placement import ChatRequest, message_of
from ._client import Mainstem
from ._connection import impatiently
from ._jobs import AnswerResponse, JobOutcome
from ._messages import listed
from .errors import InvalidRequestError, MainstemError


class Chats:
    """Reads and changes the chats of the middleware and of the JavaScript package, and lets jobs write answers.

    `chat` is always the whole name of a chat, such as `path("users/{}/chats/{}", user, id)`.

    Args:
        deadline_seconds: The answer of a job ends as incomplete when no attempt has been alive for this time. It must
            cover the wait in the queue and the pause before a retry.
        ttl_seconds: For how long the stream of such an answer remains after its last read or write.
        history_ttl_seconds: The same for a history that this object creates. Default: no limit.
    """

    def __init__(
        self,
        mainstem: Mainstem,
        *,
        deadline_seconds: int = 60,
        ttl_seconds: int = 86_400,
        history_ttl_seconds: int | None = None,
    ) -> None:
        if not isinstance(mainstem, Mainstem):
            raise InvalidRequestError("mainstem is not the client for asyncio. Use mainstem.blocking.Chats with it.")
        if type(deadline_seconds) is not int or not 1 <= deadline_seconds <= 86_400:
            raise InvalidRequestError(f"deadline_seconds is {deadline_seconds!r}. Pass an int from 1 to 86400.")
        if type(ttl_seconds) is not int or ttl_seconds < deadline_seconds:
            raise InvalidRequestError(f"ttl_seconds is {ttl_seconds!r}. Pass an int of at least deadline_seconds.")
        self._mainstem = mainstem
        self._options = Options(ttl_seconds, deadline_seconds, True, history_ttl_seconds)

    async def history(
        self, chat: str, *, before: str | None = None, limit: int = 25, branch: str | None = None
    ) -> History:
        """Returns the last `limit` questions with their answers, or those before an earlier page or of a branch."""
        page, _ = await impatiently(history.read_page(self._chat(chat), before or branch, limit))
        # A resumed response has the earlier part of a continued answer.
        if page.answer_id and page.messages and page.messages[-1]["role"] == "assistant":
            page.messages.pop()
        return page

    async def branches(self, chat: str, *, limit: int = 25) -> list[Branch]:
        """Returns the other branches, the one that was left last first."""
        return await impatiently(self._chat(chat).read(lambda log: history.list_branches(log, limit)))

    async def open_branch(self, chat: str, id: str) -> None:
        """Makes another branch the current one."""
        one = self._chat(chat)
        await impatiently(one.change(lambda log: history.open_branch(one, log, id)))

    async def add_messages(self, chat: str, messages: Iterable[object]) -> None:
        """Adds messages to the end of a chat, or imports a chat. It starts no model, and skips known IDs."""
        one, checked = self._chat(chat), [message_of(message) for message in listed(messages)]
        await impatiently(one.change(lambda log: history.add_messages(one, log, checked)))

    async def delete_messages(self, chat: str, ids: Iterable[str]) -> None:
        """Hides messages in all branches. Their bytes stay until the chat is deleted."""
        checked = [str(id) for id in listed(ids)]
        await impatiently(self._chat(chat).change(lambda log: history.delete_messages(log, checked)))

    async def rename(self, chat: str, title: str) -> None:
        """Replaces the title, which is at first the beginning of the first question."""
        await impatiently(self._chat(chat).change(lambda log: summary.rename(log, title)))

    async def stop(self, chat: str, answer_id: str | None = None) -> bool:
        """Stops the current answer or the one with this ID, wherever it runs or waits. Returns whether it was open."""
        one = self._chat(chat)
        was_open = await impatiently(one.stop(answer_id))
        if was_open:
            # The stream of the answer expires, and its end must not depend on a reader.
            await impatiently(one.save_end())
        return was_open

    async def delete(self, chat: str, *, erase: bool = False, block_seconds: int | None = None) -> None:
        """Stops the current answer, and deletes all streams of the chat.

        `block_seconds` refuses questions for this chat for a time, so that none that is on its way brings it back.
        """
        await impatiently(self._chat(chat).delete(erase=erase, block_seconds=block_seconds))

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

    async def reserve(self, chat: str, question: object = None) -> str:
        """Begins an answer for a job, and returns its ID. Clients can read and stop it at once.

        It stops the earlier answer of the chat. With a question, which is a text or a message, the history gets both.
        """
        request = ChatRequest([] if question is None else [message_of(question)])
        return await impatiently(_jobs.reserve(self._chat(chat, has_history=question is not None), request))

    async def write(
        self, chat: str, answer_id: str, source: AsyncIterable[object], *, is_last: bool = False
    ) -> JobOutcome:
        """Replaces all earlier attempts with the values of a source. The source does not begin if the answer has ended.

        The result is "replaced" if another attempt has taken over or has completed the answer, and "expired" after the
        deadline or a failed last attempt. An exception of the source is raised again. The answer then waits for the
        next attempt, unless `is_last` is true.
        """
        job = _jobs.Job(self._chat(chat), answer_id, is_last)
        attempt = await job.begin()
        try:
            if attempt:
                async with attempt:
                    await attempt.flush()
                    if await attempt.pipe(source) == "complete":
                        return "complete"
        except MainstemError as error:
            if not job.is_over(error):
                raise
        finally:
            await impatiently(job.record_end())
        return await job.outcome()

    async def response(self, chat: str, answer_id: str, last_event_id: str | None = None) -> AnswerResponse:
        """Returns an answer as server-sent events, after the event in the header `Last-Event-ID`."""
        return await impatiently(_jobs.response(self._chat(chat), answer_id, last_event_id))

    def _chat(self, name: str, *, has_history: bool = True) -> Chat:
        return Chat(self._mainstem, name, self._options if has_history else replace(self._options, history=False))
