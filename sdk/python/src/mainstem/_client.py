"""The client for asyncio."""

import asyncio
import os
import uuid
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass
from ssl import SSLContext
from typing import TYPE_CHECKING, Any, Literal, TypeVar
from urllib.parse import quote, urlencode

from . import _reader, _times
from ._connection import JSON, NO_RULES, Cluster, Connection, Request, Response, checked_headers
from ._consumer.consume import Webhook, consume
from ._consumer.handler import BatchHandler, Consumer, Handler, OnError
from ._consumer.stopping import until
from ._consumer.subscription import selection_of
from ._consumer.webhooks import Wake, WebhookVerifier
from ._credentials import Token
from ._labels import LabelFilter, Labels, label_headers
from ._messages import JSON_TYPE, array_of, checkpoint_headers, encode, encode_as, escape_id, is_json, listed
from ._names import escape_name, key_of
from ._producer import Creation, Producer
from ._reader import Batch, Folder, Page, Position, StreamEntry, StreamInfo
from ._sharing import Sharing
from ._writer import Lease, Writer, WriterContext
from .errors import ClosedError, ConflictError, InvalidRequestError, NotFoundError

if TYPE_CHECKING:
    from typing_extensions import Unpack

W = TypeVar("W", bound=Writer)


@dataclass(frozen=True)
class Deletion:
    """The result of `delete_prefix`. The counts omit streams deleted by a request whose response was lost."""

    deleted: int
    """The number of streams."""
    size_bytes: int
    """Their size."""
    with_forks: int
    """The number of streams whose data is shared with forks. Only `erase` removes this data."""
    erase_id: int | None
    """After an erase, the ID to pass to `is_erased`."""


class _Local:
    """The state of a client in one event loop of one process."""

    def __init__(self, cluster: Cluster) -> None:
        # A forked process can inherit the loop. With its parent's producers, its appends would count as retries.
        self.pid = os.getpid()
        self.connection = Connection(cluster)
        self.sharing = Sharing(self.connection)
        self.webhooks = WebhookVerifier(self.connection)
        # Only streams with appends in flight have a producer.
        self._producers: dict[tuple[bytes, ...], Producer] = {}

    def producer(self, name: str) -> Producer:
        # Two spellings of one name must share the producer, which keeps the calls in order.
        key = key_of(name)
        if key not in self._producers:
            self._producers[key] = Producer(self.sharing, name, on_idle=lambda _: self._producers.pop(key))
        return self._producers[key]


class Mainstem:
    """The stream client. Share one instance across your application, even between event loops.

    `url` is a node or load balancer URL, or a list of node URLs. The client fails over to the next one when a request
    fails, or when the node is silent for 15 seconds. A slow upload does not count as silence while it makes progress.

    ```python
    urls = os.environ["DS_URL"].split(",")
    mainstem = Mainstem(urls, token=os.environ.get("DS_TOKEN"))
    ```

    The client connects directly, and ignores proxy environment variables. A burst of calls runs 64 reads and 64 writes
    at a time. Live reads and writers never wait for them.

    Args:
        token: An API key or a token, without the `Bearer` prefix. For a token that expires, pass a function that
            returns the current one. The function can be async.

            The client caches the result for `token_seconds`, and refreshes it after a 401 or 403. All requests share
            the cached token, so do not use one function for several users.

            If the function raises `AuthenticationError`, the operation ends with this error. After any other
            exception, the client keeps using the previous token.

            ```python
            mainstem = Mainstem(url, token=lambda: Path("/run/secrets/token").read_text())
            ```
        token_seconds: How long the client caches the token function's result. Switching users takes effect only after
            this time. Raise it if the function is slow or expensive, and always serves the same user.
        retry_seconds: How long the client retries after a network error or a 408, 429 or 5xx response. It never
            retries 501 or 507.

            `None` means 60 seconds, but only 2 until a node first responds, so that a wrong URL fails fast. With
            `math.inf`, the client never gives up. But an append without an `id` is retried for at most five minutes
            after an attempt that may have been stored, because the nodes then
            [forget it](http-api.md#temporary-producers).
        headers: Extra headers for every request, for example for a proxy or an authorisation service.
        base_path: The URL path prefix for streams. Set it if you have changed the setting `http.stream_base_path`.
        ssl: The TLS context. Pass one if the server certificates come from a private CA.

            ```python
            mainstem = Mainstem(url, ssl=ssl.create_default_context(cafile="ca.pem"))
            ```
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
        """Ends the client's operations and connections in the current event loop.

        A later call opens new connections. Leaving an `async with` block calls this method for you. The blocking
        client calls it `close`.
        """
        if local := self._locals.pop(asyncio.get_running_loop(), None):
            await local.connection.close()

    def url(self, name: str) -> str:
        """Returns a stream's URL on the first node, without sending a request.

        ```python
        mainstem.url("answers/1")  # http://127.0.0.1:4437/v1/stream/answers/1
        ```
        """
        return self._cluster.nodes[0] + self._cluster.base_path + escape_name(name)

    async def create(
        self,
        name: str,
        *,
        ttl_seconds: int | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> StreamInfo:
        """Creates an empty stream, and returns its `StreamInfo`.

        It is idempotent for an open stream with the same configuration, and raises `ConflictError` if the existing
        stream is closed or configured differently.

        A stream that already exists keeps its labels.

        ```python
        await mainstem.create("events/orders", ttl_seconds=86400)
        ```

        Args:
            ttl_seconds, labels, headers, content_type: As in [`writer`](#mainstemwriter).
        """
        settings = {**_settings(ttl_seconds, headers, labels), "Content-Type": _type_of(content_type, headers)}
        return _reader.info_of(await _put(self._connection, name, settings))

    def writer(
        self,
        name: str,
        *,
        will: object = None,
        lease_seconds: int = 10,
        ttl_seconds: int | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> WriterContext:
        """Creates a stream, and returns a `Writer` for it.

        If the stream exists and is open, the writer continues it.

        ```python
        async with mainstem.writer("answers/1", will={"error": "incomplete"}) as writer:
            async for token in model():
                writer.write({"text": token})
        ```

        Leaving the block closes the stream. If the block raises an exception, the stream ends with the `will`. The
        same happens if the server rejects a message. You can also `await mainstem.writer(…)`, and end the writer
        yourself.

        Args:
            will: The final message that the server appends if the writer dies. Choose a value that your readers treat
                as an error. Without a will, their reads raise `WriterFailedError` after the last message. The limit is
                4,096 bytes.
            lease_seconds: The duration of the writer's [lease](guides/leases.md), which background heartbeats renew.
                When the lease expires, the server appends the will and closes the stream.

                A blocked event loop cannot renew the lease. For example, a tool that calls `time.sleep(15)` ends the
                stream. Run such code with `asyncio.to_thread`.

                With 0, the stream has no lease, and stays open if the writer dies. The writer then notices a stop
                only at its next write.
            ttl_seconds: The stream expires after this long without a read or write. With `None`, it never expires,
                unless a [rule](guides/rules.md) gives it a TTL.
            labels: The [labels](http-api.md#labels) of the new stream. Labels are short values that `list` returns
                and filters by.
            headers: Extra headers for the request that creates the stream, such as `Stream-Retention-Age`.
            content_type: The content type for a non-JSON stream, such as `"text/plain"`. A writer then takes `str`
                and `bytes` and stores them unchanged, and its `will` must be one line of printable ASCII.
        """
        return WriterContext(
            self._prepare_writer(Writer, name, will, lease_seconds, ttl_seconds, labels, headers, content_type)
        )

    async def append(
        self,
        name: str,
        message: object,
        *,
        id: str | None = None,
        create: bool | None = None,
        ttl_seconds: int | None = None,
        checkpoint: str | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> int | None:
        """Appends one message exactly once, and leaves the stream open. It holds no lease.

        ```python
        index = await mainstem.append("events/orders", {"order": 7}, create=True)
        ```

        It returns the message's index. The client retries after a lost response or a failover, and the message is still
        stored [exactly once](concepts.md#safe-retries).

        Concurrent calls for different streams [share requests](http-api.md#append-to-many-streams).

        Concurrent calls for one stream are batched in call order. To preserve that order, a failed call also fails the
        calls that are queued behind it. The exceptions are a false condition, an oversized message and an invalid
        argument, which fail only their own call. A cancelled call may still store its message.

        Args:
            id: A [message ID](http-api.md#message-ids) of up to 1,024 bytes. Streams remember IDs for up to seven
                days. A duplicate stores nothing and returns `None` instead of an index, so any process can safely
                retry the call. In `append_all`, the ID covers all messages.

                ```python
                if await mainstem.append(name, "Shipped", id="order-17", create=True) is None:
                    print("The stream already had this message.")
                ```

                A compacted stream has no indexes, so a call with a new ID returns -1.
            content_type: The content type for a non-JSON stream, such as `"text/plain"`. The message is then a `str`
                or `bytes`, and is stored unchanged. `create` uses this type too.
            create: With `True`, the append [creates the stream](http-api.md#create-on-append) if it is missing. With
                `None`, a missing stream raises `NotFoundError`, unless a [rule](guides/rules.md) with
                `create_on_append` creates it. With `False`, it raises even if such a rule exists.
            ttl_seconds: The TTL of the stream if this call creates it. Requires `create=True`.
            checkpoint: Names this message's position, so that a [read can start there](#checkpoint-of-messages).
            labels: Labels to update atomically with the append.
            headers: Extra headers for this call's request, such as a [condition](http-api.md#conditions) or
                `Stream-Seq`. If the condition fails, this call raises `ConflictError`, but the calls that are queued
                behind it continue.

                Your own [producer headers](concepts.md#safe-retries) override the client's. Pass all three.
        """
        return await self.append_all(
            name,
            [message],
            id=id,
            content_type=content_type,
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
        id: str | None = None,
        create: bool | None = None,
        ttl_seconds: int | None = None,
        checkpoint: str | None = None,
        labels: Labels | None = None,
        headers: Mapping[str, str] | None = None,
        content_type: str | None = None,
    ) -> int | None:
        """Appends several messages atomically, and returns the first one's index.

        ```python
        await mainstem.append_all(name, [{"debit": 5}, {"credit": 5}], create=True)
        ```

        Args:
            id, create, ttl_seconds, checkpoint, labels, headers, content_type: As in [`append`](#mainstemappend).
        """
        if not isinstance(create, bool | None) or (ttl_seconds is not None and not create):
            raise InvalidRequestError("To create a missing stream, pass create=True, and optionally ttl_seconds.")
        settings = _settings(ttl_seconds, None)
        kind, escaped_id = _type_of(content_type, headers), "" if id is None else escape_id(id)
        values = listed(messages)
        # With only a header, other values remain a JSON array, as programs for application/ld+json expect.
        if not (content_type or is_json(kind)):
            is_raw = all(isinstance(value, str | bytes | bytearray | memoryview) for value in values)
            if not is_raw or "+json" in kind.lower():
                values = [array_of([encode(value) for value in values])]
        texts = [text for message in values if (text := encode_as(message, kind))]
        if not texts:
            return None
        # A rule would create the stream without the settings.
        rules = NO_RULES if create is False or settings else {}
        all_headers = {**checked_headers(headers), **checkpoint_headers(checkpoint), **label_headers(labels), **rules}
        local = self._local

        async def put() -> None:
            try:
                await _put(local.connection, name, {**settings, "Content-Type": kind})
            except ConflictError as error:
                # Otherwise another client has just created the stream.
                if error.reason in ("PATH_SOFT_DELETED", "FOLDER_BLOCKED"):
                    raise

        creation = None
        if create:
            value = f"ttl={settings['Stream-TTL']}" if settings else "true"
            creation = Creation({} if self._cluster.has_stream_headers else {"Stream-Create": value}, put)
        return await local.producer(name).add(
            texts, all_headers, create=creation, alone=bool(headers), content_type=kind, id=escaped_id
        )

    async def set_labels(self, name: str, labels: Labels) -> None:
        """Updates a stream's [labels](http-api.md#labels), even if it is closed.

        An empty value removes its key. Other labels are unchanged.

        ```python
        await mainstem.set_labels(name, {"title": "Trip to Oslo", "draft": ""})
        ```
        """
        path, headers = self._connection.path_of(name), label_headers(labels)
        if headers:
            await self._connection.stream(Request("PATCH", path, headers))

    async def stop(self, name: str, last: object = None) -> bool:
        """Closes a stream that another process is writing, as a stop button does.

        That writer notices the close, and its `pipe` cancels the model. The result is `False` if the stream was
        already closed.

        ```python
        was_running = await mainstem.stop("answers/1", {"stopped": True})
        ```

        Args:
            last: A final message, which tells readers why the stream has ended.
        """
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
        self,
        name: str,
        *,
        live: bool = True,
        persistent: bool = False,
        timeout_seconds: float | None = None,
        **position: "Unpack[Position]",
    ) -> AsyncGenerator[Any, None]:
        """Yields each message of a stream once and in order.

        When it has reached the end of an open stream, it waits for new messages. It ends when the stream is closed.
        If the writer has failed or died, the last message is its [will](#will). Without a will, the read raises
        `WriterFailedError` after the last message, and so do `text` and `read_bytes`.

        ```python
        async for message in mainstem.messages("answers/1"):
            print(message)
        ```

        A `break` or a cancellation ends the read and its connection. If the node loses contact with the leader, the
        read fails over. If no node can serve it for `retry_seconds`, it raises `UnavailableError`.

        By default, the read begins at the start of the stream. To begin elsewhere, pass one of `offset`, `index`,
        `key`, `tail`, `time` and `checkpoint`.

        Args:
            live: With `False`, the read ends at the current end of the stream, and does not wait for new messages.

                ```python
                so_far = [message async for message in mainstem.messages(name, live=False)]
                ```
            persistent: Keeps the read going until the stream is closed. Use it for a feed, such as a
                [user's notifications](guides/notifications.md).

                The read waits for a missing stream, and then reads it from its start. It does the same if the stream
                expires or is deleted later. If retention has removed unread messages, it skips to the oldest
                remaining one. After a cluster restore, it continues with the first message appended since.

                The read survives outages of any length, even if the `token` function fails or returns an expired
                token in the meantime. As a result, it never reports an unreachable `url`. It still raises an error if
                the token is invalid or lacks permission.
            timeout_seconds: Raises `ReadTimeoutError` if nothing arrives for this long. By default, a live read waits
                indefinitely.

                Set it in WSGI views. A WSGI server detects a disconnect only when it writes, so reading an idle
                stream would hold its thread forever.
        """
        source = self.read(name, live=live, persistent=persistent, timeout_seconds=timeout_seconds, **position)
        async with aclosing(source) as batches:
            async for batch in batches:
                for message in batch.messages:
                    yield message
                _reader.check_end(batch, name)

    async def read(
        self,
        name: str,
        *,
        live: bool = True,
        persistent: bool = False,
        timeout_seconds: float | None = None,
        **position: "Unpack[Position]",
    ) -> AsyncGenerator[Batch, None]:
        """Reads like `messages`, but yields a [`Batch`](#batch) of messages at a time.

        Use it to save your position and resume after a restart. A batch can be empty. It never raises
        `WriterFailedError`: the last batch of a failed stream has a `close_reason` instead.

        ```python
        async for batch in mainstem.read(name, offset=saved_offset):
            await handle(batch.messages)
            saved_offset = batch.offset
        ```

        Args:
            live, persistent, timeout_seconds, offset, index, key, tail, time, checkpoint:
                As in [`messages`](#mainstemmessages).
        """
        source = _reader.read(self._connection, name, position, live=live, persistent=persistent)
        async with aclosing(_reader.in_time(source, timeout_seconds)) as batches:
            async for batch in batches:
                yield batch

    async def text(
        self,
        name: str,
        *,
        live: bool = True,
        persistent: bool = False,
        timeout_seconds: float | None = None,
        **position: "Unpack[Position]",
    ) -> AsyncGenerator[str, None]:
        r"""Reads a non-JSON stream, such as a log, and yields chunks of text.

        ```python
        async for text in mainstem.text("logs/1"):
            print(text, end="")
        ```

        Chunks can split a line, but never a character. `\r` and `\r\n` are preserved, and invalid UTF-8 becomes
        U+FFFD. `index` and `tail` count appends.

        Args:
            live, persistent, timeout_seconds, offset, index, key, tail, time, checkpoint:
                As in [`messages`](#mainstemmessages).
        """
        source = _reader.read(self._connection, name, position, live=live, persistent=persistent, is_text=True)
        async with aclosing(_reader.texts(_reader.in_time(source, timeout_seconds), name)) as texts:
            async for text in texts:
                yield text

    async def read_bytes(
        self,
        name: str,
        *,
        live: bool = True,
        persistent: bool = False,
        timeout_seconds: float | None = None,
        **position: "Unpack[Position]",
    ) -> AsyncGenerator[bytes, None]:
        """Like `text`, but yields raw bytes. A chunk can span several appends.

        ```python
        data = b"".join([piece async for piece in mainstem.read_bytes("logs/1", live=False)])
        ```

        Args:
            live, persistent, timeout_seconds, offset, index, key, tail, time, checkpoint:
                As in [`messages`](#mainstemmessages).
        """
        source = _reader.read(self._connection, name, position, live=live, persistent=persistent, is_text=True)
        async with aclosing(_reader.in_time(source, timeout_seconds)) as batches:
            async for batch in batches:
                for piece in batch.messages:
                    yield piece
                _reader.check_end(batch, name)

    async def page(self, name: str, *, before: str | None = None, limit: int = 50) -> Page:
        """Returns a stream's latest messages as a `Page`, oldest first.

        It raises `NotFoundError` if the stream does not exist.

        Use it to show the end of a long stream, and then continue live from its `offset`:

        ```python
        page = await mainstem.page(name)
        show(page.messages)
        async for message in mainstem.messages(name, offset=page.offset):
            show([message])
        ```

        Args:
            before: Selects an older page. Pass the current page's `before`, which is `None` on the oldest page.

                ```python
                if page.before:
                    older = await mainstem.page(name, before=page.before)
                ```
            limit: The page size in messages. Pages never split an append, so they can be larger.
        """
        query = urlencode({"before": before or "now", "limit": limit}, errors="replace")
        if before and ":" in before:
            # Unlike an offset, a position also fits a deleted stream of this name, whose page a cache can still have.
            query += f"&cursor={uuid.uuid4().int}"
        path = f"{self._connection.path_of(name)}?{query}"
        return _reader.page_of(await self._connection.stream(Request("GET", path)), name)

    async def info(self, name: str) -> StreamInfo | None:
        """Returns the state of a stream as a `StreamInfo`, or `None` if the stream does not exist.

        The call counts as a read, so it resets the stream's TTL.

        ```python
        info = await mainstem.info("answers/1")
        is_running = info is not None and not info.closed
        ```
        """
        # The response to HEAD would not contain the reason of an error.
        request = Request("GET", f"{self._connection.path_of(name)}?offset=now", NO_RULES)
        try:
            return _reader.info_of(await self._connection.stream(request))
        except NotFoundError:
            return None

    async def list(
        self, prefix: str, *, shallow: bool = False, labels: LabelFilter | None = None, without_label: str | None = None
    ) -> AsyncGenerator[StreamEntry, None]:
        """Yields the streams whose names begin with a prefix, sorted by name.

        It omits streams that the token cannot read.

        ```python
        async for entry in mainstem.list("answers/"):
            print(entry.name, entry.size_bytes)
        ```

        Args:
            shallow: With `True`, the list omits the streams in subfolders.
            labels: Lists only the streams that have all these labels. `True` matches any value.

                ```python
                entries = mainstem.list("answers/", labels={"state": "running", "title": True})
                ```
            without_label: Omits the streams that have a label with this key.
        """
        async with aclosing(self._listings(prefix, shallow, labels, without_label)) as pages:
            async for page in pages:
                for entry in page["streams"]:
                    yield _reader.entry_of(entry)

    async def _listings(
        self, prefix: str, shallow: bool, labels: LabelFilter | None, without_label: str | None
    ) -> AsyncGenerator[Any, None]:
        path = _reader.list_path(prefix, shallow, labels, without_label)
        async with aclosing(_reader.listings(self._connection, path)) as pages:
            async for page in pages:
                yield page

    async def follow(
        self,
        prefix: str,
        *,
        shallow: bool = False,
        labels: LabelFilter | None = None,
        without_label: str | None = None,
        persistent: bool | None = None,
        timeout_seconds: float | None = None,
    ) -> AsyncGenerator[Folder, None]:
        """Yields a folder's full listing immediately, and again after each change.

        It holds one connection until you leave the loop.

        ```python
        async for folder in mainstem.follow("answers/", labels={"state": "running"}):
            print(len(folder.streams), "answers are running")
        ```

        Args:
            shallow, labels, without_label: As in [`list`](#mainstemlist).
            persistent: Whether the loop survives outages of any length, like a [persistent read](#persistent). By
                default it does so once the first listing has arrived, so a wrong `url` still fails fast. Pass `True`
                if your program can start during an outage. With `False`, it raises an error after `retry_seconds`.
            timeout_seconds: As in [`messages`](#mainstemmessages).
        """
        source = _reader.follow(self._connection, _reader.list_path(prefix, shallow, labels, without_label), persistent)
        async with aclosing(_reader.in_time(source, timeout_seconds)) as folders:
            async for folder in folders:
                yield folder

    async def trim(self, name: str, *, before: int | str | None = None, through: str | None = None) -> None:
        """[Removes a stream's oldest messages](guides/retention.md#trim). Later messages are never removed.

        A missing stream is not an error. It needs the `delete` scope.

        Args:
            before: The first index or offset to keep.
            through: The key of the last message to remove. In a handler, pass `info.key`, which is safe even if the
                stream was deleted and recreated.
        """
        if (before is None) == (through is None):
            raise InvalidRequestError("Pass either before or through to trim.")
        if before is None:
            position = f"through:{through}"
        elif isinstance(before, str):
            position = before
        else:
            position = f"index:{before}"
        headers = checked_headers({"Stream-Earliest-Offset": position})
        with suppress(NotFoundError):
            await self._connection.stream(Request("PATCH", self._connection.path_of(name), headers))

    async def delete(self, name: str, *, key: str | None = None) -> None:
        """Deletes a stream. A missing stream is not an error.

        Args:
            key: The key of the last message that you have handled. If later messages exist, the call keeps them, and
                only trims the stream through this key. If the stream has been deleted and recreated, the call does not
                touch it.
        """
        request = Request("DELETE", self._connection.path_of(name))
        if key is not None:
            trim = {"Stream-Earliest-Offset": f"through:{key}", "Stream-Delete-If-Empty": "true"}
            request = Request("PATCH", request.path, checked_headers(trim))
        with suppress(NotFoundError):
            response = await self._connection.request(request)
            if response.status != 204:
                raise response.foreign()

    async def delete_prefix(
        self, prefix: str, *, erase: bool = False, dry_run: bool = False, block_seconds: int | None = None
    ) -> Deletion:
        """[Deletes every stream in a folder](http-api.md#delete-a-folder).

        The prefix must end with a slash. If the call fails halfway, call it again.

        ```python
        result = await mainstem.delete_prefix(path("users/{}/", user.id))
        ```

        Args:
            erase: A delete hides the streams at once, but their bytes can remain in forks, on disk and in tiered
                storage. `True` purges them too. Use it to [delete a user](guides/retention.md#delete-a-user).

                ```python
                result = await mainstem.delete_prefix(folder, erase=True, block_seconds=3600)
                ```
            block_seconds: [Refuses new streams](http-api.md#block-a-folder) in the folder for this long, up to seven
                days. An attempt to create one raises `ConflictError` with the reason `FOLDER_BLOCKED`.

                Without a block, an in-flight request can create a stream after the deletion.
            dry_run: With `True`, the call only counts the streams, and deletes nothing.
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
            page = (await self._connection.request(Request("DELETE", path + after))).json("deleted")
            if blocks and not dry_run and not page.get("blocked_until"):
                remedy = "Let the proxy pass the parameter block."
                raise InvalidRequestError(f"{prefix} is not blocked. {remedy}")
            deleted += page["deleted"]
            size_bytes += page["size_bytes"]
            with_forks += page["with_forks"]
            if not page.get("next"):
                return Deletion(deleted, size_bytes, with_forks, page.get("erase_id"))
            after = f"&after={quote(page['next'])}"

    async def unblock_prefix(self, prefix: str) -> bool:
        """Unblocks a folder early. Pass the exact prefix that you blocked.

        It returns whether the folder was blocked. Deleted streams stay deleted.

        ```python
        await mainstem.unblock_prefix("users/ada/")
        ```
        """
        path = f"/v1/streams?unblock={quote(escape_name(prefix), safe='')}"
        return bool((await self._connection.request(Request("DELETE", path))).json("unblocked")["unblocked"])

    async def is_erased(self, erase_id: int) -> bool:
        """Returns whether the erased bytes are gone from all nodes and tiered storage.

        Older backups can still contain them.

        ```python
        is_done = await mainstem.is_erased(result.erase_id)
        ```
        """
        response = await self._connection.request(Request("GET", f"/v1/streams?erase_id={quote(str(erase_id))}"))
        return bool(response.json("complete")["complete"])

    async def consume(
        self,
        name: str,
        pattern: str | Sequence[str],
        handler: Handler,
        *,
        exclude: str | Sequence[str] = (),
        start: Literal["start", "now"] = "start",
        wake_on: Literal["append", "close"] = "append",
        concurrency: int = 16,
        shared: bool = False,
        timeout_seconds: float | None = None,
        lease_seconds: float = 30,
        on_error: OnError | None = None,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Calls a handler for every message in the JSON streams that match a pattern, or any pattern of a list.

        Delivery is at least once, and in order within each stream. The call creates the named
        [subscription](guides/subscriptions.md) if necessary.

        ```python
        async def mail(order, info):
            print(info.key, order)

        await mainstem.consume("mailer", "orders/*", mail)
        ```

        [If the handler raises an exception](guides/subscriptions.md#if-the-handler-fails), the message is retried.

        It runs until `stop` is set, and survives outages. It raises an error if the token is rejected, if the
        subscription is deleted, or if it already exists with different patterns, type or `wake_on`. To change its
        patterns, run `mainstem subscription set-patterns`.

        With `shared` or `timeout_seconds`, an async handler is cancelled if it times out or its lease is lost. The
        blocking client calls the handler in threads, which cannot be cancelled. If a call is still running five seconds
        later, the consumer continues without it, so it can overlap with its retry. Without these options, this process
        waits for the call before it continues with that stream, unless the cursor has moved past the message, for
        example after a skip.

        Args:
            exclude: One or more patterns of streams to leave out.
            start: Where a new subscription starts in existing streams. `"now"` skips their stored messages. An existing
                subscription always resumes from its cursors.
            wake_on: With `"close"`, a stream's messages are delivered only once it is closed. The last one has
                `up_to_date`.
            concurrency: How many streams are handled concurrently.
            shared: Shares the streams among all workers, like a consumer group. Each stream is leased to one worker at
                a time, so its messages stay in order. Without this option, one process works while the others stand by.
            timeout_seconds: The time limit for one handler call. A call that exceeds it counts as a failed
                attempt.
            lease_seconds: How long a dead worker's streams wait for another worker, from 1 to 600 seconds. The worker
                renews its leases in the background, so a handler can run for longer, unless it blocks the event loop.
                An existing subscription keeps its lease period.
            on_error: Receives non-fatal errors, such as a handler error, an outage or a lost lease. Its second argument
                is the `MessageInfo` for a handler error, and otherwise `None`. By default, the error goes to the logger
                `mainstem.consumer`.
            stop: Stops the consumer gracefully: running calls finish and are acknowledged. With `shared`, another
                process can take over the other streams at once. Without it, the consumer first delivers the rest of the
                current append.

                Cancelling the task has the same effect, and cancelling it again also cancels the handler. The blocking
                client takes a `threading.Event`, and also stops at a `KeyboardInterrupt`.
        """
        consumer = Consumer(name, handler, concurrency, on_error, timeout_seconds, shared)
        selection = selection_of(pattern, exclude)
        await until(stop, consume(consumer, self._connection, selection, start, wake_on, lease_seconds))

    async def consume_batches(
        self,
        name: str,
        pattern: str | Sequence[str],
        handler: BatchHandler,
        *,
        exclude: str | Sequence[str] = (),
        batch_size: int = 100,
        streams_per_call: int = 1,
        start: Literal["start", "now"] = "start",
        wake_on: Literal["append", "close"] = "append",
        concurrency: int = 16,
        shared: bool = False,
        timeout_seconds: float | None = None,
        lease_seconds: float = 30,
        on_error: OnError | None = None,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Works like `consume`, but passes the handler the next messages of one stream in a single call.

        Use it for bulk inserts. It never waits to fill a batch. `infos[i]` describes `messages[i]`.

        ```python
        async def store(orders, infos):
            print([info.key for info in infos], orders)

        await mainstem.consume_batches("totals", "orders/*", store)
        ```

        If a call fails, the worker cannot tell which message was at fault. It reports the error to `on_error` without a
        `MessageInfo`, and halves the batch until a single message fails. After a timeout, it goes straight to single
        messages. Only a single message's failure counts as an attempt, and the worker then retries that message alone.
        A `RetryAfterError` delays the stream without shrinking the batch.

        Batch boundaries can change on redelivery, so deduplicate by message.

        Args:
            exclude: As in [`Mainstem.consume`](#mainstemconsume).
            batch_size: The maximum number of messages per call.
            streams_per_call: The maximum number of streams per call, each in order. Raise it if most streams contain
                only a few messages. `concurrency` then limits calls instead of streams, and all streams in a call time
                out or are cancelled together. If the call fails, even with a `RetryAfterError`, each stream is retried
                in a separate call.
            start: As in [`Mainstem.consume`](#mainstemconsume).
            wake_on: As in [`Mainstem.consume`](#mainstemconsume).
            concurrency: As in [`Mainstem.consume`](#mainstemconsume).
            shared: As in [`Mainstem.consume`](#mainstemconsume).
            timeout_seconds: As in [`Mainstem.consume`](#mainstemconsume).
            lease_seconds: As in [`Mainstem.consume`](#mainstemconsume).
            on_error: As in [`Mainstem.consume`](#mainstemconsume).
            stop: As in [`Mainstem.consume`](#mainstemconsume).
        """
        if not callable(handler):
            raise InvalidRequestError("The handler is not callable. Pass a function as the third argument.")
        for option, count in ("batch_size", batch_size), ("streams_per_call", streams_per_call):
            if not (isinstance(count, int) and count > 0):
                raise InvalidRequestError(f"{option} is not a positive whole number. Pass 1 or more.")
        consumer = Consumer(
            name, lambda one, info: handler([one], [info]), concurrency, on_error, timeout_seconds, shared
        )
        consumer.batch_handler, consumer.call_size, consumer.streams_per_call = handler, batch_size, streams_per_call
        selection = selection_of(pattern, exclude)
        await until(stop, consume(consumer, self._connection, selection, start, wake_on, lease_seconds))

    def webhook(
        self,
        name: str,
        handler: Handler,
        *,
        concurrency: int = 16,
        timeout_seconds: float | None = None,
        seconds: float = 20,
        on_error: OnError | None = None,
    ) -> Callable[[bytes | str, str | None], Coroutine[Any, Any, int]]:
        """Returns a function that serves a subscription's webhook, and calls the handler as `consume` does.

        Pass it the body and the signature of each [request](guides/webhooks.md), as for
        `verify_webhook`. When its work is done, it returns the status for your response.

        ```python
        receive = mainstem.webhook("mailer", mail)

        @app.post("/hook")
        async def hook(request: Request):
            signature = request.headers.get("Webhook-Signature")
            return Response(status_code=await receive(await request.body(), signature))
        ```

        Create the function once rather than per request: without `timeout_seconds`, its requests share one
        `concurrency` limit. A request that arrives when that limit is reached receives status 503, and Mainstem retries
        it.

        Args:
            concurrency: As in [`Mainstem.consume`](#mainstemconsume).
            timeout_seconds: As in [`Mainstem.consume`](#mainstemconsume).
            seconds: The time budget per request. Once it is spent, the handler finishes the current append and leaves
                the rest to the next request. Keep it well below your platform's time limit.
            on_error: As in [`Mainstem.consume`](#mainstemconsume).
        """
        webhook = Webhook(Consumer(name, handler, concurrency, on_error, timeout_seconds), seconds)

        async def receive(body: bytes | str, signature: str | None) -> int:
            return await webhook.receive(self._connection, self._local.webhooks, body, signature)

        return receive

    async def verify_webhook(self, *, body: bytes | str, signature: str | None) -> Wake:
        """Checks that this cluster signed a webhook request within the last five minutes.

        If so, it returns the body as a `Wake`. Otherwise it raises `WebhookError`, and your route should respond
        with status 401.

        A [webhook](guides/webhooks.md) can arrive more than once, so ignore a `wake.generation` that
        you have already processed.

        ```python
        signature = request.headers.get("Webhook-Signature")
        wake = await mainstem.verify_webhook(body=await request.body(), signature=signature)
        ```

        Args:
            body: The raw request body. Re-serialised JSON can differ from the signed bytes.
            signature: The `Webhook-Signature` header.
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
        content_type: str | None = None,
        *,
        first: bytes = b"",
    ) -> Callable[[], Coroutine[Any, Any, W]]:
        """With `first` as its first content, the stream must be new. A lost response can then cause a conflict too."""
        content_type = _type_of(content_type, headers)
        last = [] if will is None else [encode_as(will, content_type)]
        lease = Lease(_whole_seconds("lease_seconds", lease_seconds), last, ttl_seconds, content_type=content_type)
        settings = {**lease.headers(), **_settings(ttl_seconds, headers, labels), "Content-Type": content_type}

        async def create() -> W:
            local = self._local
            put = await _put(local.connection, name, settings, first)
            if first and put.status != 201:
                raise ConflictError(f"{name} exists. Delete the stream first.")
            return kind(local.sharing, name, lease, put)

        return create

    @property
    def _local(self) -> _Local:
        loop = asyncio.get_running_loop()
        local = self._locals.get(loop)
        if not local or local.connection.is_closed or local.pid != os.getpid():
            for other in self._locals.copy():
                if other.is_closed():
                    self._locals.pop(other, None)
            local = self._locals[loop] = _Local(self._cluster)
        return local


async def _put(connection: Connection, name: str, settings: Mapping[str, str], body: bytes = b"") -> Response:
    try:
        return await connection.stream(Request("PUT", connection.path_of(name), {**JSON, **settings}, body))
    except ConflictError as error:
        differs = error.reason == "CONFIG_MISMATCH" and "Stream-Closed" not in settings
        if not differs or error.cause_code != "CLOSED":
            raise
        text = f"{name} exists and is closed. Use a new name, or delete the stream first."
        raise ConflictError(text, status=error.status, reason=error.reason, cause_code=error.cause_code) from None


def _settings(
    ttl_seconds: int | None, headers: Mapping[str, str] | None, labels: Labels | None = None
) -> dict[str, str]:
    settings = checked_headers(headers) | label_headers(labels)
    if ttl_seconds is not None:
        settings["Stream-TTL"] = str(_whole_seconds("ttl_seconds", ttl_seconds))
    return settings


def _type_of(content_type: str | None, headers: Mapping[str, str] | None) -> str:
    """Returns the content type that a call has chosen, with its option or with a header."""
    return checked_headers({"Content-Type": content_type} if content_type else headers).get("Content-Type", JSON_TYPE)


def _whole_seconds(option: str, value: object) -> int:
    # `timedelta.total_seconds` returns a float.
    if isinstance(value, int | float) and not isinstance(value, bool) and value >= 0 and value % 1 == 0:
        return int(value)
    raise InvalidRequestError(f"{option} is {value!r}. Pass a whole number of seconds that is not negative.")
