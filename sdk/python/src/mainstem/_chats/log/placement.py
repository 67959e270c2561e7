"""Decides where the messages of a request belong. sdk/js/src/chats/log/placement.ts has the rules."""

from dataclasses import dataclass, field
from typing import Literal

from ..format.fields import Json, type_of
from ..format.messages import build
from ..format.options import Options
from ..format.request import ChatRequest, Resume
from ..format.results import approved_of, results_of, tools_of
from ..format.sizes import check_results_size, takes_more
from .browser_input import permitted_results
from .interrupts import decisions_in, is_expired, open_interrupts, responds_to
from .log import Log
from .tree import Node, deleted_ids, last_nodes, move_head, nodes_from, other_leaves

# "placed" needs an answer. "late" is a request whose user message is stored and answered. "stale" would hide messages
# or repeat an approval. "unpermitted" has the result of a tool that is not the browser's own.
Placement = Literal["placed", "late", "stale", "unpermitted"]

# A request with only a new user message has nothing to search for. These messages show whether it is a repetition.
RECENT_MESSAGES = 16
# Among large messages, the search ends earlier, but not within the last two turns.
_RECENT_BYTES = 4 * 2**20
_RECENT_MESSAGES_MIN = 4


class _Recent:
    """Counts messages, newest first."""

    def __init__(self) -> None:
        self._count = self._bytes = 0

    def ends_with(self, node: Node) -> bool:
        self._count += 1
        self._bytes += node.size
        return self._count >= (RECENT_MESSAGES if self._bytes < _RECENT_BYTES else _RECENT_MESSAGES_MIN)


@dataclass(frozen=True)
class _Later:
    """A message without its content, because a search can pass through the whole chat."""

    id: str
    role: str
    steered: list[str]
    is_shown: bool
    # It was stored whole, and not by a run.
    is_message: bool


@dataclass
class _Match:
    """The newest stored message that the request has too."""

    node: Node | None = None
    # Its position in the request.
    index: int = -1
    # The messages of the current branch that follow it, newest first.
    later: list[_Later] = field(default_factory=list)

    @property
    def steered(self) -> set[str]:
        """The IDs of the user messages that have become parts of these answers."""
        return {*(self.node.steered if self.node else ()), *(id for one in self.later for id in one.steered)}


async def place(log: Log, request: ChatRequest, options: Options) -> Placement:
    """Adds the messages of a request to the log, whose last run must have its end."""
    if request.resume:
        return await _place_resume(log, request, request.resume, options)
    if request.heeds_interrupts and await _ignores_interrupt(log, request):
        return "stale"
    if request.results:
        return await _place_results(log, request.results, options)
    last = request.messages[-1]
    match = await _find_match(log, request, options)
    node = match.node
    if last["id"] in match.steered:
        return "late"
    deleted = await deleted_ids(log)
    hidden = [later for later in match.later if node and later.id not in deleted and later.is_shown]
    has_seen_all = not hidden or (None if request.seen is None else hidden[0].id in request.seen)
    is_stored = match.index == len(request.messages) - 1

    if last["role"] == "assistant":
        if hidden or last["id"] in deleted or not is_stored:
            return "stale"
        if node and (placement := _place_continuation(node, last, options)) != "placed":
            return placement
    elif node and is_stored:
        return _place_again(log, request, node, hidden, has_seen_all, options)
    # Without `seen`, a tab that has removed messages cannot be told from one that has never had them. Only the first
    # may hide them, so the user message of such a tab goes to the end of the chat.
    if node and has_seen_all:
        move_head(log, node.last)
        _complete(log, node, request.messages[match.index], options)
    if not is_stored:
        log.extend({"type": "message", "message": last, "revised": not request.is_new_user_message or None})
    return "placed"


async def find_run(log: Log, request: ChatRequest, id: str) -> list[Json] | None:
    """Returns the start and the end of a run that has answered the last message of a request, in any branch."""

    def run_in(node: Node) -> list[Json] | None:
        starts = (i for i, step in enumerate(node.steps) if step["type"] == "run" and step["id"] == id)
        return next((node.steps[i : i + 2] for i in starts), None)

    fork, recent = None, _Recent()
    async for node in nodes_from(log, log.head):
        if run := run_in(node):
            return run
        if fork is None and node.id == request.messages[-1]["id"]:
            fork = -1 if node.parent is None else node.parent
        if recent.ends_with(node):
            break
    if fork is not None:
        async for leaf in other_leaves(log, fork):
            async for node in nodes_from(log, leaf):
                if node.last <= fork:
                    break
                if run := run_in(node):
                    return run
    return [] if log.run.get("id") == id else None


async def _place_results(log: Log, results: list[Json], options: Options) -> Placement:
    for node in await last_nodes(log, 1):
        stored, _ = build(node.id, node.steps)
        new = results_of(stored, {"parts": results}) if stored else []
        if permitted_results(node, new, options.page_tools) != new:
            return "unpermitted"
        check_results_size(node.steps, new, options)
        if new:
            log.extend({"type": "results", "results": new})
    return "placed"


async def _place_resume(log: Log, request: ChatRequest, resume: Resume, options: Options) -> Placement:
    recent = await last_nodes(log, RECENT_MESSAGES)
    user_message = resume.user_message
    resume.known, resume.continues = resume.entries, None
    if not recent:
        return "stale"
    is_deleted = recent[0].id in await deleted_ids(log)
    answer = recent[0] if recent[0].role == "assistant" and not is_deleted else None
    interrupts, entries = open_interrupts(answer), {entry["interruptId"]: entry for entry in resume.entries}
    if not all(responds_to(interrupt, entries.get(id)) for id, interrupt in interrupts.items()):
        return "stale"
    resume.known = [entry for entry in resume.entries if entry["interruptId"] in interrupts]
    decisions = decisions_in(resume.known, interrupts)
    ids = {id for node in recent for id in (node.id, *node.steered)}
    new_message = (
        user_message if user_message and resume.ends_with_user_message and user_message["id"] not in ids else None
    )
    # The result of a call belongs to its answer, which a new user message ends. A repeated resume has no known entry.
    if any(map(approved_of, decisions)) if new_message else entries and not resume.known:
        return "stale"
    decided = [interrupt.get("toolCallId") for interrupt in interrupts.values()]
    results = [result for result in request.results if result["toolCallId"] not in decided]
    if (placement := await _place_results(log, results, options)) != "placed":
        return placement
    check_results_size(recent[0].steps, decisions, options)
    if decisions:
        log.extend({"type": "results", "results": decisions})
    if new_message:
        log.extend({"type": "message", "message": new_message})
    elif answer:
        resume.continues = answer.id
    return "placed"


# An edit or a repetition of the last user message leaves the interrupted answer in another branch.
async def _ignores_interrupt(log: Log, request: ChatRequest) -> bool:
    recent = await last_nodes(log, RECENT_MESSAGES)
    if not recent or all(map(is_expired, open_interrupts(recent[0]).values())):
        return False
    is_stored = any(node.id == message["id"] for node in recent for message in request.messages)
    return not is_stored and recent[0].id not in await deleted_ids(log)


def _place_again(
    log: Log, request: ChatRequest, node: Node, hidden: list[_Later], has_seen: bool | None, options: Options
) -> Placement:
    message = request.messages[-1]
    is_edit = not node.is_same(message, options.file_urls)
    is_repetition = not is_edit and request.is_new_user_message
    revised = node.steps[0].get("revised")
    # An edit or a regeneration has overtaken the request that first sent the user message.
    if revised and request.is_new_user_message:
        return "late"
    # A later request of the tab has brought the user message and its answer first.
    if is_repetition and any(one.is_message for one in hidden):
        return "late"
    if has_seen is None:
        # Without an ID, a regeneration means the last answer that the tab has.
        has_seen = is_edit or bool(request.message_id) or all(one.role != "user" for one in hidden)
    if not is_repetition and not has_seen:
        return "stale"
    move_head(log, node.parent if is_edit else node.last)
    if is_edit:
        log.extend({"type": "message", "message": message, "revised": revised})
    return "placed"


async def _find_match(log: Log, request: ChatRequest, options: Options) -> _Match:
    messages = request.messages
    indexes = {message["id"]: i for i, message in enumerate(messages)}

    def index_of(node: Node) -> int:
        index = indexes.get(node.id, -1)
        is_edit = index == len(messages) - 1 and node.role == messages[index]["role"] == "user"
        return index if index >= 0 and (is_edit or node.is_same(messages[index], options.file_urls)) else -1

    match, recent = _Match(), _Recent()
    async for node in nodes_from(log, log.head):
        if index_of(node) >= 0:
            match.node, match.index = node, index_of(node)
            break
        match.later.append(_Later(node.id, node.role, node.steered, is_shown(node), node.steps[0]["type"] == "message"))
        if len(messages) == 1 and request.is_new_user_message and recent.ends_with(node):
            break
    if match.index >= len(messages) - (2 if request.is_new_user_message else 1):
        return match

    # The tab can show another branch.
    fork = match.node.last if match.node else -1
    async for leaf in other_leaves(log, fork):
        async for node in nodes_from(log, leaf):
            if node.last > fork and index_of(node) > match.index:
                match.node, match.index = node, index_of(node)
            if node.last <= fork or index_of(node) >= 0:
                break
    return match


# Adds the tool results of the tab to an answer.
def _complete(log: Log, node: Node, of_browser: Json, options: Options) -> None:
    if node.role != "assistant":
        return
    stored, _ = build(node.id, node.steps)
    offered = results_of(stored, of_browser) if stored else []
    results = permitted_results(node, offered, options.page_tools)
    if results and takes_more(node.steps, results, options):
        log.extend({"type": "results", "results": results})


def _place_continuation(node: Node, of_browser: Json, options: Options) -> Placement:
    stored, _ = build(node.id, node.steps)
    if stored and _count_parts(stored) > _count_parts(of_browser):
        return "stale"
    results = results_of(stored, of_browser) if stored else []
    if permitted_results(node, results, options.page_tools) != results:
        return "unpermitted"
    check_results_size(node.steps, results, options)
    calls = {call["toolCallId"]: call for call in tools_of(stored)}

    def is_allowed(approval: Json) -> bool:
        call = calls.get(approval["toolCallId"], {})
        if call.get("state") == "approval-requested":
            return any(result["toolCallId"] == approval["toolCallId"] for result in results)
        if not stored or approved_of(call) is None:
            return False
        # A run has ended without a result for this call, and the tab has completed another one.
        is_same = call.get("state") == "approval-responded" and approved_of(call) == approved_of(approval)
        return is_same and bool(results)

    approvals = (call for call in tools_of(of_browser) if call.get("state") == "approval-responded")
    return "placed" if all(map(is_allowed, approvals)) else "stale"


def _count_parts(message: Json) -> int:
    return sum(part["type"] != "step-start" and part.get("state") != "input-streaming" for part in message["parts"])


def is_shown(node: Node) -> bool:
    """A run can end before its first event."""
    firsts = [event for step in node.steps if step["type"] == "end" for event in step["events"][:1]]
    has_events = any(type_of(event) not in ("abort", "error") for event in firsts)
    return has_events or any(step["type"] == "message" for step in node.steps)
