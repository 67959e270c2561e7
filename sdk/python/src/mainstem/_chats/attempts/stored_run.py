"""A run as its next attempt finds it in the store, and the append that fences the earlier attempts."""

import asyncio
import secrets
from contextlib import aclosing, suppress
from dataclasses import replace

from ..._connection import NO_RULES, Request, Response
from ..._labels import label_headers
from ..._messages import encode
from ..._reader import batches
from ..._writer import InnerWriter, Lease
from ...errors import ClosedError, GoneError, InvalidRequestError, MainstemError, NotFoundError
from ...parts import decisions_of
from ..format.fields import Json
from ..format.own_messages import Notes
from ..format.progress import Cause, Progress, interrupted_ids
from ..format.records import ATTEMPT_LABEL, WILL, outcome_label
from ..format.request import ChatRequest
from ..routes.answering import stored_format
from ..run.taken import Taken
from ..run.turn import Turn
from ..store.chat import Chat
from ..store.logger import logger
from ..store.run_streams import is_blocked, is_removed, lacks_room
from .tally import Tally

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
        self.tally = Tally()
        self.progress = Progress(self.tally.add_step)
        self.notes = Notes()
        self.writer: InnerWriter | None = None
        """The writer of the last call of `append_attempt`."""
        self._has_empty_step = False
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
                        self.job = job_in(head)
                    for record in batch.messages:
                        self.tally.add(record)
                        self.progress.add(record)
                        self.notes.add(record)
                    self._offset, self._length = batch.offset, self._length + len(batch.messages)
        except MainstemError as error:
            if is_removed(error):
                return False
            raise
        return not batch.closed

    async def read_job(self) -> int:
        """Reads only the description of an open run, and returns the number in its label `attempt`, or 0."""
        info = await self.chat.mainstem.info(self.name)
        if not info or info.closed or not info.next_index:
            return 0
        with suppress(NotFoundError, GoneError):
            page = await self.chat.mainstem.page(self.name, before="index:1", limit=1)
            self.job = job_in(next(iter(page.messages), None))
        label = info.labels.get(ATTEMPT_LABEL, "")
        return int(label) if label.isdecimal() else 0

    def held_in(self, kept: list[Json]) -> list[str]:
        """Returns the calls that have never started, if an attempt keeps these events."""
        request = self.job.get("waits", {}).get("request", {})
        approved = [one.call.id for one in decisions_of(request.get("messages") or []) if one.is_approved]
        return [id for id in interrupted_ids(kept, approved) if id in self.progress.held] if kept else []

    async def append_attempt(self, number: int, cause: Cause, kept: list[Json], *, has_waited: bool = False) -> bool:
        """Fences the earlier attempts, and replaces their events with `kept`.

        It changes nothing and returns False if the stream has grown since the last read.
        """
        writer = self.writer = self._next_writer()
        # The first attempt after a reservation has no cause.
        record: Json = {
            "mainstem": "attempt",
            "number": number,
            **({"cause": cause} if number > 1 else {}),
            "kept": len(kept),
        }
        if has_waited:
            record["waited"] = True
        if held := self.held_in(kept):
            record["held"] = held
        is_in_place = self.progress.is_in_place(kept)
        self._has_empty_step = is_in_place and self.progress.has_empty_step
        headers = label_headers({ATTEMPT_LABEL: str(number)} if number > 1 else None)
        # A pause or `renew` has given the lease another duration.
        headers |= {"If-Match": f'"{self._offset}"', **self._lease(self.job["deadline"]).headers()}
        try:
            for messages in _appends_of([{"mainstem": "retry", "number": number}] if is_in_place else [record, *kept]):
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

    async def renew(self, seconds: int) -> None:
        """Keeps a run that waits for a server from being lost. The read renews the TTL of its log."""
        mainstem, incarnation = self.chat.mainstem, self.job.get("incarnation")
        headers = {
            **self._lease(seconds).headers(),
            **({"Stream-Incarnation": incarnation} if incarnation else NO_RULES),
        }
        # The next check finds a run that has ended meanwhile.
        with suppress(ClosedError, NotFoundError):
            await mainstem._connection.request(Request("POST", mainstem._connection.path_of(self.name), headers))
        await mainstem.info(self.chat.log_name)

    def turn(self, kept: list[Json]) -> Turn:
        """Returns the turn of the first request, which the log has as a run or as a waiting request."""
        chat, job, request = self.chat, self.job, ChatRequest()
        options = chat.options
        if waits := job.get("waits"):
            request = ChatRequest.of_stored(waits["request"])
            options = replace(options, overlap=waits["overlap"])
        format = stored_format(job["format"])
        turn = Turn(Chat(chat.mainstem, chat.name, options), request, format)
        started = (event.get("messageId") for event in kept if event["type"] == "start")
        taken = Taken(
            self.id,
            format,
            events=[*kept],
            notes=self.notes.list if kept else [],
            continues=job.get("continues") or next(started, None),
            waits=bool(waits),
            has_started=self.progress.has_started,
            held=set(self.progress.held),
            unstarted=set(self.held_in(kept)),
            has_empty_step=self._has_empty_step,
        )
        turn.take_over(taken)
        return turn

    def _lease(self, seconds: int) -> Lease:
        return Lease(seconds, [encode(WILL)], self.chat.options.ttl_seconds)

    # It continues with the lease and the binding that the first request has got.
    def _next_writer(self) -> InnerWriter:
        binding = {"Stream-Incarnation": self.job.get("incarnation", ""), "Stream-Next-Offset": self._offset}
        lease = self._lease(self.job["deadline"])
        writer = InnerWriter(self.chat.mainstem._local.sharing, self.name, lease, Response(self.name, 201, binding))
        writer.share_producer("attempt", self._length << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS))
        writer.label_rejection(outcome_label("failed"))
        return writer


def job_in(head: object) -> Json:
    """Returns the description in the first message of a run. It is empty if there is none."""
    return head["job"] if isinstance(head, dict) and isinstance(head.get("job"), dict) else {}


async def record_end(chat: Chat, id: str) -> None:
    """Adds an answer that has ended to the history. After a failure, the next reader does so."""
    try:
        await chat.change(chat.runs.end)
    except MainstemError as error:
        if lacks_room(error):
            with suppress(MainstemError):
                await chat.runs.keep(id, chat.log_name)
        if not is_blocked(error):
            logger.warning("The log %s lacks the end of an answer. %s", chat.log_name, error)


def is_superfluous(error: BaseException) -> bool:
    """Reports whether the error of a writer means that the answer no longer needs its attempt."""
    if not isinstance(error, MainstemError):
        return False
    return isinstance(error, ClosedError) or is_removed(error) or error.reason == "PRODUCER_FENCED"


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
