"""The request that begins a run with attempts. It stores what the later ones need."""

import secrets
from contextlib import suppress
from dataclasses import dataclass

from ..._connection import impatiently
from ..._messages import decode, encode
from ..._tasks import both
from ..._writer import InnerWriter
from ...errors import InvalidRequestError, MainstemError
from ..format.declared import DeclaredFormat
from ..format.fields import Json, present
from ..format.records import response_record
from ..format.request import ChatRequest
from ..routes.answering import EVENT_HEADERS, stored_format
from ..run.turn import Turn
from ..store.chat import Chat
from .attempt import ContinuingTurn, is_superfluous
from .leases import LeaseFolder, Ticket

_DATA_BYTES_MAX = 16 * 1024


@dataclass(frozen=True)
class Plan:
    """The arguments of the application for all attempts."""

    format: DeclaredFormat | None
    deadline_seconds: int
    data: object = None
    leases: LeaseFolder | None = None
    """Without them, a queue starts the attempts."""


class StartingTurn(ContinuingTurn):
    def __init__(self, chat: Chat, request: ChatRequest, plan: Plan) -> None:
        super().__init__(chat, request, stored_format(plan.format) if plan.format else "sse")
        options = self.chat.options
        self._plan = plan
        self._job: Json = {"deadline": plan.deadline_seconds, "history": options.history}
        body = {field: value for field, value in request.body.items() if field not in ("messages", "message")}
        key = secrets.token_hex(16) if plan.leases else None
        self._job |= present({"format": plan.format, "body": body or None, "continues": request.continues})
        self._job |= present({"key": key, "data": plan.data})
        if plan.format and request.answer_id:
            self._job["files"] = True
        if self.overlap != "replace" or request.has_approval:
            self._job["waits"] = {"request": request.stored(), "overlap": self.overlap, "context": options.context}

    async def create_stream(self) -> InnerWriter | None:
        writer = None

        async def create() -> None:
            nonlocal writer
            writer = await Turn.create_stream(self)

        try:
            await both(create(), self._hold_lease())
            if writer:
                await self._describe(writer)
        except BaseException as error:
            if writer:
                writer.end_heartbeats()
                # A tab repeats a request that has failed, with the same ID.
                if isinstance(error, Exception):
                    with suppress(MainstemError):
                        await impatiently(self.chat.runs.free(self.id))
            raise
        return writer

    async def _hold_lease(self) -> None:
        if leases := self._plan.leases:
            ticket = Ticket(self._job["key"], 1, self.chat.name, self.id)
            self.lease = await leases.hold(ticket, self._plan.deadline_seconds)

    # No attempt can follow before this message, so the deadline begins with it.
    async def _describe(self, writer: InnerWriter) -> None:
        head = {"mainstem": "job"} if self.format == "ai-sdk" else response_record(self.format, EVENT_HEADERS)
        job = {"incarnation": writer.incarnation, **self._job}
        writer.share_producer("attempt", 0)
        try:
            await writer.add_with_lease(encode({**head, "job": job}), self._plan.deadline_seconds)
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
