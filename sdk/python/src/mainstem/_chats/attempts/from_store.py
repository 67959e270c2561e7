"""An attempt that has found its run in the store: each one of a job, and the later ones of `Runs`."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any

from ... import parts
from ..._messages import encode
from ..._writer import InnerWriter
from ..format.declared import DeclaredFormat, Encoder, encoder_of
from ..format.fields import Json
from ..format.messages import build
from ..format.progress import has_end, interrupted_ids, is_complete
from ..format.prompts import prompt_of
from ..format.records import COMPLETE, Format, outcome_of_event
from ..format.refusals import Refusal
from ..format.request import ChatRequest
from ..format.results import approved_of, name_of, tools_of, with_results
from ..log.log import Log
from ..routes.answering import stored_format
from ..run.turn import Entrance
from ..store.chat import Chat
from .attempt import ContinuingRun, ContinuingTurn
from .steps import StepwiseCall
from .takeover import RETRY_LABEL, StoredRun


@dataclass(frozen=True)
class Terms:
    """What the caller has decided for an attempt."""

    number: int
    kept: list[Json]
    """The events that follow its first message."""
    continues: bool
    is_last: bool
    """An exception of the model fails the run."""
    has_model: bool = True
    format: DeclaredFormat | None = None
    """What the model yields, if it is not the model of the first request."""
    lease: InnerWriter | None = None
    on_start: Callable[["Attempt"], Awaitable[None]] | None = None


class Attempt(StepwiseCall):
    """After an exception of the model, the stream remains open, unless no attempt follows."""

    def __init__(self, stored: StoredRun, terms: Terms) -> None:
        job, self._turn = stored.job, _AttemptTurn(stored, terms)
        format, id = terms.format or job.get("format"), self._turn.message_id
        encoder = encoder_of(format, id) if format else _Values(id)
        super().__init__(encoder, job.get("body", {}), extracts_files=bool(job.get("files")))
        self.number, self.data, self.continues = terms.number, job.get("data"), terms.continues
        self.run = _AttemptRun(self._turn, self.ended.set, is_last=terms.is_last)
        self._terms = terms
        self._has_started = stored.progress.has_started
        self.unstarted = set(stored.held_in(terms.kept))
        self.held = set(stored.progress.held)
        self._init_steps(terms.kept)
        self.run.steering.taken.update(event["id"] for event in terms.kept if event["type"] == "steering-message")
        # The run takes over the writer, also if no model is ever called.
        self.run.begin()

    @property
    def awaits_retry(self) -> bool:
        """The attempt has ended without its answer."""
        return not (self.run.outcome or self.run.refusal)

    async def _open(self) -> None:
        kept = self._terms.kept
        if self.run.is_active and self.continues and self._has_started:
            self.interrupted = self._turn.interrupt(self._error_text)
        await super()._open()
        if self.run.is_active and self._terms.on_start:
            await self._terms.on_start(self)
        if not (self.run.is_active and is_complete(kept)):
            return
        if outcome := next(filter(None, map(outcome_of_event, kept)), None):
            self.run.end(outcome)
        else:
            self._add_all([] if has_end(kept) else [{"type": "finish"}])
            self._complete()

    def _on_repeated(self, result: Json) -> None:
        self._turn.events.append(result)
        if self._argument:
            self._argument._reload()

    def _complete(self) -> None:
        if self.run.turn.format != "ai-sdk":
            self.run.add(COMPLETE)
        self.run.end("finished")

    def _abandon(self) -> None:
        self.run.end("failed") if self._terms.is_last else self.run.leave()


class _AttemptRun(ContinuingRun):
    def __init__(self, turn: ContinuingTurn, on_stop: Callable[[], object], *, is_last: bool) -> None:
        super().__init__(turn, on_stop)
        self._is_last = is_last

    # Another attempt can follow a failure of the store.
    def refuse(self, refusal: Refusal) -> None:
        self.leave() if refusal == "unavailable" else super().refuse(refusal)

    def _patience(self) -> float | None:
        return None

    # A job that waits for a retry must not keep its worker, because the retry can need it.
    async def _wait_for_turn(self) -> bool:
        if not self._is_last and await self._waits_for_retry():
            self._fail("The user message waits for the retry of an earlier answer, which needs a worker.")
            self.leave()
        return await super()._wait_for_turn()

    async def _waits_for_retry(self) -> bool:
        chat, id = self.turn.chat, self.turn.running_id
        info = await chat.mainstem.info(chat.runs.name_of(id)) if id else None
        return bool(info and not info.closed and RETRY_LABEL in info.labels)


class _AttemptTurn(ContinuingTurn):
    """Continues the turn of the first request, which the log has as a run or as a waiting request."""

    def __init__(self, stored: StoredRun, terms: Terms) -> None:
        chat, job = stored.chat, stored.job
        context = chat.options.context if terms.lease else "page"
        waits, options = job.get("waits"), replace(chat.options, history=job["history"], context=context)
        request = ChatRequest()
        if waits:
            request = ChatRequest.of_stored(waits["request"])
            options = replace(options, overlap=waits["overlap"], context=waits["context"])
        if not terms.has_model:
            options = replace(options, silence_seconds=0)
        format: Format = stored_format(job["format"]) if "format" in job else "sse"
        super().__init__(Chat(chat.mainstem, chat.name, options), request, format)
        self.trusts_browser = options.trusts_browser if waits else chat.options.trusts_browser
        self.events = [*terms.kept]
        """The answer so far."""
        self.notes = stored.notes.list if terms.kept else []
        self.lease = terms.lease
        # The error of each interrupted call.
        self._interrupted: dict[str, str] = {}
        started = (event.get("messageId") for event in terms.kept if event["type"] == "start")
        self._continues: str | None = job.get("continues") or next(started, None)
        self._writer, self._waits, self._reads_context = stored.writer, bool(waits), terms.has_model and options.history
        self.take_over(stored.id)

    @property
    def message_id(self) -> str:
        return self._continues or self.id

    @property
    def stored_prompt(self) -> list[Json]:
        answer = self._answer() if self.events or self._interrupted else None
        if not (answer and self.context):
            return super().stored_prompt
        return prompt_of([*(self.context[:-1] if self._continued else self.context), answer])

    def interrupt(self, error_of: Callable[[str], str]) -> list[parts.InterruptedCall]:
        """Returns the calls without a result, and gives them an error in the messages for the model."""
        decisions = parts.decisions_of([self._continued] if self._continued else [])
        ids = interrupted_ids(self.events, [one.call.id for one in decisions if one.is_approved])
        calls = {call["toolCallId"]: call for call in tools_of(self._answer())}
        self._interrupted = {id: error_of(id) for id in ids if id in calls}
        return [
            parts.InterruptedCall(id, name_of(call), call.get("input"), is_approved=approved_of(call) is True)
            for id, call in ((id, calls[id]) for id in self._interrupted)
        ]

    async def create_stream(self) -> InnerWriter | None:
        return self._writer

    async def read(self) -> Log:
        is_needed = self._waits or self._reads_context
        return await self.chat.tail() if is_needed else Log(self.chat.mainstem, self.chat.log_name, None)

    async def enter(self, log: Log | None = None) -> Entrance:
        entrance = await super().enter(log) if self._waits else "running"
        if entrance == "running" and self._reads_context:
            await self._read_context(self._log or log or await self.chat.tail())
            # A request of AG-UI does not name the answer that it continues.
            self._continues = self._continued["id"] if self._continued else self._continues
        return entrance

    @property
    def _continued(self) -> Json | None:
        return self.context[-1] if self.context and self.context[-1]["role"] == "assistant" else None

    # Returns None if the answer has nothing that a model could continue.
    def _answer(self) -> Json | None:
        steps: list[Json] = [{"type": "message", "message": self._continued}] if self._continued else []
        steps += [{"type": "run", "format": self.format}, {"type": "end", "events": self.events, "outcome": "finished"}]
        answer = build(self.message_id, steps)[0]
        if not answer or all(part["type"] == "step-start" for part in answer["parts"]):
            return None
        errors = []
        for call in tools_of(answer):
            if text := self._interrupted.get(call["toolCallId"]):
                error = {"toolCallId": call["toolCallId"], "state": "output-error", "errorText": text}
                errors.append({**error, "approval": {}} if "approval" in call else error)
        return with_results(answer, errors)


class _Values(Encoder):
    """Without a declared format, each JSON value becomes a server-sent event."""

    format: Format = "sse"

    def begin(self) -> list[Json]:
        return []

    def encode(self, value: object) -> list[Any]:
        return [f"data: {encode(value).decode()}\n\n"]
