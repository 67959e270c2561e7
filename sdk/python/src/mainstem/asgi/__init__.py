"""A middleware that makes the streaming responses of an ASGI application resumable.

It is frozen: it gets corrections, but no features. New applications call `mainstem.Chats.answer` in their routes.
"""

from ._answer import RunningAnswer, answer_of
from ._middleware import Resumable
from ._stoppable import stoppable

__all__ = ["Resumable", "RunningAnswer", "answer_of", "stoppable"]
