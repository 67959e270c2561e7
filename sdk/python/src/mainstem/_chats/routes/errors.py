"""Turns each error and each refusal into its response. sdk/chat-routes.json specifies the reasons and statuses."""

from typing import NamedTuple

from ...errors import InvalidRequestError, MainstemError
from ..format.refusals import STATUSES
from ..log import DamagedError
from ..store.logger import logger
from ..store.run_streams import is_blocked, lacks_room
from .responses import Headers, Reply, text_reply


class Failure(NamedTuple):
    reason: str
    # The text for the user. It shows nothing of the store, so the log needs the cause itself.
    text: str


UNAVAILABLE = Failure("UNAVAILABLE", "The answer is not available at the moment. Try again.")
_OF_OPERATOR = "The store has no room for this change. Tell its operator."


def refuse(reason: str, text: str, headers: Headers | None = None) -> Reply:
    return text_reply(STATUSES[reason], text, [*(headers or ()), (b"mainstem-reason", reason.encode())])


def wrong_method(allowed: str) -> Reply:
    text = f"The route lacks this method. Use one of {allowed}."
    return refuse("WRONG_METHOD", text, [(b"allow", allowed.encode())])


def reply_to_error(error: MainstemError, where: str) -> Reply:
    """Returns the response to an error, and logs a failure of the store. `where` is the path or the chat."""
    if not _is_mistake(error) and error.status != 414:
        logger.error("A client cannot read or change the chat at %s. %s", where, error)
    return refuse(*failure_of(error))


def failure_of(cause: object) -> Failure:
    """A check of the package can give its `InvalidRequestError` a reason."""
    if not isinstance(cause, MainstemError):
        return UNAVAILABLE
    if _is_mistake(cause):
        return Failure(cause.reason if cause.reason in STATUSES else "INVALID_REQUEST", str(cause))
    if isinstance(cause, DamagedError):
        return Failure("CHAT_DAMAGED", "The chat is damaged. Delete it.")
    if is_blocked(cause):
        return Failure("FOLDER_BLOCKED", "These chats have been deleted, and new ones are blocked for a while.")
    if cause.status == 414:
        return Failure("ID_TOO_LONG", "The path is too long for the name of an answer. Use shorter IDs.")
    return _lack_of(cause) if lacks_room(cause) else UNAVAILABLE


def _is_mistake(error: MainstemError) -> bool:
    return isinstance(error, InvalidRequestError) and not error.status


def _lack_of(error: MainstemError) -> Failure:
    if error.status == 507:
        return Failure("DISK_FULL", _OF_OPERATOR)
    if error.reason == "QUOTA_EXCEEDED":
        return Failure("QUOTA_EXCEEDED", "The quota for chats has no room for this. Delete a chat.")
    if error.reason == "STREAM_FULL":
        return Failure("CHAT_FULL", "The chat has no room for this. Start a new chat.")
    # A 413 without a reason comes from a proxy in front of the nodes.
    if error.reason not in ("BODY_TOO_LARGE", None):
        return Failure("STORE_FULL", _OF_OPERATOR)
    return Failure("MESSAGE_TOO_LARGE", "The message is too large for the store. Send less text or smaller files.")
