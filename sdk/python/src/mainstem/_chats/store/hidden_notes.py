"""The messages of notes that a browser must not get. They are in streams of backends, and their note has only an ID.

They reach the store before their note, so a crash leaves no note without them. The ID is random, because a hash would
let a user test guesses. All answers of a chat share one stream, which a turn reads once. Large messages are files.
"""

import secrets
from contextlib import aclosing, suppress

from ..._connection import JSON, NO_RULES, Request
from ..._messages import array_of, encode
from ..._reader import batches
from ...errors import NotFoundError
from ..format.fields import Json
from .chat import Chat
from .files import BACKEND_PREFIX, NOTES_FILE
from .journal import create_backend_stream


async def add_hidden(chat: Chat, messages: object) -> Json:
    """Appends small messages, and returns the fields for their note. A repeated append does no harm."""
    connection, name, id = chat.mainstem._connection, f"{chat.name}/files/{NOTES_FILE}", secrets.token_hex(8)
    body = array_of([encode({"id": id, "messages": messages})])
    request = Request("POST", connection.path_of(name), {**JSON, **NO_RULES}, body)
    try:
        response = await connection.request(request)
    except NotFoundError:
        await create_backend_stream(chat, name, is_of_chat=True)
        response = await connection.request(request)
    return {"hidden": id, "at": int(response.headers.get("Stream-Next-Index", 1)) - 1}


async def add_hidden_file(chat: Chat, data: bytes, *, is_spare: bool) -> Json:
    """Stores the JSON of large messages, and returns the fields for their note."""
    id = secrets.token_hex(32)
    await chat.files.put(BACKEND_PREFIX + id, data, "application/json", is_spare=is_spare)
    return {"hidden": id, "size": len(data)}


async def read_hidden(chat: Chat, notes: list[Json]) -> dict[str, bytes]:
    """Returns the JSON of the messages by their ID, for notes with the fields of `add_hidden`."""
    wanted, found = {note["hidden"] for note in notes}, dict[str, bytes]()
    name, start = f"{chat.name}/files/{NOTES_FILE}", min(note["at"] for note in notes)
    with suppress(NotFoundError):
        async with aclosing(batches(chat.mainstem._connection, name, {"index": start}, False, NO_RULES)) as pages:
            async for page in pages:
                found |= {one["id"]: encode(one["messages"]) for one in page.messages if one["id"] in wanted}
                if len(found) == len(wanted):
                    break
    return found
