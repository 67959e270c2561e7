"""The files with a framework's own results give way to all other data in a full folder. A chat works without them."""

import re
from contextlib import suppress

from ..._connection import Connection, Request, Response
from ..._reader import list_path, listings
from ...errors import MainstemError, NotFoundError

SPARE_LABEL = "mainstem-spare"
_FILE = r"/files/(__ds-backend\.)?[0-9a-f]{64}$"


async def make_room(connection: Connection, refusal: Response, size: int) -> bool:
    """Deletes the oldest spare files until a refused write of `size` bytes fits. Returns False if it cannot fit."""
    with suppress(MainstemError):
        if not (folder := re.match("the folder (.*/) has a quota", str(refusal.json("detail")["detail"]))):
            return False
        pages = listings(connection, list_path(folder[1], labels={SPARE_LABEL: True}))
        files = [file async for page in pages for file in page["streams"] if re.search(_FILE, file["name"])]
        if not files:
            return False
        usage = await connection.request(Request("GET", f"{list_path(folder[1])}&usage=true&limit=1"))
        quota = usage.json("usage")["usage"].get("quota", {})
        lack = size + quota.get("used_bytes", 0) - quota["max_bytes"] if "max_bytes" in quota else 0
        if lack > sum(file["size_bytes"] for file in files):
            return False
        for file in sorted(files, key=lambda file: file["created_at"].rstrip("Z")):
            with suppress(NotFoundError):
                await connection.request(Request("DELETE", connection.path_of(file["name"])))
            if (lack := lack - file["size_bytes"]) <= 0:
                break
        return True
    return False
