"""The handler of docs/guides/database.md. It copies each finished turn to the table of schema.sql."""

import json
from dataclasses import dataclass
from sqlite3 import Connection
from typing import Any
from urllib.parse import unquote

from mainstem import Chats, Mainstem, MessageInfo

# PostgreSQL accepts the same queries, with %s in place of each question mark.
SELECT = "SELECT 1 FROM turns WHERE user_id = ? AND chat_id = ? AND id = ?"
INSERT = "INSERT INTO turns VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING"
DELETE = "DELETE FROM turns WHERE user_id = ? AND chat_id = ?"


@dataclass
class Turns:
    mainstem: Mainstem
    chats: Chats
    db: Connection

    async def handle(self, _message: object, info: MessageInfo) -> None:
        """The handler for streams such as `users/u1/chats/trip/log`."""
        if info.up_to_date:
            await self.copy_chat("/".join(info.stream.split("/")[:4]))

    async def copy_chat(self, name: str) -> None:
        """Copies the missing turns of all branches of a chat, such as `users/u1/chats/trip`."""
        if not await self.mainstem.info(f"{name}/log"):
            return
        _, user, _, id = map(unquote, name.split("/"))
        if "\0" in id:  # PostgreSQL would refuse this ID at each retry.
            return
        try:
            await self._copy_branch(name, user, id)
            for branch in await self.chats.branches(name, limit=1_000_000):
                await self._copy_branch(name, user, id, branch.id)
        finally:
            # The user may have deleted the chat or their account meanwhile, and the inserts must not undo that.
            if not await self.mainstem.info(f"{name}/log"):
                self.delete_chat(user, id)

    def delete_chat(self, user: str, id: str) -> None:
        """Deletes the rows of a chat."""
        self.db.execute(DELETE, (user, id))
        self.db.commit()

    async def _copy_branch(self, name: str, user: str, id: str, branch: str | None = None) -> None:
        # Read backwards until a page has an answer that the table has too.
        page = await self.chats.history(name, branch=branch, limit=2)
        messages = page.messages
        incomplete = set(page.outcomes)
        # The user is continuing the last answer, or can still do so.
        ending = page.endings.get(messages[-1]["id"], {}) if messages else {}
        can_grow = page.answer_id or ending.get("finishReason") == "length"
        while page.before and not self._has_any(user, id, page.messages):
            page = await self.chats.history(name, before=page.before)
            messages = page.messages + messages
            incomplete.update(page.outcomes)
        if messages and (can_grow or any(_is_open_call(part) for part in messages[-1]["parts"])):
            messages.pop()  # It is not finished yet.

        # Insert the oldest turn first. A crash then leaves only the newest turns missing, for the next call.
        user_message = None
        for message in messages:
            if message["role"] == "user":
                user_message = message
            if message["role"] != "assistant" or not user_message:
                continue
            if message["id"] not in incomplete:
                self.db.execute(INSERT, (user, id, message["id"], json.dumps(user_message), json.dumps(message)))
                self.db.commit()
            user_message = None  # A further assistant message is a note.

    def _has_any(self, user: str, id: str, messages: list[Any]) -> bool:
        answers = [one for one in messages if one["role"] == "assistant"]
        return any(self.db.execute(SELECT, (user, id, one["id"])).fetchone() for one in answers)


def _is_open_call(part: dict[str, Any]) -> bool:
    return "toolCallId" in part and not part["state"].startswith("output-")
