"""What the middleware adds to a turn, because its route can still refuse a request: a preview and an announcement.

A preview makes the change in memory and discards it. It costs no request, because the entry uses the same log.

Announcements also order slow routes, without a clock. A run that enters the log removes all runs that were announced
before it. Such a run finds its ID missing, and ends as stopped.

The field `next` of the state has the `id` of the last announced run, the IDs of up to 15 `earlier` ones, and in `after`
the last run of the log. Another last run makes the field invalid. Workers of version 0.2.0 read it too.

The last refusal deletes a log that has nothing else. A request of either package that has read such a log creates it
again.
"""

from .._chats.format.fields import Json, present
from .._chats.format.prompts import prompt_of
from .._chats.format.records import Format
from .._chats.format.request import ChatRequest
from .._chats.log.log import Log, expecting_format
from .._chats.log.pending import pending_runs
from .._chats.log.placement import find_run, place
from .._chats.log.tree import take_waiting
from .._chats.run.turn import Entrance, Turn
from .._chats.store.chat import Chat
from .._tasks import both

# Each append repeats the IDs of the pending runs.
_PENDING_MAX = 16


class OvertakenError(Exception):
    """A request that was announced later, or not at all, has entered the log first."""


class RouteTurn(Turn):
    def __init__(self, chat: Chat, request: ChatRequest, format: Format, *, is_parallel: bool) -> None:
        super().__init__(chat, request, format)
        self.is_parallel = is_parallel
        """The run stops no other one, and a later one only takes its place in the log. It has no history."""
        self.follows_run = False
        """A preview has found a run that the request has to wait for, so its tab lacks the end of that answer."""
        # A tab of useChat that has loaded an answer from a database would show it a second time.
        self._replays = not (is_parallel and format == "ai-sdk")
        # The log of a preview, for the first try to enter it.
        self._previewed: Log | None = None
        self._previewed_context: list[Json] | None = None
        self._is_announced = False
        self._replaces_released = False

    @property
    def can_preview(self) -> bool:
        """A route can get its messages before the log has the request.

        An approval must be used up before its tool can run, and a request that waits needs the whole earlier answer.
        Of two tabs that continue an answer, only one may start a model.
        """
        return self.overlap != "wait" and not (self.request.has_approval or self.request.continues_unfinished)

    @property
    def stored_prompt(self) -> list[Json]:
        # A route can read them while its run enters the log.
        if self._previewed_context and not self.is_logged:
            return prompt_of(self._previewed_context)
        return super().stored_prompt

    async def read(self) -> Log:
        """Returns the log for `announce` or `enter`, and looks for an answer of version 0.1.0 at the same time."""
        if log := self._previewed:
            self._previewed = None
            return log
        log, released = await both(self.chat.tail(), self.chat.mainstem.info(self.chat.name))
        self._replaces_released = bool(released)
        return log

    async def preview(self) -> Entrance:
        """Returns what `enter` would return now, and finds the messages for the model. It changes nothing."""
        chat, request = self.chat, self.request
        if request.answer_id:
            log, stream = await both(self.read(), chat.mainstem.info(chat.runs.name_of(self.id)))
        else:
            log, stream = await self.read(), None
        roll_back = log.mark()
        with expecting_format(chat.log_name):
            # After an early stop, the log still takes the user message, so the route has to check it.
            is_taken = stream and ("request" in stream.labels or not stream.closed)
            if is_taken or (request.answer_id and await find_run(log, request, self.id) is not None):
                return "repeated"
            is_free = await chat.runs.end(log, assumes_stop=True) and not any("asks" in one for one in log.waiting)
            self.follows_run = self.overlap != "replace" and not is_free
            if request.is_new_user_message:
                await take_waiting(log)
            placement = await place(log, request, chat.options)
            if placement != "placed":
                return placement
            await (self._relate_browser(log) if chat.options.trusts_browser else self._read_context(log))
        roll_back()
        self._previewed, self._previewed_context = log, self.context
        return "waiting" if self.follows_run else "running"

    async def announce(self, log: Log) -> Log | None:
        """Makes the run pending, so that readers and stops find it. Returns the log for `enter`."""

        async def edit(log: Log) -> None:
            if self.id not in (ids := pending_runs(log)):
                _set_pending(log, [*ids, self.id])

        is_deleted = await self.change(edit, log)
        self._is_announced = True
        return None if is_deleted else self._log

    async def withdraw(self) -> None:
        async def edit(log: Log) -> None:
            if self.id in (ids := pending_runs(log)):
                _set_pending(log, [id for id in ids if id != self.id])

        await self.change(edit)
        # A visitor whom the application refuses must not fill the store, however long the route has needed.
        if (log := self._log) and log.offset and log.is_blank:
            await log.delete()

    async def add_start(self, log: Log) -> None:
        if self.follows_run and not self.context:
            await self._read_context(log)
        # This run overtakes only those that were announced before it.
        ids = pending_runs(log)
        later = ids[ids.index(self.id) + 1 :] if self.id in ids else []
        await super().add_start(log)
        if not self._replays:
            log.state["run"]["replays"] = False
        if self._replaces_released:
            await self.chat.mainstem.delete(self.chat.name)
            log.state["released"] = True
        _set_pending(log, [id for id in later if await self.chat.runs.is_open(id)])

    # The refusal of another request does not delete a log that has this pending run.
    def _has_found_chat(self) -> bool:
        return self._is_announced or super()._has_found_chat()

    def _is_replaced(self, log: Log) -> bool:
        return not self.is_parallel and super()._is_replaced(log)

    async def _add_request(self, log: Log) -> Entrance:
        is_overtaken = self._is_announced and self.overlap == "replace" and self.id not in pending_runs(log)
        if self.is_parallel:
            # Another server can keep a history, whose run must remain in the log until its end.
            if not is_overtaken and await self.chat.runs.end(log):
                await self.add_start(log)
            return "running"
        if is_overtaken:
            raise OvertakenError
        ids = pending_runs(log)
        entrance = await super()._add_request(log)
        # A reload and a stop must find the running answer.
        if entrance == "waiting" and self.id in ids:
            _set_pending(log, [id for id in pending_runs(log) if id != self.id])
        return entrance


def _set_pending(log: Log, ids: list[str]) -> None:
    # Version 0.2.0 fails without the field `at`, and ignores a number that no entry has.
    fields = {"after": log.run.get("id"), "earlier": ids[-_PENDING_MAX:-1] or None, "at": -1}
    log.state["next"] = present({"id": ids[-1], **fields}) if ids else None
