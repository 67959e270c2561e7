"""The part of a view in a job: it sends the task for its reservation."""

import asyncio
import inspect
from collections.abc import Callable
from contextlib import suppress

from ..._connection import impatiently
from ...errors import MainstemError
from ..format.records import FAILURE
from ..routes.naming import is_folder
from ..run.turn import Turn
from ..store.run_streams import close_stream

# It gets the name of the chat and the ID of the answer, and sends them to a task that calls `write`.
SendJob = Callable[[str, str], object]

# Without an attempt, the stream of a failed job has its reservation and its end.
_UNSENT_MESSAGES = 2


def arguments_of(turn: Turn, given: str) -> tuple[str, str]:
    """The task gets the name of the chat as the application has passed it, unless that was a folder."""
    return turn.chat.name if is_folder(given) else given, turn.id


async def send(job: SendJob, turn: Turn, given: str) -> None:
    try:
        # The clients of most queues block.
        if inspect.isawaitable(sending := await asyncio.to_thread(job, *arguments_of(turn, given))):
            await sending
    except Exception:
        await impatiently(give_up(turn))
        raise


async def give_up(turn: Turn) -> None:
    """Ends an answer whose job could not be sent. An approval that no worker has seen becomes open again."""
    chat, name = turn.chat, turn.chat.runs.name_of(turn.id)
    with suppress(MainstemError):
        await close_stream(chat.mainstem, name, FAILURE, "failed")
        # The job can have reached a worker despite the error. Each attempt adds a message before its model runs.
        if turn.is_logged and turn.request.has_approval:
            info = await chat.mainstem.info(name)
            if info and info.next_index == _UNSENT_MESSAGES:
                await turn.take_back()
        await chat.save_end()
