"""The interrupts of AG-UI. A run ends with what it needs from the user, and the next request has the responses.

A request with `resume` waits for the end of a running answer. It needs a usable entry for each open interrupt. An entry
is usable if it is cancelled. It is also usable if it is resolved, has not expired, and has the fields that
`responseSchema` requires. Refuse the request in these cases:

- An open interrupt has no usable entry.
- The request has neither an entry for an open interrupt nor a new user message.
- The request has both an approval and a new user message.
"""

from contextlib import suppress
from datetime import datetime, timezone

from ..format.fields import Json, present
from ..format.formats import interrupts_of
from .tree import Node


def open_interrupts(node: Node | None) -> dict[str, Json]:
    """Returns the interrupts of an answer by their IDs. Each further run of this answer has used them up."""
    last = next((step for step in reversed(node.steps) if step["type"] != "results"), {}) if node else {}
    return {one["id"]: one for event in last.get("events", ()) for one in interrupts_of(event)}


def is_expired(interrupt: Json) -> bool:
    # The format of the time is only a convention.
    with suppress(ValueError, TypeError):
        time = datetime.fromisoformat(str(interrupt.get("expiresAt")).replace("Z", "+00:00"))
        return time <= datetime.now(timezone.utc)
    return False


def responds_to(interrupt: Json, entry: Json | None) -> bool:
    """Reports whether an agent can act on an entry. A run would use up the interrupt even if it rejected the entry."""
    if not entry or entry["status"] == "cancelled":
        return bool(entry)
    payload, schema = _fields_of(entry, "payload"), _fields_of(interrupt, "responseSchema")
    required = schema["required"] if isinstance(schema.get("required"), list) else []
    if "approved" in required and not isinstance(payload.get("approved"), bool):
        return False
    return not is_expired(interrupt) and all(str(name) in payload for name in required)


def decisions_in(entries: list[Json], interrupts: dict[str, Json]) -> list[Json]:
    """Returns the `results` for the calls that the entries approve or deny. Only the agent can read other payloads."""
    results = []
    for entry in entries:
        interrupt, payload = interrupts[entry["interruptId"]], _fields_of(entry, "payload")
        approved = entry["status"] == "resolved" and payload.get("approved", entry.get("payload"))
        if isinstance(interrupt.get("toolCallId"), str) and isinstance(approved, bool):
            reason = payload["reason"] if isinstance(payload.get("reason"), str) else None
            can_edit = approved and "editedArgs" in _fields_of(_fields_of(interrupt, "responseSchema"), "properties")
            edited = payload["editedArgs"] if can_edit and isinstance(payload.get("editedArgs"), dict) else None
            decision = {"state": "approval-responded", "approval": present({"approved": approved, "reason": reason})}
            results.append(present({"toolCallId": interrupt["toolCallId"], **decision, "input": edited}))
    return results


def _fields_of(value: Json, key: str) -> Json:
    return value[key] if isinstance(value.get(key), dict) else {}
