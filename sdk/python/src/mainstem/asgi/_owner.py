"""The default owner of an answer: the header `Authorization` together with the cookie jar of the client.

Neither is sufficient alone. All users behind a site password send the same header, and all users of a backend share
its cookie jar. The exception is a browser whose token names its user.

- If a client sends `Authorization` and no cookies, this header is the owner. Users who share one key thus share their
  answers.
- If a browser sends a JWT whose `sub` is a user, this token is the owner. An app with the same token can then resume
  the answer. With a history, this applies only until the browser has the cookie of the next case.
- Any other browser gets the cookie `mainstem-owner`. The owner is this cookie together with the header `Authorization`.
- The same applies to curl or an app that keeps the cookie, as with `-b jar -c jar`. If the client drops it, its other
  cookies take its place.
- For a backend that uses httpx, requests or aiohttp, the owner is the `Authorization` and the cookies that it forwards.
  A backend that also forwards the browser's `User-Agent` needs the option `owner`.
"""

import base64
import hashlib
import json
import re
import secrets
from dataclasses import dataclass, field
from uuid import UUID

from .._chats.routes.responses import Headers, header
from ._http import Scope

_COOKIE = "mainstem-owner"
# These HTTP clients of backends keep cookies without being asked to. That of .NET sends no User-Agent.
_SHARED_JAR = re.compile(r"^$|httpx|requests|aiohttp|apache-httpclient|resty|restsharp", re.IGNORECASE)
# In the token of a program, the subject repeats one of these claims, or a claim names a service account.
_PROGRAM_CLAIMS = ("client_id", "azp", "cid", "appid", "oid", "iss")
_SERVICE_ACCOUNT = re.compile(rb"service.?account|client.credentials", re.IGNORECASE)


@dataclass
class Owner:
    id: str | int | UUID
    # The other owner of this client's answers, for example of those from before it had any cookie.
    earlier_id: str | None = None
    # The request has no credentials, so it has no answers either.
    is_new: bool = False
    # The response needs these headers.
    headers: Headers = field(default_factory=list)


def default_owner(scope: Scope, *, has_history: bool) -> Owner:
    """The ID is a hash, because it becomes part of the names of streams."""
    owner, authorization = _owner_with_cookies(scope), header(scope["headers"], b"authorization")
    # A backend can send its own token with the cookies of each user. The stored chats of a cookie keep their folder.
    is_browser = header(scope["headers"], b"user-agent").startswith("Mozilla/")
    if is_browser and owner.earlier_id and (owner.is_new or not has_history) and _names_user(authorization):
        return Owner(owner.earlier_id, None if owner.is_new else str(owner.id))
    return owner


def _owner_with_cookies(scope: Scope) -> Owner:
    authorization, agent = header(scope["headers"], b"authorization"), header(scope["headers"], b"user-agent")
    cookies = sorted(one.strip() for one in header(scope["headers"], b"cookie", b";").split(";") if one.strip())
    others = "; ".join(one for one in cookies if not one.startswith(f"{_COOKIE}="))
    own = [match[1] for one in cookies if (match := re.fullmatch(rf"{_COOKIE}=([0-9a-f]{{32}})", one))]
    is_shared = bool(_SHARED_JAR.search(agent))
    # A web page on another site never gets the cookie back.
    is_browser = agent.startswith("Mozilla/") and header(scope["headers"], b"sec-fetch-site") != "cross-site"
    plain_id = _hash(f"authorization {authorization}") if authorization else None

    def with_secret(secret: str) -> str:
        return _hash(f"cookie {secret} {authorization}".strip())

    if own and not is_shared:
        return Owner(with_secret(own[0]), plain_id)
    if plain_id and not others and not (is_browser and authorization.lower().startswith(("basic ", "digest "))):
        return Owner(plain_id)
    # A program can forward the cookies of its user, and drop ours. Two browsers can have equal cookies.
    is_derived = bool(others) and not is_browser
    secret = _hash(f"cookies {others}") if is_derived else secrets.token_hex(16)
    return Owner(with_secret(secret), plain_id, not is_derived, [] if is_shared else [_set_cookie(scope, secret)])


# Any other token can be a key that all users share. The signature needs no check, because the owner is the whole token.
def _names_user(authorization: str) -> bool:
    """Reports whether the header has a JWT whose subject is no program."""
    match = re.fullmatch(r"(?i:bearer) +eyJ[\w-]*\.([\w-]+)\.[\w-]*", authorization, re.ASCII)
    try:
        text = base64.urlsafe_b64decode(match[1] + "==") if match else b""
        claims = json.loads(text)
    except (ValueError, RecursionError):
        return False
    subject = claims.get("sub") if isinstance(claims, dict) else None
    if subject in (None, "") or _SERVICE_ACCOUNT.search(text):
        return False
    return str(subject).removesuffix("@clients") not in map(claims.get, _PROGRAM_CLAIMS)


def _set_cookie(scope: Scope, secret: str) -> tuple[bytes, bytes]:
    cookie = f"{_COOKIE}={secret}; Path=/; Max-Age=31536000; HttpOnly; SameSite=Lax"
    # A proxy that keeps cookies then does not send this one over its own plain connection.
    schemes = scope.get("scheme", ""), *(header(scope["headers"], name) for name in (b"x-forwarded-proto", b"origin"))
    if any(scheme.startswith("https") for scheme in schemes):
        cookie += "; Secure"
    return b"set-cookie", cookie.encode()


def _hash(credentials: str) -> str:
    return hashlib.sha256(credentials.encode()).hexdigest()[:32]
