"""What a tab that follows a chat has not got yet.

The server keeps nothing about a tab: its position names a state entry of the log, and the server compares the branch
of that state with the current one.
"""

import math
import re
from dataclasses import dataclass

from ..format.fields import Json
from ..format.messages import settle_tools
from ..format.views import History
from ..log.log import Log
from ..log.metadata import metadata_rows
from ..log.tree import deleted_ids, nodes_from
from ..log.versions import versions_of
from .chat import TAIL_ENTRIES, Chat
from .history import PAGE_TURNS, Shown, Turns, last_page, last_turns, page_entries, with_end

# A position has the number and the `write` of a state entry, whether a run was going on, and the offset of the log.
# The log does not show that a writer has died, and `write` tells it from an earlier chat with the same ID.
_POSITION = re.compile(r"(([0-9]{1,15})~[a-zA-Z0-9]*)~([ri])~(.+)", re.DOTALL)
# A tab that has more messages of another branch gets the whole last page.
_LEFT_NODES_MAX = 250


@dataclass(frozen=True)
class _Seen:
    """What the tab has been shown."""

    state: Json
    is_answering: bool


def offset_of(position: str) -> str | None:
    """Returns the offset of the log at a position, which can also be one of a response without changes."""
    match = _POSITION.fullmatch(position)
    return match[4] if match else None if position == "none" else position


async def read_changes(chat: Chat, after: str, expects_change: bool) -> Json | None:
    """Returns the changes since a position, or else the whole last page. Returns None if nothing has changed."""

    async def view(log: Log) -> Json | None:
        mark = _mark_of(log.length - 1, await log.state_at(log.length - 1))
        is_answering = not await chat.runs.end(log)
        position = f"{mark}~{'r' if is_answering else 'i'}~{log.offset}" if mark else log.offset or "none"
        if position == after:
            return None
        seen = await _seen_at(log, after)
        size, is_kept = chat.options.max_context_bytes, _Keeper(log, seen, is_answering).has if seen else None
        turns = await last_turns(log, log.head, PAGE_TURNS, size, is_kept)
        if seen and turns.kept:
            fields = await _changes_of(log, seen.state, turns, turns.kept, is_answering, size)
        else:
            fields = json_of(await last_page(log, turns, is_answering))
        return {**fields, "position": position, "changes": True}

    # The state alone shows that nothing has changed.
    entries = TAIL_ENTRIES if expects_change else 1
    return await chat.read(view, entries if _POSITION.fullmatch(after) else page_entries(PAGE_TURNS))


def json_of(page: History) -> Json:
    fields = {
        "before": page.before,
        "answerId": page.answer_id,
        "waiting": page.waiting,
        "outcomes": page.outcomes,
        "endings": page.endings,
        "times": page.times,
        "attempts": page.attempts,
        "versions": page.versions,
        "metadata": page.metadata,
        "messageMetadata": page.message_metadata,
    }
    return {"messages": page.messages, "isAnswering": bool(page.answer_id), **_filled(fields)}


class _Keeper:
    """Takes the current messages, newest first, and reports whether the tab has one as it is now."""

    def __init__(self, log: Log, seen: _Seen, is_answering: bool) -> None:
        def end_of(state: Json) -> object:
            return state.get("head"), state.get("deleted"), len(state.get("waiting") or ())

        # Only the last message shows its tool calls as open. So such a message changes when the end of the chat does.
        self._may_differ = end_of(seen.state) != end_of(log.state) or seen.is_answering != is_answering
        self._old = nodes_from(log, seen.state.get("head"))
        self._span = math.inf, math.inf
        self._count = 0

    async def has(self, shown: Shown) -> bool:
        while self._span[0] > shown.node.first:
            node = await anext(self._old, None) if self._count < _LEFT_NODES_MAX else None
            self._span = (node.first, node.last) if node else (-1, -1)
            self._count += 1
        if self._span != (shown.node.first, shown.node.last):
            return False
        differs = self._may_differ and settle_tools(shown.message) != shown.message
        self._may_differ = False
        return not differs


def _mark_of(number: int, entry: Json) -> str | None:
    return f"{number}~{re.sub('[^a-zA-Z0-9]', '', str(entry.get('write', '')))[:12]}" if entry else None


async def _seen_at(log: Log, position: str) -> _Seen | None:
    if not (match := _POSITION.fullmatch(position)):
        return None
    entry = await log.state_at(int(match[2]))
    return _Seen(entry["state"], match[3] == "r") if _mark_of(int(match[2]), entry) == match[1] else None


async def _changes_of(log: Log, state: Json, turns: Turns, kept: Shown, is_answering: bool, size: int) -> Json:
    page, keep = await with_end(log, turns, is_answering), kept.message["id"]
    has_branched, has_deleted = (state.get(key) != log.state.get(key) for key in ("branches", "deleted"))

    deleted = await deleted_ids(log) - await deleted_ids(log, state) if has_deleted else set()

    # Both changes can give a kept message other versions.
    shown = (await last_turns(log, log.head, PAGE_TURNS, size)).shown if has_branched or has_deleted else turns.shown
    found = await versions_of(log, [one.node for one in shown])
    versions = {id: one if len(one["branches"]) > 1 else None for id, one in found.items()}

    # A new message can have got its metadata before the tab has got the message.
    seen_row, ids = state.get("messageMetadata", -1), {one["id"] for one in (*page.messages, *page.waiting)}
    rows = await metadata_rows(log, -1 if has_branched else min(seen_row, kept.node.first if ids else seen_row))

    details = {
        "endings": {**page.endings, **_filled({keep: kept.ending})},
        "deleted": sorted(deleted),
        "versions": {id: one for id, one in versions.items() if one or has_deleted},
        "messageMetadata": {row["id"]: row["values"] for row in rows if row["at"] > seen_row or row["id"] in ids},
    }
    return {**json_of(page), "keep": keep, "outcomes": {**page.outcomes, keep: kept.outcome}, **_filled(details)}


def _filled(fields: Json) -> Json:
    return {key: value for key, value in fields.items() if value}
