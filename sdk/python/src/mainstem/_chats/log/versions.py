"""The versions of a message are the messages with the same parent.

The log has no list of them. But each one is the step that follows this parent, or a `branch` entry that opens it.
"""

import re

from ...errors import GoneError
from ..format.events import begins_message
from ..format.fields import Json
from .log import Log
from .tree import Node, deleted_ids, other_leaves

# A search follows the `branch` entries through this number of sections of the log. Each can cost a read.
_SECTIONS_MAX = 32
_SECTION_ENTRIES = 64
_STEP_TYPES = ("message", "results", "run", "end")


async def versions_of(log: Log, nodes: list[Node]) -> dict[str, Json]:
    """Returns the versions of those messages at which the chat has branched. `nodes` are newest first."""
    since = _place_of(nodes[-1].parent) if nodes else log.length
    if _place_of(log.state.get("branches")) <= since:
        return {}
    openings: dict[int, int | None] = {}
    # Most versions are made before the chat goes on. The second search finds them even in a much older page.
    if not await _add_openings(log, log.state["branches"], since, openings):
        _, entry = await log.next(nodes[0].last, ["state"])
        await _add_openings(log, entry.get("state", {}).get("branches"), since, openings)
    deleted, versions = await deleted_ids(log), {}
    for node in nodes:
        places = [number for number, opens in openings.items() if opens == node.parent]
        if not places:
            continue
        others = [await _message_after(log, place, node.parent) for place in [_place_of(node.parent), *places]]
        firsts = sorted({node.first, *(other[1] for other in others if other and other[0] not in deleted)})
        versions[node.id] = {"index": firsts.index(node.first), "branches": [f"v{first}" for first in firsts]}
    return versions


async def branch_of(log: Log, id: str) -> str:
    """Turns the ID of a version into that of a branch, and returns any other ID unchanged.

    The branch is the current one if it has the version, or else the one that was left last.
    """
    if not (isinstance(id, str) and re.fullmatch("v[0-9]{1,15}", id)):
        return id
    first, visited = int(id[1:]), set[int]()

    async def leads_to_first(number: int | None) -> bool:
        try:
            while number is not None and number > first and number not in visited:
                visited.add(number)
                number = (await log.get(number)).get("parent")
        except GoneError:
            return False
        return number == first

    if await leads_to_first(log.head):
        return str(log.head)
    async for leaf in other_leaves(log, first):
        if await leads_to_first(leaf):
            return str(leaf)
    return id


def _place_of(number: int | None) -> int:
    return -1 if number is None else number


# Collects what each `branch` entry from `number` down to `since` opens. It returns False if it has ended earlier.
async def _add_openings(log: Log, number: int | None, since: int, openings: dict[int, int | None]) -> bool:
    sections = set()
    while number is not None and number > since:
        sections.add(number // _SECTION_ENTRIES)
        if len(sections) > _SECTIONS_MAX:
            return False
        if not (entry := await log.find(number, "branch")):
            break
        openings[number] = entry.get("opens")
        number = entry["previous"] if entry.get("previous", number) < number else None
    return True


# Returns the ID and the first entry of the message that begins with the next step after an entry, if it has this parent
# and a tab can show it.
async def _message_after(log: Log, place: int, parent: int | None) -> tuple[str, int] | None:
    first, entry = await log.next(place, [*_STEP_TYPES, "branch"])
    if entry.get("parent") != parent:
        return None
    if entry.get("type") == "message" and not entry.get("replaces"):
        return entry["message"]["id"], first
    if entry.get("type") != "run" or "continues" in entry:
        return None
    _, end = await log.next(first, _STEP_TYPES)
    is_shown = end.get("type") == "end" and begins_message(end["events"])
    return (end["messageId"], first) if is_shown and end.get("parent") == first else None
