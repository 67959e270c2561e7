"""Attempts that wait for an earlier run could hold all workers of a queue, while that run waits for one."""

import time
from contextlib import suppress

from ... import _times
from ..._connection import impatiently
from ...errors import MainstemError
from ..store.chat import Chat
from .attempt import Attempt
from .leases import LeaseFolder, first_message
from .stored_run import job_in


class GivingWay:
    """Lets a waiting attempt leave after two looks, because a hand-over also leaves a run for a moment."""

    def __init__(self, leases: LeaseFolder) -> None:
        self._leases = leases
        self._looked_at = time.monotonic()
        self._was_untaken = False

    async def __call__(self, attempt: Attempt) -> None:
        turn = attempt.run.turn
        if not turn.running_id or time.monotonic() - self._looked_at < _times.RESEND_SECONDS:
            return
        self._looked_at = time.monotonic()
        with suppress(MainstemError):
            is_untaken = await impatiently(self._is_untaken(turn.chat, turn.running_id))
            if is_untaken and self._was_untaken:
                attempt.leave()
            self._was_untaken = is_untaken

    async def _is_untaken(self, chat: Chat, id: str) -> bool:
        key = job_in(await first_message(chat.mainstem, chat.runs.name_of(id))).get("key")
        return isinstance(key, str) and await self._leases.is_untaken(key)
