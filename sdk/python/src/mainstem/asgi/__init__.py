"""A middleware that makes the streaming responses of an ASGI application resumable.

`_middleware` routes the requests, and `_owner` tells users apart. `_answer` runs the handler and serves the client
that has asked through `_outbox`. `_recording` stores an answer, and `_replay` reads it. `_events` and `_http` have the
wire formats.
"""

from ._middleware import Resumable
from ._tasks import stoppable

__all__ = ["Resumable", "stoppable"]
