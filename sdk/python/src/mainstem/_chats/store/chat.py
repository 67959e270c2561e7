"""The streams of one chat, the atomic change of its log, and the stop of its runs."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Collection
from contextlib import aclosing, suppress
from typing import TypeVar

from ... import _times
from ..._client import Mainstem
from ..._connection import Request
from ..._names import escape_name
from ...errors import InvalidRequestError, MainstemError, NotFoundError, UnavailableError
from ...errors import PermissionError as DeniedError
from ..format.options import Options
from ..format.records import is_run_id
from ..log.log import Log, expecting_format
from ..log.summary import keep_time, summary_of
from .files import Files
from .logger import logger
from .run_streams import RunStreams, is_removed

T = TypeVar("T")

# The last turn and the state fit into this number of entries.
TAIL_ENTRIES = 16
_TRIES_MAX = 100


class Chat:
    def __init__(self, mainstem: Mainstem, name: str, options: Options) -> None:
        name = escape_name(name)
        if name.endswith("/"):
            raise InvalidRequestError("The name of the chat ends with a slash. Add the ID of the chat.")
        self.mainstem = mainstem
        self.options = options
        self.name = name
        self.log_name = f"{name}/log"
        self.runs = RunStreams(mainstem, f"{name}/answers/")

    @property
    def prefix(self) -> str:
        """The folder of the chat, as in a list."""
        return self.name[: self.name.rfind("/") + 1]

    @property
    def files(self) -> Files:
        return Files(self.mainstem, self.name, self.log_name, self.options)

    async def state(self) -> Log:
        return await Log.read(self.mainstem, self.log_name, 1)

    async def tail(self, entries: int = TAIL_ENTRIES) -> Log:
        log = await Log.read(self.mainstem, self.log_name, entries)
        if log.state.get("files") and self.files.is_due:
            await self._renew_files()
        return log

    async def change(self, edit: Callable[[Log], Awaitable[T]], log: Log | None = None) -> T:
        """Calls `edit` with the latest log, and stores its changes. If another client writes first, it starts again.

        The first try uses `log`, which the caller has read or written before.
        """
        partial_at, tries = None, 0
        with expecting_format(self.log_name):
            while tries < _TRIES_MAX:
                current, log = log or await self.tail(), None
                result = await edit(current)
                if not current.is_changed:
                    return result
                # Two long changes would otherwise interrupt each other for ever.
                if current.is_partial and current.offset != partial_at:
                    partial_at = current.offset
                    await asyncio.sleep(_times.PARTIAL_SECONDS)
                    continue
                if await self._commit(current):
                    return result
                await asyncio.sleep(_times.CONFLICT_SECONDS * tries * random.random())
                tries += 1
        raise UnavailableError(f"Other clients keep changing {self.log_name}. Try again.")

    async def read(self, view: Callable[[Log], Awaitable[T]], entries: int = TAIL_ENTRIES) -> T:
        """Calls `view` with the latest log. An end that it adds to the log remains in memory."""
        with expecting_format(self.log_name):
            log = await self.tail(entries)
            result = await view(log)
            if log.is_changed and log.head is not None:
                is_lost = (await log.get(log.head)).get("outcome") == "lost"
                self.mainstem._connection.start(self.save_end(0 if is_lost else _times.RESCUE_SECONDS))
            return result

    async def save_end(self, after_seconds: float = 0) -> None:
        """Adds the end of a run whose writer is gone, because its stream expires. A failure leaves this to others."""
        await asyncio.sleep(after_seconds)
        try:
            await self.change(self.runs.end)
        except DeniedError:
            pass
        except MainstemError as error:
            logger.warning("The log %s lacks the end of an answer. %s", self.log_name, error)

    async def wait_for_change(self, offset: str | None, seconds: float | None) -> None:
        """Waits until the log ends at another offset, but at most for a time, if there is one."""

        async def wait() -> None:
            while (info.offset if (info := await self.mainstem.info(self.log_name)) else None) == offset:
                if offset is None:
                    await asyncio.sleep(_times.MISSING_LOG_SECONDS)
                    continue
                async with aclosing(self.mainstem.messages(self.log_name, offset=offset)) as entries:
                    await anext(entries, None)
                    return

        try:
            await asyncio.wait_for(wait(), seconds)
        except asyncio.TimeoutError:
            pass
        except MainstemError as error:
            if not is_removed(error):
                raise

    async def stop(self, answer: str | None = None, *, spared: Collection[str] = ()) -> bool:
        """Stops the run with this ID, or the one that writes this message, or else the current one.

        It closes the stream of the run, and returns whether this stream was open. The writer then ends the model.
        """
        if answer and is_run_id(answer) and await self.runs.stop(answer):
            return True
        log = await self.state()
        last = log.run.get("id")
        if not answer:
            ids = [last] if last and last not in spared else []
        else:
            ids = [last] if last and answer != last and answer == await self._message_of_run(log) else []
        if any([await self.runs.stop(id) for id in ids]):
            return True
        if last and last in (answer, *ids):
            await self.runs.stop_failed(last)
        elif answer and is_run_id(answer):
            await self.runs.stop_failed(answer, or_prevent=True)
        return False

    async def delete(self, *, erase: bool, block_seconds: int | None = None) -> None:
        await self.mainstem.delete_prefix(f"{self.name}/", erase=erase, block_seconds=block_seconds)

    async def _message_of_run(self, log: Log) -> str | None:
        start = await log.find(log.run["entry"], "run") if "entry" in log.run else {}
        return start.get("continues") or (await self.runs.read(log.run["id"])).message_id

    async def _commit(self, log: Log) -> bool:
        ttl_seconds = self.options.history_ttl_seconds
        # A log that was stored without a history has the TTL of its answers.
        if log.state.pop("temporary", None):
            connection, headers = self.mainstem._connection, {"Stream-TTL": str(ttl_seconds or "none")}
            with suppress(NotFoundError):
                await connection.request(Request("PATCH", connection.path_of(self.log_name), headers))
        await keep_time(log, self.mainstem, self.name)
        # The files come first, so that no crash leaves a reference to one that expires.
        has_files = await self.files.keep(log.added)
        if has_files:
            log.state["files"] = True
        is_stored = await log.commit(ttl_seconds, await summary_of(log))
        if is_stored and has_files:
            await self._renew_files()
        return is_stored

    # It does not run in the background, because a script or a job can close its client at once.
    async def _renew_files(self) -> None:
        try:
            await self.files.renew()
        except MainstemError as error:
            logger.warning("The files of %s are not renewed. %s", self.name, error)
