"""The events of a run on their way to its stream, and to its end in the log."""

import asyncio
from contextlib import suppress

from ..._messages import encode
from ..._writer import InnerWriter
from ...errors import MainstemError, NotFoundError
from ..format.events import Events
from ..format.formats import has_effect
from ..format.records import ABORT, WILL, Outcome, outcome_label, outcome_of_event

# The bytes of an answer that can wait for the store, and as many for the sender.
BUFFER_BYTES_MAX = 4 * 1024 * 1024
# The memory of a waiting message, without its text.
MESSAGE_OVERHEAD = 128


class Recording:
    """Unlike a `Writer`, it takes messages before its stream exists, and raises no error."""

    def __init__(self, *, serves_sender: bool = True) -> None:
        """With `serves_sender`, the messages wait for further ones, and the stream has no events of others."""
        self.writer: InnerWriter | None = None
        self.events = Events() if serves_sender else None
        """The events for the log. They are whole, also if the stream is not."""
        self.is_given_up = False
        """The stream gets no further events."""
        self._collects = serves_sender
        self._queue: list[bytes] = []
        self._queue_has_effect = False
        # The memory of the messages since the stream last had all.
        self._size = 0
        self._stated: Outcome | None = None

    @property
    def is_full(self) -> bool:
        return self._size > BUFFER_BYTES_MAX and not self.is_given_up

    def attach(self, writer: InnerWriter) -> None:
        self.writer = writer
        if self._collects:
            writer.collect()
        writer.watch()
        for message in self._queue:
            writer.put(message)
        self._queue.clear()
        if self._queue_has_effect:
            self._hurry()

    def add(self, record: object, message: bytes | None = None) -> None:
        if self._stated != "failed":
            self._stated = outcome_of_event(record) or self._stated
        if self.events:
            self.events.add(record)
        if not self.is_given_up:
            message = message or encode(record)
            self._size += len(message) + MESSAGE_OVERHEAD
            (self.writer.put if self.writer else self._queue.append)(message)
            if has_effect(record):
                self._hurry()

    # If a stop or a crash lost this event, the store would hide what a tool has done. So it waits for no tick.
    def _hurry(self) -> None:
        if self.writer:
            # The other parts of a long event follow in this pass of the loop.
            asyncio.get_running_loop().call_soon(self.writer.hurry)
        else:
            self._queue_has_effect = True

    async def drain(self, seconds: float | None) -> bool:
        """Waits at most this time until the stream has all messages. Returns False if it has taken none."""
        assert self.writer
        backlog = self.writer.backlog
        with suppress(MainstemError, asyncio.TimeoutError):
            await asyncio.wait_for(self.writer.flush(), seconds)
            self._size = 0
        return self.writer.backlog < backlog or not self.is_full

    def give_up(self) -> None:
        self.is_given_up = True
        self._queue.clear()
        if self.writer and not self.writer.error:
            self.writer.begin_to_fail(encode(WILL), outcome_label("failed"))

    def discard(self) -> None:
        """Drops the messages that wait. A stream that is created later still gets its close."""
        self._queue.clear()
        if self.writer:
            self.writer.discard(NotFoundError("The chat has been deleted."))
            self.give_up()

    def end(self, outcome: Outcome, failure: object = WILL) -> Outcome:
        """Adds the event for an interruption, and returns the outcome. A tab ignores what follows an error."""
        if outcome != "finished":
            self.add(failure if outcome == "failed" else ABORT)
        return self._stated or outcome

    async def close(self, outcome: Outcome | None) -> None:
        # Another client can have closed or deleted the stream, and `Run` reports each other failure.
        if self.writer and not self.is_given_up:
            with suppress(Exception):
                await self.writer.close_without_will(outcome and outcome_label(outcome), failed=outcome == "failed")
