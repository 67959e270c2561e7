"""The branches of a log. Each entry names its parent, so a reader follows one branch and skips the others."""

from collections.abc import AsyncGenerator, Collection
from contextlib import suppress
from dataclasses import dataclass

from ...errors import ConflictError, GoneError, InvalidRequestError
from ..format.fields import Json, present
from ..format.input.file_urls import FileUrls
from ..format.input.permitted import permitted_message
from ..format.sizes import size_of
from .log import Log

# Each append repeats the IDs of the waiting messages.
_WAITING_MAX = 100
# To store this number of deleted IDs again costs less than a further read.
_FEW_IDS = 16
# A late result stores the messages after its end again.
_ADDED_MAX = 16


@dataclass
class Node:
    """The consecutive entries of a branch that make one message."""

    id: str
    role: str
    # Oldest first.
    steps: list[Json]
    # The numbers of its first and last entry, and that of the last entry of the message before it.
    first: int
    last: int
    parent: int | None
    # How its last run has ended.
    outcome: str | None
    # The IDs of the messages that have become parts of this answer.
    steered: list[str]
    # For each step, its size if the log knows it.
    known_sizes: list[int | None]

    @property
    def size(self) -> int:
        """The bytes with which the message counts for a page and a context."""
        others = [step for step, size in zip(self.steps, self.known_sizes, strict=True) if size is None]
        return size_of(others) + sum(filter(None, self.known_sizes))

    def is_same(self, message: Json, file_urls: FileUrls) -> bool:
        """Reports whether a message of a tab is this one. An edit keeps the ID of a user message, but not its parts."""
        if (self.id, self.role) != (message["id"], message["role"]):
            return False
        if self.role != "user" or (stored := self.steps[0]["message"])["parts"] == message["parts"]:
            return True
        # A tab's copy of a message of the server has lost what a browser may not send.
        return bool(permitted_message(stored, file_urls)["parts"] == message["parts"])


async def nodes_from(log: Log, leaf: int | None) -> AsyncGenerator[Node, None]:
    """Returns the messages of the branch that ends with an entry, newest first."""
    steps: list[Json] = []
    sizes: list[int | None] = []
    number = last = leaf
    while number is not None and last is not None:
        try:
            step, first = await log.get(number), number
        except GoneError:
            return  # A retention has removed the beginning of the chat.
        steps.append(step)
        sizes.append(log.large_sizes.get(number))
        # A parent precedes its child, so each walk ends.
        number = step["parent"] if step.get("parent", number) < number else None
        ends = [one for one in steps if one["type"] == "end"]
        if step["type"] == "message" and not step.get("replaces"):
            id, role = step["message"]["id"], step["message"]["role"]
        elif step["type"] == "run" and "continues" not in step:
            id, role = ends[-1]["messageId"] if ends else step["id"], "assistant"
        else:
            continue
        steered = [one for end in ends for one in end.get("steered", ())]
        outcome = ends[0]["outcome"] if ends else None
        yield Node(id, role, steps[::-1], first, last, number, outcome, steered, sizes[::-1])
        steps, sizes, last = [], [], number


async def recent_nodes(log: Log, count: int) -> AsyncGenerator[Node, None]:
    """Returns the last `count` messages of the current branch, newest first. It keeps none of them in memory."""
    async for node in nodes_from(log, log.head):
        yield node
        if (count := count - 1) <= 0:
            break


async def last_nodes(log: Log, count: int) -> list[Node]:
    return [node async for node in recent_nodes(log, count)]


async def last_end(log: Log) -> tuple[Json, list[Json]]:
    """Returns the end at the head, or `{}`. If its tool goes on, the messages of the list can have followed it."""
    added: list[Json] = []
    number = log.head
    with suppress(GoneError):
        while number is not None and len(added) <= _ADDED_MAX:
            step = await log.get(number)
            # Another branch can begin at one of the messages.
            is_open = step.get("running") and number > (log.state.get("branches") or -1)
            if step.get("type") == "end" and (is_open or not added):
                return step, added
            if step.get("type") != "message":
                break
            added.insert(0, step)
            number = step.get("parent")
    return {}, []


async def other_leaves(log: Log, since: int = -1) -> AsyncGenerator[int, None]:
    """Returns the last entries of the other branches, the one that was left last first, down to the entry `since`."""
    opened = set()
    number = log.state.get("branches")
    while number is not None and number > since:
        try:
            entry = await log.expect(number, "branch")
        except GoneError:
            return
        if entry["leaf"] not in opened:
            yield entry["leaf"]
        opened.add(entry.get("opens"))
        number = entry["previous"] if entry.get("previous", number) < number else None


def move_head(log: Log, to: int | None) -> None:
    """Continues the chat after another entry. The current branch becomes one of the others."""
    if log.head not in (None, to):
        entry = {"type": "branch", "leaf": log.head, "opens": to, "previous": log.state.get("branches")}
        log.state["branches"] = log.add(entry)
    log.state["head"] = to


async def deleted_ids(log: Log, state: Json | None = None) -> set[str]:
    return {id for _, ids in await _deletions(log, log.state if state is None else state) for id in ids}


async def add_deleted(log: Log, ids: list[str]) -> None:
    """Marks messages as deleted. The new entry takes over the small ones before it, so that a reader needs few."""
    earlier = await _deletions(log, log.state)
    while earlier and len(earlier[0][1]) <= max(_FEW_IDS, 2 * len(ids)):
        ids = earlier.pop(0)[1] + ids
    log.state["deleted"] = log.add({"type": "deleted", "ids": ids, "previous": earlier[0][0] if earlier else None})


# Returns the numbers and the IDs of the entries with deletions, newest first.
async def _deletions(log: Log, state: Json) -> list[tuple[int, list[str]]]:
    entries = []
    number = state.get("deleted")
    # A retention removes the messages before their deletion.
    with suppress(GoneError):
        while number is not None:
            entry = await log.expect(number, "deleted")
            entries.append((number, entry["ids"]))
            number = entry["previous"] if entry.get("previous", number) < number else None
    return entries


async def waiting_entries(log: Log, count: int | None = None) -> list[Json]:
    """Returns the entries of the first `count` waiting messages, or all, unless a retention has removed them."""
    return [entry for one in log.waiting[:count] if (entry := await log.find(one["entry"], "waiting"))]


async def waiting_messages(log: Log) -> list[Json]:
    return [entry["message"] for entry in await waiting_entries(log)]


async def take_waiting(log: Log, count: int | None = None) -> None:
    """Moves the first `count` waiting messages, or all, to the current branch."""
    for entry in await waiting_entries(log, count):
        log.extend({"type": "message", "message": entry["message"], "time": entry.get("time")})
    drop_waiting(log, [one["id"] for one in log.waiting[:count]])


def drop_waiting(log: Log, ids: Collection[str]) -> None:
    log.state["waiting"] = [one for one in log.waiting if one["id"] not in ids] or None


async def check_room_to_wait(log: Log, message: Json, bytes_max: int) -> None:
    """Raises if the waiting messages would exceed a size with a further one. Each page of a tab has all of them."""
    others = [one for one in await waiting_messages(log) if one["id"] != message["id"]]
    if others and size_of([*others, message]) > bytes_max:
        text = f"The messages that wait for an answer would exceed {bytes_max} bytes. Try again later."
        raise InvalidRequestError(text, reason="CONFLICT")


def add_waiting(log: Log, message: Json, asks: str | None = None) -> None:
    """Adds a message that follows the running answer."""
    if len(log.waiting) >= _WAITING_MAX:
        raise ConflictError(f"{_WAITING_MAX} messages wait for an answer. Try again later.")
    entry = log.add({"type": "waiting", "message": message})
    log.state["waiting"] = [*log.waiting, present({"id": message["id"], "entry": entry, "asks": asks})]
