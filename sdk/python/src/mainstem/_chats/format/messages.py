"""Builds messages from entries as the AI SDK does in a browser. A test compares both."""

from bisect import insort
from collections.abc import Iterable
from typing import Any, get_args

from .endings import ending_of
from .fields import Json, pick, present, type_of
from .formats import call_ids_of, chunks_of_events
from .records import Format
from .results import (
    OPEN_STATES,
    approval_of,
    approved_of,
    tools_of,
    with_results,
)
from .seams import join_seams, with_open_seam

# The fields of the chunks that become a part as they are.
_PLAIN_PARTS = {
    "custom": ("kind", "providerMetadata"),
    "file": ("mediaType", "url", "providerMetadata"),
    "reasoning-file": ("mediaType", "url", "providerMetadata"),
    "source-url": ("sourceId", "url", "title", "providerMetadata"),
    "source-document": ("sourceId", "mediaType", "title", "filename", "providerMetadata"),
    "steering-message": ("id", "parts"),
}
_TOOL_STATES = {
    "tool-input-start": "input-streaming",
    "tool-input-available": "input-available",
    "tool-input-error": "output-error",
    "tool-output-available": "output-available",
    "tool-output-error": "output-error",
}


def build(id: str, steps: list[Json]) -> tuple[Json | None, bool]:
    """Returns the message of some entries, unless no tab has shown one, and whether their events were valid."""
    if len(steps) == 1 and steps[0]["type"] == "message":
        return steps[0]["message"], True
    builder: _Builder | None = None
    format, is_valid = "ai-sdk", True
    for step in steps:
        if step["type"] == "message":
            builder = _Builder(step["message"])
        elif step["type"] == "results" and builder:
            builder.add_results(step["results"])
        elif step["type"] == "run":
            format = step["format"]
        elif step["type"] == "end" and format in get_args(Format):
            draft = builder or _Builder({"id": id, "role": "assistant", "parts": []})
            is_valid &= draft.add_all(
                chunks_of_events(step["events"], format, draft.calls(call_ids_of(step["events"])))
            )
            builder = draft if draft.is_shown else builder
            if builder and step["outcome"] != "finished":
                builder = _Builder(settle_tools(builder.message))
            if builder and ending_of([step]).get("finishReason") == "length":
                builder = _Builder(with_open_seam(builder.message))
    return join_seams(builder.message) if builder else None, is_valid


def settle_earlier_tools(messages: list[Json]) -> list[Json]:
    """Ends the tool calls without a result in all messages but the last, which the tab can still complete."""
    return [*map(settle_tools, messages[:-1]), *messages[-1:]]


def settle_tools(message: Json) -> Json:
    """Gives an error to each tool call without a final result, as models need one. Omits calls with a partial input."""
    parts = []
    for part in message["parts"]:
        state = part.get("state") if "toolCallId" in part else None
        is_running = state == "input-available" or (state == "approval-responded" and approved_of(part))
        if is_running or (state == "output-available" and part.get("preliminary")):
            parts.append(_interrupted(part))
        elif str(state).startswith("output-") and approval_of(part) and approved_of(part) is None:
            # A tab of version 6 of the AI SDK that resumes an answer gets no chunk for the response to an approval.
            parts.append({**part, "approval": {**part["approval"], "approved": state != "output-denied"}})
        elif state != "input-streaming":
            parts.append(part)
    return {**message, "parts": parts}


def deny_earlier_approvals(messages: list[Json]) -> list[Json]:
    """Denies the open approvals in all messages but the last, so that each of these calls has a result."""

    def deny(part: Json) -> Json:
        approval = approval_of(part)
        if "toolCallId" not in part or part.get("state") not in OPEN_STATES or not approval or approved_of(part):
            return part
        reason = {} if approved_of(part) is False else {"reason": "The user has not responded."}
        return {**part, "state": "output-denied", "approval": {**approval, "approved": False, **reason}}

    return [*({**one, "parts": [*map(deny, one["parts"])]} for one in messages[:-1]), *messages[-1:]]


def omit_empty_steps(messages: list[Json]) -> list[Json]:
    """Omits the steps of earlier answers that have only reasoning, as after a stop. Providers reject such a message."""

    def is_content(part: Json) -> bool:
        return bool(part.get("text")) if part["type"] == "text" else part["type"] == "file" or "toolCallId" in part

    kept = []
    for message in messages[:-1]:
        steps: list[list[Json]] = [[]]
        for part in message["parts"]:
            if part["type"] in ("step-start", "steering-message"):
                steps.append([])
            steps[-1].append(part)
        parts = []
        for step in steps:
            parts += step if any(map(is_content, step)) else [p for p in step if p["type"] not in ("text", "reasoning")]
        if message["role"] != "assistant" or len(parts) == len(message["parts"]):
            kept.append(message)
        elif any(part["type"] != "step-start" for part in parts):
            kept.append({**message, "parts": parts})
    return [*kept, *messages[-1:]]


class _Builder:
    def __init__(self, message: Json) -> None:
        """It changes neither this message nor its parts."""
        self._parts: list[Json] = []
        self.message = {**message, "parts": self._parts}
        self.is_shown = False
        """A tab shows the message."""
        # The positions of the parts, by the keys of `_keys_of`.
        self._positions: dict[str, list[int]] = {"step": []}
        self._texts: dict[tuple[str, str], Json] = {}
        for part in message["parts"]:
            self._append(part.copy())

    def calls(self, ids: list[Any] | None) -> list[Json]:
        """Returns the last call with each of these IDs. Without IDs, it returns all calls."""
        if ids is None:
            return tools_of(self.message)
        return [self._parts[i] for id in ids for i in self._positions.get(f"call {id!r}", [])[-1:]]

    def add_results(self, results: list[Json]) -> None:
        positions = [i for result in results for i in self._positions.get(f"call {result['toolCallId']!r}", ())]
        changed = with_results({"parts": [self._parts[i] for i in positions]}, results)["parts"]
        for position, part in zip(positions, changed, strict=True):
            self._parts[position] = part

    def add_all(self, chunks: Iterable[Json]) -> bool:
        """Adds the chunks of one run up to the first error. Returns False if it has ended at an invalid one."""
        self._texts.clear()
        try:
            for chunk in chunks:
                if type_of(chunk) == "error":
                    break
                self._add(type_of(chunk), chunk)
                self.is_shown |= type_of(chunk) == "start" or len(self._parts) > len(self._positions["step"])
        except (LookupError, TypeError, AttributeError):
            return False
        return True

    def _add(self, kind: str, chunk: Json) -> None:
        subject, _, step = kind.partition("-")
        if kind in _PLAIN_PARTS:
            self._append(present(pick(chunk, "type", *_PLAIN_PARTS[kind])))
        elif subject in ("text", "reasoning"):
            self._add_text(subject, step, chunk)
        elif subject == "tool":
            self._add_tool(kind, chunk)
        elif subject == "data" and not chunk.get("transient"):
            if same := [i for key in _keys_of(pick(chunk, "type", "id")) for i in self._positions.get(key, [])[:1]]:
                self._parts[same[0]]["data"] = chunk.get("data")
            else:
                self._append(chunk.copy())
        elif kind == "start-step":
            self._append({"type": "step-start"})
        elif kind == "reset-step":
            self._empty_step()
        elif chunk.get("messageMetadata") is not None:
            self.message["metadata"] = _merge(self.message.get("metadata"), chunk["messageMetadata"])

    def _add_text(self, kind: str, step: str, chunk: Json) -> None:
        key = kind, chunk["id"]
        if step == "start":
            id = {"id": chunk["id"]} if kind == "reasoning" else {}
            self._texts[key] = {"type": kind, **id, "text": "", "state": "streaming"}
            self._append(self._texts[key])
        part = self._texts[key]
        part.update(present(pick(chunk, "providerMetadata", "citations")))
        if step == "delta":
            part["text"] += chunk["delta"]
        elif step == "end":
            self._texts.pop(key)["state"] = "done"

    def _add_tool(self, kind: str, chunk: Json) -> None:
        if kind == "tool-approval-response":
            asked = [self._parts[i] for i in self._positions[f"approval {chunk['approvalId']!r}"]]
            part = [p for p in asked if approval_of(p).get("id") == chunk["approvalId"]][0]  # noqa: RUF015
            part["approval"] = part["approval"] | present(pick(chunk, "approved", "reason"))
            part.update(present({"callProviderMetadata": chunk.get("providerMetadata")}), state="approval-responded")
            part.update(present(pick(chunk, "providerExecuted")))
            return
        position = self._position_of_call(kind, chunk)
        part = self._parts[position]
        if kind == "tool-input-delta":
            part["rawInput"] = part.get("rawInput", "") + chunk["inputTextDelta"]
        elif kind == "tool-approval-request":
            renamed = {"descriptor": chunk.get("approvalDescriptor"), "requestReason": chunk.get("reason")}
            rest = {"isAutomatic": chunk.get("isAutomatic") or None, "signature": chunk.get("signature")}
            approval = {"id": chunk["approvalId"], **present(renamed | rest), **pick(chunk, "inputSchemaInput")}
            part.update(state="approval-requested", approval=approval)
            insort(self._positions.setdefault(f"approval {chunk['approvalId']!r}", []), position)
        elif kind == "tool-output-denied":
            part["state"] = "output-denied"
        elif kind in _TOOL_STATES:
            part["state"] = _TOOL_STATES[kind]
            for key in "output", "errorText", "rawInput", "preliminary":
                part.pop(key, None)
            part.update(pick(chunk, "input", "output", "errorText", "preliminary"))
            part.update(present(pick(chunk, "providerExecuted", "toolMetadata")))
            if kind != "tool-input-error":
                part.update(present(pick(chunk, "title")))
            source = "result" if part["state"].startswith("output") else "call"
            part.update(present({f"{source}ProviderMetadata": chunk.get("providerMetadata")}))

    # A model can use the ID of a call again in a later step.
    def _position_of_call(self, kind: str, chunk: Json) -> int:
        id = chunk["toolCallId"]
        can_begin = kind.startswith("tool-input") and kind != "tool-input-delta"
        positions = self._positions.get(f"call {id!r}", [])
        if not can_begin or (positions and positions[-1] >= self._step_start()):
            return positions[-1]
        name = chunk["toolName"]
        tool = {"type": "dynamic-tool", "toolName": name} if chunk.get("dynamic") else {"type": f"tool-{name}"}
        self._append({**tool, "toolCallId": id})
        return len(self._parts) - 1

    def _step_start(self) -> int:
        return self._positions["step"][-1] + 1 if self._positions["step"] else 0

    def _append(self, part: Json) -> None:
        for key in _keys_of(part):
            self._positions.setdefault(key, []).append(len(self._parts))
        self._parts.append(part)

    def _empty_step(self) -> None:
        start = self._step_start()
        for key in (key for part in self._parts[start:] for key in _keys_of(part)):
            positions = self._positions[key]
            while positions and positions[-1] >= start:
                positions.pop()
        del self._parts[start:]
        self._texts.clear()


# Returns the names by which a chunk can refer to a part.
def _keys_of(part: Json) -> list[str]:
    if type_of(part).startswith("data-") and part.get("id") is not None:
        return [f"{part['type']} {part['id']!r}"]
    if "toolCallId" in part:
        approval = approval_of(part)
        return [f"call {part['toolCallId']!r}", *([f"approval {approval['id']!r}"] if "id" in approval else ())]
    return ["step"] if type_of(part) == "step-start" else []


def _interrupted(call: Json) -> Json:
    part = {key: value for key, value in call.items() if key not in ("output", "preliminary")}
    # A call with a preliminary result has run, so it was approved.
    if call["state"] == "output-available" and approval_of(call):
        part["approval"] = {**call["approval"], "approved": True}
    return {**part, "state": "output-error", "errorText": "The tool call was interrupted."}


def _merge(base: Any, update: Any) -> Any:
    if not (isinstance(base, dict) and isinstance(update, dict)):
        return update
    return {**base, **{key: _merge(base.get(key), value) for key, value in update.items()}}
