"""What a run needs of an attempt. Only a run that another process can continue has one. ../attempts implements it."""

from typing import Literal, Protocol

from ..._writer import InnerWriter

# entering   the request is on its way into the log, so no other attempt could continue it
# entered    the log has the request, as a run or as a waiting one
# left       the stream of the run remains open for another attempt
# ended      the run needs no further attempt
AttemptState = Literal["entering", "entered", "left", "ended"]


class Attempt(Protocol):
    """Another attempt can have taken over at any time. So no model goes on without the stream, a stop takes its way
    through the store, and the log gets no end that the stream lacks."""

    state: AttemptState

    @property
    def is_paused(self) -> bool:
        """It has left the run after a failure of the model, and the next attempt follows a pause."""

    async def open(self) -> InnerWriter | None:
        """Takes the place of `Turn.create_stream`. The request that begins a run also stores what attempts need."""

    def on_entered(self) -> None:
        """Takes note that the log has the request."""

    async def may_wait(self) -> bool:
        """Reports whether this process goes on waiting for the run that goes first."""

    def leave(self, cause: object = None) -> None:
        """Leaves an active run to the next attempt. `cause` is the failure that forces this."""

    async def end(self) -> None:
        """Stores all that remains when the run is no longer active."""
