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
"""The `state` of a part that is a tool call."""


class Approval(TypedDict, total=False):
    """The approval of a tool call. It has `approved` once the user has decided."""

    id: str
    approved: bool
    reason: str
    descriptor: Any


class _Typed(TypedDict):
    type: str


class Part(_Typed, total=False):
    """A part of a message, as in the AI SDK. It is a `TypedDict`, whose `type` decides which fields it has.

    | `type` | fields |
    |---|---|
    | `text`, `reasoning` | `text` |
    | `file`, `source-url` | `url`, `mediaType`, `filename`, `title` |
    | `tool-NAME` | `toolCallId`, `state`, `input`, `output`, `errorText`, `approval`, `providerExecuted` |
    | `dynamic-tool` | the same, and `toolName` |
    | `data-NAME` | `id`, `data` |
    | `steering-message` | `id`, `parts` |
    """

    text: str
    url: str
    mediaType: str
    filename: str
    title: str
    toolCallId: str
    toolName: str
    state: ToolState | Literal["streaming", "done"]
    input: Any
    output: Any
    errorText: str
    approval: Approval
    providerExecuted: bool
    id: str
    data: Any
    parts: list["Part"]
    providerMetadata: dict[str, Any]


class _Message(TypedDict):
    id: str
    role: Literal["user", "assistant", "system"]
    parts: list[Part]


class Message(_Message, total=False):
    """A message of a chat. It is a `TypedDict`, like a `UIMessage` of the AI SDK. `metadata` can be missing."""

    metadata: Any


@dataclass(frozen=True)
class Reasoning:
    """A piece of the model's reasoning. Consecutive pieces form one part of the message, as consecutive strings do.

    ```python
    yield parts.Reasoning("The user wants the cheapest flight.")
    ```
    """

    text: str


@dataclass(frozen=True)
class ToolCall:
    """A complete call of a tool.

    Follow it with a result, an error or an approval request. If the answer ends without any of these, the browser is
    expected to run the tool.

    ```python
    yield parts.ToolCall("c1", "search", {"city": "Oslo"})
    ```
    """

    id: str
    name: str
    input: Any
    provider_metadata: dict[str, dict[str, Any]] | None = None
    """JSON values that your provider needs back in later turns, under the name of the provider or framework, as in
    `{"google": {"thoughtSignature": signature}}`. The stored part has them in its field `callProviderMetadata`.
    """


@dataclass(frozen=True)
class InterruptedCall(ToolCall):
    """A call that an earlier attempt has left without a result. Its tool can have run."""

    is_approved: bool = False
    """The user has approved it. Otherwise the attempt can also have ended just before an `ApprovalRequest`."""


@dataclass(frozen=True)
class ApprovalRequest:
    """Asks the user whether a call may run.

    End the answer after it. When the user decides, your model is called again, and finds the decision with
    `decisions_of`.

    ```python
    yield parts.ApprovalRequest("c1", details={"euros": 90})
    ```
    """

    call_id: str
    details: Any = None
    """A JSON value that explains the request. The browser gets it as `approval.descriptor`, and the next run as
    `decision.details`.
    """


@dataclass(frozen=True)
class ToolResult:
    """Ends a call with the output of its tool.

    ```python
    yield parts.ToolResult("c1", {"flight": "SK 861"})
    ```
    """

    call_id: str
    output: Any


@dataclass(frozen=True)
class ToolError:
    """Ends a call with the text of an error.

    ```python
    yield parts.ToolError("c1", "The airline is not reachable.")
    ```
    """

    call_id: str
    text: str


@dataclass(frozen=True)
class ToolDenied:
    """Ends a call that the user has denied.

    ```python
    yield parts.ToolDenied(decision.call.id)
    ```
    """

    call_id: str


@dataclass(frozen=True)
class File:
    """A file in the answer.

    ```python
    yield parts.File("https://example.com/map.png", "image/png")
    ```
    """

    url: str
    media_type: str


@dataclass(frozen=True)
class Source:
    """A web page that the answer cites.

    ```python
    yield parts.Source("https://example.com/oslo", title="Visit Oslo")
    ```
    """

    url: str
    title: str | None = None
    """The title of the web page."""


@dataclass(frozen=True)
class Data:
    """A JSON value for your user interface. It becomes a part with the type `data-NAME`.

    ```python
    yield parts.Data("progress", {"percent": 40}, id="search")
    ```
    """

    name: str
    value: Any
    id: str | None = None
    """A later value with the same name and ID replaces this one, for example to update a progress bar."""


AnswerPart = str | Reasoning | ToolCall | ApprovalRequest | ToolResult | ToolError | ToolDenied | File | Source | Data
"""A value that a model can yield with `format="parts"`."""


@dataclass(frozen=True)
class Decision:
    """The response of the user to an `ApprovalRequest`."""

    call: ToolCall
    is_approved: bool
    reason: str | None = None
    details: Any = None


def text_of(message: Mapping[str, Any]) -> str:
    """Returns the text of a message, without its reasoning and its tool calls.

    ```python
    prompt = parts.text_of(run.messages[-1])
    ```
    """
    return "".join(part.get("text", "") for part in message["parts"] if part["type"] == "text")


def decisions_of(messages: Sequence[Mapping[str, Any]]) -> list[Decision]:
    """Returns the user's decisions that this run must carry out.

    End each of these calls with a `ToolResult`, a `ToolError` or a `ToolDenied`.

    ```python
    for decision in parts.decisions_of(run.messages):
        print(decision.call.name, decision.is_approved)
    ```
    """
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
