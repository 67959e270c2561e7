"""What a consumer stores about a failure, and how it decodes a deep message."""

import json

import pytest

from mainstem import RetryAfterError
from mainstem._consumer.failure import failure_of
from mainstem._consumer.response import decode_without_recursion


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


def test_both_decoders_agree() -> None:
    text = r"""[ {"a" : "],\\", "b\"{": [1, -2.5e+3, {}], "a":"\u00e9é"}, [], true, false,null, "" ]"""
    assert decode_without_recursion(text.encode()) == json.loads(text)
