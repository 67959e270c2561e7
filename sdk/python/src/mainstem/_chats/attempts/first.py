"""The first attempt of `Runs`. The sender gets its events directly, as from any other route."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from functools import partial

from ... import _times
from ..._connection import impatiently
from ...errors import MainstemError
from ..format.records import ATTEMPT_LABEL
from ..format.request import ChatRequest
from ..routes.answering import Answering
from ..routes.delivery import Delivery
from ..routes.responses import BrokenResponseError
from ..routes.sse import text_of
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import ContinuingRun
from .start import Plan, StartingTurn
from .steps import StepwiseCall

_MOVED = {"type": "error", "errorText": "The answer continues on another server. Reload the page.", "mainstem": "moved"}


class _MovedError(Exception):
    """The client must take the rest of the answer from its stream."""


class _Delivery(Delivery):
    _run: ContinuingRun

    async def chunks(self) -> AsyncGenerator[bytes, None]:
        while chunk := await self.outbox.take():
            yield chunk
        if self.outbox.has_overflowed or not await self._has_true_end():
            raise _MovedError
        async with aclosing(super().chunks()) as rest:
            async for chunk in rest:
                yield chunk

    async def _has_true_end(self) -> bool:
        run = self._run
        if run.refusal:
            return True
        # A server without a lifespan ends with its last response, so this also waits for a hand-over.
        await asyncio.wait([run.task], timeout=_times.END_SECONDS)
        if not run.outcome:
            return False
        if not (run.writer and run.writer.error):
            return True
        # A server that was frozen can also find its stream closed by a later attempt.
        with suppress(MainstemError):
            info = await impatiently(run.turn.chat.mainstem.info(run.writer.name))
            return not info or (info.labels.get("outcome") == run.outcome and ATTEMPT_LABEL not in info.labels)
        return False


class FirstAttempt(StepwiseCall, Answering):
    _delivery: _Delivery
    _delivery_type = _Delivery
    continues = True

    def __init__(self, chat: Chat, request: ChatRequest, plan: Plan) -> None:
        assert plan.format
        turn = StartingTurn(chat, request, plan)
        super().__init__(turn, plan.format, partial(ContinuingRun, turn, serves_sender=True))
        self.data = plan.data
        self._init_steps([])
        self._delivery.add_placeholder()

    def _on_stop(self) -> None:
        if self.run.refusal == "unavailable":
            logger.error("The answer %s cannot begin. %s", self.run.turn.chat.name, self.run.cause)
        super()._on_stop()

    async def _chunks(self) -> AsyncGenerator[bytes, None]:
        try:
            async with aclosing(super()._chunks()) as chunks:
                async for chunk in chunks:
                    yield chunk
        except _MovedError:
            # A tab of the JavaScript package resumes a response that lacks [DONE]. `useChat` would take it for whole.
            if self._delivery.format != "ai-sdk":
                raise BrokenResponseError from None
            if not self._delivery.can_resume:
                yield text_of("ai-sdk", _MOVED) + b"\n\n"
