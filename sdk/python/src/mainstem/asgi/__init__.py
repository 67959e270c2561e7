"""A middleware that makes the streaming responses of an ASGI application resumable.

_middleware, _owner             route the requests, and find their user and chat
_request_body                   finds the chat and the messages in a body
_answer, _handler, _request     call the application as the model of a run
_body                           finds the events in its response
_waiting                        keeps the connection of a waiting user message alive
_readers                        notices that nobody reads a run
_http                           the messages of ASGI

../_chats/routes/serve.py responds to all requests that take no user message.
"""

from ._answer import RunningAnswer, answer_of
from ._middleware import Resumable
from ._stoppable import stoppable

__all__ = ["Resumable", "RunningAnswer", "answer_of", "stoppable"]
