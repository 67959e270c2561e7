"""The small values that an application stores with a chat and with its messages."""

from collections.abc import Iterable, Mapping

from ..._messages import decode, encode
from ...errors import InvalidRequestError, NotFoundError
from ..format.fields import Json, present
from .log import Log

# The list has the metadata of a chat from the labels of its log, which have 1 KiB together.
_CHAT_BYTES_MAX = 256
_MESSAGE_BYTES_MAX = 1024
# A read of the history takes the metadata of all messages.
_TOTAL_BYTES_MAX = 1024 * 1024
_ID_LENGTH_MAX = 1024
# To store this number of rows again costs less than a further read.
_FEW_ROWS = 16


async def set_metadata(log: Log, values: object, message_id: object = None) -> None:
    """Merges values into the metadata of the chat or of a message. None removes a key."""
    if message_id is not None and not (isinstance(message_id, str) and 0 < len(message_id) <= _ID_LENGTH_MAX):
        raise InvalidRequestError("The ID of the message is invalid. Pass a text that a message has as its id.")
    if not isinstance(values, Mapping):
        raise InvalidRequestError("The metadata is invalid. Pass an object with values that JSON can hold.")
    checked = decode(encode(dict(values)))
    if log.head is None:
        raise NotFoundError("The chat does not exist. Check its name.")
    if message_id is None:
        log.state["metadata"] = _merged(log.state.get("metadata") or {}, checked, _CHAT_BYTES_MAX) or None
    else:
        await _add_row(log, message_id, checked)


async def metadata_rows(log: Log, since: int = -1) -> list[Json]:
    """Returns the metadata of the messages. It can omit what has last changed at the entry `since` or before."""
    return [*_latest_of(rows for _, rows in await _entries_since(log, since)).values()]


async def _add_row(log: Log, id: str, values: Json) -> None:
    earlier = await _entries_since(log, -1)
    latest = _latest_of(rows for _, rows in earlier)
    old = latest[id]["values"] if id in latest else {}
    row = latest[id] = {"id": id, "at": log.length, "values": _merged(old, values, _MESSAGE_BYTES_MAX)}
    if encode(row["values"]) == encode(old):
        return
    if len(encode(row["values"])) > len(encode(old)) and len(encode([*latest.values()])) > _TOTAL_BYTES_MAX:
        cause = f"The messages of the chat have more than {_TOTAL_BYTES_MAX} bytes of metadata."
        raise InvalidRequestError(f"{cause} Remove some.")
    # The new entry takes over the small ones before it, so that a reader needs few of them.
    rows = [row]
    while earlier and len(earlier[0][1]) <= max(_FEW_ROWS, 2 * len(rows)):
        rows = [*_latest_of([rows, earlier.pop(0)[1]]).values()]
    previous = earlier[0][0] if earlier else None
    log.state["messageMetadata"] = log.add({"type": "metadata", "rows": rows, "previous": previous})


# Returns the numbers and the rows of the entries, newest first.
async def _entries_since(log: Log, since: int) -> list[tuple[int, list[Json]]]:
    entries = []
    number = log.state.get("messageMetadata")
    # A retention removes the messages before their metadata.
    while number is not None and number > since and (entry := await log.find(number, "metadata")):
        entries.append((number, entry["rows"]))
        number = entry["previous"] if entry.get("previous", number) < number else None
    return entries


def _latest_of(entries: Iterable[list[Json]]) -> dict[str, Json]:
    latest: dict[str, Json] = {}
    for rows in entries:
        for row in rows:
            latest.setdefault(row["id"], row)
    return latest


def _merged(old: Json, values: Json, bytes_max: int) -> Json:
    whole = present({**old, **values})
    if len(encode(whole)) > bytes_max:
        cause = f"The metadata has more than {bytes_max} bytes as JSON."
        raise InvalidRequestError(f"{cause} Store larger values in your database.")
    return whole
