"""The call of the model in an attempt, with the order of storage: a call before its tool, and a result before the
next step.

An attempt that has been replaced cannot store its next call, so it starts no further tool.

If a tool is to get its denial, its call is held before the denial, and `saved` is appended before the tool starts.

A hand-over cancels an async loop at its first wait after a result. If its client sends its next request before it
waits, the next attempt repeats this request. A blocking loop is released after a result even if it was about to end,
because its next value could need a call of the LLM.
"""

import asyncio
import inspect
import secrets
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from ... import _times
from ..._connection import is_outage
from ...errors import ClosedError, InvalidRequestError
from ..format.fields import Json, type_of
from ..format.formats import has_effect
from ..format.progress import CALLS, ENDS, STARTS, Calls, has_end, is_complete, is_result
from ..format.records import SAVED, outcome_of_event
from ..run.declared import encoder_of
from ..run.model_call import ModelCall
from ..store.logger import logger
from .attempt import Attempt
from .model_errors import Pace, wait_after

_LAST_EVENTS = (*ENDS, "finish-step", "message-metadata")
_TEXTS = ("text-delta", "TEXT_MESSAGE_CONTENT", "TEXT_MESSAGE_CHUNK")

# The clients that have got the warning about a loop.
_warned: weakref.WeakSet[object] = weakref.WeakSet()


class StepwiseCall(ModelCall):
    continues = True

    def __init__(self, attempt: Attempt, on_start: Callable[["StepwiseCall"], Awaitable[None]] | None = None) -> None:
        job, terms, turn = attempt.job, attempt.terms, attempt.run.turn
        encoder = encoder_of(terms.format or job["format"], turn.message_id)
        body = job.get("body", {}) if turn.taken else turn.request.body
        super().__init__(attempt.run, encoder, body, extracts_files=bool(job.get("files")))
        self.attempt = attempt
        self.number, self.data = terms.number, job.get("data")
        if turn.taken:
            self.unstarted, self.held = turn.taken.unstarted, turn.taken.held
        self._on_start = on_start
        self._has_start = any(event["type"] in STARTS for event in terms.kept)
        self._has_empty_step = bool(turn.taken and turn.taken.has_empty_step)
        self._has_events = bool(terms.kept)
        self._has_end = False
        self._pace = Pace()
        self._tools_wait = False
        self._generator: Any = None
        # The next attempt would discard the last text.
        self._has_open_step = False
        # It is None until the run begins.
        self._calls: Calls | None = None
        # The interrupted calls that have neither their error nor a result in the stream.
        self._unknown: list[str] = []

    async def when_ended(self, clean_up: Callable[[], Awaitable[object]]) -> None:
        self.attempt.clean_ups.append(clean_up)

    async def save(self) -> None:
        if self.run.is_active:
            self._has_open_step = False
            self._add(SAVED)
            await self._store()
            if not self._memory:
                self._leave_if_due()

    @property
    def is_leaving(self) -> bool:
        return self.attempt.is_leaving

    @property
    def retries_model(self) -> bool:
        return bool(self.attempt.model_retry_seconds)

    async def next_step(self, keeps_text: bool) -> None:
        if keeps_text and self._has_open_step and self._is_between_tools():
            await self.save()
        self._leave_if_due()
        await super().next_step(keeps_text)

    async def wait_for_call(self, id: str) -> None:
        self._tools_wait = True
        calls, run = self._calls, self.run
        assert calls
        if id in self._unknown:
            self._unknown.remove(id)
            calls.running[id] = None
            if not run.tools.holds:
                self._add_records(run.tools.start([id]))
        while not await run.until(lambda: id in calls.running or not run.is_active, _times.TOOL_CALL_SECONDS):
            # The call can follow an event that waits for the store.
            if run.is_held:
                continue
            remedy = "Yield each call of a tool, and let the tool wait with the same ID."
            raise InvalidRequestError(f"The model has not yielded the call {id!r}, so its tool cannot start. {remedy}")
        await self._store()
        if not run.is_active:
            raise ClosedError("This attempt has ended, so it must start no tool.")

    async def _open(self) -> None:
        if self.attempt.before_model:
            await self.attempt.before_model()
        if not self.run.is_active:
            return
        turn, kept = self.run.turn, self.attempt.terms.kept
        if turn.taken and turn.taken.has_started:
            self.interrupted = turn.taken.interrupt(turn.continued)
        self._calls = Calls(self._approved_ids())
        self._unknown = [call.id for call in self.interrupted]
        self._leave_if_due()
        await super()._open()
        # Without this message, the next attempt takes the approved tools for not started.
        if self._calls.running:
            await self.save()
        if self.run.is_active and self._on_start:
            await self._on_start(self)
        if not (self.run.is_active and is_complete(kept)):
            return
        if outcome := next(filter(None, map(outcome_of_event, kept)), None):
            self.run.end(outcome)
        else:
            self._add_all([] if has_end(kept) else [{"type": "finish"}])
            self._complete()

    async def _outlast(self, error: Exception) -> bool:
        if not self.run.is_active:
            return False
        if is_outage(error):
            self.attempt.leave(error)
            return True
        # While a tool runs, the error can be its own.
        may_retry = self.attempt.model_retry_seconds and not (self.run.tools.running or self._has_end)
        asked_seconds = wait_after(error, is_silent=self._pace.is_silent(self._loop.time())) if may_retry else None
        return asked_seconds is not None and await self.attempt.pause(asked_seconds, error)

    # An own loop waits at each `yield`. Of the frameworks, only Pydantic AI has values that a format takes directly.
    def _check_protection(self, value: object, records: list[Json]) -> None:
        is_of_framework = type(value).__module__.startswith("pydantic_ai.")
        if not is_of_framework or self._tools_wait:
            return
        client = self.run.turn.chat.mainstem
        if client not in _warned and any(is_result(one) and not one.get("providerExecuted") for one in records):
            _warned.add(client)
            logger.warning(
                "The loop of a run does not wait for the store, so a deploy or a crash can repeat a call. "
                "Run the agent with mainstem.frameworks.pydantic_ai.stream."
            )

    def _needs_store(self, records: list[Json]) -> bool:
        # A held call waits for the store only together with the start of its tool.
        unheld = (one for one in records if not (self.run.tools.holds and type_of(one) in CALLS))
        return any(map(has_effect, unheld))

    async def _store(self) -> None:
        await self.run.flush()
        # After an outage has outlasted the lease, appends succeed until the next attempt begins.
        if self.attempt.lease and self.run.is_active:
            await self.run.from_store(self.attempt.lease.confirm_lease())

    def _add_all(self, records: list[Json]) -> None:
        if self._is_due and any(type_of(record) not in _LAST_EVENTS for record in records):
            self._leave_if_due()
        for record in records:
            if type_of(record) and ("delta" in record or "inputTextDelta" in record):
                self._pace.add_token(self._loop.time())
            if self._has_start and type_of(record) in STARTS:
                continue
            if self._has_empty_step and type_of(record) == "start-step":
                self._has_empty_step = False
                continue
            super()._add_all(self._admit(record))
        # A loop that does not say when it asks for another step continues from the results of its last one.
        if not self._memory and any(is_result(one) and not one.get("providerExecuted") for one in records):
            self.attempt.notice_shutdown()
            self._is_due = self.attempt.is_leaving and self._is_between_tools()
            if not self._generator:
                self._leave_if_due()

    # A generator that ends without waiting for anything has asked for no further step.
    async def _room(self) -> None:
        await super()._room()
        if self._is_due and (generator := self._generator):
            self._loop.call_soon(lambda: self._leave_if_due() if generator.ag_frame else None)

    def _leave_if_due(self) -> None:
        self.attempt.notice_shutdown()
        if self.attempt.is_leaving and self._is_between_tools():
            self.attempt.leave()

    # Returns what the stream gets for an event of the model.
    def _admit(self, event: Json) -> list[Json]:
        assert self._calls
        kind, id = event["type"], event.get("toolCallId")
        errors = []
        if is_result(event) and any(call.id == id for call in self.interrupted):
            self._unknown = [other for other in self._unknown if other != id]
            self._on_repeated(event)
        elif kind == "tool-approval-request" and id in self._unknown:
            self._unknown.remove(id)
        elif self._unknown and kind not in STARTS and id not in self._unknown:
            errors = [self._error_of(other) for other in self._unknown]
            self._unknown = []
        self._has_end |= kind in ENDS
        self._has_open_step = kind in _TEXTS or "providerExecuted" in event or (self._has_open_step and not id)
        self._calls.add(event)
        if id:
            self.run.notify()
        return [*errors, event]

    def _on_repeated(self, result: Json) -> None:
        """An interrupted call has got a result."""
        assert self.run.turn.taken
        self.run.turn.taken.events.append(result)
        if self._argument:
            self._argument._reload()

    def _is_between_tools(self) -> bool:
        return bool(self._calls and not (self._calls.running or self._has_end))

    def _error_of(self, id: str) -> Json:
        assert self.run.turn.taken
        text = self.run.turn.taken.error_of(id)
        if self._encoder.format != "ag-ui":
            return {"type": "tool-output-error", "toolCallId": id, "errorText": text}
        ids = {"messageId": secrets.token_hex(8), "toolCallId": id}
        return {"type": "TOOL_CALL_RESULT", **ids, "content": text, "role": "tool"}

    async def _pull(self, source: Any) -> None:
        self._generator = source if inspect.isasyncgen(source) else None
        try:
            await super()._pull(source)
        except asyncio.CancelledError:
            # The event loop ends, which is no fault of the model.
            self.attempt.leave()
            raise
