"""The changes that one request makes in the log: its messages with the start of its run, and the end of this run."""

import dataclasses
import enum
import secrets
import time
from collections.abc import Awaitable, Callable
from typing import Literal, TypeVar

from ... import _times
from ..._tasks import both
from ..._writer import InnerWriter
from ...errors import ConflictError
from ..format.endings import request_to_go_on
from ..format.events import Events
from ..format.fields import Json, present, type_of
from ..format.file_parts import files_of
from ..format.formats import chunks_of_events
from ..format.input.readable import readable_message
from ..format.messages import settle_earlier_tools
from ..format.prompts import prompt_of
from ..format.records import ABORT, WILL, Format
from ..format.request import ChatRequest
from ..log.log import Log
from ..log.placement import RECENT_MESSAGES, Placement, find_run, place
from ..log.tree import add_waiting, check_room_to_wait, drop_waiting, last_end, recent_nodes, take_waiting
from ..store.chat import Chat
from ..store.context import Context, opening_of
from ..store.continuation import place_unfinished
from ..store.files import Loaded, with_files
from ..store.history import add_messages, behind_approval
from ..store.run_streams import add_end
from .taken import Taken

T = TypeVar("T")


# running     the log has the run
# waiting     the user message or the approval follows another run
# late, stale, unpermitted   see `Placement`
# deleted     the chat was deleted after the request had found it
# repeated    a request with the same `answerId` was first, and the stream of the run has its answer
Entrance = Literal["running", "waiting", "late", "stale", "unpermitted", "deleted", "repeated"]


class _Step(enum.IntEnum):
    """What the log has of a request."""

    NOTHING = enum.auto()
    QUEUED = enum.auto()
    """Its user message is a `waiting` entry."""
    LOGGED = enum.auto()
    """Its run has started."""


class _ToolsRunningError(Exception):
    """The writer of a stopped run is about to add the results of its tools."""


class Turn:
    def __init__(self, chat: Chat, request: ChatRequest, format: Format) -> None:
        self.id = request.answer_id or secrets.token_hex(8)
        self.chat = chat
        self.request = request
        self.format = format
        self.overlap = chat.options.overlap if request.is_new_user_message else "replace"
        """What the request does to a running answer."""
        self.context: list[Json] | None = None
        """The messages for the model, once the log has the request."""
        self.preceded_by: Literal["stop", "request"] | None = None
        """What has created the stream before this request, whose tab has chosen the ID."""
        self.earlier_answer: list[Json] = []
        """The answer that the log has for a repeated request, if its stream had expired."""
        self.outlives_process = False
        """Nothing but its stream shows that the run has ended, also while its user message waits."""
        self.taken: Taken | None = None
        """What another process has stored of this turn."""
        self.tools_deadline: float | None = None
        """Until then, the request waits for the results of the tools of a stopped run."""
        self._window: Context | None = None
        # The log can have the start, although the try seems to have failed.
        self._has_sent_start = False
        self._step = _Step.NOTHING
        self._files: Loaded = {}
        # The log as this turn has last seen or written it.
        self._log: Log | None = None
        self._has_created_log = False
        self._idle_since: float | None = None

    @property
    def is_logged(self) -> bool:
        return self._step is _Step.LOGGED

    @property
    def is_queued(self) -> bool:
        return self._step is _Step.QUEUED

    @property
    def offset(self) -> str | None:
        return self._log.offset if self._log else None

    @property
    def running_id(self) -> str | None:
        """The last run of the log, as this turn has last seen it."""
        return self._log.run.get("id") if self._log else None

    @property
    def message_id(self) -> str:
        """The ID of the message that the run writes or continues, unless its model chooses one."""
        return (self.taken or self.request).continues or self.id

    @property
    def notes(self) -> list[Json]:
        """The own messages of a framework that the earlier attempts have stored."""
        return self.taken.notes if self.taken else []

    @property
    def has_older(self) -> bool:
        """The history has messages before those of `prompt`."""
        return bool(self._window and self._window.has_older)

    @property
    def continued(self) -> Json | None:
        """The message that the run continues, as it was before the run."""
        messages = self.context or self.request.messages
        return messages[-1] if messages and messages[-1]["role"] == "assistant" else None

    @property
    def stored_notes(self) -> dict[str, list[Json]]:
        """The own messages of a framework by the ID of their answer."""
        return self._window.own if self._window else {}

    @property
    def prompt(self) -> list[Json]:
        """The messages for the model. They have the files that `load_files` has read."""
        messages = with_files(self.stored_prompt, self._files, self.chat.files.room())
        return [readable_message(message, self.chat.options.common_files) for message in messages]

    @property
    def stored_prompt(self) -> list[Json]:
        """`prompt` with the references to its files."""
        continued = self.continued
        answer = self.taken.answer(continued) if self.taken and self.context else None
        if self.context and self._window and self._window.ends_at_limit and answer in (None, continued):
            return prompt_of(settle_earlier_tools([*self.context, request_to_go_on()]))
        if self.context and answer:
            return prompt_of([*(self.context[:-1] if continued else self.context), answer])
        return prompt_of(self.context or settle_earlier_tools(self.request.messages))

    async def load_files(self) -> None:
        if files_of(messages := self.stored_prompt):
            self._files = await self.chat.files.load(messages, self._files, are_logged=self.is_logged)

    async def load_older(self, limit: int = 50) -> None:
        """Adds this number of older user messages with their answers to `prompt`."""
        if self._window:
            await self._window.load_older(self.chat, limit)
            self.context = self._window.messages
            await self.load_files()

    def forget(self) -> None:
        """Drops all content after the end of the run and its model. A response only needs the kind of the request.

        The objects of a run refer to each other, and the garbage collector counts objects and not bytes. So it could
        leave the messages of hundreds of runs in memory.
        """
        last = [{**message, "parts": []} for message in self.request.messages[-1:]]
        self.request = dataclasses.replace(self.request, messages=last, body=dict.fromkeys(self.request.body))
        self.context, self._window, self._log, self._files = None, None, None, {}

    async def create_stream(self) -> InnerWriter | None:
        """Returns the writer of the run, or None if a stop or the same request has created its stream."""
        create = self.chat.runs.create_once if self.request.answer_id else self.chat.runs.create
        try:
            writer = await create(self.id, self.chat.options)
        except ConflictError as error:
            if error.reason != "CONFIG_MISMATCH":
                raise
            return None
        if isinstance(writer, str):
            self.preceded_by = writer
            return None
        return writer

    def take_over(self, taken: Taken) -> None:
        """Continues the turn of another process, with which the log has the run or the waiting user message."""
        self.id, self.taken = taken.id, taken
        if self.overlap != "replace":
            self._step = _Step.QUEUED

    async def enter(self, log: Log | None = None) -> Entrance:
        """Tries to enter the log. The stream of the run must exist, because readers take a missing one for lost."""
        taken = self.taken
        entrance = "running" if taken and not taken.waits else await self._enter(log)
        if taken and entrance == "running":
            await self._read_context(self._log or log or await self.chat.tail())
            # A request of AG-UI does not name the answer that it continues.
            if self.context and (continued := self.continued):
                taken.continues = continued["id"]
        return entrance

    async def _enter(self, log: Log | None) -> Entrance:
        async def edit(log: Log) -> Entrance:
            can_repeat = self.request.answer_id and not (self.is_queued or self._has_sent_start)
            if can_repeat and (earlier := await find_run(log, self.request, self.id)) is not None:
                self.earlier_answer = _chunks_of_run(earlier)
                return "repeated"
            # An earlier try has succeeded without a response.
            if log.run.get("id") == self.id:
                return "running"
            self.context = self._window = None
            return await self._add_request(log)

        while True:
            try:
                entrance = await self.change(edit, log)
                break
            except _ToolsRunningError:
                log = None
                await self.chat.wait_for_change(self.offset, (self.tools_deadline or 0) - time.monotonic())
        if entrance == "running":
            self._step = _Step.LOGGED
        elif entrance == "waiting" and self.overlap != "replace":
            self._step = _Step.QUEUED
        return entrance

    async def enter_stopped(self) -> Entrance:
        """Adds a request whose stop was first, with an empty answer. It stops no other run."""
        chat, request = self.chat, self.request

        async def edit(log: Log) -> Entrance:
            if await find_run(log, request, self.id) is not None:
                return "repeated"
            is_idle = await chat.runs.end(log)
            if request.is_new_user_message and (not is_idle or log.waiting):
                await check_room_to_wait(log, request.messages[-1], chat.options.max_context_bytes)
                await add_messages(chat, log, request.messages[-1:])
                return "running"
            placement = await self._place(log) if is_idle else "stale"
            if placement != "placed":
                return placement
            events = Events()
            events.add(ABORT)
            await self.add_start(log)
            await add_end(log, events, "stopped")
            return "running"

        return await self.change(edit)

    async def end(self, events: Events, outcome: str, *, reads_log: bool = False) -> None:
        """Adds the end, unless another run has followed.

        Without `reads_log`, it first tries the log as it has last seen it, which saves a request.
        """

        async def edit(log: Log) -> None:
            if log.run.get("id") == self.id:
                await _add_own_end(log, self.id, events, outcome)

        await self.change(edit, None if reads_log else self._log)

    async def is_stopped(self) -> bool:
        """Reports whether a run whose writer has failed was stopped, replaced or deleted."""
        info, log = await both(self.chat.mainstem.info(self.chat.runs.name_of(self.id)), self.chat.state())
        if info and ("stop" in info.labels or info.labels.get("outcome") == "stopped"):
            return True
        return self.is_logged and (not info or self._is_replaced(log))

    async def undo(self) -> None:
        """Removes what this run has created after the deletion of the chat."""
        chat = self.chat
        if self._has_created_log and (log := await chat.state()).offset and log.run.get("id") in (None, self.id):
            await log.delete()
        await chat.mainstem.delete(chat.runs.name_of(self.id))

    async def change(self, edit: Callable[[Log], Awaitable[T]], log: Log | None = None) -> T | Literal["deleted"]:
        """Like `Chat.change`, but it does not bring back a deleted chat."""
        is_new = False

        async def guarded(log: Log) -> T | Literal["deleted"]:
            nonlocal is_new
            if self._has_found_chat() and not log.offset:
                return "deleted"
            self._log, is_new = log, not log.offset
            return await edit(log)

        result = await self.chat.change(guarded, log)
        self._has_created_log |= is_new and bool(self.offset)
        return result

    async def add_start(self, log: Log) -> None:
        """Adds the start of the run, and finds the messages for its model."""
        if not self.context:
            await self._read_context(log)
        await opening_of(log)
        start: Json = {"type": "run", "id": self.id, "format": self.format, "continues": self.request.continues}
        if self.request.context and self.request.trigger == "regenerate-message" and self.format == "ai-sdk":
            start["isVersion"] = True
        entry = log.extend({**start, "window": self._window and self._window.start})
        log.state["run"] = {"id": self.id, "entry": entry}

    def _has_found_chat(self) -> bool:
        return bool(self._log and self._log.has_chat)

    def _is_replaced(self, log: Log) -> bool:
        return log.run.get("id") != self.id

    async def _add_request(self, log: Log) -> Entrance:
        if (entrance := await self._add_messages(log)) != "running":
            return entrance
        await self.add_start(log)
        self._has_sent_start = True
        return "running"

    async def _add_messages(self, log: Log) -> Entrance:
        runs = self.chat.runs
        if self.overlap != "replace" and (entrance := await self._wait(log)):
            return entrance
        while True:
            # A request that is refused must not stop the running answer. So the first pass only assumes the stop.
            roll_back, last = log.mark(), log.run
            is_idle = await runs.end(log, assumes_stop=True)
            if is_idle:
                await self._await_tools(log)
            # It stops no run, because another tab can have continued the answer first.
            if not is_idle and self.request.continues_unfinished:
                roll_back()
                return "stale"
            # The interrupts are in the last event of a run, which its tab can get before its stream does.
            if not is_idle and self.request.resume:
                roll_back()
                return "waiting"
            if self.request.is_new_user_message:
                await take_waiting(log)
            placement = await self._place(log)
            if placement != "placed":
                # An answer that waits for an approval has got its new end.
                if not self.request.continues_unfinished:
                    roll_back()
                return placement
            # The run that has asked for an approval can still be running other tools.
            if not is_idle and self.request.has_approval:
                roll_back()
                return "waiting"
            if not is_idle or last.get("unrecorded"):
                await runs.stop(last["id"])
            if is_idle:
                return "running"
            roll_back()

    async def _place(self, log: Log) -> Placement:
        if self.request.continues_unfinished:
            return await place_unfinished(self.chat, log, self.request)
        return await place(log, self.request, self.chat.options)

    # Returns None if the user message has nothing to wait for.
    async def _wait(self, log: Log) -> Entrance | None:
        message = self.request.messages[-1]
        is_idle = await self.chat.runs.end(log)
        if is_idle:
            await self._await_tools(log)
        is_free = is_idle and not any("asks" in one for one in log.waiting)
        if all(one["id"] != message["id"] for one in log.waiting):
            # The run has taken the user message as a part of its answer, or a later request has taken it along.
            if self.is_queued:
                return "late"
            if is_free:
                return None
            async for node in recent_nodes(log, RECENT_MESSAGES):
                if node.is_same(message, self.chat.options.file_urls) or message["id"] in node.steered:
                    return None
            await check_room_to_wait(log, message, self.chat.options.max_context_bytes)
            add_waiting(log, message, self.overlap)
        index = [one["id"] for one in log.waiting].index(message["id"])
        # A repetition of the user message takes the place of the first request.
        if not self.is_queued:
            waiting = log.state["waiting"] = [*log.waiting]
            waiting[index] = present({**waiting[index], "run": self.id if self.outlives_process else None})
        behind = await behind_approval(log) if is_idle else []
        if message["id"] in behind:
            log.state["waiting"] = [*log.waiting]
            log.state["waiting"][index] = present({**log.waiting[index], "run": None})
            return "late"
        earlier = sum("asks" in one and one["id"] not in behind for one in log.waiting[:index])
        self._idle_since = (self._idle_since or time.monotonic()) if is_idle else None
        if not self._idle_since or time.monotonic() - self._idle_since < earlier * _times.PRECEDENCE_SECONDS:
            return "waiting"
        await take_waiting(log, index)
        # A retention can have removed the entry of this user message.
        own = await log.find(log.waiting[0]["entry"], "waiting")
        drop_waiting(log, [message["id"]])
        log.extend({"type": "message", "message": message, "time": own.get("time")})
        await self._read_context(log)
        return "running"

    async def _await_tools(self, log: Log) -> None:
        end, _ = await last_end(log)
        if end.get("running"):
            self.tools_deadline = self.tools_deadline or time.monotonic() + _times.LATE_END_SECONDS
            if time.monotonic() < self.tools_deadline:
                raise _ToolsRunningError

    async def _read_context(self, log: Log) -> None:
        self._window = await Context.of_store(log, self.chat.options)
        self.context = self._window.messages


# A run whose stream has gone before its end is lost.
def _chunks_of_run(steps: list[Json]) -> list[Json]:
    if [step["type"] for step in steps] != ["run", "end"]:
        return [WILL]
    start, end = steps
    chunks = [*chunks_of_events(end["events"], start["format"])]
    if end["outcome"] == "finished" or any(type_of(chunk) in ("abort", "error") for chunk in chunks):
        return chunks
    return [*chunks, ABORT if end["outcome"] == "stopped" else WILL]


async def _add_own_end(log: Log, id: str, events: Events, outcome: str) -> None:
    """Adds the end of the last run from the events of its own process."""
    added: list[Json] = []
    if "entry" not in log.run:
        # A reader has taken the end from the stream, which can lack tokens that the user has got.
        end, added = await last_end(log)
        if not end or (await log.find(end["parent"], "run")).get("id") != id:
            return
        is_same = (end["outcome"], end["events"]) == (outcome, events.of_end(outcome))
        if is_same and end.get("own", []) == events.notes.list and not end.get("running"):
            return
        log.state["head"] = end["parent"]
    await add_end(log, events, outcome)
    for step in added:
        log.extend(step)
