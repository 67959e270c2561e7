"""Stores and loads the own messages of a framework for one attempt. ../format/own_messages.py has the rules."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any

from ..._messages import decode, encode
from ..._tasks import both
from ...errors import MainstemError
from ...errors import PermissionError as DeniedError
from ..format.fields import Json, type_of
from ..format.own_messages import Digests, Section, digests_of, record_of, sections_of
from ..format.records import Format
from ..format.results import OPEN_STATES, tools_of
from ..format.seams import join_seams, split_seams, with_open_seam
from ..store.files import file_of
from ..store.hidden_notes import add_hidden, add_hidden_file, read_hidden
from ..store.journal import remedy_for
from ..store.logger import logger
from .run import Run

# Larger messages are a file of the chat, so that no reader of the history has to load them.
_INLINE_BYTES_MAX = 32 * 1024
_CONCURRENT_READS = 16


@dataclass(frozen=True)
class Step:
    """A piece of the history: a user message, one response of a framework, or parts that have no own messages."""

    message: Json
    """The browser's form of this piece alone. Its calls have their results, errors and approvals."""
    own: list[Any] | None = None
    """What the framework has kept for the response. If it is None, convert `message`."""
    results: dict[str, list[Any]] = field(default_factory=dict)
    """With `own`, what the framework has kept for each result. Convert the other results from `message`."""
    is_of_run: bool = False
    """An earlier attempt of this run has made the step, so it counts towards the limits of the loop."""
    continues: bool = False
    """The previous step was cut at the token limit. A model should get both as one message."""


CanTake = Callable[[Step], bool]
HasSecret = Callable[[Any], bool]
Messages = list[Any] | Callable[[], list[Any]]


class Memory:
    def __init__(
        self, run: Run, framework: str, has_secret: HasSecret, format: Format, interrupted_ids: Sequence[str]
    ) -> None:
        turn = self._turn = run.turn
        self._from_store = run.from_store
        self._framework, self._has_secret = framework, has_secret
        calls = [call for message in turn.stored_prompt[-1:] for call in tools_of(message)]
        open_ids = [call["toolCallId"] for call in calls if call.get("state") in OPEN_STATES]
        self.is_exact = True
        """The run has got each value of the adapter, unchanged and at once."""
        self._digests = Digests(format, [*open_ids, *interrupted_ids])
        self._index = 0
        # A note without parts joins the one before it, so it must not follow parts that have none.
        self._follows_note = True
        self._expected: list[object] = []
        self._held: list[Json] | None = None

    def expect(self, value: object) -> None:
        self.is_exact &= not self._expected
        self._expected = [value]

    def take(self, value: object, events: list[Json], *, can_hold: bool) -> list[Json]:
        """Takes a value of the model with its events, and returns the events that go to the run now."""
        if self._expected and self._expected[0] is value:
            self._expected = []
            for event in filter(type_of, events):
                self._digests.add(event)
        if self._held is None or not can_hold:
            return [*self.release(), *events]
        self._held += events
        return []

    def hold(self) -> None:
        self._held = self._held or []

    def release(self) -> list[Json]:
        held, self._held = self._held, None
        return held or []

    async def history(self, messages: list[Json], can_take: CanTake | None) -> list[Step]:
        """Divides messages of `Turn.prompt` into steps."""
        turn, notes = self._turn, {**self._turn.stored_notes}
        notes[turn.message_id] = [*notes.get(turn.message_id, ()), *turn.notes]
        # The steps of the earlier attempts can all be hidden.
        if turn.notes and all(_answer_of(one, notes) != turn.message_id for one in messages):
            messages = [*messages, {"id": turn.message_id, "role": "assistant", "parts": []}]
        sections: list[Section] = []
        answers = [message for message in messages if message["role"] == "assistant"]
        divided: dict[int, list[Section]] = {}
        for answer_id, group in groupby(answers, lambda piece: _answer_of(piece, notes)):
            pieces, is_current = [*group], answer_id == turn.message_id
            own = [note for note in notes.get(answer_id, ()) if note.get("framework") == self._framework]
            # Each response has its own note, which says what the framework has kept of it.
            cuts = [note["cut"] for note in notes.get(answer_id, ()) if "cut" in note]
            split = [split_seams(piece, cuts) for piece in pieces]
            old = [turn.continued and split_seams(turn.continued, cuts)] if is_current else split
            found = sections_of(split, own, sum(len(digests_of(one)) for one in old))
            for section in (section for one in found for section in one):
                section.is_new &= is_current
            divided.update(zip(map(id, pieces), found, strict=True))
        for message in messages:
            sections += divided.get(id(message)) or [Section(message, False)]
        used = {id(note) for section in sections for note in _notes_in(section)}
        self._index = max((i + 1 for i, note in enumerate(turn.notes) if id(note) in used), default=0)
        steps = await self._steps_of(sections, can_take)
        current = [step for step in steps if _answer_of(step.message, notes) == turn.message_id]
        self._follows_note = not current or current[-1].own is not None
        # An attempt can have ended between a denial and the framework's message for it.
        for step in current[-1:]:
            for call in tools_of(step.message):
                is_denied = isinstance(call.get("approval"), dict) and call["approval"].get("approved") is False
                if is_denied and call.get("state") not in OPEN_STATES and call["toolCallId"] not in step.results:
                    self._digests.add_result(call)
        return steps

    async def record(self, messages: Messages, call_id: str | None) -> Json | None:
        """Returns the message with a note for the stream of the run, unless later turns must convert these parts."""
        digests = self._digests.take() if call_id is None else self._digests.take_result(call_id)
        is_hidden = call_id is None and digests == []
        record = None
        if digests is not None and self.is_exact and not self._expected and (self._follows_note or not is_hidden):
            record = await self._record_of({"parts" if call_id is None else "result": digests}, messages)
        if call_id is None:
            self._follows_note = bool(record)
        return record

    async def _record_of(self, fields: Json, messages: Messages) -> Json | None:
        chat = self._turn.chat
        # The messages can have any object of the application, and the answer does not need them.
        try:
            # The note of a response has its ID and the edits of the history, on which later notes depend.
            content = await self._store(messages() if callable(messages) else messages, is_spare="result" in fields)
        except Exception as error:
            logger.warning("Later turns of %s get a step only as the browser has it. %s", chat.name, remedy_for(error))
            return None
        self._index += 1
        return record_of({"framework": self._framework, **fields, **content, "index": self._index - 1})

    # Returns the fields of a note that have the messages, or lead to them.
    async def _store(self, messages: list[Any], *, is_spare: bool) -> Json:
        chat, data = self._turn.chat, encode(messages)
        is_large = len(data) > _INLINE_BYTES_MAX
        if any(map(self._has_secret, messages)):
            hiding = add_hidden_file(chat, data, is_spare=is_spare) if is_large else add_hidden(chat, messages)
            return {"messages": None, **await self._from_store(hiding, is_optional=True)}
        if not is_large:
            return {"messages": decode(data)}
        adding = chat.files.add(data, "application/json", is_spare=is_spare)
        return {"file": await self._from_store(adding, is_optional=True), "size": len(data)}

    async def _steps_of(self, sections: list[Section], can_take: CanTake | None) -> list[Step]:
        notes = [note for section in reversed(sections) for note in _notes_in(section)]
        files, hidden = await both(self._files_of(notes), self._hidden_of([one for one in notes if "at" in one]))

        # A framework can change its messages, so each step gets a copy.
        def messages_of(note: Json) -> Any:
            if key := file_of(note):
                data = files.get(key)
            else:
                data = hidden.get(note["hidden"]) if "hidden" in note else encode(note.get("messages"))
            return decode(data) if data else None

        steps = []
        for section in sections:
            plain = Step(section.message, is_of_run=section.is_new, continues=section.continues)
            own = [*map(messages_of, section.notes)]
            if own and None not in own:
                results = {id: one for id, note in section.results.items() if (one := messages_of(note)) is not None}
                step = replace(plain, own=[one for some in own for one in some], results=results)
                if self._passes(step, can_take):
                    steps.append(step)
                    continue
            steps += [plain] if section.message["parts"] else []
        return steps

    # The first notes are the newest ones. They have precedence, as for the files of messages.
    async def _files_of(self, notes: list[Json]) -> dict[str, bytes | None]:
        files, slots = self._turn.chat.files, asyncio.Semaphore(_CONCURRENT_READS)
        room, wanted = files.room().bytes, set()
        for note in notes:
            if (key := file_of(note)) and (room := room - note["size"]) >= 0:
                wanted.add(key)

        async def read(key: str) -> bytes | None:
            async with slots:
                try:
                    return await self._from_store(files.data_of(key))
                except DeniedError as error:
                    logger.warning(
                        "The model of %s gets a step as the browser has it. %s", self._turn.chat.name, remedy_for(error)
                    )
                    return None

        return dict(zip(wanted, await asyncio.gather(*map(read, wanted)), strict=True))

    async def _hidden_of(self, notes: list[Json]) -> dict[str, bytes]:
        chat = self._turn.chat
        try:
            return await self._from_store(read_hidden(chat, notes), is_optional=True) if notes else {}
        except MainstemError as error:
            logger.warning("The model of %s gets some steps as the browser has them. %s", chat.name, remedy_for(error))
            return {}

    # Another version of the framework can have written the messages.
    def _passes(self, step: Step, can_take: CanTake | None) -> bool:
        try:
            return not can_take or can_take(step)
        except Exception as error:
            logger.warning("The model of %s gets a step as the browser has it. %s", self._turn.chat.name, error)
            return False


def join_steps(steps: list[Step], is_as_shown: Callable[[Step], bool]) -> list[Step]:
    """Joins each cut step with its continuation, in the browser's form.

    That form can have text that a guardrail has removed. So a step with own messages must pass `is_as_shown`.
    """
    joined: list[Step] = []
    for step in steps:
        if step.continues and all(one.own is None or is_as_shown(one) for one in (joined[-1], step)):
            parts = [*with_open_seam(joined[-1].message)["parts"], *step.message["parts"]]
            joined[-1] = Step(join_seams({**step.message, "parts": parts}), is_of_run=step.is_of_run)
        else:
            joined.append(step)
    return joined


def _notes_in(section: Section) -> list[Json]:
    return [*section.notes, *section.results.values()]


# Steering divides an answer into pieces. All but the last one have its ID with a suffix.
def _answer_of(piece: Json, notes: dict[str, list[Json]]) -> str:
    id: str = piece["id"]
    whole = id.rpartition("-")[0]
    return whole if id not in notes and whole in notes else id
