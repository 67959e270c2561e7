"""The tools that run at a stop. An async one is cancelled at once, and one in a thread has some time for its result.

The SDK can only cancel a whole run, which drops the results of threads. So this module looks for the task of each async
tool. If one has none, the whole run is cancelled, and the outcome of the threads is unknown.

An async tool with `failure_error_function=None` can be cancelled only together with its whole step.
"""

import asyncio
from typing import Any

from ... import _times

_TASK_OF_TOOL = "_invoke_tool_and_run_post_invoke"


class RunningTools:
    """Knows each call by the context that its hooks get."""

    def __init__(self) -> None:
        self._async: list[object] = []
        self._in_threads: list[object] = []
        self._is_stopped = False
        self._threads_ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def start(self, context: object, tool: object) -> None:
        is_sync = getattr(getattr(tool, "on_invoke_tool", None), "__agents_sync_function_tool__", False)
        (self._in_threads if is_sync else self._async).append(context)

    def end(self, context: object) -> None:
        self._async = [one for one in self._async if one is not context]
        self._in_threads = [one for one in self._in_threads if one is not context]
        if self._is_stopped and not (self._in_threads or self._threads_ended.done()):
            self._threads_ended.set_result(None)

    def is_cancelled(self, context: object) -> bool:
        return self._is_stopped and any(one is context for one in self._async)

    async def stop(self, run: asyncio.Task[None]) -> None:
        """Returns when the whole run is to be cancelled."""
        if not self._in_threads:
            return
        tasks = {id(_context_of(task)): task for task in asyncio.all_tasks()} if self._async else {}
        if all(id(context) in tasks for context in self._async):
            self._is_stopped = True
            for context in self._async:
                tasks[id(context)].cancel()
            ends = run, self._threads_ended
            await asyncio.wait(ends, timeout=_times.LATE_RESULT_SECONDS, return_when=asyncio.FIRST_COMPLETED)


def _context_of(task: asyncio.Task[Any]) -> object:
    frame = getattr(task.get_coro(), "cr_frame", None)
    return frame.f_locals.get("tool_context") if frame and frame.f_code.co_name == _TASK_OF_TOOL else None
