"""The user messages that enter a running answer, with `overlap="steer"`."""

from ..format.fields import Json
from ..format.input.readable import readable_message
from ..log.tree import waiting_messages
from ..store.chat import Chat


class Steering:
    def __init__(self, chat: Chat, run_id: str) -> None:
        self.taken: set[str] = set()
        """The IDs of the user messages that the answer has."""
        self._chat = chat
        self._run_id = run_id
        self._room = chat.files.room()

    async def take(self) -> list[tuple[Json, Json]]:
        """Returns the user messages that no earlier call has returned.

        Each one comes as it is stored, and with its files for the model.
        """
        log = await self._chat.state()
        if log.run.get("id") != self._run_id:
            return []
        ids = {one["id"] for one in log.waiting if one.get("asks") == "steer"} - self.taken
        pairs, room = [], self._room
        for message in await waiting_messages(log):
            if message["id"] in ids and not room.is_exceeded:
                [inlined] = await self._chat.files.inline([message], room)
                whole = readable_message(inlined, self._chat.options.common_files)
                # With its own answer, a user message gets all its files.
                pairs += [] if room.is_exceeded else [(message, whole)]
        # A concurrent call can have been first.
        pairs = [pair for pair in pairs if pair[0]["id"] not in self.taken]
        self.taken.update(message["id"] for message, _ in pairs)
        return pairs
