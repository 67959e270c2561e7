"""Keeps the fields of a graph's state for later turns. A browser must not see them.

A chat has one journal for this. After each step that has changed a field, a record has all fields and the ID of the
answer. A run begins with the record of the last answer in its messages, so edits and branches need no rule of their
own. `Values` stores each value once.

A stopped or failed answer leaves the state of its last finished step. A later tool can have its result in the chat, but
its `Command` is lost. So is that of a tool that shares its task with an approval that the user ignores. The journal
lives as long as the files of the chat, and a fork of the log alone has no state.
"""

from contextlib import suppress
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.channels import EphemeralValue, UntrackedValue
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.pregel import Pregel

from .. import ModelRun
from .._chats.format.fields import Json
from .._chats.store.journal import Journal
from .._chats.store.logger import logger
from ._langgraph_values import UnstorableError, Values

# The checkpoint with the fields of the previous answer has this step. The input of a new thread has the next one.
STEP_OF_FIELDS = -2
_TRIES_MAX = 3


class State:
    def __init__(self, graph: Pregel, run: ModelRun, *, keeps_fields: bool) -> None:
        self._run = run
        keys = {*graph.stream_channels_list} - {"messages"} if keeps_fields else set()
        self.keys = {key for key in keys if not isinstance(graph.channels[key], EphemeralValue | UntrackedValue)}
        self._journal: Journal | None = None
        # The last record for each answer.
        self._records: dict[str, Json] = {}

    async def restore(self, saver: Any, config: RunnableConfig) -> None:
        """Gives a new thread a first checkpoint, which has the fields of the previous answer."""
        # An empty state would take the place of the stored one.
        if failure := (await self._open()).failure:
            raise failure
        ids = (message["id"] for message in reversed(self._run.messages) if message["role"] == "assistant")
        record = next((self._records[id] for id in ids if id in self._records), {})
        if fields := self._each(record.get("fields", {}), self._values.decode):
            versions = dict.fromkeys(fields, saver.get_next_version(None, None))
            checkpoint = {**empty_checkpoint(), "channel_values": fields, "channel_versions": versions}
            place = {"configurable": {"thread_id": config["configurable"]["thread_id"], "checkpoint_ns": ""}}
            await saver.aput(place, checkpoint, {"source": "input", "step": STEP_OF_FIELDS, "parents": {}}, versions)

    # A stopped run can have appended in between. The next try then reads its records.
    async def follow(self, state: Json) -> None:
        run, id = self._run._call.run, self._run.message_id
        for _ in range(_TRIES_MAX if self.keys and run.is_active else 0):
            journal = await self._open()
            record = {"type": "fields", "id": id, "fields": self._each(state, self._values.encode)}
            if self._records.get(id) != record:
                journal.add(record)
                await run.from_store(journal.flush())
            if not journal.is_given_up:
                self._records[id] = record
                return
            if journal.failure or not run.is_active:
                return

    async def _open(self) -> Journal:
        run = self._run._call.run
        if self._journal and not self._journal.is_given_up:
            return self._journal
        journal = self._journal = Journal(run.turn.chat, None, is_patient=True)
        self._values, self._records = Values((), journal.add), {}
        for record in await run.from_store(journal.take_over({"type": "run"}, lambda _: True)):
            if record["type"] == "fields":
                self._records[record["id"]] = record
            elif record["type"] in ("message", "class", "value"):
                # A deploy can have removed a class. LangGraph then returns the plain data of its objects.
                with suppress(UnstorableError):
                    self._values.restore(record)
        return journal

    def _each(self, fields: Json, convert: Any) -> Json:
        converted = {}
        for key in sorted(self.keys & fields.keys()):
            try:
                converted[key] = convert(fields[key])
            except Exception as error:  # The classes of the application can raise anything.
                logger.warning("The graph of %s loses its field %s. %s", self._run.name, key, error)
        return converted
