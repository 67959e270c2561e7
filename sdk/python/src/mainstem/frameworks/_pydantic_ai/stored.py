"""The stored form of the messages of Pydantic AI. It omits what no later call of a model needs.

To save quota, the stored requests lack their `instructions`. They also lack `metadata` that is larger than 2 KiB or has
no JSON form. For the same reason, the agent builds its system prompts again in each attempt.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import ModelMessage, ModelRequest, ModelResponse
from pydantic_ai.messages import ModelMessagesTypeAdapter
from pydantic_core import to_json

from ..._chats.format.fields import Json

_MESSAGES: TypeAdapter[list[ModelMessage]] = ModelMessagesTypeAdapter
# No model gets metadata, but a capability can note a little state there.
_METADATA_BYTES_MAX = 2048


def dump(message: ModelMessage) -> Json:
    message = replace(_with_small_metadata(message), parts=[*map(_with_small_metadata, message.parts)])
    # The agent adds its instructions to each new request.
    dumped: Json = _MESSAGES.dump_python([message], mode="json", exclude={0: {"instructions"}})[0]
    return dumped


def dump_parts(parts: Sequence[Any], kind: str = "request") -> list[Json]:
    dumped: list[Json] = dump(ModelRequest(parts) if kind == "request" else ModelResponse(parts))["parts"]
    return dumped


def load(stored: Json) -> Any:
    return _MESSAGES.validate_python([stored])[0]


def load_parts(parts: list[Json], kind: str = "request") -> list[Any]:
    return [*load({"kind": kind, "parts": parts}).parts]


def _with_small_metadata(owner: Any) -> Any:
    metadata = getattr(owner, "metadata", None)
    if metadata is None or _is_small(metadata):
        return owner
    fields = {key: one for key, one in metadata.items() if _is_small({key: one})} if isinstance(metadata, dict) else {}
    return replace(owner, metadata=fields if fields and _is_small(fields) else None)


def _is_small(value: object) -> bool:
    try:
        return len(to_json(value)) <= _METADATA_BYTES_MAX
    except ValueError:
        return False
