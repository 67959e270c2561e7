"""The client of Mainstem for asyncio. `mainstem.blocking` has the same client for code without an event loop."""

from ._chat_client import Chats
from ._chats.attempts.runs import AttemptStart, Runs
from ._chats.format.views import Branch, ChatEntry, ChatList, History
from ._chats.routes.applications import AnswerResponse
from ._chats.run.model_call import ModelRun
from ._chats.store.files import StoredFile
from ._client import Deletion, Mainstem
from ._consumer.handler import MessageInfo
from ._consumer.webhooks import Wake, WakeStream
from ._names import path
from ._reader import Batch, Folder, Page, Position, StreamEntry, StreamInfo
from ._tokens import Scope, create_token
from ._writer import Writer
from .errors import (
    AuthenticationError,
    ClosedError,
    ConflictError,
    GoneError,
    InvalidRequestError,
    LeaseExpiredError,
    MainstemError,
    NotFoundError,
    ReadTimeoutError,
    RetryAfterError,
    TokenExpiredError,
    UnavailableError,
    WebhookError,
    WriterFailedError,
    WrongUrlError,
)

# The name is not in __all__, so that `import *` does not replace the built-in error.
from .errors import PermissionError as PermissionError
from .parts import Message

__all__ = [
    "AnswerResponse",
    "AttemptStart",
    "AuthenticationError",
    "Batch",
    "Branch",
    "ChatEntry",
    "ChatList",
    "Chats",
    "ClosedError",
    "ConflictError",
    "Deletion",
    "Folder",
    "GoneError",
    "History",
    "InvalidRequestError",
    "LeaseExpiredError",
    "Mainstem",
    "MainstemError",
    "Message",
    "MessageInfo",
    "ModelRun",
    "NotFoundError",
    "Page",
    "Position",
    "ReadTimeoutError",
    "RetryAfterError",
    "Runs",
    "Scope",
    "StoredFile",
    "StreamEntry",
    "StreamInfo",
    "TokenExpiredError",
    "UnavailableError",
    "Wake",
    "WakeStream",
    "WebhookError",
    "Writer",
    "WriterFailedError",
    "WrongUrlError",
    "create_token",
    "path",
]
