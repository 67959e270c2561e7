"""The part of a view in a job: it enters the log, and leaves the model to a worker."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from ...errors import MainstemError
from ..attempts.attempt import ContinuingRun
from ..attempts.start import Plan, StartingTurn
from ..format.records import FAILURE
from ..format.request import ChatRequest
from ..routes import answering
from ..routes.errors import refuse
from ..routes.naming import is_folder
from ..routes.responses import Reply
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import close_stream
from .event_source import response

# Without an attempt, the stream of a failed job has its reservation and its end.
_UNSENT_MESSAGES = 2


class Reservation(ContinuingRun):
    """A user message that has to wait stays in the log, and its job waits for its turn."""

    def __init__(self, chat: Chat, request: ChatRequest, plan: Plan) -> None:
        # No model runs here, so a slow store is no silence.
        chat = Chat(chat.mainstem, chat.name, replace(chat.options, silence_seconds=0))
        super().__init__(StartingTurn(chat, request, plan), lambda: None)

    @property
    def needs_job(self) -> bool:
        return not (self.refusal or self.outcome)

    async def enter(self) -> None:
        chat = self.turn.chat
        try:
            self.begin()
            await self.placed()
            # No writer watches the stream of a job that waits in its queue, so this is the only look for a deletion.
            if self.is_active and not await chat.mainstem.info(chat.runs.name_of(self.turn.id)):
                self.refuse("deleted")
        finally:
            self.leave()
        await asyncio.wait([self.task])

    async def give_up(self) -> None:
        """Ends an answer whose job could not be sent. An approval that no worker has seen becomes open again."""
        turn, chat, name = self.turn, self.turn.chat, self.turn.chat.runs.name_of(self.turn.id)
        with suppress(MainstemError):
            await close_stream(chat.mainstem, name, FAILURE, "failed")
            # The job can have reached a worker despite the error. Each attempt adds a message before its model runs.
            if turn.is_logged and turn.request.has_approval:
                info = await chat.mainstem.info(name)
                if info and info.next_index == _UNSENT_MESSAGES:
                    await turn.take_back()
            await chat.save_end()

    def name_for(self, given: str) -> str:
        """Returns the name of the chat for the job: as the application has passed it, unless that was a folder."""
        return self.turn.chat.name if is_folder(given) else given

    async def reply(self) -> Reply:
        """Returns the response to the request."""
        turn = self.turn
        if self.refusal == "unavailable":
            logger.error("The user message for %s is not stored. %s", turn.chat.name, self.cause)
        if refusal := await answering.reply_to_refusal(self):
            return refusal
        if self.refusal == "deleted":
            return refuse("CONFLICT", "The chat has been deleted.")
        if turn.format == "ai-sdk":
            return await answering.reply_from_stream(turn)
        reply = await response(turn.chat, turn.id, None)
        reply.headers.append((b"mainstem-answer", turn.id.encode()))
        return reply

    async def _wait_for_turn(self) -> bool:
        return False


async def reserve(chat: Chat, request: ChatRequest, plan: Plan) -> Reservation:
    reservation = Reservation(chat, request, plan)
    await reservation.enter()
    return reservation
