"""What a browser may add to an answer: approvals, and results of its own tools."""

from collections.abc import Collection

from ..format.fields import Json, type_of
from ..format.messages import build
from ..format.results import approved_of, name_of, tools_of
from .tree import Node

# The AI SDK runs the tools of a step only after such an end.
_TOOL_REASONS = ("stop", "tool-calls")


def permitted_results(node: Node, results: list[Json], page_tools: Collection[str] | None) -> list[Json]:
    """Returns the approvals, and the results of the tools of the browser."""
    if not results:
        return []
    own = _calls_left_to_browser(node) if page_tools is None else _calls_of(node, page_tools)
    return [one for one in results if one["state"] == "approval-responded" or one["toolCallId"] in own]


def calls_awaiting_browser(node: Node) -> dict[str, int]:
    """Returns the open calls of an answer that only a browser can complete: the position among its calls, by the ID."""
    own = _calls_left_to_browser(node) if node.role == "assistant" else ()
    calls = enumerate(tools_of(build(node.id, node.steps)[0]) if own else ())
    open_states = "input-available", "approval-responded"
    return {call["toolCallId"]: i for i, call in calls if call["toolCallId"] in own and call["state"] in open_states}


def _calls_of(node: Node, tools: Collection[str]) -> set[str]:
    return {call["toolCallId"] for call in tools_of(build(node.id, node.steps)[0]) if name_of(call) in tools}


# The log does not say where a tool runs. But the server runs each of its own as soon as it may, so a call that a
# finished run could have run, and has not, is one of the browser.
def _calls_left_to_browser(node: Node) -> set[str]:
    # No run has seen the approvals after the last one.
    last = max(i for i, step in enumerate(node.steps) if step["type"] != "results")
    left_to_browser = set()
    for call in tools_of(build(node.id, node.steps[: last + 1])[0]):
        state = call.get("state")
        could_run = state == "input-available" or (state == "approval-responded" and approved_of(call))
        if could_run and not call.get("providerExecuted") and not _is_withheld(node.steps[last], call["toolCallId"]):
            left_to_browser.add(call["toolCallId"])
    return left_to_browser


# Reports whether the run has been cut short before its tools, or waits for this call with an interrupt of AG-UI. Many
# sources state no reason for their end, and the tools of their browsers must work.
def _is_withheld(step: Json, id: str) -> bool:
    for event in step.get("events", ()):
        if type_of(event) == "finish" and event.get("finishReason") and event["finishReason"] not in _TOOL_REASONS:
            return True
        outcome = event.get("outcome") if type_of(event) == "RUN_FINISHED" else None
        interrupts = outcome.get("interrupts") if isinstance(outcome, dict) else None
        if isinstance(interrupts, list) and any(isinstance(i, dict) and i.get("toolCallId") == id for i in interrupts):
            return True
    return False
