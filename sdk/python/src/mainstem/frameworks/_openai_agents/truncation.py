"""Recovers the finish reason "length" of Chat Completions, which the SDK drops.

The SDK has no hook for the provider's chunks. All its Chat Completions models, including LiteLLM, share one stream
handler, so this module wraps that handler. Runs that the adapter has not started pass through unchanged.
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from agents.models.chatcmpl_stream_handler import ChatCmplStreamHandler
from openai.types.responses.response import IncompleteDetails

_is_active = ContextVar("mainstem_marks_truncation", default=False)
_handle_stream = vars(ChatCmplStreamHandler)["handle_stream"]


@contextmanager
def marking_truncation() -> Iterator[None]:
    """In the runs that start in this block, a truncated response has `incomplete_details`."""
    token = _is_active.set(True)
    try:
        yield
    finally:
        _is_active.reset(token)


def _handle_and_mark(cls: type, response: Any, stream: Any, *args: Any, **options: Any) -> Any:
    async def chunks() -> AsyncIterator[Any]:
        async for chunk in stream:
            if chunk.choices and chunk.choices[0].finish_reason == "length":
                response.incomplete_details = IncompleteDetails(reason="max_output_tokens")
            yield chunk

    return _handle_stream.__get__(None, cls)(response, chunks() if _is_active.get() else stream, *args, **options)


ChatCmplStreamHandler.handle_stream = classmethod(_handle_and_mark)
