"""Each attempt of `Runs` holds a stream with a short lease. A closed one is a run that needs a server."""

import asyncio
import math
import random
import re
import secrets
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from typing import Any

from ... import _times
from ..._client import Mainstem
from ..._connection import JSON, NO_RULES, Request, is_wrong_setting
from ..._labels import label_headers
from ..._messages import array_of, encode
from ..._reader import batches, folder_changes, list_path
from ..._writer import InnerWriter, Lease
from ...errors import MainstemError, NotFoundError
from ...errors import PermissionError as DeniedError
from ..format.records import is_run_id
from ..store.logger import logger
from .tally import LeaseEnd, NextAttempt

SHARED_LABEL = "shared"
_NAME = re.compile(r"([\w-]+)\.([0-9]{1,9}|new)", re.ASCII)


@dataclass(frozen=True)
class Ticket:
    """The name and the content of a lease stream."""

    key: str
    number: int
    """A reservation has 0. Its stream is `KEY.new`, which servers of version 0.3.0 ignore."""
    chat: str
    answer_id: str

    @property
    def next(self) -> "Ticket":
        return replace(self, number=self.number + 1)


class LeaseFolder:
    def __init__(self, mainstem: Mainstem, prefix: str, lease_seconds: int) -> None:
        self.prefix = prefix
        self._mainstem = mainstem
        self._lease_seconds = lease_seconds

    async def hold(self, ticket: Ticket, deadline_seconds: int, next: NextAttempt | None = None) -> InnerWriter | None:
        """Creates a lease stream, and renews it. Returns None if another server has created it."""
        name, local, own = self._name_of(ticket), self._mainstem._local, secrets.token_hex(8)
        lease = Lease(self._seconds_for(next.lost_in_row if next else 0, deadline_seconds), [], is_quiet=True)
        settings = {
            **JSON,
            **NO_RULES,
            **lease.headers(),
            "Stream-TTL": str(deadline_seconds + _times.LEASE_SPARE_SECONDS),
        }
        body = array_of([encode({"chat": ticket.chat, "answerId": ticket.answer_id})])
        # The label comes first, and goes when the attempt is alone. A crash between two requests then blames nobody.
        shared = {SHARED_LABEL: "true"} if next and next.is_last else {}
        labels = label_headers({"request": own, "take_within": str(take_within(deadline_seconds)), **shared})
        headers, path = {**settings, **labels, "If-None-Match": "*"}, local.connection.path_of
        try:
            put = await local.connection.stream(Request("PUT", path(name), headers, body))
        except MainstemError as error:
            if error.status != 412:
                raise
            # The label tells a repetition after a lost response from another server.
            info = await self._mainstem.info(name)
            if not info or info.closed or info.labels.get("request") != own:
                return None
            put = await local.connection.stream(Request("PUT", path(name), settings, body))
        return InnerWriter(local.sharing, name, lease, put)

    def name_for(self, path: str) -> str | None:
        """Returns the name in this folder with the last segment of a path, or None if no lease stream can have it."""
        match = _NAME.fullmatch(path.rpartition("/")[2])
        return self.prefix + match[0] if match else None

    async def is_untaken(self, key: str) -> bool:
        """Reports whether the run with this key needs a server."""
        streams = [stream async for stream in self._mainstem.list(f"{self.prefix}{key}.")]
        return bool(streams) and all(stream.closed for stream in streams)

    def changes(self) -> AsyncGenerator[list[tuple[bytes, Any]], None]:
        """Follows the streams that are closed or paused."""
        path = list_path(self.prefix, shallow=True) + "&closed_or_label=paused"
        return folder_changes(self._mainstem._connection, path)

    async def exists(self, ticket: Ticket) -> bool:
        return bool(await self._mainstem.info(self._name_of(ticket)))

    async def read_left(self, name: str) -> tuple[Ticket, LeaseEnd | None] | None:
        """Takes a result of `name_for`. A held or missing lease stream gives None, and a paused one has no end."""
        info = await self._mainstem.info(name)
        if not (info and (info.closed or "paused" in info.labels)):
            return None
        first = await first_message(self._mainstem, name)
        if not (
            isinstance(first, dict) and isinstance(first.get("chat"), str) and is_run_id(first.get("answerId", ""))
        ):
            return None
        key, _, number = name.removeprefix(self.prefix).partition(".")
        ticket = Ticket(key, 0 if number == "new" else int(number), first["chat"], str(first["answerId"]))
        if not info.closed:
            return ticket, None
        return ticket, LeaseEnd("handover" if info.close_reason == "request" else "lost", SHARED_LABEL in info.labels)

    async def delete(self, ticket: Ticket) -> None:
        await self._mainstem.delete(self._name_of(ticket))

    async def try_rights(self) -> bool:
        """Like `check_rights`, but returns False after a short time if the store cannot tell."""
        try:
            await asyncio.wait_for(self.check_rights(), _times.START_SECONDS)
        except (asyncio.TimeoutError, MainstemError) as error:
            if is_wrong_setting(error):
                raise
            cause = str(error) or "The store is slow or away."
            logger.warning("Runs starts without the folder %s, and tries it in the background. %s", self.prefix, cause)
            return False
        return True

    async def check_rights(self) -> None:
        """Does once what a server does with a lease stream. A listing would only omit what it may not read."""
        name, mainstem, scope = f"{self.prefix}check-{secrets.token_hex(8)}", self._mainstem, "create"
        try:
            await mainstem.create(name, ttl_seconds=60, headers=NO_RULES)
            try:
                scope = "append"
                await mainstem.append(name, "check", create=False, headers={"Stream-Lease": "86400"})
                scope = "read"
                await mainstem.info(name)
                if not [stream async for stream in mainstem.list(name)]:
                    raise DeniedError("The list of streams omits the folder.")
            except MainstemError:
                with suppress(MainstemError):
                    await mainstem.delete(name)
                raise
            scope = "delete"
            await mainstem.delete(name)
        except DeniedError as error:
            remedy = f"Give the key the scopes read, append, create and delete for {self.prefix}**."
            text = f"Runs cannot {scope} in its folder. {remedy} {error}"
            raise DeniedError(text, status=error.status, reason=error.reason) from error

    # After several crashes, the runs of a server return at different times. A harmless one misses some of the next.
    def _seconds_for(self, lost_in_row: int, deadline_seconds: int) -> int:
        longer = math.ceil(self._lease_seconds * (1 + random.random() * max(lost_in_row - 1, 0)))
        return max(self._lease_seconds, min(longer, deadline_seconds // 2))

    def _name_of(self, ticket: Ticket) -> str:
        return f"{self.prefix}{ticket.key}.{ticket.number or 'new'}"


def take_within(deadline_seconds: int) -> int:
    """Returns the seconds after which the nodes report a closed lease stream."""
    return min(math.ceil(deadline_seconds / 4), _times.TAKE_WITHIN_SECONDS_MAX)


def is_reservation(name: str) -> bool:
    return name.endswith(".new")


async def first_message(mainstem: Mainstem, name: str) -> object:
    """Returns None if the stream is missing or empty."""
    try:
        async with aclosing(batches(mainstem._connection, name, {}, False, NO_RULES)) as read:
            return next(iter((await anext(read)).messages), None)
    except NotFoundError:
        return None
