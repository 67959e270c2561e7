"""The results and approvals that a browser adds to the tool calls of an answer."""

from collections.abc import Mapping
from typing import Any

from .fields import Json, pick, present

OPEN_STATES = ("input-available", "approval-requested", "approval-responded")
# The error of a call without a result in the history.
INTERRUPTED_TEXT = "The tool call was interrupted."
# The error of a call whose tool has certainly not started.
UNSTARTED_TEXT = "The tool was not started, so the call had no effect."


def tools_of(message: Json | None) -> list[Json]:
    return [part for part in message["parts"] if "toolCallId" in part] if message else []


def approved_of(call: Json) -> bool | None:
    """Returns the decision of the user on a tool call, if any."""
    return approval_of(call).get("approved")


def results_of(stored: Json, of_browser: Json) -> list[Json]:
    """Returns the results and approvals that the tab has for the open tool calls of the stored message."""
    calls = {call["toolCallId"]: call for call in tools_of(of_browser)}
    results = []
    for before in tools_of(stored):
        call = calls.get(before["toolCallId"], {})
        state, decision = call.get("state"), _decision_of(before, call)
        result = present({"toolCallId": before["toolCallId"], "state": state, "approval": decision})
        if before.get("state") not in OPEN_STATES:
            continue
        if state == "output-available":
            results.append({**result, **pick(call, "output")})
        elif state == "output-error":
            results.append({**result, "errorText": _text_or_none(call.get("errorText")) or ""})
        elif (before["state"], state) == ("approval-requested", "approval-responded") and decision:
            results.append(result)
    return results


def with_results(message: Json, results: list[Json]) -> Json:
    by_id = {result["toolCallId"]: result for result in results}

    def complete(part: Json) -> Json:
        result = by_id.get(part.get("toolCallId")) if part.get("state") in OPEN_STATES else None
        if not result:
            return part
        whole = {key: value for key, value in {**part, **result}.items() if key != "approval"}
        if "approval" in result:
            whole["approval"] = {**approval_of(part), **result["approval"]}
        return whole

    return {**message, "parts": [complete(part) for part in message["parts"]]}


def with_unknown_outcomes(message: Json) -> Json:
    """Returns a message for a model, which would take an interrupted call for one without an effect, and repeat it."""
    error = {"errorText": f"{INTERRUPTED_TEXT} It is unknown whether the call took effect."}
    parts = [{**part, **error} if part.get("errorText") == INTERRUPTED_TEXT else part for part in message["parts"]]
    return {**message, "parts": parts}


# A browser or an import can bring any value.
def approval_of(call: Json) -> Json:
    approval = call.get("approval")
    return approval if isinstance(approval, dict) else {}


# A browser can only respond to the approval that the server has requested, and only once.
def _decision_of(stored: Json, of_browser: Json) -> Json | None:
    is_requested = approval_of(stored) or stored.get("state") == "approval-requested"
    if not is_requested or approval_of(stored).get("id") != approval_of(of_browser).get("id"):
        return None
    approval = approval_of(of_browser if approved_of(stored) is None else stored)
    decision = present({"approved": approval.get("approved"), "reason": _text_or_none(approval.get("reason"))})
    return decision if isinstance(approval.get("approved"), bool) else None


def _text_or_none(value: object) -> str | None:
    return value if isinstance(value, str) else None


def name_of(call: Mapping[str, Any]) -> str:
    return str(call.get("toolName") if call["type"] == "dynamic-tool" else call["type"].removeprefix("tool-"))
