"""The client for asyncio."""

import asyncio
import itertools
import uuid
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from ssl import SSLContext
from typing import TYPE_CHECKING, Any, TypeVar
from urllib.parse import quote, urlencode

from . import _reader, _times
from ._connection import JSON, NO_RULES, Cluster, Connection, Request, Response, checked_headers
from ._credentials import Token
from ._labels import LabelFilter, Labels, label_headers
from ._messages import array_of, checkpoint_headers, encode, listed
from ._names import escape_name, key_of
from ._producer import Producer
from ._reader import Batch, Folder, Page, Position, StreamEntry, StreamInfo
from ._sharing import Sharing
from ._webhooks import Wake, WebhookVerifier
from ._writer import Lease, Writer, WriterContext
from .errors import ClosedError, ConflictError, InvalidRequestError, MainstemError, NotFoundError
from .errors import PermissionError as DeniedError

if TYPE_CHECKING:
    from typing_extensions import Unpack

W = TypeVar("W", bound=Writer)


@dataclass(frozen=True)
class Deletion:
    """The numbers omit the streams of a request whose response was lost."""

    deleted: int
    size_bytes: int
    with_forks: int
    """The number of streams whose data forks use. Only `erase` removes this data."""
    erase_id: int | None
    """The argument of `is_erased`, after an erase."""


class _Local:
    """The state of a client in one event loop. A forked process has another loop, and so its own producer ID."""

    def __init__(self, cluster: Cluster) -> None:
        self.connection = Connection(cluster)
        self.sharing = Sharing(self.connection)
        self.webhooks = WebhookVerifier(self.connection)
        # Only streams with appends in flight have a producer. All producers have one ID, because a stream stores each
        # ID, and each has a higher epoch than the previous one, so it can begin at sequence number 0.
        self._producers: dict[tuple[bytes, ...], Producer] = {}
        self._producer_id = str(uuid.uuid4())
        self._epochs = itertools.count()

    def producer(self, name: str) -> Producer:
        # Two spellings of one name must share the producer, or its epochs would fence each other.
        key = key_of(name)
        if key not in self._producers:
            self._producers[key] = Producer(
                self.connection,
                self.connection.path_of(name),
                headers={"Producer-Id": self._producer_id, "Producer-Epoch": str(next(self._epochs))},
                on_idle=lambda _: self._producers.pop(key),
                is_shared=True,
            )
        return self._producers[key]


class Mainstem:
    """Reads, writes and deletes JSON streams. Create one and share it, also between event loops.

    Args:
        url: The address of a node or load balancer, or a list with those of several nodes.
        token: An API key or token, or a function that returns one. The function is also called after status 401 and
            403. An `AuthenticationError` of it ends the operation.
        token_seconds: For how long a result of the token function is used. A new user takes effect after this time.
            Raise it if the function is slow or costs money, and its user never changes.
        headers: Further headers of all requests, for example for an authorisation service.
        base_path: The setting `http.stream_base_path` of the nodes.
        retry_seconds: For how long a failed request is repeated. Default: 60, and 2 until a node has responded.
        ssl: The context for HTTPS, for example with a private CA.
    """

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: Token | None = None,
        token_seconds: float = 1,
        headers: Mapping[str, str] | None = None,
        base_path: str = "/v1/stream",
        retry_seconds: float | None = None,
        ssl: SSLContext | None = None,
    ) -> None:
        self._cluster = Cluster(url, token, headers, base_path, retry_seconds, ssl, token_seconds)
        self._locals: dict[asyncio.AbstractEventLoop, _Local] = {}

    async def __aenter__(self) -> "Mainstem":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Ends the operations, tasks and connections in the running event loop. A later call opens new ones."""
        if local := self._locals.pop(asyncio.get_running_loop(), None):
            await local.connection.close()

    def url(self, name: str) -> str:
        """Returns the URL of a stream at the first node."""
        return self._cluster.nodes[0] + self._cluster.base_path + escape_name(name)

    async def create(
        self,
        name: str,
        *,
        ttl_seconds: int | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> StreamInfo:
        """Creates a stream. It also succeeds if an open stream with this configuration exists.

        The server deletes the stream after `ttl_seconds` without a read or write. `headers` are further headers of
        the PUT, such as `Stream-Retention-Age`. Only a new stream gets the `labels`.
        """
        return _reader.info_of(await _put(self._connection, name, _settings(ttl_seconds, headers, labels)))

    def writer(
        self,
        name: str,
        *,
        will: object = None,
        lease_seconds: int = 10,
        ttl_seconds: int | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> WriterContext:
        """Creates a stream with a lease, and returns its writer. If an open stream exists, the writer continues it.

        The server appends `will` and closes the stream if the writer is dead for `lease_seconds`. Use 0 for a stream
        that outlives its writer; only a write then notices a stop. The end of an `async with` block closes the
        stream, after an exception with the will.
        """
        return WriterContext(self._prepare_writer(Writer, name, will, lease_seconds, ttl_seconds, labels, headers))

    async def append(
        self,
        name: str,
        message: object,
        *,
        create: bool | None = None,
        ttl_seconds: int | None = None,
        checkpoint: str | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> int | None:
        """Appends a message exactly once, and returns its number. After a lost response, the number is None.

        Concurrent calls for one stream keep their order and share requests. If one fails, those that wait behind it
        fail too. A cancelled call can still store its message.

        Args:
            create: True creates a missing stream. With False, a rule with `create_on_append` does not create it.
            ttl_seconds: The TTL of a stream that `create=True` creates.
            checkpoint: A name for the position of the message.
            labels: Change together with the append. Nodes before feature level 8 ignore them.
            headers: Further headers of the POST, such as `Stream-Seq`. They apply only to this call.
        """
        return await self.append_all(
            name,
            [message],
            create=create,
            ttl_seconds=ttl_seconds,
            checkpoint=checkpoint,
            labels=labels,
            headers=headers,
        )

    async def append_all(
        self,
        name: str,
        messages: Iterable[object],
        *,
        create: bool | None = None,
        ttl_seconds: int | None = None,
        checkpoint: str | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> int | None:
        """Appends all messages or none, and returns the number of the first one. The options are those of `append`."""
        if not isinstance(create, bool | None) or (ttl_seconds is not None and not create):
            raise InvalidRequestError("To create a missing stream, pass create=True, and optionally ttl_seconds.")
        settings = _settings(ttl_seconds, None)
        texts = [encode(message) for message in listed(messages)]
        if not texts:
            return None
        # A rule would create the stream without the settings.
        rules = NO_RULES if create is False or settings else {}
        all_headers = {**checked_headers(headers), **checkpoint_headers(checkpoint), **label_headers(labels), **rules}
        local = self._local

        async def put() -> None:
            try:
                await _put(local.connection, name, settings)
            except ConflictError as error:
                # Otherwise another client has just created the stream.
                if error.reason in ("PATH_SOFT_DELETED", "FOLDER_BLOCKED"):
                    raise

        return await local.producer(name).add(texts, all_headers, create=put if create else None, alone=bool(headers))

    async def set_labels(self, name: str, labels: Labels) -> None:
        """Changes labels, also those of a closed stream. An empty value removes its key, and other keys stay."""
        path, headers = self._connection.path_of(name), label_headers(labels)
        if not headers:
            return
        try:
            await self._connection.stream(Request("PATCH", path, headers))
        except (InvalidRequestError, DeniedError) as error:
            # An older node takes the request for a trim, and names a header or a scope that the caller does not need.
            if await _lacks("labels", self._connection, path):
                raise InvalidRequestError("The cluster has no labels yet. Upgrade all its nodes.") from error
            raise

    async def stop(self, name: str, last: object = None) -> bool:
        """Closes a stream with the message `last`, which aborts its writer. Returns False if it was already closed."""
        # With producer headers, a repetition gets the same result.
        producer = {"Producer-Id": str(uuid.uuid4()), "Producer-Epoch": "0", "Producer-Seq": "0"}
        headers = {**JSON, **NO_RULES, **producer, "Stream-Closed": "true"}
        body = array_of([] if last is None else [encode(last)])
        try:
            await self._connection.stream(Request("POST", self._connection.path_of(name), headers, body))
        except ClosedError:
            return False
        return True

    async def messages(
        self, name: str, *, live: bool = True, timeout_seconds: float | None = None, **position: "Unpack[Position]"
    ) -> AsyncGenerator[Any, None]:
        """Returns each message once and in order, until the stream is closed. `live=False` ends at the current end.

        One of `offset`, `index`, `tail`, `time` and `checkpoint` selects the position. The default is the start.
        After `timeout_seconds` without a message, it raises `ReadTimeoutError`.
        """
        async with aclosing(self.read(name, live=live, timeout_seconds=timeout_seconds, **position)) as batches:
            async for batch in batches:
                for message in batch.messages:
                    yield message

    async def read(
        self, name: str, *, live: bool = True, timeout_seconds: float | None = None, **position: "Unpack[Position]"
    ) -> AsyncGenerator[Batch, None]:
        """Returns the messages in batches, which can be empty. The arguments are those of `messages`."""
        first = position.get("index") or 0
        source = _reader.batches(self._connection, name, position, live)
        async with aclosing(_reader.in_time(source, timeout_seconds)) as batches:
            async for batch in batches:
                if batch.index is None or batch.index >= first:
                    yield batch
                else:
                    skipped = min(first - batch.index, len(batch.messages))
                    yield replace(batch, messages=batch.messages[skipped:], index=batch.index + skipped)

    async def page(self, name: str, *, before: str | None = None, limit: int = 50) -> Page:
        """Returns the whole appends with the last `limit` messages before `before` (the end), oldest first."""
        query = urlencode({"before": before or "now", "limit": limit}, errors="replace")
        if before and ":" in before:
            # Unlike an offset, a position also fits a deleted stream of this name, whose page a cache can still have.
            query += f"&cursor={uuid.uuid4().int}"
        path = f"{self._connection.path_of(name)}?{query}"
        return _reader.page_of(await self._connection.stream(Request("GET", path)), name)

    async def info(self, name: str) -> StreamInfo | None:
        """Returns the end and the labels of a stream, or None if it does not exist. It renews the TTL."""
        # The response to HEAD would not contain the reason of an error.
        request = Request("GET", f"{self._connection.path_of(name)}?offset=now", NO_RULES)
        try:
            return _reader.info_of(await self._connection.stream(request))
        except NotFoundError:
            return None

    async def list(
        self, prefix: str, *, shallow: bool = False, labels: LabelFilter | None = None, without_label: str | None = None
    ) -> AsyncGenerator[StreamEntry, None]:
        """Returns the streams that begin with `prefix` and that the token can read, sorted by name.

        `shallow` omits the streams whose name has a slash after the prefix. `labels` selects the streams that have
        all these labels, and True stands for each value. `without_label` omits the streams that have this key.
        """
        path = _reader.list_path(prefix, shallow, labels, without_label)
        async with aclosing(_reader.listings(self._connection, path)) as pages:
            async for page in pages:
                for entry in page["streams"]:
                    # An older node ignores the filters.
                    if (not labels or "labels" in entry) and without_label not in entry.get("labels", ()):
                        yield _reader.entry_of(entry)

    async def follow(
        self,
        prefix: str,
        *,
        shallow: bool = False,
        labels: LabelFilter | None = None,
        without_label: str | None = None,
        timeout_seconds: float | None = None,
    ) -> AsyncGenerator[Folder, None]:
        """Returns the whole list at first and after each change, without an end. It needs one connection."""
        source = _reader.folder_states(self._connection, _reader.list_path(prefix, shallow, labels, without_label))
        async with aclosing(_reader.in_time(source, timeout_seconds)) as folders:
            async for folder in folders:
                # An older node ignores the filters.
                streams = (entry for entry in folder.streams if entry.labels or not labels)
                yield replace(folder, streams=[entry for entry in streams if without_label not in entry.labels])

    async def delete(self, name: str) -> None:
        """Deletes a stream. It also succeeds if the stream does not exist."""
        with suppress(NotFoundError):
            response = await self._connection.request(Request("DELETE", self._connection.path_of(name)))
            if response.status != 204:
                raise response.foreign()

    async def delete_prefix(
        self, prefix: str, *, erase: bool = False, dry_run: bool = False, block_seconds: int | None = None
    ) -> Deletion:
        """Deletes all streams of a folder. The prefix must end with a slash. After a failure, call it again.

        `erase` also removes the data that forks use, and the bytes on the disks and in the tier. `dry_run` only counts
        the streams. `block_seconds` refuses new streams in the folder for this time, at most seven days: they get a
        `ConflictError` with the reason `FOLDER_BLOCKED`. Without it, a stream that is created meanwhile can remain.
        An erase then looks for such streams again after half a second.
        """
        first = await self._delete_prefix(prefix, erase=erase, dry_run=dry_run, block_seconds=block_seconds)
        if not erase or dry_run or block_seconds is not None:
            return first
        await asyncio.sleep(_times.IN_FLIGHT_SECONDS)
        if not (await self._delete_prefix(prefix, erase=True, dry_run=True)).deleted:
            return first
        last = await self._delete_prefix(prefix, erase=True, dry_run=False)
        sums = first.deleted + last.deleted, first.size_bytes + last.size_bytes, first.with_forks + last.with_forks
        return Deletion(*sums, last.erase_id or first.erase_id)

    async def _delete_prefix(
        self, prefix: str, *, erase: bool, dry_run: bool, block_seconds: int | None = None
    ) -> Deletion:
        path = _reader.list_path(escape_name(prefix))
        path += ("&erase=true" if erase else "") + ("&dry_run=true" if dry_run else "")
        blocks = block_seconds is not None
        if blocks:
            path += f"&block={_whole_seconds('block_seconds', block_seconds)}"
        deleted = size_bytes = with_forks = 0
        after = ""
        while True:
            page = (await _delete_folder(self._connection, path + after, needs_blocks=blocks)).json("deleted")
            if blocks and not dry_run and not page.get("blocked_until"):
                remedy = "Upgrade the nodes, or let the proxy pass the parameter block."
                raise InvalidRequestError(f"{prefix} is not blocked. {remedy}")
            deleted += page["deleted"]
            size_bytes += page["size_bytes"]
            with_forks += page["with_forks"]
            if not page.get("next"):
                return Deletion(deleted, size_bytes, with_forks, page.get("erase_id"))
            after = f"&after={quote(page['next'])}"

    async def unblock_prefix(self, prefix: str) -> bool:
        """Lifts the block of exactly this folder, and reports whether it had one. It deletes nothing."""
        path = f"/v1/streams?unblock={quote(escape_name(prefix), safe='')}"
        return bool((await _delete_folder(self._connection, path, needs_blocks=True)).json("unblocked")["unblocked"])

    async def is_erased(self, erase_id: int) -> bool:
        """Reports whether the bytes of an erase have left all nodes and the tier. Older backups can contain them."""
        response = await self._connection.request(Request("GET", f"/v1/streams?erase_id={quote(str(erase_id))}"))
        return bool(response.json("complete")["complete"])

    async def verify_webhook(self, *, body: bytes | str, signature: str | None) -> Wake:
        """Returns the wake in a request if this cluster has signed it in the last five minutes.

        Otherwise it raises `WebhookError`. `signature` is the header `Webhook-Signature`, and `body` is unparsed.
        A wake can arrive more than once, so ignore a `generation` that you have processed.
        """
        return await self._local.webhooks.verify(body, signature)

    @property
    def _connection(self) -> Connection:
        return self._local.connection

    # Checks the arguments of `writer` at once, and returns the function that creates the stream.
    def _prepare_writer(
        self,
        kind: type[W],
        name: str,
        will: object,
        lease_seconds: int,
        ttl_seconds: int | None,
        labels: Labels | None,
        headers: Mapping[str, str] | None,
    ) -> Callable[[], Coroutine[Any, Any, W]]:
        last = [] if will is None else [encode(will)]
        lease = Lease(_whole_seconds("lease_seconds", lease_seconds), last, ttl_seconds)
        settings = {**lease.headers(), **_settings(ttl_seconds, headers, labels)}

        async def create() -> W:
            local = self._local
            return kind(local.sharing, name, lease, await _put(local.connection, name, settings))

        return create

    @property
    def _local(self) -> _Local:
        loop = asyncio.get_running_loop()
        local = self._locals.get(loop)
        if not local or local.connection.is_closed:
            for other in self._locals.copy():
                if other.is_closed():
                    self._locals.pop(other, None)
            local = self._locals[loop] = _Local(self._cluster)
        return local


async def _put(connection: Connection, name: str, settings: Mapping[str, str]) -> Response:
    try:
        return await connection.stream(Request("PUT", connection.path_of(name), {**JSON, **settings}))
    except ConflictError as error:
        differs = error.reason == "CONFIG_MISMATCH" and "Stream-Closed" not in settings
        if not differs or not await _is_closed(connection, name, error):
            raise
        text = f"{name} exists and is closed. Use a new name, or delete the stream first."
        raise ConflictError(text, status=error.status, reason=error.reason, cause_code=error.cause_code) from None


async def _is_closed(connection: Connection, name: str, mismatch: ConflictError) -> bool:
    if mismatch.cause_code:
        return mismatch.cause_code == "CLOSED"
    # An older node names no cause, so the stream itself must show it.
    try:
        response = await connection.stream(Request("GET", f"{connection.path_of(name)}?offset=now", NO_RULES))
    except MainstemError:
        return False
    return _reader.info_of(response).closed


async def _delete_folder(connection: Connection, path: str, *, needs_blocks: bool) -> Response:
    try:
        return await connection.request(Request("DELETE", path))
    except InvalidRequestError as error:
        if needs_blocks and await _lacks("blocks", connection, connection.path_of("any")):
            raise InvalidRequestError("The cluster cannot block folders yet. Upgrade all its nodes.") from error
        raise


async def _lacks(extension: str, connection: Connection, path: str) -> bool:
    try:
        extensions = (await connection.request(Request("OPTIONS", path))).headers.get("Stream-Extensions")
    except MainstemError:
        return False
    return extensions is not None and extension not in extensions.split(", ")


def _settings(
    ttl_seconds: int | None, headers: Mapping[str, str] | None, labels: Labels | None = None
) -> dict[str, str]:
    settings = checked_headers(headers) | label_headers(labels)
    if ttl_seconds is not None:
        settings["Stream-TTL"] = str(_whole_seconds("ttl_seconds", ttl_seconds))
    return settings


def _whole_seconds(option: str, value: object) -> int:
    # `timedelta.total_seconds` returns a float.
    if isinstance(value, int | float) and not isinstance(value, bool) and value >= 0 and value % 1 == 0:
        return int(value)
    raise InvalidRequestError(f"{option} is {value!r}. Pass a whole number of seconds that is not negative.")
