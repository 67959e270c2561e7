"""A callback for the start of each node in a run that continues: a tool may start, or the run may be handed over.

A graph waits for its reader between two steps, but a subgraph does not. So its nodes send a `Permit` through the stream
mode "custom", where it keeps its place among the other events.
"""

import asyncio
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from langchain_core.callbacks import AsyncCallbackHandler
from langgraph.config import get_stream_writer
from langgraph.constants import START
from langgraph.errors import GraphRecursionError
from langgraph.pregel import Pregel

from .. import ModelRun, _times
from ..errors import ClosedError, InvalidRequestError
from ._attempts import calls_of_answer
from ._langgraph_answer import Answer, node_of
from ._langgraph_nodes import TOOLS_NODE, Path, call_ids_of, nodes_of, path_of, tool_nodes_of
from ._langgraph_thread import Thread
from ._loop import Loop

# The nodes of LangChain's middleware between a response and its tools.
_HOOK = ".after_model"


class Permit(Future[None]):
    """A node of a subgraph starts when the reader of the graph has completed this future."""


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


class Steps(AsyncCallbackHandler):
    """A node runs again from its beginning. So a run leaves before a node that has called a model earlier, and within
    another node only when this one calls its model."""

    raise_error = True

    def __init__(
        self, run: ModelRun, loop: Loop, answer: Answer, graph: Pregel, last_step: int | None, thread: Thread | None
    ) -> None:
        self._run = run
        self._loop = loop
        self._answer = answer
        self._last_step = last_step
        self._thread = thread
        self._tool_nodes = {*tool_nodes_of(graph)}
        self._graphs = {path[:end] for path in nodes_of(graph) for end in range(1, len(path))}
        self._gate = SubgraphGate()
        self._event_loop = asyncio.get_running_loop()
        self._callers = {node_of(call) for call in calls_of_answer(run).values()}
        # The namespace of each node that is running, except for those that wait here.
        self._running: dict[UUID, str] = {}

    def close(self) -> None:
        self._gate.close()

    async def on_chain_start(self, _: Any, input: Any, *, run_id: UUID, metadata: Any = None, **fields: Any) -> None:
        *parents, node = path = path_of(metadata)
        if TOOLS_NODE in parents or fields.get("name") != node:
            return
        if parents:
            await self._gate.wait()
        elif self._last_step is not None and metadata["langgraph_step"] > self._last_step:
            raise GraphRecursionError("The attempts of this answer have reached the recursion limit. Raise it.")
        if self._answer.has_held_denial and self._can_run_tools(path):
            await self._run._call.for_model(self._keep_denials())
        if self._answer.open:
            await self._run._call.for_model(self._start_tools(self._call_ids_of(path, input)))
        elif path in self._callers:
            await self._leave_if_due(metadata)
        self._running[run_id] = metadata["langgraph_checkpoint_ns"]

    async def on_chain_end(self, _: Any, *, run_id: UUID, **__: Any) -> None:
        self._running.pop(run_id, None)

    async def on_chain_error(self, _: BaseException, *, run_id: UUID, **__: Any) -> None:
        self._running.pop(run_id, None)

    async def on_chat_model_start(self, *_: Any, metadata: Any = None, **__: Any) -> None:
        path = path_of(metadata)
        if path not in self._callers and TOOLS_NODE not in path:
            self._callers.add(path)
            await self._leave_if_due(metadata)

    def _can_run_tools(self, path: Path) -> bool:
        return not (path in self._graphs or path[-1].endswith(_HOOK) or path[-1] == START)

    # A tool can also act on its denial, so it must get that only once.
    async def _keep_denials(self) -> None:
        await self._run._call.save()
        if not self._run._call.run.is_active:
            raise asyncio.CancelledError
        self._answer.has_held_denial = False

    # Returns the calls whose tools a node can run.
    def _call_ids_of(self, path: Path, input: Any) -> list[str]:
        if not self._can_run_tools(path):
            return []
        own = call_ids_of(input) if path in self._tool_nodes else None
        return [id for id in [*self._answer.open] if own is None or id in own]

    async def _start_tools(self, ids: list[str]) -> None:
        flushes = [self._thread.flush()] if self._thread and ids else []
        with _silently():
            await asyncio.gather(*map(self._loop.start_tool, ids), *flushes)

    # A blocking call of a model can block the event loop, so it must not wait for this loop.
    async def _leave_if_due(self, metadata: Any) -> None:
        if not self._loop.is_leaving or asyncio.get_running_loop() is not self._event_loop:
            return
        if self._thread:
            await self._thread.flush()
        own = metadata.get("langgraph_checkpoint_ns", "")
        if not self._answer.open and all(own.startswith(other) for other in [*self._running.values()]):
            # The next attempt takes the last text from the thread. Without one, it needs a prompt that ends before.
            with _silently():
                await self._loop.next_step(keeps_text=False)


# LangChain would log the end of an attempt as the failure of a callback.
@contextmanager
def _silently() -> Iterator[None]:
    try:
        yield
    except ClosedError:
        raise asyncio.CancelledError from None
