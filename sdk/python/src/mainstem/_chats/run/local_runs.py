"""The runs of this process, and the stop that reaches them without the store."""

import asyncio
from collections.abc import Awaitable
from contextlib import suppress

from ..store.chat import Chat
from .run import Run, State


class LocalRuns:
    """The runs of one process that the store has not yet got whole. Stops and deletions reach them directly."""

    def __init__(self) -> None:
        # By the name of their chat. The oldest is the first.
        self._runs: dict[str, list[Run]] = {}

    def of(self, chat: Chat) -> list[Run]:
        return self._runs.get(chat.name, [])

    def before(self, run: Run) -> list[Run]:
        """Returns the earlier runs of the same chat."""
        runs = self.of(run.turn.chat)
        return runs[: runs.index(run)]

    def add(self, run: Run) -> None:
        self._runs.setdefault(run.turn.chat.name, []).append(run)
        run.task.add_done_callback(lambda _: self._remove(run))

    async def stop(self, chat: Chat, id: str | None, seconds: float) -> bool:
        """Like `Chat.stop`. If it has stopped a run of this process, it waits at most `seconds` for the store."""
        meant = [run for run in self.of(chat) if (run.turn.id == id if id else run.state is not State.WAITING)]
        stopped = [run for run in meant if run.stop()]
        if not stopped:
            return await chat.stop(id)

        # A stopped run closes its own stream, with its last events. Another process can have replaced it a moment ago.
        work: list[Awaitable[object]] = [asyncio.wait([run.task for run in stopped])]
        if not id:
            work.append(chat.stop(spared=[run.turn.id for run in stopped]))
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(asyncio.gather(*work, return_exceptions=True), seconds)
        return True

    async def delete(self, chat: Chat, *, erase: bool = False, block_seconds: int | None = None) -> None:
        runs = [(run, run.turn.is_logged) for run in self.of(chat)]
        await chat.delete(erase=erase, block_seconds=block_seconds)
        # A run outside of the log would bring the chat back, and one in the log would send its next events. A run that
        # has entered the log meanwhile can belong to a new chat.
        for run, was_logged in runs:
            if was_logged or not run.turn.is_logged:
                run.refuse("deleted")

    async def settle(self, chat: Chat, seconds: float) -> None:
        """Waits at most this time until the log has the last run of this process."""
        for run in self.of(chat)[-1:]:
            await run.settle(seconds)

    def _remove(self, run: Run) -> None:
        name = run.turn.chat.name
        self._runs[name].remove(run)
        if not self._runs[name]:
            del self._runs[name]
