"""What an application reads from a log, and the changes that it makes without a model."""

import math
import re
from dataclasses import dataclass, field

from ..errors import ConflictError, GoneError, InvalidRequestError
from .chat import Chat
from .log import Json, Log
from .messages import build, settle_earlier_tools, settle_tools
from .tree import (
    add_deleted,
    add_waiting,
    deleted_ids,
    drop_waiting,
    last_nodes,
    move_head,
    nodes_from,
    other_leaves,
    waiting_entries,
    waiting_messages,
)

# A turn has a question, the start and the end of a run, and two states.
_ENTRIES_PER_TURN = 5
# A chat without questions has pages too.
_MESSAGES_PER_TURN_MAX = 10
# The first read has at most the entries of a default page. More would be wasted after an edit of an early question.
_ENTRIES_MAX = 26 * _ENTRIES_PER_TURN


@dataclass
class History:
    """A page of a chat. Each message has `id`, `role` and `parts`, as a `UIMessage` of the AI SDK."""

    messages: list[Json]
    """Oldest first, without a running answer."""
    before: str | None = None
    """The argument `before` for the older page, or None if there is none."""
    outcomes: dict[str, str] = field(default_factory=dict)
    """Has "stopped", "failed" or "lost" for the ID of such an answer, or of its question if it has no message."""
    answer_id: str | None = None
    """The ID of the running answer."""
    waiting: list[Json] = field(default_factory=list)
    """The messages that follow when the running answer has ended."""
    times: dict[str, str] = field(default_factory=dict)
    """The time of each message by its ID, as in RFC 3339. That of an answer is its start. Version 0.2.0 stored none."""


@dataclass(frozen=True)
class Branch:
    """A course of the chat that an edit or a regeneration has left."""

    id: str
    after: str | None
    """The ID of the last message that the current branch has too."""
    message: Json
    """The first message that differs."""


async def read_page(chat: Chat, cursor: str | None = None, limit: int = 25) -> tuple[History, str | None]:
    """Returns a page and the offset of the log. The page includes the message that a running answer continues."""
    if type(limit) is not int or limit < 1:
        raise InvalidRequestError(f"limit is {limit!r}. Pass an int that is at least 1.")

    async def view(log: Log) -> tuple[History, str | None]:
        if cursor:
            page = await page_of(log, await _entry_of(log, cursor), limit)
            page.messages = [settle_tools(message) for message in page.messages]
            return page, None
        is_idle = await chat.runs.end(log)
        page, waiting = await page_of(log, log.head, limit), await waiting_messages(log)
        page.times |= {one["message"]["id"]: one["time"] for one in await waiting_entries(log) if "time" in one}
        if is_idle:
            page.messages = settle_earlier_tools([*page.messages, *waiting])
        else:
            page.answer_id, page.waiting = log.run["id"], waiting
        return page, log.offset

    return await chat.read(view, 1 if cursor else min(_ENTRIES_MAX, (limit + 1) * _ENTRIES_PER_TURN))


async def page_of(log: Log, leaf: int | None, limit: int) -> History:
    """Returns the last `limit` turns of the branch that ends with an entry."""
    deleted, page = await deleted_ids(log), History([])
    turns, outcome = 0, None
    async for node in nodes_from(log, leaf):
        if node.id in deleted:
            continue
        message, is_valid = build(node.id, node.steps)
        outcome = (outcome or node.outcome) if is_valid else "failed"
        if not message:
            continue
        if outcome and outcome != "finished":
            page.outcomes[message["id"]] = outcome
        outcome = None
        page.messages.append(message)
        if "time" in node.steps[0]:
            page.times[message["id"]] = node.steps[0]["time"]
        turns += node.role == "user"
        if turns >= limit or len(page.messages) >= limit * _MESSAGES_PER_TURN_MAX:
            page.before = None if node.parent is None else str(node.parent)
            break
    page.messages = settle_earlier_tools(page.messages[::-1])
    return page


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
    known = {node.id for node in await last_nodes(log, len(messages) + _ENTRIES_PER_TURN)}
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
