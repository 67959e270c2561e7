"""The dead-letter recipe of docs/guides/subscriptions.md in Python: python resize.py [redrive]"""

import os
import sys
from hashlib import sha256
from typing import Any

from mainstem import MainstemError, MessageInfo
from mainstem.blocking import Mainstem

mainstem = Mainstem(os.environ["DS_URL"].split(","))
CRASHES, LEASE = int(os.environ.get("CRASHES", "5")), int(os.environ.get("LEASE", "30"))


class PermanentError(Exception):
    """No retry can fix this error."""


def resize(photo: object, key: str) -> None:
    """Does the work. Use `key` as the idempotency key."""
    if not isinstance(photo, str):
        raise PermanentError("Not a file name.")
    if photo == "huge.png" and "FIXED" not in os.environ:
        os._exit(1)  # Simulates running out of memory.
    print("resized", photo, flush=True)


def handle(photo: object, info: MessageInfo) -> None:
    try:
        if info.crashes >= CRASHES:
            raise PermanentError(f"Crashed {info.crashes} times.")
        resize(photo, info.key)
    except PermanentError as error:
        letter = {"stream": info.stream, "key": info.key, "error": str(error)[:1000]}
        id = sha256(info.key.encode()).hexdigest()  # A key can exceed the size limit of an ID.
        mainstem.append(f"{info.stream}/dead", letter, id=id, create=True)


def redrive(letter: dict[str, Any], _: MessageInfo) -> None:
    try:
        photo = next(iter(mainstem.messages(letter["stream"], key=letter["key"], live=False)))
    except MainstemError as error:
        if error.status not in (404, 410, 412):
            raise
        print(letter["key"], "no longer exists.", file=sys.stderr, flush=True)
    else:
        resize(photo, letter["key"])


if sys.argv[1:] == ["redrive"]:
    mainstem.consume("resize-redrive", "photos/*/dead", redrive, shared=True, lease_seconds=LEASE)
else:
    mainstem.consume("resize", "photos/*", handle, shared=True, lease_seconds=LEASE)
