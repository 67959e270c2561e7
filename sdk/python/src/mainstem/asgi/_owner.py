"""The default owner of an answer."""

import hashlib
import re
import secrets

from ._http import Headers, Scope, header

_COOKIE = "mainstem-owner"


def default_owner(scope: Scope) -> tuple[str, Headers]:
    """Returns the owner of a request, and the header that sets a new cookie if the request has no credentials.

    The owner is a hash, because it becomes part of the names of streams.
    """
    if authorization := header(scope["headers"], b"authorization"):
        return _hash(f"authorization {authorization}"), []
    if match := re.search(rf"(?:^|;)\s*{_COOKIE}=([0-9a-f]{{32}})", header(scope["headers"], b"cookie", b"; ")):
        return _hash(f"cookie {match[1]}"), []
    secret = secrets.token_hex(16)
    cookie = f"{_COOKIE}={secret}; Path=/; Max-Age=31536000; HttpOnly; SameSite=Lax"
    if scope.get("scheme") == "https":
        cookie += "; Secure"
    return _hash(f"cookie {secret}"), [(b"set-cookie", cookie.encode())]


def _hash(credentials: str) -> str:
    return hashlib.sha256(credentials.encode()).hexdigest()[:32]
