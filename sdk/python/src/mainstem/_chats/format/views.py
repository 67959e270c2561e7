"""What an application reads of its chats."""

from dataclasses import dataclass, field

from .fields import Json


@dataclass
class History:
    """A page of a chat. Each message has `id`, `role` and `parts`, as a `UIMessage` of the AI SDK."""

    messages: list[Json]
    """The messages, oldest first, without a running answer."""
    before: str | None = None
    """The argument `before` for the older page, or None if there is none."""
    outcomes: dict[str, str] = field(default_factory=dict)
    """The [outcome](chat-behaviour.md#how-an-answer-ends) of each incomplete answer, by message ID: `"stopped"`,
    `"failed"` or `"lost"`.
    """
    answer_id: str | None = None
    """The ID of the running answer."""
    waiting: list[Json] = field(default_factory=list)
    """The messages that are queued behind the running answer."""
    times: dict[str, str] = field(default_factory=dict)
    """The time of each message that has one, by its ID, as in RFC 3339. That of an answer is its start."""
    versions: dict[str, Json] = field(default_factory=dict)
    """The [versions](chat-routes.md#follow-a-chat) of edited messages, by message ID. Each value has the `index` of
    this version, and `branches` with an ID for each version.
    """
    metadata: Json = field(default_factory=dict)
    """What `set_metadata` has stored with the chat."""
    message_metadata: dict[str, Json] = field(default_factory=dict)
    """What `set_metadata` has stored with each message, by its ID."""
    attempts: dict[str, int] = field(default_factory=dict)
    """The number of attempts of each answer that has needed more than one, by the ID of its message."""
    endings: dict[str, Json] = field(default_factory=dict)
    """[Why answers have ended early](chat-behaviour.md#how-an-answer-ends), by message ID. A value has the `errorText`
    of a failure, or a `finishReason` such as `"length"`.
    """


@dataclass(frozen=True)
class Branch:
    """A course of the chat that an edit or a regeneration has left."""

    id: str
    """The argument for `open_branch`, and for the option `branch` of `history`."""
    after: str | None
    """The ID of the last message that the current branch has too."""
    message: Json
    """The first message that differs."""


@dataclass(frozen=True)
class ChatEntry:
    """A chat in a `ChatList`."""

    id: str
    """The last segment of the name of the chat, without escapes."""
    title: str
    time: str
    """The time of the last message, as in RFC 3339."""
    state: str
    """One of "running", "needs-approval", "failed" and "idle"."""
    needs_result: bool = False
    """The state is "needs-approval" because the answer waits for the result of a tool of the browser."""
    metadata: Json = field(default_factory=dict, hash=False)
    """What `set_metadata` has stored with the chat."""
    attempt: int = 1
    """The number of the attempt of its running answer."""


@dataclass(frozen=True)
class ChatList:
    """A page of the chats in a folder."""

    chats: list[ChatEntry]
    """The chat with the newest message comes first."""
    before: str | None
    """The argument `before` for the next page, or None if there is none."""
