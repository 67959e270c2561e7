"""`Chats.write`: the queue of the application has started an attempt."""

import asyncio
from collections.abc import AsyncIterable, Iterable
from contextlib import suppress
from typing import Any, Literal

from ..._connection import impatiently
from ...errors import InvalidRequestError, MainstemError
from ...parts import decisions_of
from ..attempts.attempt import Attempt, Terms
from ..attempts.steps import StepwiseCall
from ..attempts.stored_run import RETRY_LABEL, StoredRun, is_superfluous, record_end
from ..format.records import COMPLETE, FAILURE, WILL
from ..log.log import last_page
from ..run.model_call import Given, Model
from ..store.chat import Chat
from ..store.run_streams import stated_outcome

# "replaced" is no outcome of the answer: another attempt has taken it over or finished it, or it has steered another.
AttemptOutcome = Literal["finished", "stopped", "failed", "lost", "replaced"]
# The results of `write` for a source, with the words of version 0.2.0.
JobOutcome = Literal["complete", "stopped", "replaced", "expired"]
_RELEASED_WORDS: dict[AttemptOutcome, JobOutcome] = {
    "finished": "complete",
    "stopped": "stopped",
    "failed": "expired",
    "lost": "expired",
    "replaced": "replaced",
}


class Job:
    """One delivery of a task."""

    def __init__(self, chat: Chat, id: str, source: Any, *, is_last: bool, continues: bool) -> None:
        self._has_model = callable(source) and not isinstance(source, AsyncIterable | Iterable)
        if continues and not self._has_model:
            raise InvalidRequestError("continues needs a model that gets the finished steps. Pass def model(run).")
        self.model: Model = source if self._has_model else Given(source)
        self._chat = chat
        self._name = chat.runs.name_of(id)
        self._is_last = is_last
        self._continues = continues
        self._stored = StoredRun(chat, id)
        self._attempt: Attempt | None = None

    async def begin(self) -> StepwiseCall | None:
        """Replaces the earlier attempts. Returns None if the answer has ended."""
        stored, info = self._stored, await self._chat.mainstem.info(self._name)
        while info and not info.closed and await stored.read():
            terms = self._terms()
            # A result that the last attempt stores meanwhile must not be lost.
            is_exact = self._continues or (self._has_model and "waits" in stored.job)
            try:
                has_begun = await stored.append_attempt(terms.number, "retry", terms.kept, is_exact=is_exact)
            except MainstemError as error:
                if is_superfluous(error):
                    return None
                raise
            if has_begun:
                self._attempt = Attempt.of_store(stored, terms)
                self._attempt.on_wait = None if self._is_last else _give_way_to_retry
                return StepwiseCall(self._attempt)
        return None

    async def end(self) -> None:
        """Waits until the store has all of this attempt."""
        if attempt := self._attempt:
            attempt.leave()
            await asyncio.wait([attempt.run.task])
        if writer := self._stored.writer:
            writer.end_heartbeats()
            if self._has_model and attempt and not (attempt.run.outcome or attempt.run.refusal or writer.error):
                with suppress(MainstemError):
                    await impatiently(self._chat.mainstem.set_labels(self._name, {RETRY_LABEL: "due"}))
        await impatiently(self.record_end())

    async def record_end(self) -> None:
        """Adds an answer that has ended to the history. After a failure, the next reader does so."""
        if self._stored.job.get("history", True):
            await record_end(self._chat, self._stored.id)

    async def result(self) -> AttemptOutcome | JobOutcome:
        """Raises a failure of the store after which the answer needs another attempt."""
        outcome = await self._outcome()
        return outcome if self._has_model else _RELEASED_WORDS[outcome]

    async def _outcome(self) -> AttemptOutcome:
        error = self._stored.writer.error if self._stored.writer else None
        if error and not is_superfluous(error):
            raise error
        if getattr(error, "reason", None) == "PRODUCER_FENCED":
            return "replaced"
        if self._attempt and not error:
            run = self._attempt.run
            if run.refusal == "late":
                return "replaced"
            if run.outcome:
                return run.outcome
            raise self._attempt.error
        info = await self._chat.mainstem.info(self._name)
        if info and (stated := stated_outcome(info)):
            words: dict[str, AttemptOutcome] = {"finished": "replaced", "stopped": "stopped", "failed": "failed"}
            return words.get(stated, "lost")
        page = await last_page(self._chat.mainstem, self._name, 1)
        last = page.messages[-1] if page and page.messages else None
        return (
            "replaced" if last == COMPLETE else "lost" if last == WILL else "failed" if last == FAILURE else "stopped"
        )

    def _terms(self) -> Terms:
        job, progress = self._stored.job, self._stored.progress
        if not job:
            raise InvalidRequestError(f"{self._name} is no answer of a job. Pass the result of reserve.")
        if self._continues and not (job["history"] and "format" in job):
            raise InvalidRequestError("continues needs a user message and a format. Pass both to reserve.")
        kept = progress.finished_steps() if self._continues else []
        if self._has_model and not self._continues:
            decisions = decisions_of(job["waits"]["request"].get("messages") or [] if "waits" in job else [])
            kept = progress.earlier_results([decision.call.id for decision in decisions if decision.is_approved])
        return Terms(progress.number + 1, kept, self._continues, self._is_last, self._has_model)


# A job that waits for a retry must not keep its worker, because the retry can need it. A failed attempt leaves
# the label `retry` on its stream until the next one, and a waiting job that sees it fails its own attempt.
async def _give_way_to_retry(attempt: Attempt) -> None:
    chat, id = attempt.run.turn.chat, attempt.run.turn.running_id
    info = await chat.mainstem.info(chat.runs.name_of(id)) if id else None
    if info and not info.closed and RETRY_LABEL in info.labels:
        attempt.leave("The user message waits for the retry of an earlier answer, which needs a worker.")
