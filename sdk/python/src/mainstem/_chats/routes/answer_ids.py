"""The IDs of answers in URLs and headers."""

import re
from dataclasses import dataclass

from ..store.chat import Chat
from .sse import ANSWER_ID, EventId

_WITH_RUN = re.compile(r"(.+)-run-([0-9a-f]{16})")


@dataclass(frozen=True)
class Place:
    """The answer that a request means."""

    chat: Chat
    # The value of the header Answer-Id.
    answer_id: str

    @property
    def run(self) -> str:
        """The run that the ID names. Without one, the ID means the last answer of the chat."""
        return split_id(self.answer_id)[1]


def id_in_events(chat: Chat) -> str:
    """Returns the ID of a chat for the IDs of its events. That is the last segment of its name, if it can be."""
    segment = chat.name.rpartition("/")[2]
    # An ID that looks like that of a run would select this run.
    return segment if re.fullmatch(ANSWER_ID, segment) and not _WITH_RUN.fullmatch(segment) else "chat"


def split_id(answer_id: str) -> tuple[str, str]:
    """Returns the IDs of the chat and, if any, of the run."""
    match = _WITH_RUN.fullmatch(answer_id)
    return (match[1], match[2]) if match else (answer_id, "")


def has_event(answer_id: str, event: EventId) -> bool:
    """An answer has two IDs, that of its chat and its own. A client can read with one, and continue with the other."""
    chat, run = split_id(answer_id)
    return event.answer == answer_id or (split_id(event.answer)[0] == chat and run in ("", event.run))
