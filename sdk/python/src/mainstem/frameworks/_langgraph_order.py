"""Callbacks that keep a graph in step with the store, in a run that continues.

A graph waits for its reader between two steps, so `stream` holds back its nodes by itself. A subgraph does not wait,
and a node reports the results of its tools only together. So these callbacks send values through the stream mode
"custom", where they keep their place among the other events.
"""

import asyncio
import threading
from collections import defaultdict
from collections.abc import Iterable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langgraph.config import get_stream_writer

from .. import _times
from ..errors import InvalidRequestError
from ._langgraph_nodes import TOOLS_NODE, Path


class Permit(Future[None]):
    """A node of a subgraph starts when the reader of the graph has completed this future."""


@dataclass(frozen=True)
class EarlyResult:
    """The output of a tool whose node has further calls."""

    output: object


class SubgraphGate:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._permits: set[Permit] = set()
        self._is_closed = False

    def close(self) -> None:
        """Cancels the nodes that wait. One in a thread would otherwise keep the process alive."""
        self._is_closed = True
        for permit in self._permits.copy():
            permit.cancel()

    async def wait(self) -> None:
        """Returns when the next node of a subgraph may start."""
        if asyncio.get_running_loop() is not self._loop:
            await self._check_loop()
        permit = Permit()
        self._permits.add(permit)
        permit.add_done_callback(lambda _: self._permits.discard(permit))
        if self._is_closed:
            raise asyncio.CancelledError
        get_stream_writer()(permit)
        await asyncio.wrap_future(permit)

    async def _check_loop(self) -> None:
        if self._loop.is_closed():
            raise asyncio.CancelledError
        sign = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(asyncio.sleep(0), self._loop))
        await asyncio.wait([sign], timeout=_times.BLOCKED_SECONDS)
        if not sign.done():
            raise InvalidRequestError("An async node blocks the event loop. Call its subgraph with ainvoke.")


class EarlyResults(BaseCallbackHandler):
    """The result of a node's only call is not sent, because a middleware can still change it."""

    run_inline = True

    def __init__(self) -> None:
        self._tasks: dict[UUID, str] = {}
        self._call_ids: dict[str, set[str]] = defaultdict(set)
        self._outputs: dict[str, list[object]] = defaultdict(list)

    def on_tool_start(self, *_: Any, run_id: UUID, metadata: dict[str, Any] | None = None, **fields: Any) -> None:
        if metadata and fields.get("tool_call_id") and TOOLS_NODE not in path_of(metadata)[:-1]:
            task = self._tasks[run_id] = metadata.get("langgraph_checkpoint_ns", "")
            self._call_ids[task].add(fields["tool_call_id"])
            self._send(task)

    def on_tool_end(self, output: object, *, run_id: UUID, **_: Any) -> None:
        if task := self._tasks.pop(run_id, None):
            self._outputs[task].append(output)
            self._send(task)

    def _send(self, task: str) -> None:
        for output in self._outputs.pop(task, ()) if len(self._call_ids[task]) > 1 else ():
            get_stream_writer()(EarlyResult(output))


class LateResults(BaseCallbackHandler):
    """Collects the outputs of tools, for a stop. One in a thread cannot be cancelled, so its output comes later."""

    run_inline = True

    def __init__(self) -> None:
        self._thread_id = threading.get_ident()
        self._futures: dict[UUID, Future[object]] = {}
        self._in_threads: set[UUID] = set()
        self._last: dict[str, UUID] = {}

    async def outputs_of(self, call_ids: Iterable[str]) -> dict[str, object]:
        """Returns the output of each of these calls that has started, or None if it has none in time."""
        runs = {id: self._last[id] for id in call_ids if id in self._last}
        if waits := [asyncio.wrap_future(self._futures[one]) for one in runs.values() if one in self._in_threads]:
            await asyncio.wait(waits, timeout=_times.LATE_RESULT_SECONDS)
        return {id: self._futures[one].result() if self._futures[one].done() else None for id, one in runs.items()}

    def forget(self, call_id: str) -> None:
        """A later call can have the same ID."""
        self._last.pop(call_id, None)

    def on_tool_start(self, *_: Any, run_id: UUID, metadata: dict[str, Any] | None = None, **fields: Any) -> None:
        if fields.get("tool_call_id") and TOOLS_NODE not in path_of(metadata)[:-1]:
            self._futures[run_id] = Future()
            if threading.get_ident() != self._thread_id:
                self._in_threads.add(run_id)
            self._last[fields["tool_call_id"]] = run_id

    def on_tool_end(self, output: object, *, run_id: UUID, **_: Any) -> None:
        if (future := self._futures.get(run_id)) and not future.done():
            future.set_result(output)

    def on_tool_error(self, _: BaseException, *, run_id: UUID, **__: Any) -> None:
        self.on_tool_end(None, run_id=run_id)


def path_of(metadata: dict[str, Any] | None) -> Path:
    """Returns the names of the nodes from the outer graph to the current one."""
    tasks = (metadata or {}).get("langgraph_checkpoint_ns", "").split("|")
    return tuple(task.partition(":")[0] for task in tasks)
