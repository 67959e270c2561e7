"""Prepares an incomplete answer for a run that continues it.

Its last end gives way to one that has only the finished steps. docs/design/chat-format.md has the entries, in
"Continue an answer", and sdk/js/src/chats/store/continuation.ts has the rules.
"""

from contextlib import aclosing, suppress
from itertools import takewhile
from typing import Any

from ...errors import NotFoundError
from ..format.endings import ending_of
from ..format.fields import Json, present, type_of
from ..format.formats import has_effect
from ..format.messages import build
from ..format.progress import ENDS, Progress
from ..format.request import ChatRequest
from ..format.results import INTERRUPTED_TEXT, UNSTARTED_TEXT, approved_of, tools_of
from ..format.sizes import size_of
from ..log.log import Log
from ..log.placement import Placement, is_shown
from ..log.tree import Node, deleted_ids, move_head, nodes_from
from .chat import Chat


async def place_unfinished(chat: Chat, log: Log, request: ChatRequest) -> Placement:
    """Like `place`. "late": the answer now waits for an approval, and needs no model."""
    last = request.messages[-1]
    node, outcome = await _last_shown(log)
    if not node or (node.id, node.role) != (last["id"], last["role"]) or log.waiting:
        return "stale"
    is_at_limit = ending_of(node.steps).get("finishReason") == "length"
    if outcome in (None, "finished") and not is_at_limit:
        return "stale"
    # The answer has no message, so it begins again.
    if node.role == "user":
        move_head(log, node.last)
        return "placed"
    if [step["type"] for step in node.steps[-2:]] != ["run", "end"] or node.steps[-2]["format"] != "ai-sdk":
        return "stale"
    start, end = node.steps[-2:]
    unstarted = _unstarted_of(end)
    # A model that writes its last step again would reach the same limit.
    events = [*end["events"]] if is_at_limit else await _finished_events(chat, start["id"], end, unstarted)
    message = build(node.id, [*node.steps[:-1], {**end, "outcome": "finished", "events": events}])[0]
    calls = tools_of(message)
    waits = any(call.get("state") == "approval-requested" for call in calls)
    # An approval that has reached one run must not reach a second one.
    for call in calls:
        id, state = call["toolCallId"], call.get("state")
        if state == "approval-responded" and not approved_of(call):
            events.append({"type": "tool-output-denied", "toolCallId": id})
        elif state in ("approval-responded", "input-available"):
            text = UNSTARTED_TEXT if is_at_limit or id in unstarted else INTERRUPTED_TEXT
            dynamic = call["type"] == "dynamic-tool"
            events.append(
                present({"type": "tool-output-error", "toolCallId": id, "errorText": text, "dynamic": dynamic or None})
            )
    # A request for approval must not be in two versions, because the user could approve it in both.
    if not waits and _length_of_text(build(node.id, node.steps)[0]) > _length_of_text(message):
        # The text that the user has read stays as a version, so the answer goes on in a copy.
        move_head(log, node.parent)
        for step in node.steps[:-1]:
            log.extend(step)
    else:
        move_head(log, node.last)
        log.state["head"] = end["parent"]
    finished = {"outcome": "finished", "running": None} if waits else {}
    log.extend({**end, "events": events, "afterError": None, **finished})
    return "late" if waits else "placed"


def _length_of_text(message: Json | None) -> int:
    parts = message["parts"] if message else []
    return sum(len(part.get("text", "")) for part in parts if part["type"] in ("text", "reasoning"))


# Returns the last message that a tab shows, with the outcome that it shows there.
async def _last_shown(log: Log) -> tuple[Node | None, str | None]:
    deleted, outcome = await deleted_ids(log), None
    async for node in nodes_from(log, log.head):
        if node.id not in deleted:
            outcome = outcome or node.outcome
            if is_shown(node):
                return node, outcome
    return None, None


# Only the stream shows what `run.save` has kept, and the text after an error. Only the end has the late results, and
# the stream expires.
async def _finished_events(chat: Chat, run_id: str, end: Json, unstarted: set[str]) -> list[Json]:
    events = _with_hidden(
        [one for one in end["events"] if type_of(one) not in ("", "error")], end.get("afterError", [])
    )
    calls = {event.get("toolCallId"): event for event in events if event["type"] == "tool-input-available"}
    progress = Progress()
    for event in takewhile(lambda event: event["type"] not in ENDS, events):
        if (id := event.get("toolCallId")) in unstarted and calls.get(id) is event:
            progress.add({"mainstem": "held", "toolCallId": id})
        progress.add(event)
    of_end, of_stream = progress.finished_steps(), await _kept_in_stream(chat, run_id)
    has_effects = sum(map(has_effect, of_stream)) >= sum(map(has_effect, of_end))
    kept = of_stream if has_effects and size_of(of_stream) > size_of(of_end) else of_end

    has_start = any(event["type"] == "start" for event in kept)
    opening = [] if has_start else [{"type": "start", "messageId": end["messageId"]}]
    # The log has no other copy of a user message that has steered the dropped step.
    return [*opening, *kept, *_steering(events)[len(_steering(kept)) :]]


# The end can have the result of a hidden call before its error, and so before the call.
def _with_hidden(shown: list[Json], hidden: list[Json]) -> list[Json]:
    def ids_of(events: list[Json]) -> set[object]:
        return {event.get("toolCallId") for event in events if event["type"] == "tool-input-available"}

    ids = ids_of(hidden) - ids_of(shown)
    early = [event for event in shown if event["type"].startswith("tool-output-") and event.get("toolCallId") in ids]
    return [*(event for event in shown if event not in early), *hidden, *early]


# Returns what an attempt would keep if the run had lost its server in place of its end.
async def _kept_in_stream(chat: Chat, run_id: str) -> list[Json]:
    name, progress = chat.runs.name_of(run_id), Progress()
    with suppress(NotFoundError):
        if await chat.mainstem.info(name):
            async with aclosing(chat.runs.records(run_id)) as records:
                async for record in records:
                    if type_of(record) in ("finish", "abort"):
                        break
                    # A loop can go on after an error, and run further tools.
                    if type_of(record) != "error":
                        progress.add(record)
    return progress.finished_steps()


# Returns the IDs of the calls whose tools have certainly not started. A later step can use an ID again.
def _unstarted_of(end: Json) -> set[str]:
    last = {event["toolCallId"]: event for event in end["events"] if type_of(event) and "toolCallId" in event}
    return {id for id, event in last.items() if event.get("errorText") == UNSTARTED_TEXT}


def _steering(events: list[Any]) -> list[Json]:
    return [event for event in events if event["type"] == "steering-message"]
