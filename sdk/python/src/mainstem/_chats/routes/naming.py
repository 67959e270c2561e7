"""The name of the chat that a request means, if the application passes only the folder of its chats."""

from typing import Any

from ..._names import path
from ...errors import InvalidRequestError
from .ag_ui import is_ag_ui
from .responses import Request

# No name of a stream has more bytes. The nodes would not even read a request with a much longer one.
_ID_LENGTH_MAX = 1024


def is_folder(name: object) -> bool:
    return isinstance(name, str) and name.endswith("/")


def name_in(folder: str, id: object) -> str:
    """Raises an InvalidRequestError whose text suits the tab."""
    if not isinstance(id, str) or not id:
        raise InvalidRequestError("The request names no chat. Send the id of the chat as a text.")
    if len(id) > _ID_LENGTH_MAX:
        raise InvalidRequestError("The ID is too long. Use a shorter one.", reason="ID_TOO_LONG")
    return folder + path("{}", id)


def id_in_body(body: Any) -> object:
    if not isinstance(body, dict):
        return None
    return body.get("id", body["threadId"] if is_ag_ui(body) else None)


def id_in_path(request: Request) -> str:
    """Its error is one of the application."""
    if request.id is None:
        raise InvalidRequestError("chat is a folder, but the route has no parameter id. Pass the name of the chat.")
    return str(request.id)
