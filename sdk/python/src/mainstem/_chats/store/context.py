"""The messages for a model.

These are the system notes at the start of the chat, and a window of its last turns.
Providers cache the beginning of a prompt, so the window does not slide. It grows to its limit, and then drops a third.
"""

import math
from collections.abc import AsyncGenerator
from contextlib import suppress

from ...errors import GoneError, InvalidRequestError
from ..format.endings import ends_at_limit
from ..format.fields import Json, present
from ..format.messages import build, settle_earlier_tools
from ..format.options import Options
from ..format.own_messages import notes_and_cuts_of
from ..log.log import Log
from ..log.tree import Node, deleted_ids, nodes_from
from .chat import Chat
from .history import Room, whole_turns_in

# A chat without user messages has a window too.
_MESSAGES_PER_TURN_MAX = 10
# The search for the first user message ends after this number of entries.
_OPENING_ENTRIES_MAX = 256


class Context:
    def __init__(self, window: list[Json]) -> None:
        self.has_older = False
        """The chat has messages before the window."""
        self.start: int | None = None
        """The first entry of a window that omits messages. The next run begins there too, if it can."""
        self.own: dict[str, list[Json]] = {}
        """The own messages of a framework by the ID of their answer."""
        self.ends_at_limit = False
        """The last message is an answer that was cut at the limit of tokens."""
        self._notes: list[Json] = []
        self._window = window
        # The older messages are on the branch that ends with this entry.
        self._leaf: int | None = None

    @staticmethod
    async def of_store(log: Log, options: Options) -> "Context":
        """Returns the last turns of the branch."""
        limit, size = options.context_turns, options.max_context_bytes
        nodes, is_cut = await _last_turns(Context([])._nodes(log, log.head), limit, size)
        kept = _stable_part(nodes, limit, size) if is_cut else nodes
        messages = _messages_of(kept)
        # A continued answer without a finished step begins again.
        if messages and messages[-1]["role"] == "assistant" and not messages[-1]["parts"]:
            messages.pop()
        context = Context(messages)
        context.own = {node.id: notes_and_cuts_of(node.steps) for node in kept}
        context.ends_at_limit = bool(kept) and ends_at_limit(kept[0].steps)
        if is_cut or len(kept) < len(nodes):
            context.has_older, context._leaf = True, kept[-1].parent
            context.start, context._notes = kept[-1].first, await context._missing_notes(log)
        return context

    @property
    def messages(self) -> list[Json]:
        return settle_earlier_tools([*self._notes, *self._window])

    async def load_older(self, chat: Chat, limit: int) -> None:
        """Extends the window by this number of user messages, each with its answer, within `max_context_bytes`."""
        if type(limit) is not int or limit < 1:
            raise InvalidRequestError(f"limit is {limit!r}. Pass an int that is at least 1.")
        window = self._window

        async def view(log: Log) -> None:
            # The log of a deleted chat can be shorter.
            leaf = self._leaf if self._leaf is not None and self._leaf < log.length else None
            nodes, is_cut = await _last_turns(self._nodes(log, leaf), limit, chat.options.max_context_bytes)
            # A concurrent call can have loaded them.
            if self._window is window:
                self.own = {**{node.id: notes_and_cuts_of(node.steps) for node in nodes}, **self.own}
                self._window, self.has_older = [*_messages_of(nodes), *window], is_cut
                self._leaf = nodes[-1].parent if nodes else None

        if self.has_older:
            await chat.read(view)

    async def _missing_notes(self, log: Log) -> list[Json]:
        numbers = (await opening_of(log)).get("notes", ())
        notes = [(await log.find(number, "message")).get("message") for number in numbers]
        omitted = await self._omitted_ids(log) if notes else set()
        return [note for note in notes if note and note["id"] not in omitted]

    # Returns the messages that this context lacks, newest first.
    async def _nodes(self, log: Log, leaf: int | None) -> AsyncGenerator[Node, None]:
        omitted = await self._omitted_ids(log)
        async for node in nodes_from(log, leaf):
            if node.id not in omitted:
                yield node

    async def _omitted_ids(self, log: Log) -> set[str]:
        return {*await deleted_ids(log), *(message["id"] for message in [*self._notes, *self._window])}


async def opening_of(log: Log) -> Json:
    """Returns how the chat begins. The state keeps it, so that no later run reads the beginning of a long log."""
    if log.state.get("opening") is None:
        first_id, notes = None, []
        with suppress(GoneError):
            async for number, entry in log.first(_OPENING_ENTRIES_MAX):
                role = entry["message"]["role"] if entry.get("type") == "message" else None
                if role == "user":
                    first_id = entry["message"]["id"]
                    break
                if role == "system":
                    notes.append(number)
        log.state["opening"] = present({"question": first_id, "notes": notes or None})
    opening: Json = log.state["opening"]
    return opening


# Takes nodes, newest first, up to the user message number `limit`. If no other one precedes it, it takes the rest too.
# It ends earlier with the last turn that fits into `size`.
async def _last_turns(source: AsyncGenerator[Node, None], limit: int, size: int) -> tuple[list[Node], bool]:
    nodes: list[Node] = []
    turns, room = 0, Room(size)
    async for node in source:
        turns += node.role == "user"
        if turns > limit or len(nodes) >= limit * _MESSAGES_PER_TURN_MAX:
            return _up_to_user_message(nodes, limit), True
        if not room.takes(node):
            return nodes[: whole_turns_in(nodes)], True
        nodes.append(node)
    return nodes, False


# Keeps the start of the last window if this leaves between two thirds of a limit and the limit.
def _stable_part(nodes: list[Node], limit: int, size: int) -> list[Node]:
    fewest = limit - math.ceil(limit / 3) + 1
    if turns := _turns_to_reach(nodes, size * 2 / 3):
        fewest = min(fewest, turns)
    runs = (step for node in nodes for step in node.steps if step["type"] == "run")
    start = next((run["window"] for run in runs if "window" in run), None)
    kept = nodes[: next((i + 1 for i, node in enumerate(nodes) if node.first == start), 0)]
    return kept if sum(node.role == "user" for node in kept) >= fewest else _up_to_user_message(nodes, fewest)


# Returns the number of the last turns that together have a size, or None if all of them have less.
def _turns_to_reach(nodes: list[Node], size: float) -> int | None:
    turns = 0
    for node in nodes:
        size -= node.size
        turns += node.role == "user"
        if node.role == "user" and size <= 0:
            return turns
    return None


def _up_to_user_message(nodes: list[Node], count: int) -> list[Node]:
    ends = [i + 1 for i, node in enumerate(nodes) if node.role == "user"]
    return nodes[: ends[count - 1]] if 0 < count <= len(ends) else nodes


def _messages_of(nodes: list[Node]) -> list[Json]:
    return [message for node in reversed(nodes) if (message := build(node.id, node.steps)[0])]
