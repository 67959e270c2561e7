"""A middleware that makes the streaming responses of an ASGI application resumable.

_middleware, _owner, _place     route the requests, and find their user and chat
_question                       finds the chat and the messages in a body
_answer, _handler, _request     call the application as the model of a run
_body, _outbox                  pass the events to the client that has asked and to the run
_resume, _replay, _readers      find a run, read it, and notice that nobody reads it
_pages                          serves the history and the list of chats
_events, _http, _released       the wire formats, and the stored format of 0ad1fcd
"""

from ._answer import RunningAnswer, answer_of
from ._middleware import Resumable
from ._stoppable import stoppable

__all__ = ["Resumable", "RunningAnswer", "answer_of", "stoppable"]
