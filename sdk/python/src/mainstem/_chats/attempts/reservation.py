"""A request that this process stores, but does not answer. Its sender reads the stream of the run.

The stream stays open, and its lease is the deadline. Each attempt fences the earlier writers of this stream.
"""

import asyncio
from dataclasses import replace

from ..format.request import ChatRequest
from ..routes import answering, event_source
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
        run, chat = self.run, self.run.turn.chat
        try:
            run.begin()
            await run.placed()
            # No writer watches the stream of a job that waits in its queue, so this is the only look for a deletion.
            is_job = not self.attempt.lease
            if is_job and run.is_active and not await chat.mainstem.info(chat.runs.name_of(run.turn.id)):
                run.refuse("deleted")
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
        if turn.format == "ai-sdk":
            return await answering.reply_from_stream(turn)
        reply = await event_source.response(turn.chat, turn.id, None)
        reply.headers.append((b"mainstem-answer", turn.id.encode()))
        return reply


async def reserve(chat: Chat, request: ChatRequest, plan: Plan) -> Reservation:
    reservation = Reservation(chat, request, plan)
    await reservation.enter()
    return reservation
