"""The events of a run: in its own stream while it runs, and afterwards in the log."""

import re
from contextlib import suppress
from typing import Any, Literal

from .._client import Mainstem
from .._names import path
from ..errors import MainstemError, NotFoundError
from .kept_events import KeptEvents
from .log import Json, Log, present
from .tree import drop_waiting

Format = Literal["ai-sdk", "ag-ui", "sse", "raw"]

ABORT = {"type": "abort"}
WILL = {"type": "error", "errorText": "The answer is incomplete, because its writer has failed. Ask again."}
# The end of a job whose last attempt has failed. With the will, a reader would record the answer as lost.
FAILURE = {"type": "error", "errorText": "The answer is incomplete, because its last attempt has failed. Ask again."}
ATTEMPT = {"mainstem": "attempt"}
COMPLETE = {"mainstem": "complete"}


class Events:
    """The events that the end of a run keeps."""

    def __init__(self) -> None:
        self.lacks_beginning = False
        """A retention has removed the first messages of the stream."""
        self._kept = KeptEvents()
        self._lacks_end = False

    def add(self, record: object) -> None:
        """Takes over a message of the stream of a run."""
        control = control_of(record)
        if control == "attempt":
            self._kept = KeptEvents()
        elif control in ("response", "complete"):
            self._lacks_end = control == "response"
        elif isinstance(record, str | dict) and not control:
            self._kept.add(record)

    def joined(self) -> list[Any]:
        return self._kept.events()

    def of_type(self, *types: str) -> list[Json]:
        return [event for event in self.joined() if type_of(event) in types]

    @property
    def message_id(self) -> str | None:
        starts = self.of_type("start", "TEXT_MESSAGE_START")
        id = starts[0].get("messageId") if starts else None
        return id if isinstance(id, str) else None

    @property
    def outcome(self) -> str:
        """The outcome, if the events are complete. A page ignores what follows an error."""
        if errors := self.of_type("error", "RUN_ERROR"):
            return "lost" if errors[0] == WILL else "failed"
        if self.lacks_beginning:
            return "lost"
        return "stopped" if self._lacks_end or self.of_type("abort") else "finished"


class RunStreams:
    """The streams of the runs of one chat. Each run has its own, because a lease and a stop close a whole stream."""

    def __init__(self, mainstem: Mainstem, folder: str) -> None:
        self._mainstem = mainstem
        self._folder = folder

    def name_of(self, id: str) -> str:
        return self._folder + path("{}", id)

    async def is_open(self, id: str) -> bool:
        info = await self._mainstem.info(self.name_of(id))
        return bool(info and not info.closed)

    async def read(self, id: str) -> tuple[Events, Literal["open", "closed", "missing"]]:
        """Returns what a run has written so far."""
        events, is_closed, count = Events(), False, 0
        with suppress(NotFoundError):
            # Unlike a read, `info` ignores a rule with wait_for_creation.
            if await self._mainstem.info(self.name_of(id)):
                async for batch in self._mainstem.read(self.name_of(id), live=False):
                    events.lacks_beginning |= (batch.index or 0) > count
                    count += len(batch.messages)
                    for record in batch.messages:
                        events.add(record)
                    is_closed = batch.closed
                return events, "closed" if is_closed else "open"
        return events, "missing"

    async def close(self, id: str) -> bool:
        """Stops a run, and returns whether it was running."""
        return await close_stream(self._mainstem, self.name_of(id), ABORT)

    async def end(self, log: Log, *, assumes_stop: bool = False) -> bool:
        """Adds the end of the last run, if the log lacks it. Returns False if the run is still going on.

        With `assumes_stop`, such a run gets the end that a stop would give it now.
        """
        if "entry" not in log.run:
            return True
        if not assumes_stop and await self.is_open(log.run["id"]):
            return False
        events, state = await self.read(log.run["id"])
        await add_end(log, events, {"closed": events.outcome, "open": "stopped", "missing": "lost"}[state])
        return state != "open"


async def add_end(log: Log, events: Events, outcome: str) -> None:
    """Adds the end of the run whose start is the head."""
    start = await log.find(log.state["head"], "run") or log.run
    steered = [event["id"] for event in events.of_type("steering-message") if isinstance(event.get("id"), str)]
    message_id = start.get("continues") or events.message_id or start["id"]
    end = {"type": "end", "outcome": outcome, "messageId": message_id, "events": events.joined()}
    log.extend({**end, "steered": steered or None})
    drop_waiting(log, steered)
    if log.run.get("id") == start["id"]:
        log.state["run"] = present({**log.run, "entry": None})


async def close_stream(mainstem: Mainstem, name: str, last: object) -> bool:
    """Closes a stream, and returns whether it was open. Without room for the last message, it omits this message."""
    with suppress(NotFoundError):
        try:
            return await mainstem.stop(name, last)
        except MainstemError as error:
            if not lacks_room(error):
                raise
        return await mainstem.stop(name)
    return False


def is_run_id(id: object) -> bool:
    """Reports whether a run can have this ID. The name of a stream cannot hold each text."""
    return bool(re.fullmatch(r"[A-Za-z0-9_-]{1,128}", str(id)))


def response_record(format: Format, headers: dict[str, str]) -> Json:
    """Returns the first message of a run whose format is not ai-sdk."""
    return {"mainstem": "response", "format": format, "headers": headers}


def control_of(record: object) -> str | None:
    """Returns the kind of a message that is no event."""
    return record.get("mainstem") if isinstance(record, dict) else None


def type_of(record: object) -> str:
    kind = record.get("type") if isinstance(record, dict) else None
    return kind if isinstance(kind, str) else ""


def lacks_room(error: MainstemError) -> bool:
    """Reports whether a quota or a disk is full."""
    return error.status in (413, 507)


def is_removed(error: MainstemError) -> bool:
    """Reports whether the stream was deleted. Another one can have its name."""
    return isinstance(error, NotFoundError) or error.reason in ("STREAM_REPLACED", "FOREIGN_OFFSET")
