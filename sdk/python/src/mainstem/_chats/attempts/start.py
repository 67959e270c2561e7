"""The request that begins a run with attempts. It stores what the later ones need."""

import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass

from ..._connection import impatiently
from ..._messages import decode, encode
from ..._tasks import both
from ..._writer import InnerWriter
from ...errors import InvalidRequestError, LeaseExpiredError, MainstemError, UnavailableError
from ..format.fields import Json, present
from ..format.records import response_record
from ..routes.answering import EVENT_HEADERS
from ..run.declared import DeclaredFormat
from ..run.turn import Turn
from .leases import LeaseFolder
from .stored_run import is_superfluous

_DATA_BYTES_MAX = 16 * 1024
_CREATIONS_MAX = 3
_STALLED = "The store has stalled for longer than lease_seconds. Run mainstem doctor."

HoldLease = Callable[[], Awaitable[InnerWriter | None]]


class _StalledError(UnavailableError):
    pass


@dataclass(frozen=True)
class Plan:
    """The arguments of the application for all attempts."""

    format: DeclaredFormat
    deadline_seconds: int
    data: object
    leases: LeaseFolder
    is_reserved: bool
    """This process only stores the request, and another one makes the first attempt."""


def job_of(turn: Turn, plan: Plan) -> Json:
    """Returns the description for the first message of the run."""
    request = turn.request
    job: Json = {"deadline": plan.deadline_seconds, "history": True}
    body = {field: value for field, value in request.body.items() if field not in ("messages", "message")}
    job |= present({"format": plan.format, "body": body or None, "continues": request.continues})
    job |= present({"key": secrets.token_hex(16), "data": plan.data})
    if plan.is_reserved:
        job["reserved"] = True
    if request.answer_id:
        job["files"] = True
    if turn.overlap != "replace" or request.has_approval:
        job["waits"] = {"request": request.stored(), "overlap": turn.overlap, "context": "store"}
    return job


async def create_stream(turn: Turn, job: Json, hold_lease: HoldLease) -> InnerWriter | None:
    """Like `Turn.create_stream`, but the stream begins with the description."""
    for _ in range(_CREATIONS_MAX - 1):
        # Neither the log nor a model has the run yet, so it can begin again.
        with suppress(_StalledError):
            return await _create_stream(turn, job, hold_lease)
        job["key"] = secrets.token_hex(16)
    return await _create_stream(turn, job, hold_lease)


async def _create_stream(turn: Turn, job: Json, hold_lease: HoldLease) -> InnerWriter | None:
    writer = lease = None
    overdue_at = time.monotonic() + turn.chat.options.lease_seconds

    async def create() -> None:
        nonlocal writer
        writer = await turn.create_stream()

    try:
        _, lease = await both(create(), hold_lease())
        # The response to its creation was lost, and the lease has ended before the repetition.
        if writer and not lease:
            raise _StalledError(_STALLED)
        if writer and lease and await _is_lost(turn, lease, overdue_at):
            raise _StalledError(_STALLED)
        if writer:
            await _describe(writer, turn, job)
        if writer and lease and await _ends_as_lost(turn, writer, lease, overdue_at):
            raise _StalledError(_STALLED)
    except BaseException as error:
        if lease and isinstance(error, _StalledError):
            # The server that finds it closed deletes it, because no run has its key.
            lease.end_heartbeats()
        if writer:
            writer.end_heartbeats()
            # A tab repeats a request that has failed, with the same ID.
            if isinstance(error, Exception):
                with suppress(MainstemError):
                    await impatiently(turn.chat.runs.free(turn.id))
        raise
    return writer


async def _is_lost(turn: Turn, lease: InnerWriter, overdue_at: float) -> bool:
    if time.monotonic() <= overdue_at:
        return False
    info = await turn.chat.mainstem.info(lease.name)
    return not info or info.closed


# A server that has found the stream empty deletes the lease stream. The close fails if one has taken the run.
async def _ends_as_lost(turn: Turn, writer: InnerWriter, lease: InnerWriter, overdue_at: float) -> bool:
    if writer.error:
        return isinstance(writer.error, LeaseExpiredError)
    with suppress(MainstemError):
        if await _is_lost(turn, lease, overdue_at):
            await writer.fail()
            return True
    return False


# No attempt can follow before this message, so the deadline begins with it.
async def _describe(writer: InnerWriter, turn: Turn, job: Json) -> None:
    head = {"mainstem": "job"} if turn.format == "ai-sdk" else response_record(turn.format, EVENT_HEADERS)
    message = encode({**head, "job": {"incarnation": writer.incarnation, **job}})
    writer.share_producer("attempt", 0)
    try:
        await writer.add_with_lease(message, job["deadline"])
    except MainstemError as error:
        # The run learns of a stop or a deletion from its writer.
        if not is_superfluous(error):
            raise


def checked_data(data: object) -> object:
    """Returns the argument `data` as each attempt gets it."""
    text = encode(data)
    if len(text) > _DATA_BYTES_MAX:
        remedy = "Pass an ID, and load the rest in the model."
        raise InvalidRequestError(f"data has {len(text)} bytes as JSON, and the limit is {_DATA_BYTES_MAX}. {remedy}")
    return decode(text)
