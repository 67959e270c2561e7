"""What a consumer stores about a failure, and which message it blames."""

import pytest

from mainstem import InvalidRequestError, RetryAfterError
from mainstem._consumer.failure import failure_of
from mainstem._consumer.response import decode_messages


def test_a_stored_error_keeps_its_type_and_root_cause() -> None:
    error = RuntimeError("é" * 999)
    error.__cause__ = KeyError("to")
    text = failure_of(error).text
    assert text.startswith("RuntimeError: é")
    assert text.endswith("é: KeyError: 'to'")
    assert len(text.encode()) <= 256


@pytest.mark.parametrize(("given", "delay"), [(1.5, 1.5), ("30", 30), (None, 0), ("soon", 0), ("nan", 0), (-1, 0)])
def test_an_unusable_retry_delay_selects_the_normal_backoff(given: float | str | None, delay: float) -> None:
    assert failure_of(RetryAfterError(given)).delay_seconds == delay


def test_an_undecodable_message_fails_alone() -> None:
    array = b'[{"a":"],","b":[1,2]},2,%b%b,4]' % (b"[" * 200_000, b"]" * 200_000)
    assert decode_messages(array) == [{"a": "],", "b": [1, 2]}, 2]
    with pytest.raises(InvalidRequestError, match="nested too deeply"):
        decode_messages(array, 2)
    assert decode_messages(array, 3) == [4]
