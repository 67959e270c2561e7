"""Tokens with which a browser can use some streams."""

import base64
import functools
import json
import math
import time
from collections.abc import Sequence
from typing import Literal, get_args

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa, utils

from .errors import InvalidRequestError

Scope = Literal["read", "append", "append-only", "create", "delete", "subscribe"]
"""A permission that a token grants for its streams."""
_Key = ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey | rsa.RSAPrivateKey


def create_token(
    *,
    private_key: str | bytes,
    streams: str | Sequence[str],
    scopes: Sequence[Scope] = ("read",),
    expires_in_seconds: float = 900,
    subject: str | None = None,
    issuer: str | None = None,
    audience: str | None = None,
    key_id: str | None = None,
) -> str:
    """Signs a short-lived [JWT](guides/authentication.md) that gives a browser direct access to some streams.

    It sends no request. This program creates a token for the folder of a user whose ID is `a/*`:

    ```python
    from pathlib import Path

    from mainstem import create_token, path

    key = Path("private.pem").read_text()
    streams = path("users/{}/**", "a/*")
    token = create_token(private_key=key, streams=streams, scopes=["read", "append"])
    print(streams)
    ```

    ```text
    users/a%2F%2A/**
    ```

    Args:
        private_key: A P-256, Ed25519 or RSA key in PEM format, without a password. The nodes need its public key in
            the setting `auth.jwt.key_path`.
        streams: The names or patterns of the streams that the token can use. In a pattern, `*` matches one segment
            of a name, and `**` matches any number. Insert IDs with [`path`](#path), so that an ID cannot act as a
            pattern.

            ```python
            create_token(private_key=key, streams=["news", path("users/{}/**", user.id)])
            ```
        scopes: What the token allows. A browser that stops an answer needs `"append"`.
        expires_in_seconds: The token's lifetime.
        subject: The user ID, which appears in server logs.
        issuer: The `iss` claim. It must match the server's `auth.jwt.issuer`, if that is set.
        audience: The `aud` claim. It must match the server's `auth.jwt.audience`, if that is set.
        key_id: The `kid` header. Set it if the server has several keys.
    """
    patterns = [streams] if isinstance(streams, str) else list(streams or ())
    if not patterns or not all(pattern and isinstance(pattern, str) for pattern in patterns):
        raise InvalidRequestError('A token needs streams. Pass a name or a pattern, such as "users/42/**".')
    if not scopes or not set(scopes) <= set(get_args(Scope)):
        raise InvalidRequestError(f"scopes is invalid. Pass a list with some of {', '.join(get_args(Scope))}.")
    if not isinstance(expires_in_seconds, int | float) or not math.isfinite(expires_in_seconds):
        raise InvalidRequestError("A token must expire. Pass a finite number as expires_in_seconds.")
    algorithm, key = _load(private_key if isinstance(private_key, bytes) else str(private_key).encode())
    header = {"alg": algorithm, "typ": "JWT", "kid": key_id}
    claims = {
        "streams": patterns,
        "scopes": list(scopes),
        "exp": int(time.time() + expires_in_seconds),
        "sub": None if subject is None else str(subject),
        "iss": issuer,
        "aud": audience,
    }
    parts = [{name: value for name, value in part.items() if value is not None} for part in (header, claims)]
    text = b".".join(_base64(json.dumps(part, separators=(",", ":")).encode()) for part in parts)
    return (text + b"." + _base64(_sign(key, text))).decode()


# The check of an RSA key takes far longer than a signature.
@functools.lru_cache(maxsize=4)
def _load(pem: bytes) -> tuple[str, _Key]:
    try:
        # In an environment variable, the line breaks of a key are often written as \n.
        key = serialization.load_pem_private_key(pem.replace(b"\\r", b"").replace(b"\\n", b"\n"), None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        key = None
    if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, ec.SECP256R1):
        return "ES256", key
    if isinstance(key, ed25519.Ed25519PrivateKey):
        return "EdDSA", key
    if isinstance(key, rsa.RSAPrivateKey):
        return "RS256", key
    raise InvalidRequestError(
        "private_key is not the PEM text of a P-256, Ed25519 or RSA key without a password. "
        'Create one with "openssl genpkey -algorithm ed25519".'
    )


def _sign(key: _Key, text: bytes) -> bytes:
    if isinstance(key, ed25519.Ed25519PrivateKey):
        return key.sign(text)
    if isinstance(key, rsa.RSAPrivateKey):
        return key.sign(text, padding.PKCS1v15(), hashes.SHA256())
    r, s = utils.decode_dss_signature(key.sign(text, ec.ECDSA(hashes.SHA256())))
    return r.to_bytes(32, "big") + s.to_bytes(32, "big")


def _base64(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")
