"""The events of a run: in its own stream while it runs, and afterwards in the log."""

import functools
import uuid
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from typing import Any, Literal, get_args

from ... import _times
from ..._client import Mainstem
from ..._connection import JSON, NO_RULES, Request
from ..._labels import Labels, label_headers
from ..._messages import array_of, encode
from ..._names import path
from ..._reader import StreamInfo, batches
from ..._writer import InnerWriter
from ...errors import ClosedError, ConflictError, MainstemError, NotFoundError
from ...errors import PermissionError as DeniedError
from ..format.events import Events, begins_message
from ..format.fields import Json, present
from ..format.options import Options
from ..format.records import ABORT, WILL, Outcome, outcome_label
from ..log.log import Log
from ..log.tree import drop_waiting, take_waiting
from .logger import logger

_UNKNOWN_EVENTS = (
    "The history has no text of the answer %s, because the format of its events is unknown. "
    "Send strings, or use Chats.answer with a declared format."
)


class RunStreams:
    """The streams of the runs of one chat. Each run has its own, because a lease and a stop close a whole stream."""

    def __init__(self, mainstem: Mainstem, folder: str) -> None:
        self._mainstem = mainstem
        self._folder = folder

    def name_of(self, id: str) -> str:
        return self._folder + path("{}", id)

    async def records(self, id: str) -> AsyncGenerator[Any, None]:
        """Yields the messages that a run has so far. Unlike `Mainstem.messages`, it accepts a run that has failed."""
        async with aclosing(self._mainstem.read(self.name_of(id), live=False)) as source:
            async for batch in source:
                for record in batch.messages:
                    yield record

    async def create(
        self, id: str, options: Options, labels: Labels | None = None, headers: dict[str, str] | None = None
    ) -> InnerWriter:
        """Creates the stream of a run with its lease and its will."""
        name, lease_seconds, ttl_seconds = self.name_of(id), options.lease_seconds, options.ttl_seconds
        create = self._mainstem._prepare_writer(InnerWriter, name, WILL, lease_seconds, ttl_seconds, labels, headers)
        writer = await create()
        writer.label_rejection(outcome_label("failed"))
        return writer

    async def create_once(self, id: str, options: Options) -> InnerWriter | Literal["stop", "request"]:
        """Creates the stream for one of all requests with this ID. The others get what has created it first."""
        # The label tells a repetition of the PUT after a lost response from another request.
        name, own = self.name_of(id), uuid.uuid4().hex
        create = functools.partial(self.create, id, options, {"request": own})
        try:
            return await create(headers={"If-None-Match": "*"})
        except MainstemError as error:
            if error.status != 412:
                raise
        if not (info := await self._mainstem.info(name)):
            return await create(headers={"If-None-Match": "*"})
        if info.labels.get("request") == own and not info.closed:
            return await create()
        is_stop = info.labels.get("outcome") == "stopped" and info.labels.get("request", own) == own
        return "stop" if is_stop else "request"

    async def free(self, id: str) -> None:
        """Deletes the stream of a request that has failed before its model, so that its repetition can create it."""
        connection, name = self._mainstem._connection, self.name_of(id)
        info = await self._mainstem.info(name)
        if info and info.labels.get("outcome") != "stopped" and "stop" not in info.labels:
            await connection.request(Request("DELETE", connection.path_of(name), {"If-Match": f'"{info.offset}"'}))

    async def keep(self, id: str, log_name: str) -> None:
        """Lets a stream last as long as the log that has no room for its end. One that must expire counts as failed."""
        connection, name = self._mainstem._connection, self.name_of(id)
        try:
            log = await connection.request(Request("HEAD", connection.path_of(log_name)))
            headers = {"Stream-TTL": log.headers.get("Stream-TTL", "none")}
            await connection.request(Request("PATCH", connection.path_of(name), headers))
        except MainstemError:
            if stated_outcome(await self._mainstem.info(name)) == "finished":
                await self._mainstem.set_labels(name, outcome_label("failed"))

    async def is_open(self, id: str) -> bool:
        info = await self._mainstem.info(self.name_of(id))
        return bool(info and not info.closed)

    async def read(self, id: str) -> Events:
        """Returns what a run has written so far."""
        events, count = Events(), 0
        with suppress(NotFoundError):
            async for batch in batches(self._mainstem._connection, self.name_of(id), {}, False, NO_RULES):
                events.lacks_beginning |= (batch.index or 0) > count
                count += len(batch.messages)
                for record in batch.messages:
                    events.add(record)
        return events

    async def stop(self, id: str) -> bool:
        """Stops a run, and returns whether its stream was open."""
        return await close_stream(self._mainstem, self.name_of(id), ABORT, "stopped")

    async def close_as_lost(self, id: str) -> None:
        """Ends a run as its lease would."""
        await close_stream(self._mainstem, self.name_of(id), WILL, None)

    async def stop_failed(self, id: str, *, or_prevent: bool = False) -> None:
        """Stops a model that goes on after its stream has failed. Its writer polls the label `stop`.

        With `or_prevent`, it creates a missing stream closed, which stops a request that is still on its way.
        """
        name = self.name_of(id)
        info = await self._mainstem.info(name)
        try:
            if info and stated_outcome(info) in ("failed", "lost"):
                await self._mainstem.set_labels(name, {"stop": "true"})
            elif not info and or_prevent:
                labels, headers = outcome_label("stopped"), {"Stream-Closed": "true"}
                await self._mainstem.create(name, ttl_seconds=_times.EARLY_STOP_SECONDS, labels=labels, headers=headers)
        except ConflictError:
            await self.stop(id)  # The writer has just created it.
        except MainstemError as error:
            if not (lacks_room(error) or isinstance(error, DeniedError | NotFoundError)):
                raise

    async def end(self, log: Log, *, assumes_stop: bool = False) -> bool:
        """Adds the end of the last run, if the log lacks it. Returns False if the run is still going on.

        With `assumes_stop`, such a run gets the end that a stop would give it now.
        """
        if "entry" in log.run:
            info = await self._mainstem.info(self.name_of(log.run["id"]))
            if info and not info.closed:
                if assumes_stop:
                    await add_end(log, await self.read(log.run["id"]), "stopped")
                return False
            await self._add_end(log, log.run["id"], info)
        await self._end_waiting(log)
        return True

    # The run of a waiting user message can end before its start, with no process that would tell the log.
    async def _end_waiting(self, log: Log) -> None:
        while (first := next((one for one in log.waiting if "asks" in one), None)) and "run" in first:
            info = await self._mainstem.info(self.name_of(first["run"]))
            if info and not info.closed:
                return
            await take_waiting(log, log.waiting.index(first) + 1)
            entry = log.extend({"type": "run", "id": first["run"], "format": "ai-sdk"})
            log.state["run"] = {"id": first["run"], "entry": entry}
            await self._add_end(log, first["run"], info)

    async def _add_end(self, log: Log, id: str, info: StreamInfo | None) -> None:
        events = await self.read(id) if info else Events()
        is_lost = not info or events.lacks_beginning
        # The time of a run and the label of its outcome have come with the same release.
        expects_label = "time" in await log.find(log.run["entry"], "run")
        outcome = stated_outcome(info) or events.outcome_of(expects_label=expects_label)
        await add_end(log, events, "lost" if is_lost else outcome)


async def add_end(log: Log, events: Events, outcome: str) -> None:
    """Adds the end of the run whose start is the head."""
    start = await log.find(log.state["head"], "run") or log.run
    steered = [event["id"] for event in events.of_type("steering-message") if isinstance(event.get("id"), str)]
    message_id = start.get("continues") or events.message_id or start["id"]
    if outcome == "finished" and events.has_lost_text:
        logger.warning(_UNKNOWN_EVENTS, start["id"])
    kept = events.of_end(outcome)
    # A tab offers the other versions at a message. Without one, the user could not return to them.
    if start.get("isVersion") and not begins_message(kept):
        kept = [{"type": "start", "messageId": message_id}, *kept]
    end: Json = {
        "type": "end",
        "outcome": outcome,
        "messageId": message_id,
        "events": kept,
        "afterError": events.after_error or None,
        "own": events.notes.list or None,
    }
    if outcome == "stopped" and events.has_running_tools:
        end["running"] = True
    log.extend({**end, "steered": steered or None, "attempts": events.attempts if events.attempts > 1 else None})
    drop_waiting(log, steered)
    if log.run.get("id") == start["id"]:
        log.state["run"] = present({**log.run, "entry": None})


async def close_stream(mainstem: Mainstem, name: str, last: object, outcome: Outcome | None) -> bool:
    """Closes a stream, and returns whether it was open. Without room, it omits the message, and then the label.

    Without an outcome, the run is lost.
    """
    connection, label = mainstem._connection, label_headers(outcome and outcome_label(outcome))
    reason = {"Stream-Close-Reason": "lease_expired"} if outcome in ("failed", None) else {}
    # With producer headers, a repetition gets the same result.
    producer = {"Producer-Id": str(uuid.uuid4()), "Producer-Epoch": "0", "Producer-Seq": "0"}
    headers = {**JSON, **NO_RULES, **producer, **reason, "Stream-Closed": "true"}
    for body, labels in (array_of([encode(last)]), label), (b"", label), (b"", {}):
        try:
            await connection.stream(Request("POST", connection.path_of(name), headers | labels, body))
        except (ClosedError, NotFoundError):
            return False
        except MainstemError as error:
            if not ((body or labels) and lacks_room(error)):
                raise
        else:
            break
    return True


def stated_outcome(info: StreamInfo | None) -> str | None:
    """Returns the outcome of a closed stream, or None if the request that has closed it has stated none."""
    if info and info.labels.get("outcome") in get_args(Outcome):
        return info.labels["outcome"]
    return "lost" if not info or info.close_reason == "lease_expired" else None


def lacks_room(error: MainstemError) -> bool:
    """Reports whether a quota or a disk is full."""
    return error.status in (413, 507)


def is_blocked(error: object) -> bool:
    """Reports whether an erase has blocked the folder of a new stream."""
    return isinstance(error, MainstemError) and error.reason == "FOLDER_BLOCKED"


def is_removed(error: MainstemError) -> bool:
    """Reports whether the stream was deleted. Another one can have its name, or its folder can be blocked."""
    return isinstance(error, NotFoundError) or error.reason in ("STREAM_REPLACED", "FOREIGN_OFFSET", "FOLDER_BLOCKED")
