"""The chunks of the AI SDK for a tab that joins a run. They must build the message without running its tools again."""

from collections.abc import Iterator

from ..._messages import encode
from ..format.fields import Json, present, type_of


def chunks_of_message(message: Json) -> list[Json]:
    """Returns the chunks from which `useChat` builds a message.

    A tab that resumes starts with an empty message, so it needs them before a run that continues the message.
    """
    start = present({"type": "start", "messageId": message["id"], "messageMetadata": message.get("metadata")})
    return [start, *(chunk for i, part in enumerate(message["parts"]) for chunk in _of_part(part, f"earlier-{i}"))]


def without_calls(chunks: list[Json]) -> list[list[Json]]:
    """Returns the replacement of each chunk.

    The chunk tool-input-available runs a tool of the browser. From a delta, the tab builds the same input without that.
    """
    lasts = {chunk["toolCallId"]: chunk for chunk in chunks if isinstance(chunk.get("toolCallId"), str)}
    responses = {str(chunk.get("approvalId")) for chunk in chunks if type_of(chunk) == "tool-approval-response"}

    def replacement(chunk: Json) -> list[Json]:
        if type_of(chunk) != "tool-input-available" or chunk.get("providerExecuted"):
            return [chunk]
        id = str(chunk.get("toolCallId"))
        last = lasts.get(id, chunk)
        is_answered = type_of(last) == "tool-approval-request" and str(last.get("approvalId")) in responses
        if not type_of(last).startswith("tool-output-") and not is_answered:
            return [chunk]
        start = present({**chunk, "type": "tool-input-start", "input": None})
        delta = {"type": "tool-input-delta", "toolCallId": id, "inputTextDelta": encode(chunk.get("input")).decode()}
        # An error would keep the text of the input in the part, and a result removes it.
        result = {"type": "tool-output-available", "toolCallId": id, "output": None}
        return [start, delta, result] if type_of(last) == "tool-output-error" else [start, delta]

    return [replacement(chunk) for chunk in chunks]


def _of_part(part: Json, fallback_id: str) -> Iterator[Json]:
    kind = part["type"]
    if kind == "step-start":
        yield {"type": "start-step"}
    elif kind in ("text", "reasoning"):
        id = part.get("id") or fallback_id
        yield present({"type": f"{kind}-start", "id": id, "providerMetadata": part.get("providerMetadata")})
        yield {"type": f"{kind}-delta", "id": id, "delta": part.get("text", "")}
        if part.get("state") != "streaming":
            yield present({"type": f"{kind}-end", "id": id, "citations": part.get("citations")})
    elif "toolCallId" in part:
        yield from _of_tool(part)
    else:
        # The chunk of a file, a source or data has the fields of its part.
        yield part


def _of_tool(part: Json) -> Iterator[Json]:
    is_dynamic, id, state = part["type"] == "dynamic-tool", part["toolCallId"], part.get("state")
    call = {"toolCallId": id, "providerExecuted": part.get("providerExecuted"), "dynamic": is_dynamic}
    described = {
        "toolName": part.get("toolName") if is_dynamic else part["type"].removeprefix("tool-"),
        "title": part.get("title"),
        "toolMetadata": part.get("toolMetadata"),
        "providerMetadata": part.get("callProviderMetadata"),
    }
    yield {"type": "tool-input-available", **present(call | described), "input": part.get("input")}
    if isinstance(approval := part.get("approval"), dict):
        rest = {key: approval.get(key) for key in ("isAutomatic", "signature", "inputSchemaInput")}
        renamed = {"approvalDescriptor": approval.get("descriptor"), "reason": approval.get("requestReason")}
        ids = {"approvalId": approval.get("id")}
        yield present({"type": "tool-approval-request", "toolCallId": id, **ids, **rest, **renamed})
        if approval.get("approved") is not None:
            decision = {"approved": approval["approved"], "reason": approval.get("reason")}
            yield present({"type": "tool-approval-response", **ids, **decision})
    result = present({**call, "providerMetadata": part.get("resultProviderMetadata")})
    if state == "output-denied":
        yield {"type": "tool-output-denied", "toolCallId": id}
    elif state == "output-error":
        yield {"type": "tool-output-error", **result, "errorText": part.get("errorText")}
    elif state == "output-available":
        preliminary = present({"preliminary": part.get("preliminary")})
        yield {"type": "tool-output-available", **result, **preliminary, "output": part.get("output")}
