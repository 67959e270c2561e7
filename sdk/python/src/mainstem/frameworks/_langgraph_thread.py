"""A checkpointer that keeps the thread of one answer in the folder of its chat.

It is LangGraph's `InMemorySaver` with a journal. Each call that changes the thread becomes a record, and another
server repeats these calls. A failure of the journal never fails an answer.

The journal is also deleted after a stop or a failure, and when a user message takes the place of a decision. Any other
one expires after 30 days, or with the chat.
"""

import asyncio
import inspect
import math
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.runnables import RunnableConfig
from langgraph.channels import UntrackedValue
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.pregel import Pregel

from .. import ModelRun
from .._chats.format.fields import Json
from .._chats.store.journal import Journal
from ._attempts import is_of_answer
from ._langgraph_nodes import nodes_of
from ._langgraph_values import Values

_VERSION = 1
# The journal counts towards the quota of the chat. So it may grow only with the answer, and by this size.
_STATE_BYTES_MAX = 1024 * 1024


@dataclass(frozen=True)
class _Encoded:
    value: Any


@dataclass(frozen=True)
class _Plain:
    value: Any


class _Serializer:
    """The memory of the checkpointer has the JSON values of the journal, and each other value as it is.

    The rest of a checkpoint is only copied. To encode it could add records while the journal is being read.
    """

    def __init__(self, thread: "Thread") -> None:
        self._thread = thread

    def dumps_typed(self, value: Any) -> tuple[str, Any]:
        if isinstance(value, _Encoded | _Plain):
            return "encoded" if isinstance(value, _Encoded) else "plain", value.value
        return "copied", deepcopy(value)

    def loads_typed(self, data: tuple[str, Any]) -> Any:
        kind, value = data
        if kind == "encoded":
            return self._thread.values.decode(value)
        return deepcopy(value) if kind == "copied" else value


class _Unserialized:
    def dumps_typed(self, value: Any) -> tuple[str, Any]:
        return "plain", value

    def loads_typed(self, data: tuple[str, Any]) -> Any:
        return data[1]


def temporary_saver() -> InMemorySaver:
    """Returns a checkpointer for one attempt of a graph that has none. The state of such a graph can be any object."""
    return InMemorySaver(serde=_Unserialized())


class Thread(InMemorySaver):
    def __init__(self, graph: Pregel, run: ModelRun, id: str, history: list[BaseMessage], *, is_limited: bool) -> None:
        """`history` has the messages before the answer."""
        super().__init__(serde=_Serializer(self))
        self.counters: Json = {}
        """The last numbers of this run in the fields that no checkpoint has."""
        self._id = f"{run.name}/{id}"
        self._run = run
        self._history = history
        self._bytes_max = _STATE_BYTES_MAX if is_limited else math.inf
        # The application can look into its own checkpointer, and so can a server of version 0.3.0.
        self._own: InMemorySaver | None = graph.checkpointer
        self._nodes = sorted("/".join(path) for path in nodes_of(graph))
        self._untracked = {key for key, channel in graph.channels.items() if isinstance(channel, UntrackedValue)}
        self._journal = Journal(run._call.run.turn.chat, id, is_patient=run.continues)
        self.values = Values(history, self._add)
        # Another run needs the thread only after an interrupt.
        self._is_shared = run.continues
        self._loop = asyncio.get_running_loop()
        # A graph that a blocking node calls writes from another thread.
        self._lock = threading.RLock()
        self._copied: set[str] = set()
        self._is_storable = True
        self._failure: object = None

    @staticmethod
    def fits(graph: Pregel, run: ModelRun) -> bool:
        """Reports whether a graph needs this checkpointer. Any other than an `InMemorySaver` counts as shared."""
        is_needed = isinstance(graph.checkpointer, InMemorySaver) or (graph.checkpointer is None and run.continues)
        return is_needed and "allowed_msgpack_modules" in inspect.signature(JsonPlusSerializer).parameters

    async def open(self, *, exists: bool) -> bool:
        """Reads the journal. Returns False, and removes it, if the graph's own checkpointer is further."""
        run = self._run
        first = {"type": "attempt", "version": _VERSION, "run": run.answer_id, "number": run.attempt}
        records = await run._call.run.from_store(self._journal.take_over(first, self._may_follow)) if exists else []
        if records:
            self._is_shared = True
            self._restore(records)
        else:
            self._add(first)
        config: Any = {"configurable": {"thread_id": self._id, "checkpoint_ns": ""}}
        latest = await self._own.aget_tuple(config) if self._own and exists else None
        if latest and not super().get_tuple(latest.config):
            await self.remove()
            return False
        self._add({"type": "nodes", "nodes": self._nodes})
        return True

    async def flush(self, *, shares: bool = False) -> None:
        """Returns when another server would find all that the graph has done."""
        self._is_shared |= shares
        if self._is_shared:
            if not self._is_storable:
                self._journal.give_up(self._failure)
            # The graph calls `aput_writes` in a task of its own.
            await asyncio.sleep(0)
            await self._run._call.run.from_store(self._journal.flush())

    def count(self, update: Json) -> None:
        """Keeps the numbers in the untracked fields, with which LangChain limits the calls of a model or a tool."""
        writes = [one for value in update.values() for one in (value if isinstance(value, list) else [value])]
        fields = (field for one in writes if isinstance(one, dict) for field in one.items())
        if counters := {key: value for key, value in fields if key in self._untracked and _is_counter(value)}:
            self._add({"type": "counters", "run": self._run.answer_id, "counters": counters})

    def remove_soon(self) -> None:
        self._journal.remove()

    async def remove(self) -> None:
        self._journal.remove()
        await self._journal.flush()

    def _encode(self, value: Any) -> _Encoded | _Plain:
        try:
            with self._lock:
                return _Encoded(self.values.encode(value)) if self._is_storable else _Plain(value)
        except Exception as error:  # The classes of the application can raise anything.
            self._give_up(error)
            return _Plain(value)

    def put(self, config: RunnableConfig, checkpoint: Any, metadata: Any, new_versions: Any) -> RunnableConfig:
        place = config["configurable"]
        if self._own:
            # After another server, it lacks the values of the earlier checkpoints.
            is_first = place["checkpoint_ns"] not in self._copied
            self._copied.add(place["checkpoint_ns"])
            self._own.put(config, checkpoint, metadata, checkpoint["channel_versions"] if is_first else new_versions)
        with self._lock:
            all_values = checkpoint["channel_values"]
            values = {key: self._encode(all_values[key]) for key in new_versions if key in all_values}
            rest = self._encode([{**checkpoint, "channel_values": {}}, metadata, new_versions])
            if self._is_storable:
                encoded = {key: one.value for key, one in values.items()}
                self._add({"type": "checkpoint", **_place_of(config), "values": encoded, "rest": rest.value})
            return super().put(config, {**checkpoint, "channel_values": all_values | values}, metadata, new_versions)

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        if self._own:
            self._own.put_writes(config, writes, task_id, task_path)
        with self._lock:
            writes = [(channel, self._encode(value)) for channel, value in writes]
            if self._is_storable:
                encoded = [[channel, one.value] for channel, one in writes]
                self._add({"type": "writes", **_place_of(config), "task": [task_id, task_path], "writes": encoded})
            super().put_writes(config, writes, task_id, task_path)

    def delete_thread(self, thread_id: str) -> None:
        if self._own:
            self._own.delete_thread(thread_id)
        self._clear()
        self._add({"type": "clear"})

    def with_allowlist(self, _: object) -> "Thread":
        """`Values` has a list of its own."""
        return self

    def _add(self, record: Json) -> None:
        if self._is_storable and not self._journal.add(record, self._bytes_max + self.values.answer_bytes):
            self._give_up("The state is too large. Give the graph a checkpointer that all servers share.")
        if self._is_shared:
            self._soon(self._journal.send)

    # A run that never needs its journal logs no warning.
    def _give_up(self, cause: object) -> None:
        self._failure, self._is_storable = cause, False
        if self._is_shared:
            self._soon(partial(self._journal.give_up, cause))

    # A thread of a node can outlast the loop.
    def _soon(self, function: Callable[[], None]) -> None:
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(function)

    def _clear(self) -> None:
        super().delete_thread(self._id)
        self.values, self.counters = Values(self._history, self._add), {}

    # An attempt that has been replaced must not exclude its successor.
    def _may_follow(self, records: list[Json]) -> bool:
        own = (one for one in records if one["type"] == "attempt" and one["run"] == self._run.answer_id)
        return all(one["number"] <= self._run.attempt for one in own)

    def _restore(self, records: list[Json]) -> None:
        begin = max((i + 1 for i, record in enumerate(records) if record["type"] == "clear"), default=0)
        try:
            is_usable = all(map(self._repeat, records[begin:])) and not self.values.lacks_question
        except Exception:  # A deploy can have removed a class.
            is_usable = False
        if not is_usable:
            self._clear()
            self._add({"type": "clear"})

    # Returns False if this graph cannot continue the thread.
    def _repeat(self, record: Json) -> bool:
        place = {"thread_id": self._id, "checkpoint_ns": record.get("namespace"), "checkpoint_id": record.get("after")}
        match record["type"]:
            case "attempt":
                return bool(record["version"] == _VERSION)
            case "nodes":
                # The graph would end without an error at a node that it lacks.
                return {*record["nodes"]} <= {*self._nodes}
            case "message" | "class" | "value":
                self.values.restore(record)
            case "counters" if record["run"] == self._run.answer_id:
                self.counters |= record["counters"]
            case "checkpoint":
                checkpoint, metadata, versions = self.values.decode(record["rest"])
                values = {key: _Encoded(value) for key, value in record["values"].items()}
                super().put({"configurable": place}, {**checkpoint, "channel_values": values}, metadata, versions)
            case "writes":
                writes = [(channel, _Encoded(value)) for channel, value in record["writes"]]
                super().put_writes({"configurable": place}, writes, *record["task"])
        return True


def remove_superseded(run: ModelRun) -> None:
    """Deletes the thread of the previous answer, if a user message has taken the place of a decision."""
    answers = [one for one in run.messages if one["role"] == "assistant" and not is_of_answer(run, one)]
    if run._call.decisions or not answers:
        return
    calls: list[Any] = [part for part in answers[-1]["parts"] if "approval" in part]
    details = [call["approval"].get("descriptor") for call in calls[-1:] if isinstance(call["approval"], dict)]
    for one in details:
        if isinstance(one, dict) and isinstance(id := one.get("thread"), str):
            Journal(run._call.run.turn.chat, id, is_patient=False).remove(exists=True)


def _is_counter(value: object) -> bool:
    return all(type(one) is int for one in (value.values() if isinstance(value, dict) else [value]))


def _place_of(config: RunnableConfig) -> Json:
    place = config["configurable"]
    return {"namespace": place.get("checkpoint_ns", ""), "after": place.get("checkpoint_id")}
