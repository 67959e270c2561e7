"""The `SessionStore` of the Claude Agent SDK."""

import hashlib
import re
import secrets
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any
from urllib.parse import unquote

from .._chats.format.fields import Json
from .._chats.log.log import Log
from .._client import Mainstem
from .._messages import decode, encode
from .._reader import StreamEntry
from ..errors import InvalidRequestError, MainstemError
from ..frameworks._versions import warn_if_untested
from ._items import Items, add, check_options, copy_of
from ._names import folder_of, is_hash, segment_of

# The SDK repeats a batch at once, so only those of other processes can come between.
_BATCHES_MAX = 8
# Each append repeats the state, and all labels of a stream have at most 1,024 bytes.
_SUMMARY_BYTES_MAX = 8 * 1024
_SUMMARY_LABEL_BYTES_MAX = 960


class ClaudeSessionStore:
    """A session store for the Claude Agent SDK.

    It has the methods that this SDK calls: `append`, `load`, `list_sessions`, `list_session_summaries`,
    `list_subkeys` and `delete`. The object is cheap, so you can create one for each request.

    ```python
    options = ClaudeAgentOptions(session_store=ClaudeSessionStore(mainstem))
    ```

    Args:
        prefix: The session folder, with a trailing slash. Give each user their own.

            ```python
            store = ClaudeSessionStore(mainstem, prefix=path("users/{}/claude/", user.id))
            ```
        ttl_seconds: A session expires after being idle for this long. The value applies only to new sessions. With
            `None`, the [rules](guides/rules.md) of the server decide.
    """

    def __init__(self, mainstem: Mainstem, *, prefix: str = "claude-sessions/", ttl_seconds: int | None = None) -> None:
        from claude_agent_sdk import fold_session_summary

        warn_if_untested("claude-agent-sdk")
        self._ttl_seconds = check_options(mainstem, ttl_seconds)
        self._mainstem = mainstem
        self._prefix = folder_of(prefix)
        self._fold: Callable[..., Any] = fold_session_summary
        # The hash and the ID of the last batch of a stream, if it has failed. It may have been stored.
        self._failed: dict[str, tuple[str, str]] = {}

    async def append(self, key: Mapping[str, Any], entries: list[Any]) -> None:
        """Stores all entries or none. A retried batch is stored once."""
        name, entries = self._name_of(key), copy_of(entries)
        if not entries:
            return
        if not all(isinstance(entry, dict) for entry in entries):
            raise InvalidRequestError("An entry of the transcript is no object. Pass dicts.")
        digest = hashlib.sha256(encode(entries)).hexdigest()[:24]
        failed_digest, batch = self._failed.pop(name, ("", ""))
        if digest != failed_digest:
            # Without a UUID, an equal batch can be a new one, such as a title that the user has chosen again.
            batch = digest if any(map(_uuid_of, entries)) else secrets.token_hex(12)

        async def edit(log: Log) -> None:
            batches = log.state.get("batches", [])
            if batch in batches:
                return
            log.state["batches"] = [*batches, batch][-_BATCHES_MAX:]
            if is_hash(name.rpartition("/")[2]):
                log.state["key"] = key.get("subpath") or key["session_id"]
            if not key.get("subpath"):
                log.state["summary"] = self._summary_after(log, key, entries)
            add(log, entries)

        try:
            await self._items(name).change(edit, _labels_of)
        except MainstemError:
            self._failed[name] = digest, batch
            raise

    async def load(self, key: Mapping[str, Any]) -> list[Any] | None:
        """Returns the transcript, or None. A later entry with the same UUID replaces the earlier one in place."""
        entries = await self._items(self._name_of(key)).read()
        return list({_uuid_of(entry) or place: entry for place, entry in enumerate(entries)}.values()) or None

    async def list_sessions(self, project_key: str) -> list[Any]:
        """Returns the `session_id` and the `mtime` of each session."""
        streams = await self._list(self._prefix + segment_of(project_key))
        return [{"session_id": id, "mtime": _mtime_of(stream)} for id, stream in streams]

    async def list_session_summaries(self, project_key: str) -> list[Any]:
        """Returns the summaries cached in stream labels. The SDK loads the other sessions."""
        return [
            {"session_id": id, "mtime": _mtime_of(stream), "data": data}
            for id, stream in await self._list(self._prefix + segment_of(project_key))
            if (data := decode(stream.labels.get("summary", "{}").encode()).get("python")) is not None
        ]

    async def list_subkeys(self, key: Mapping[str, Any]) -> list[str]:
        """Returns the subpaths of a session."""
        return [subpath for subpath, _ in await self._list(self._name_of({**key, "subpath": None}))]

    async def delete(self, key: Mapping[str, Any]) -> None:
        """Deletes a transcript. Without a subpath, it also deletes those of the subagents."""
        name = self._name_of(key)
        # The session stays in the list until the end, so that the user can repeat a deletion that has failed.
        if not key.get("subpath"):
            await self._mainstem.delete_prefix(name + "/")
        await self._items(name).delete()

    def _name_of(self, key: Mapping[str, Any]) -> str:
        keys: list[Any] = [key.get("project_key"), key.get("session_id")]
        if key.get("subpath") == "":
            raise InvalidRequestError("subpath is empty. Omit it for the main transcript.")
        if key.get("subpath") is not None:
            keys.append(key["subpath"])
        return self._prefix + "/".join(map(segment_of, keys))

    def _items(self, name: str) -> Items:
        return Items(self._mainstem, name, self._ttl_seconds)

    # The summaries of the SDKs for Python and JavaScript differ, so a session that both have written has none.
    def _summary_after(self, log: Log, key: Mapping[str, Any], entries: list[Json]) -> Json | None:
        data = log.state.get("summary", {}).get("python")
        if data is None and log.head is not None:
            return None
        previous = None if data is None else {"session_id": key["session_id"], "mtime": 0, "data": data}
        summary = {"python": self._fold(previous, key, entries)["data"]}
        return summary if len(encode(summary)) <= _SUMMARY_BYTES_MAX else None

    async def _list(self, parent: str) -> list[tuple[str, StreamEntry]]:
        """Returns the transcripts directly below a name, with their last keys."""
        found = []
        async for stream in self._mainstem.list(parent + "/", shallow=True, labels={"transcript": True}):
            segment = stream.name.rpartition("/")[2]
            key = (await self._items(stream.name).state()).get("key") if is_hash(segment) else unquote(segment)
            if key is not None:
                found.append((key, stream))
        return found


def _uuid_of(entry: Json) -> str | None:
    uuid = entry.get("uuid")
    return uuid if isinstance(uuid, str) else None


def _labels_of(state: Json) -> dict[str, str]:
    summary = encode(state["summary"]) if state.get("summary") else b""
    return {"transcript": "claude", "summary": summary.decode() if len(summary) <= _SUMMARY_LABEL_BYTES_MAX else ""}


def _mtime_of(stream: StreamEntry) -> int:
    # The nodes omit the last zeros of a fraction, and Python 3.10 reads only three or six digits.
    time = stream.last_write_at or stream.created_at
    fraction = match[0] if (match := re.search(r"\.\d+", time)) else ""
    seconds = datetime.fromisoformat(time.replace(fraction, "").replace("Z", "+00:00")).timestamp()
    return int(seconds) * 1000 + int(fraction[1:4].ljust(3, "0"))
