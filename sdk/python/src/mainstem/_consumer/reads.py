"""The stream reads that a batch needs beside the fetch request."""

from itertools import pairwise
from typing import Any

from .._connection import Connection, Request
from .._messages import is_json
from ..errors import InvalidRequestError, MainstemError
from .response import decode_response

# The largest `limit` of a request with view=appends.
_DESCRIBED_MAX = 1000


def append_times(grant: dict[str, Any]) -> list[int]:
    """Returns the append time of each message of a grant, in Unix milliseconds."""
    times: list[int] = []
    for (start, ms), (end, _) in pairwise([*grant.get("times", ()), (grant["next_index"], 0)]):
        times += [ms] * (end - start)
    return times


async def read_grant(connection: Connection, grant: dict[str, Any]) -> list[Any]:
    """Returns the first messages of a grant that has only their offset."""
    stream, index = grant["stream"], grant["index"]
    query = f"offset={grant['offset']}&indexes={index}-{grant['next_index']}"
    response = await connection.stream(Request("GET", f"{connection.path_of(stream)}?{query}"))
    if not is_json(response.headers.get("Content-Type", "")):
        raise InvalidRequestError(
            f"{stream} is not a JSON stream, so consumers cannot read it. Exclude it with "
            "`mainstem subscription set-patterns`, which asks before it drops the stream's backlog."
        )
    first = response.headers.get("Stream-Index")
    return decode_response(response)[index - int(first) :] if first and int(first) <= index else []


async def end_of_append(connection: Connection, stream: str, index: int, end: int) -> int:
    """Returns the first boundary between appends at or after `index`, but at most `end`."""
    start = index
    # The server rounds `before` down to the start of its append, so a long append appears in a later page.
    while start < end:
        limit = min(end - start, _DESCRIBED_MAX)
        path = f"{connection.path_of(stream)}?before=index:{start + limit}&limit={limit}&view=appends"
        try:
            appends = (await connection.request(Request("GET", path))).json()
        except MainstemError:
            return index
        found = next((one for one in appends if one["index"] + one["messages"] >= index), None)
        if not found:
            start += _DESCRIBED_MAX
        elif found["index"] > index:  # The size limit has cut off the start of the page.
            start, end = index, found["index"]
        else:
            return index if found["index"] == index else int(found["index"] + found["messages"])
    return end
