"""Sizes the batches of a fetch, because the messages that a time slice does not reach are downloaded again."""

# The most messages in a batch. A worker that has queued as many stops prefetching.
MESSAGES_MAX = 100_000
_DECAY = 0.75


class Pace:
    """A moving average of the messages that the handler finishes in one time slice."""

    def __init__(self) -> None:
        self._messages = self._slices = 0.0

    def record(self, messages: int, slices: float) -> None:
        """Records a batch. One that ran out of messages has used only a fraction of its time slice."""
        self._messages = self._messages * _DECAY + messages
        self._slices = self._slices * _DECAY + min(slices, 1)

    def limit(self, call_size: int) -> int:
        """Returns enough messages for two time slices, in whole calls."""
        if not self._slices:
            return MESSAGES_MAX
        calls = max(1, round(min(2 * self._messages / self._slices, MESSAGES_MAX) / call_size))
        return min(calls * call_size, MESSAGES_MAX)
