"""The types of stored messages, and the values that a model yields with `format="parts"`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypedDict

__all__ = [
    "AnswerPart",
    "Approval",
    "ApprovalRequest",
    "Data",
    "Decision",
    "File",
    "InterruptedCall",
    "Message",
    "Part",
    "Reasoning",
    "Source",
    "ToolCall",
    "ToolDenied",
    "ToolError",
    "ToolResult",
    "ToolState",
    "decisions_of",
    "text_of",
]

ToolState = Literal[
    "input-streaming",
    "input-available",
    "approval-requested",
    "approval-responded",
    "output-available",
    "output-error",
    "output-denied",
]


class Approval(TypedDict, total=False):
    """The approval of a tool call. It has `approved` once the user has decided."""

    id: str
    approved: bool
    reason: str
    descriptor: Any


class _Typed(TypedDict):
    type: str


class Part(_Typed, total=False):
    """A part of a message, as in the AI SDK. Its `type` decides which fields it has."""

    # "text" and "reasoning"
    text: str
    # "file" and "source-url"
    url: str
    mediaType: str
    filename: str
    title: str
    # "tool-NAME", and "dynamic-tool" with `toolName`
    toolCallId: str
    toolName: str
    state: ToolState | Literal["streaming", "done"]
    input: Any
    output: Any
    errorText: str
    approval: Approval
    providerExecuted: bool
    # "data-NAME"
    id: str
    data: Any
    # "steering-message", with `id`. A model gets it as a message of the user.
    parts: list["Part"]
    providerMetadata: dict[str, Any]


class _Message(TypedDict):
    id: str
    role: Literal["user", "assistant", "system"]
    parts: list[Part]


class Message(_Message, total=False):
    """A message of a chat, as a `UIMessage` of the AI SDK."""

    metadata: Any


@dataclass(frozen=True)
class Reasoning:
    """A piece of the model's reasoning. Consecutive pieces form one part, as consecutive strings do."""

    text: str


@dataclass(frozen=True)
class ToolCall:
    """A complete call. If the answer ends without a result or an approval request for it, the browser runs the tool."""

    id: str
    name: str
    input: Any
    provider_metadata: dict[str, dict[str, Any]] | None = None
    """JSON values under the name of a provider or framework. The stored call has them as `callProviderMetadata`."""


@dataclass(frozen=True)
class InterruptedCall(ToolCall):
    """A call that an earlier attempt has left without a result. Its tool can have run."""

    is_approved: bool = False
    """The user has approved it. Otherwise the attempt can also have ended just before an `ApprovalRequest`."""


@dataclass(frozen=True)
class ApprovalRequest:
    """Asks the user whether a call may run. End the answer after it. The decision starts the model again."""

    call_id: str
    details: Any = None
    """Any JSON value. The tab gets it as `approval.descriptor`, and the next run as `Decision.details`."""


@dataclass(frozen=True)
class ToolResult:
    call_id: str
    output: Any


@dataclass(frozen=True)
class ToolError:
    call_id: str
    text: str


@dataclass(frozen=True)
class ToolDenied:
    """Ends a call that the user has not approved."""

    call_id: str


@dataclass(frozen=True)
class File:
    url: str
    media_type: str


@dataclass(frozen=True)
class Source:
    """A web page that the answer cites."""

    url: str
    title: str | None = None


@dataclass(frozen=True)
class Data:
    """A value for the tab, in a part of the type `data-NAME`. It replaces an earlier one with the same name and ID."""

    name: str
    value: Any
    id: str | None = None


AnswerPart = str | Reasoning | ToolCall | ApprovalRequest | ToolResult | ToolError | ToolDenied | File | Source | Data


@dataclass(frozen=True)
class Decision:
    """The response of the user to an `ApprovalRequest`."""

    call: ToolCall
    is_approved: bool
    reason: str | None = None
    details: Any = None


def text_of(message: Mapping[str, Any]) -> str:
    """Returns the text of a message, without its reasoning and its tool calls."""
    return "".join(part.get("text", "") for part in message["parts"] if part["type"] == "text")


def decisions_of(messages: Sequence[Mapping[str, Any]]) -> list[Decision]:
    """Returns the decisions that a run has to carry out. Each needs a `ToolResult`, a `ToolError` or a `ToolDenied`."""
    decisions = []
    for part in messages[-1]["parts"] if messages else ():
        if "toolCallId" in part and part.get("state") == "approval-responded":
            approval = part.get("approval") or Approval()
            is_approved = approval.get("approved") is True
            decisions.append(Decision(_call_of(part), is_approved, approval.get("reason"), approval.get("descriptor")))
    return decisions


def _call_of(part: Part) -> ToolCall:
    name = part.get("toolName", "") if part["type"] == "dynamic-tool" else part["type"].removeprefix("tool-")
    return ToolCall(part["toolCallId"], name, part.get("input"))
