"""Sizes the batches of a fetch, because the messages that a turn does not reach are downloaded again."""

# The most messages in a batch. A worker that has queued as many stops prefetching.
MESSAGES_MAX = 100_000
_DECAY = 0.75


class Pace:
    """A moving average of the messages that the handler finishes in one turn."""

    def __init__(self) -> None:
        self._messages = self._turns = 0.0

    def record(self, messages: int, turns: float) -> None:
        """Records a batch. One that ran out of messages has used only a fraction of its turn."""
        self._messages = self._messages * _DECAY + messages
        self._turns = self._turns * _DECAY + min(turns, 1)

    def limit(self, call_size: int) -> int:
        """Returns enough messages for two turns, in whole calls."""
        if not self._turns:
            return MESSAGES_MAX
        calls = max(1, round(min(2 * self._messages / self._turns, MESSAGES_MAX) / call_size))
        return min(calls * call_size, MESSAGES_MAX)
