"""A request that this process stores, but does not answer. Its sender reads the stream of the run.

The stream stays open, and its lease is the deadline. Each attempt fences the earlier writers of this stream.
"""

import asyncio
from dataclasses import replace

from ..format.request import ChatRequest
from ..routes import answering
from ..routes.errors import refuse
from ..routes.responses import Reply
from ..store.chat import Chat
from ..store.logger import logger
from .attempt import Attempt
from .start import Plan


class Reservation:
    """A user message that has to wait stays in the log, and its first attempt waits for the earlier runs."""

    def __init__(self, chat: Chat, request: ChatRequest, plan: Plan) -> None:
        # No model runs here, so a slow store is no silence.
        chat = Chat(chat.mainstem, chat.name, replace(chat.options, silence_seconds=0))
        self.attempt = Attempt.of_request(chat, request, plan)
        self.run = self.attempt.run

    @property
    def needs_attempt(self) -> bool:
        return not (self.run.refusal or self.run.outcome)

    async def enter(self) -> None:
        run = self.run
        try:
            run.begin()
            await run.placed()
        finally:
            self.attempt.leave()
        await asyncio.wait([run.task])

    async def reply(self) -> Reply:
        """Returns the response to the request."""
        run, turn = self.run, self.run.turn
        turn.forget()
        if run.refusal == "unavailable":
            logger.error("The user message for %s is not stored. %s", turn.chat.name, run.cause)
        if refusal := await answering.reply_to_refusal(run):
            return refusal
        if run.refusal == "deleted":
            return refuse("CONFLICT", "The chat has been deleted.")
        return await answering.reply_from_stream(turn)
