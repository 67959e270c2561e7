"""Keeps a page with the user for whom it was opened.

All tabs share their cookies, so after a sign-in in one tab, the requests of the others arrive as those of the new user.
A tab therefore repeats the account from its first response. An account is a hash of the folder of the chats. It is no
credential, and JavaScript computes the same value.
"""

import base64
import hashlib
from urllib.parse import quote, unquote

from ..._names import key_of
from ...errors import InvalidRequestError
from ..format.fields import Json
from .naming import id_in_body
from .responses import Request

ACCOUNT_PARAMETER = "mainstem-account"


def check_query(name: str, request: Request) -> None:
    """Raises an InvalidRequestError if a request names another account. `name` is that of a folder or a chat."""
    _check(_folder_of(name, request), request.query.get(ACCOUNT_PARAMETER))


def check_body(name: str, body: object) -> None:
    """The same for the body of a user message."""
    if isinstance(body, dict) and isinstance(fields := body.get("mainstem"), dict):
        folder, slash, id = name.rpartition("/")
        _check(folder + slash if unquote(id) == id_in_body(body) else "", fields.get("account"))


def with_account(view: Json, name: str, request: Request) -> Json:
    """Adds the account to a view, if the request has asked for it with an empty parameter."""
    folder = request.query.get(ACCOUNT_PARAMETER) == "" and _folder_of(name, request)
    return {**view, "account": _account_of(folder)} if folder else view


# If the name of a chat does not end with its ID, the rest can differ between the chats of one user.
def _folder_of(name: str, request: Request) -> str:
    folder, slash, id = name.rpartition("/")
    ends_with_id = not id or request.path.removesuffix("/").endswith(f"/{unquote(id)}/stream")
    return folder + slash if ends_with_id else ""


def _check(folder: str, account: object) -> None:
    if folder and account and account != _account_of(folder):
        text = "Another user has signed in since this page was opened. Reload the page."
        raise InvalidRequestError(text, reason="USER_CHANGED")


def _account_of(folder: str) -> str:
    # This is the spelling of `canonicalName` in JavaScript, which escapes each byte as a character.
    name = "/".join(quote(segment.decode("latin-1"), safe="!'()*") for segment in key_of(folder))
    return base64.urlsafe_b64encode(hashlib.sha256(name.encode()).digest()[:12]).decode()
