"""What an application reads from a log, and the changes that it makes without a model."""

import math
import re
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from dataclasses import dataclass

from ...errors import ConflictError, GoneError, InvalidRequestError
from ..format.endings import ending_of, with_ended_texts
from ..format.fields import Json
from ..format.messages import build, settle_earlier_tools, settle_tools
from ..format.results import tools_of
from ..format.views import Branch, History
from ..log.log import Log
from ..log.metadata import metadata_rows
from ..log.tree import (
    Node,
    add_deleted,
    add_waiting,
    deleted_ids,
    drop_waiting,
    last_nodes,
    move_head,
    nodes_from,
    other_leaves,
    recent_nodes,
    waiting_entries,
)
from ..log.versions import branch_of, versions_of
from .chat import Chat

PAGE_TURNS = 25
# A turn has a user message, the start and the end of a run, and two states.
_ENTRIES_PER_TURN = 5
# A chat without user messages has pages too.
_MESSAGES_PER_TURN_MAX = 10


@dataclass(frozen=True)
class Shown:
    """A message that a tab shows. `outcome` and `ending` are those of its answer if this has no message."""

    node: Node
    message: Json
    outcome: str | None
    ending: Json


@dataclass(frozen=True)
class Turns:
    """The last messages of a branch, newest first."""

    shown: list[Shown]
    before: int | None = None
    kept: Shown | None = None
    """The message before them, if the caller has it."""


class Room:
    """Counts the bytes of messages, newest first.

    It takes the first turn whatever its size is, so each chat has a page and a window.
    """

    def __init__(self, size: int | None) -> None:
        self._bytes_left = size
        self._count = 0
        self._has_turn = False

    def takes(self, node: Node) -> bool:
        """Reports whether the next message fits."""
        if self._bytes_left is None:
            return True
        self._bytes_left -= node.size
        fits = self._bytes_left >= 0 or (not self._has_turn and self._count < _MESSAGES_PER_TURN_MAX)
        self._count += 1
        self._has_turn |= node.role == "user"
        return fits


def whole_turns_in(nodes: list[Node]) -> int:
    """Returns how many messages, newest first, make whole turns. Without a user message, these are all."""
    return max((i + 1 for i, node in enumerate(nodes) if node.role == "user"), default=len(nodes))


def page_entries(limit: int) -> int:
    """Returns the number of entries that the first read for a page takes."""
    # It has at most those of a default page. More would be wasted after an edit of an early user message.
    return (min(limit, PAGE_TURNS) + 1) * _ENTRIES_PER_TURN


async def read_page(
    chat: Chat, cursor: str | None = None, limit: int = PAGE_TURNS, *, size: int | None
) -> tuple[History, str | None]:
    """Returns a page and the offset of the log. The page includes the message that a running answer continues."""
    if type(limit) is not int or limit < 1:
        raise InvalidRequestError(f"limit is {limit!r}. Pass an int that is at least 1.")

    async def view(log: Log) -> tuple[History, str | None]:
        if cursor:
            turns = await last_turns(log, await _entry_of(log, await branch_of(log, cursor)), limit, size)
            page = await _with_details(log, turns, _page_with(turns))
            page.messages = [settle_tools(message) for message in page.messages]
            return page, None
        is_answering = not await chat.runs.end(log)
        return await last_page(log, await last_turns(log, log.head, limit, size), is_answering), log.offset

    return await chat.read(view, 1 if cursor else page_entries(limit))


async def page_of(log: Log, leaf: int | None, limit: int) -> History:
    """Returns the last `limit` turns of the branch that ends with an entry, without versions and metadata."""
    return _page_with(await last_turns(log, leaf, limit, None))


async def last_turns(
    log: Log, leaf: int | None, limit: int, size: int | None, is_kept: Callable[[Shown], Awaitable[bool]] | None = None
) -> Turns:
    """Builds at most `limit` turns and `size` bytes. It ends before the first message for which `is_kept` is true."""
    deleted, turns, outcome = await deleted_ids(log), 0, None
    shown: list[Shown] = []
    ending: Json = {}
    room = Room(size)
    # An open walk would keep the message that does not fit while the page is encoded.
    async with aclosing(nodes_from(log, leaf)) as nodes:
        async for node in nodes:
            if node.id in deleted:
                continue
            message, is_valid = build(node.id, node.steps)
            # A run that continues the message takes back its outcome.
            own = None if node.steps[-1]["type"] == "run" else node.outcome
            ending = ending_of(node.steps) if own and not outcome else ending
            outcome = (outcome or own) if is_valid else "failed"
            if not message:
                continue
            one = Shown(node, with_ended_texts(message), None if outcome == "finished" else outcome, ending)
            outcome, ending = None, {}
            if is_kept and await is_kept(one):
                return Turns(shown, kept=one)
            if not room.takes(node):
                shown = shown[: whole_turns_in([one.node for one in shown])]
                return Turns(shown, shown[-1].node.parent)
            shown.append(one)
            turns += node.role == "user"
            if turns >= limit or len(shown) >= limit * _MESSAGES_PER_TURN_MAX:
                return Turns(shown, node.parent)
    return Turns(shown)


async def last_page(log: Log, turns: Turns, is_answering: bool) -> History:
    """Returns the whole page with the last turns of the current branch."""
    return await _with_details(log, turns, await with_end(log, turns, is_answering))


async def with_end(log: Log, turns: Turns, is_answering: bool) -> History:
    """Returns the last turns with the running answer, the waiting messages and the metadata of the chat."""
    page, entries = _page_with(turns), await waiting_entries(log)
    page.metadata = log.state.get("metadata") or {}
    page.times |= {one["message"]["id"]: one["time"] for one in entries if "time" in one}
    waiting = [one["message"] for one in entries]
    if is_answering:
        page.answer_id, page.waiting = log.run["id"], waiting
    elif waiting and len(await behind_approval(log)) == len(log.waiting):
        page.waiting = waiting
    else:
        page.messages = settle_earlier_tools([*page.messages, *waiting])
    return page


async def behind_approval(log: Log) -> list[str]:
    """Returns the IDs of the steering messages that wait for a decision whose request they have preceded.

    No run must be in progress.
    """
    ids = [one["id"] for one in log.waiting if one.get("asks") == "steer" and one["entry"] < (log.head or 0)]
    for node in await last_nodes(log, 1) if ids else ():
        calls = tools_of(build(node.id, node.steps)[0]) if node.steps[-1]["type"] == "end" else []
        if any(call.get("state") == "approval-requested" for call in calls):
            return ids
    return []


async def before_run(log: Log, id: str) -> tuple[bool, Json | None]:
    """Reports whether a run writes the last message of the chat, and returns the earlier part of this message."""
    for node in await last_nodes(log, 1):
        for i, step in enumerate(node.steps):
            if step["type"] == "run" and step["id"] == id and node.id not in await deleted_ids(log):
                return True, build(node.id, node.steps[:i])[0]
    return False, None


async def list_branches(log: Log, limit: int) -> list[Branch]:
    deleted, current = await deleted_ids(log), nodes_from(log, log.head)
    firsts, oldest = set(), math.inf
    branches: list[Branch] = []
    async for leaf in other_leaves(log):
        own, after = None, None
        async for node in nodes_from(log, leaf):
            while oldest > node.first:
                oldest = shared.first if (shared := await anext(current, None)) else -1
                firsts.add(oldest)
            if node.id in deleted:
                continue
            if node.first in firsts:
                after = node.id
                break
            own = node
        if own and (message := build(own.id, own.steps)[0]):
            branches.append(Branch(str(leaf), after, message))
        if len(branches) >= limit:
            break
    return branches


async def open_branch(chat: Chat, log: Log, id: str) -> None:
    id = await branch_of(log, id)
    if id == str(log.head):
        return None
    if not await chat.runs.end(log):
        raise ConflictError("An answer is running. Stop it first.")
    async for leaf in other_leaves(log):
        if str(leaf) == id:
            return move_head(log, leaf)
    raise InvalidRequestError("The chat has no such branch. Pass an ID from the result of branches.")


async def add_messages(chat: Chat, log: Log, messages: list[Json]) -> None:
    """Adds the messages that are not among the last ones, so a repeated call adds nothing."""
    is_idle = await chat.runs.end(log) and not log.waiting
    known = {node.id async for node in recent_nodes(log, len(messages) + _ENTRIES_PER_TURN)}
    known.update(one["id"] for one in log.waiting)
    for message in messages:
        if message["id"] in known:
            continue
        known.add(message["id"])
        if is_idle:
            log.extend({"type": "message", "message": message})
        else:
            add_waiting(log, message)


async def delete_messages(log: Log, ids: list[str]) -> None:
    deleted = await deleted_ids(log)
    if log.length and not deleted.issuperset(ids):
        await add_deleted(log, sorted(set(ids) - deleted))
        drop_waiting(log, ids)
        if (log.state.get("title") or {}).get("message") in ids:
            del log.state["title"]


def _page_with(turns: Turns) -> History:
    return History(
        settle_earlier_tools([one.message for one in reversed(turns.shown)]),
        None if turns.before is None else str(turns.before),
        outcomes={one.message["id"]: one.outcome for one in turns.shown if one.outcome},
        endings={one.message["id"]: one.ending for one in turns.shown if one.ending},
        times={one.message["id"]: one.node.steps[0]["time"] for one in turns.shown if "time" in one.node.steps[0]},
        attempts={one.message["id"]: count for one in turns.shown if (count := _attempts_of(one.node))},
    )


# An answer that an approval has continued has several runs.
def _attempts_of(node: Node) -> int | None:
    return max((step["attempts"] for step in node.steps if "attempts" in step), default=None)


async def _with_details(log: Log, turns: Turns, page: History) -> History:
    versions = await versions_of(log, [one.node for one in turns.shown])
    page.versions = {id: one for id, one in versions.items() if len(one["branches"]) > 1}
    page.metadata = log.state.get("metadata") or {}
    ids, rows = {one["id"] for one in (*page.messages, *page.waiting)}, await metadata_rows(log)
    page.message_metadata = {row["id"]: row["values"] for row in rows if row["id"] in ids and row["values"]}
    return page


async def _entry_of(log: Log, text: str) -> int | None:
    if not log.length:
        return None
    is_number = isinstance(text, str) and re.fullmatch("[0-9]{1,15}", text) and int(text) < log.length
    try:
        if is_number and (await log.get(int(text)))["type"] in ("message", "results", "run", "end"):
            return int(text)
    except GoneError:
        return None
    raise InvalidRequestError("before or branch is invalid. Pass a value that history or branches has returned.")
