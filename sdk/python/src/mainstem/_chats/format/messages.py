"""Builds messages from entries as the AI SDK does in a browser. A test compares both."""

import copy
from collections.abc import Iterable
from typing import Any, get_args

from .fields import Json, pick, present, type_of
from .formats import chunks_of_events
from .records import Format
from .results import (
    OPEN_STATES,
    approval_of,
    approved_of,
    tools_of,
    with_results,
)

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
    message: Json | None = None
    format, is_valid = "ai-sdk", True
    for step in steps:
        if step["type"] == "message":
            message = step["message"]
        elif step["type"] == "results" and message:
            message = with_results(message, step["results"])
        elif step["type"] == "run":
            format = step["format"]
        elif step["type"] == "end" and format in get_args(Format):
            builder = _Builder(copy.deepcopy(message) if message else {"id": id, "role": "assistant", "parts": []})
            is_valid &= builder.add_all(chunks_of_events(step["events"], format, tools_of(message)))
            message = builder.message if builder.is_shown else message
            if message and step["outcome"] != "finished":
                message = settle_tools(message)
    return message, is_valid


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
        self.message = message
        self.is_shown = False
        """A tab shows the message."""
        self._parts: list[Json] = message["parts"]
        self._texts: dict[tuple[str, str], Json] = {}

    def add_all(self, chunks: Iterable[Json]) -> bool:
        """Adds the chunks up to the first error. Returns False if it has ended at an invalid one, as a tab does."""
        try:
            for chunk in chunks:
                if type_of(chunk) == "error":
                    break
                self._add(type_of(chunk), chunk)
                self.is_shown |= type_of(chunk) == "start" or any(p["type"] != "step-start" for p in self._parts)
        except (LookupError, TypeError, AttributeError):
            return False
        return True

    def _add(self, kind: str, chunk: Json) -> None:
        subject, _, step = kind.partition("-")
        if kind in _PLAIN_PARTS:
            self._parts.append(present(pick(chunk, "type", *_PLAIN_PARTS[kind])))
        elif subject in ("text", "reasoning"):
            self._add_text(subject, step, chunk)
        elif subject == "tool":
            self._add_tool(kind, chunk)
        elif subject == "data" and not chunk.get("transient"):
            same = (
                p
                for p in self._parts
                if chunk.get("id") is not None and pick(p, "type", "id") == pick(chunk, "type", "id")
            )
            if part := next(same, None):
                part["data"] = chunk.get("data")
            else:
                self._parts.append(chunk.copy())
        elif kind == "start-step":
            self._parts.append({"type": "step-start"})
        elif kind == "reset-step":
            del self._parts[self._step_start() :]
            self._texts.clear()
        elif chunk.get("messageMetadata") is not None:
            self.message["metadata"] = _merge(self.message.get("metadata"), chunk["messageMetadata"])

    def _add_text(self, kind: str, step: str, chunk: Json) -> None:
        key = kind, chunk["id"]
        if step == "start":
            id = {"id": chunk["id"]} if kind == "reasoning" else {}
            self._texts[key] = {"type": kind, **id, "text": "", "state": "streaming"}
            self._parts.append(self._texts[key])
        part = self._texts[key]
        part.update(present(pick(chunk, "providerMetadata", "citations")))
        if step == "delta":
            part["text"] += chunk["delta"]
        elif step == "end":
            self._texts.pop(key)["state"] = "done"

    def _add_tool(self, kind: str, chunk: Json) -> None:
        if kind == "tool-approval-response":
            part = [p for p in self._parts if (p.get("approval") or {}).get("id") == chunk["approvalId"]][0]  # noqa: RUF015
            part["approval"].update(present(pick(chunk, "approved", "reason")))
            part.update(present({"callProviderMetadata": chunk.get("providerMetadata")}), state="approval-responded")
            part.update(present(pick(chunk, "providerExecuted")))
            return
        part = self._call_of(kind, chunk)
        if kind == "tool-input-delta":
            part["rawInput"] = part.get("rawInput", "") + chunk["inputTextDelta"]
        elif kind == "tool-approval-request":
            renamed = {"descriptor": chunk.get("approvalDescriptor"), "requestReason": chunk.get("reason")}
            rest = {"isAutomatic": chunk.get("isAutomatic") or None, "signature": chunk.get("signature")}
            approval = {"id": chunk["approvalId"], **present(renamed | rest), **pick(chunk, "inputSchemaInput")}
            part.update(state="approval-requested", approval=approval)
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
    def _call_of(self, kind: str, chunk: Json) -> Json:
        id = chunk["toolCallId"]
        can_begin = kind.startswith("tool-input") and kind != "tool-input-delta"
        calls = [part for part in self._parts[self._step_start() if can_begin else 0 :] if part.get("toolCallId") == id]
        if calls or not can_begin:
            return calls[-1]
        name = chunk["toolName"]
        tool = {"type": "dynamic-tool", "toolName": name} if chunk.get("dynamic") else {"type": f"tool-{name}"}
        self._parts.append({**tool, "toolCallId": id})
        return self._parts[-1]

    def _step_start(self) -> int:
        return max((i + 1 for i, part in enumerate(self._parts) if part["type"] == "step-start"), default=0)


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
