"""A run whose model does not wait for the log. If the store is away, the model starts, and the log catches up.

Frozen. Version 0.2.0 is the last release without the hook, whose requests never take this way. `Resumable` calls it,
and so does `Chats.answer` with context="page" for a plain `useChat`.
"""

import asyncio

from .... import _times
from ...format.events import Events
from ...format.records import Outcome
from ...log.log import Log
from ...log.placement import RECENT_MESSAGES, place
from ...log.tree import last_nodes, move_head
from ...store.run_streams import add_end
from ..run import Run, State
from ..turn import Turn, add_own_end


class UnloggedRun(Run):
    """It tries to enter the log until its model ends. After a late refusal, it ends as stopped."""

    # The runs of one process keep their order without the store.
    def begin(self) -> None:
        # The log refuses no new user message, but it can refuse an edit or a regeneration.
        if self.turn.request.is_new_user_message or not self.turn.chat.options.history:
            for other in self._earlier_runs():
                other.stop()
        super().begin()

    async def placed(self) -> None:
        await self.until(lambda: self.state is not State.ENTERING or self.cause, _times.UNLOGGED_SECONDS)
        self._move(State.UNLOGGED)

    def _awaits_log(self) -> bool:
        return False

    def _goes_first(self) -> bool:
        """Reports whether a later run has to let this one enter the log first."""
        return True

    async def _enter(self) -> None:
        while not await self._try_to_enter():
            if await self.until(lambda: not self.is_active, _times.WATCH_SECONDS):
                return

    async def _let_write(self, other: Run) -> None:
        if isinstance(other, UnloggedRun) and other._entering and other._goes_first():
            await asyncio.wait([other._entering])
        await super()._let_write(other)

    async def _store_end(self, events: Events, outcome: Outcome) -> None:
        if self.turn.is_logged:
            await super()._store_end(events, outcome)
        elif not self.refusal:
            await _catch_up(self.turn, events, outcome)


async def _catch_up(turn: Turn, events: Events, outcome: str) -> None:
    """Adds the whole turn, if it could not enter the log while it was running. It stops no other run."""
    request = turn.request

    async def edit(log: Log) -> None:
        if log.run.get("id") == turn.id:
            return await add_own_end(log, turn.id, events, outcome)
        is_idle = await turn.chat.runs.end(log)
        # The next request of the tab can have brought the answer.
        recent = await last_nodes(log, RECENT_MESSAGES)
        if any(node.id == events.message_id != request.continues for node in recent):
            return None
        if is_idle and await place(log, request, turn.chat.options) == "placed":
            await turn.add_start(log)
            await add_end(log, events, outcome)
        elif not is_idle and request.is_new_user_message:
            # The turn becomes a branch beside the running one.
            head, log.state["head"] = log.head, recent[:2][-1].parent if recent else None
            log.extend({"type": "message", "message": request.messages[-1]})
            log.extend({"type": "run", "id": turn.id, "format": turn.format})
            await add_end(log, events, outcome)
            move_head(log, head)
        return None

    await turn.change(edit)
