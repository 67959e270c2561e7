"""Callbacks that keep a graph in step with the store, in a run that continues.

A graph waits for its reader between two steps, so `stream` holds back its nodes by itself. A subgraph does not wait,
and a node reports the results of its tools only together. So these callbacks send values through the stream mode
"custom", where they keep their place among the other events.
"""

import asyncio
from collections import defaultdict
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from langchain_core.callbacks import AsyncCallbackHandler, BaseCallbackHandler
from langgraph.config import get_stream_writer

from .. import _times
from ..errors import InvalidRequestError
from ._langgraph_nodes import TOOLS_NODE


class Permit(Future[None]):
    """A node of a subgraph starts when the reader of the graph has completed this future."""


@dataclass(frozen=True)
class EarlyResult:
    """The output of a tool whose node has further calls."""

    output: object


class SubgraphGate(AsyncCallbackHandler):
    raise_error = True

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._permits: set[Permit] = set()
        self._is_closed = False

    def close(self) -> None:
        """Cancels the nodes that wait. One in a thread would otherwise keep the process alive."""
        self._is_closed = True
        for permit in self._permits.copy():
            permit.cancel()

    async def on_chain_start(self, *_: Any, metadata: dict[str, Any] | None = None, **fields: Any) -> None:
        *parents, node = _path_of(metadata)
        if not parents or TOOLS_NODE in parents or fields.get("name") != node:
            return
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
        if metadata and fields.get("tool_call_id") and TOOLS_NODE not in _path_of(metadata)[:-1]:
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


# Returns the names of the nodes from the outer graph to the current one.
def _path_of(metadata: dict[str, Any] | None) -> list[str]:
    return [task.partition(":")[0] for task in (metadata or {}).get("langgraph_checkpoint_ns", "").split("|")]
