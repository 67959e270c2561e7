"""The stream of a run as its next attempt finds it."""

import asyncio
import secrets
from contextlib import aclosing

from ..._connection import NO_RULES, Response
from ..._labels import label_headers
from ..._messages import encode
from ..._reader import batches
from ..._writer import InnerWriter, Lease
from ...errors import GoneError, InvalidRequestError, MainstemError
from ..format.fields import Json
from ..format.progress import Cause, Progress
from ..format.records import ATTEMPT_LABEL, WILL, outcome_label
from ..store.chat import Chat
from ..store.run_streams import is_removed

# The stream has this label from the failure of a job's model until the next attempt.
RETRY_LABEL = "retry"
# The epoch of an attempt is the length of the stream, followed by random bits for attempts that begin together.
_RANDOM_BITS = 24
# A larger copy takes several appends.
_APPEND_BYTES_MAX = 1024 * 1024


class StoredRun:
    def __init__(self, chat: Chat, id: str) -> None:
        self.chat = chat
        self.id = id
        self.name = chat.runs.name_of(id)
        self.job: Json = {}
        """The description in the first message. It is empty if the stream has none."""
        self.progress = Progress()
        self.writer: InnerWriter | None = None
        """The writer of the last call of `append_attempt`."""
        self._offset = "-1"
        self._length = 0

    async def read(self) -> bool:
        """Reads what the stream has gained, and reports whether it is open."""
        source = batches(self.chat.mainstem._connection, self.name, {"offset": self._offset}, False, NO_RULES)
        try:
            async with aclosing(source):
                async for batch in source:
                    if (batch.index or 0) > self._length:
                        remedy = "Give answers no retention."
                        raise GoneError(f"A retention has removed the beginning of {self.name}. {remedy}")
                    for head in batch.messages[: 0 if self._length else 1]:
                        self.job = head["job"] if isinstance(head, dict) and isinstance(head.get("job"), dict) else {}
                    for record in batch.messages:
                        self.progress.add(record)
                    self._offset, self._length = batch.offset, self._length + len(batch.messages)
        except MainstemError as error:
            if is_removed(error):
                return False
            raise
        return not batch.closed

    async def append_attempt(self, number: int, cause: Cause, kept: list[Json], *, is_exact: bool) -> bool:
        """Fences the earlier attempts, and replaces their events with `kept`.

        With `is_exact`, it changes nothing and returns False if the stream has grown since the last read.
        """
        writer = self.writer = self._next_writer()
        # A first attempt of a job has no cause.
        record = {
            "mainstem": "attempt",
            "number": number,
            **({"cause": cause} if number > 1 else {}),
            "kept": len(kept),
        }
        headers = label_headers({ATTEMPT_LABEL: str(number), RETRY_LABEL: ""} if number > 1 else None)
        if is_exact:
            headers["If-Match"] = f'"{self._offset}"'
        try:
            for messages in _appends_of([record, *kept]):
                await writer.add(messages, headers)
                headers = {}
        except BaseException as error:
            writer.end_heartbeats()
            # After a rejected message, the writer closes the stream.
            if isinstance(error, InvalidRequestError) and writer.closing:
                await asyncio.wait([writer.closing])
            if isinstance(error, MainstemError) and error.reason == "TAIL_MOVED":
                self.writer = None
                return False
            raise
        return True

    # It continues with the lease and the binding that the first request has got.
    def _next_writer(self) -> InnerWriter:
        binding = {"Stream-Incarnation": self.job.get("incarnation", ""), "Stream-Next-Offset": self._offset}
        lease = Lease(self.job["deadline"], [encode(WILL)], self.chat.options.ttl_seconds)
        writer = InnerWriter(self.chat.mainstem._local.sharing, self.name, lease, Response(self.name, 201, binding))
        writer.share_producer("attempt", self._length << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS))
        writer.label_rejection(outcome_label("failed"))
        return writer


def _appends_of(records: list[Json]) -> list[list[bytes]]:
    appends: list[list[bytes]] = [[]]
    size = 0
    for message in map(encode, records):
        size += len(message) + 1
        if size > _APPEND_BYTES_MAX and appends[-1]:
            appends.append([])
            size = len(message)
        appends[-1].append(message)
    return appends
