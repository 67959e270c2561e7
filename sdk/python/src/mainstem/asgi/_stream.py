"""The stream of an answer: a line of JSON with its run and its headers, and then the bytes of the response body."""

import asyncio
import json
import secrets
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from .. import _times
from .._client import Mainstem
from .._connection import NO_RULES, Request
from .._reader import batches, check_end
from .._writer import InnerWriter
from ..errors import ClosedError, ConflictError, MainstemError, NotFoundError, WriterFailedError
from ._response import Client

# Only the worker removes this label, so an answer that anyone else has closed never looks complete.
_UNFINISHED = "unfinished"
FINISHED = {_UNFINISHED: ""}


@dataclass(frozen=True)
class AnswerStream:
    mainstem: Mainstem
    name: str
    lease_seconds: int
    ttl_seconds: int

    async def create(self, head: dict[str, Any]) -> InnerWriter:
        """Replaces the earlier answer. Of two concurrent requests, the one that comes last remains."""
        labels = {_UNFINISHED: "true"}
        arguments = self.name, None, self.lease_seconds, self.ttl_seconds, labels, None, "application/octet-stream"
        create = self.mainstem._prepare_writer(InnerWriter, *arguments, first=json.dumps(head).encode() + b"\n")
        while True:
            await self.mainstem.delete(self.name)
            with suppress(ConflictError, NotFoundError):
                return await create()
            await asyncio.sleep(_times.BACKOFF_SECONDS)

    async def stop(self) -> bool:
        """Closes the stream, and reports whether it was open."""
        connection = self.mainstem._connection
        path = connection.path_of(self.name)
        # With producer headers, a repetition gets the same result.
        producer = {"Producer-Id": secrets.token_hex(16), "Producer-Epoch": "0", "Producer-Seq": "0"}
        headers = {**NO_RULES, **producer, "Stream-Closed": "true", "Stream-Labels": "stopped=true"}
        try:
            # A delayed or repeated stop must spare the next answer.
            found = await connection.stream(Request("HEAD", path, NO_RULES))
            if incarnation := found.headers.get("Stream-Incarnation"):
                headers["Stream-Incarnation"] = incarnation
            await connection.stream(Request("POST", path, headers))
        except MainstemError as error:
            # The response to HEAD has no reason, so only another read can tell a missing stream from a wrong URL.
            if error.status in (404, 410) and not error.reason:
                await self.mainstem.info(self.name)
                return False
            if isinstance(error, ClosedError) or is_removed(error):
                return False
            raise
        return True


class Replay:
    """One read of an answer from its start."""

    def __init__(self, stream: AnswerStream) -> None:
        self._stream = stream
        self._batches = batches(stream.mainstem._connection, stream.name, {}, True, NO_RULES, is_text=True)

    async def open(self) -> dict[str, Any]:
        """Returns the first line, which is empty if there is no answer."""
        try:
            self._first = await anext(self._batches)
        except NotFoundError:
            return {}
        line, _, self._data = b"".join(self._first.messages).partition(b"\n")
        return dict(json.loads(line or "{}"))

    async def copy(self, client: Client, skip: int = 0) -> str | None:
        """Sends the body without its first `skip` bytes, and returns the interruption that has ended it, if any."""
        batch, data, name = self._first, self._data, self._stream.name
        try:
            while not batch.closed:
                await client.write(data[skip:])
                skip = max(0, skip - len(data))
                batch = await anext(self._batches)
                data = b"".join(batch.messages)
            # While a slow client takes the last bytes, the next answer can replace the stream and its labels.
            info = await self._stream.mainstem.info(name)
            await client.write(data[skip:])
            check_end(batch, name)
        except WriterFailedError:
            return "incomplete"
        except MainstemError as error:
            if is_removed(error):
                return "stopped"
            raise
        return "stopped" if info and info.labels.keys() & {"stopped", _UNFINISHED} else None

    async def aclose(self) -> None:
        await self._batches.aclose()


def is_removed(error: Exception) -> bool:
    return isinstance(error, NotFoundError) or getattr(error, "reason", None) in ("STREAM_REPLACED", "FOREIGN_OFFSET")
