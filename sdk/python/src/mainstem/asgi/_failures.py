"""The response to a request that the store has failed."""

from .._chats.log import DamagedError
from .._chats.runs import is_blocked, lacks_room
from ..errors import MainstemError
from ._resume import UNAVAILABLE


def failure_of(cause: object) -> tuple[int, str]:
    """Returns the status and the text. They show nothing of the store, so the log needs the cause itself."""
    if isinstance(cause, DamagedError):
        return 500, "The chat is damaged. Delete it."
    if is_blocked(cause):
        return 409, "These chats have been deleted, and new ones are blocked for a while."
    if isinstance(cause, MainstemError) and cause.status:
        if cause.status == 414:
            return 414, "The path is too long for the name of an answer. Use shorter IDs."
        if cause.reason == "QUOTA_EXCEEDED":
            return 413, "The quota for chats is full. Delete a chat."
        if lacks_room(cause):
            return cause.status, "The store has no room for this change. Tell its operator."
    return 503, UNAVAILABLE
