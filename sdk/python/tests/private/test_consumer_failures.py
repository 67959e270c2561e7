"""What a consumer stores about a failure, and how it decodes a deep message."""

import json
import time
from datetime import datetime, timedelta, timezone

import pytest

from mainstem import InvalidRequestError, RetryAfterError
from mainstem._consumer.failure import failure_of
from mainstem._consumer.handler import Consumer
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


@pytest.mark.parametrize(
    ("date", "delay"),
    [
        ("Mon, 04 Jan 2027 08:00:30 GMT", 30),
        ("Monday, 04-Jan-27 08:00:30 GMT", 30),
        ("Mon Jan  4 08:00:30 2027", 30),
        ("Mon, 04 Jan 2027 07:00:00 GMT", 0),
        ("Mon, 04 Jan 99999999999999999999 08:00:30 GMT", 0),
    ],
)
def test_a_retry_delay_can_be_an_http_date(monkeypatch: pytest.MonkeyPatch, date: str, delay: float) -> None:
    monkeypatch.setattr(time, "time", lambda: 1_799_049_600.5)  # 08:00 on that day
    assert RetryAfterError(date).seconds == delay


def test_a_retry_delay_can_be_a_datetime_or_a_timedelta(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: 1_799_049_600.5)
    due = datetime(2027, 1, 4, 9, 0, 30, tzinfo=timezone(timedelta(hours=1)))
    assert RetryAfterError(due).seconds == 29.5
    assert RetryAfterError(due - timedelta(minutes=1)).seconds == 0.001
    assert RetryAfterError(timedelta(days=2)).seconds == 172_800
    with pytest.raises(InvalidRequestError, match="no time zone"):
        RetryAfterError(due.replace(tzinfo=None))


def test_the_default_log_omits_a_delay_and_has_one_line_for_a_retry(caplog: pytest.LogCaptureFixture) -> None:
    consumer, error = Consumer("c", print, 1, None, None), RetryAfterError(None)
    consumer.report(RetryAfterError(2))
    error.__cause__ = ValueError("too\nfast")
    consumer.report(error)
    consumer.report(ValueError("bad"))
    assert caplog.messages[0].endswith("The handler asked for a retry: ValueError: too fast")
    assert [bool(record.exc_info) for record in caplog.records] == [False, True]


def test_both_decoders_agree() -> None:
    text = r"""[ {"a" : "],\\", "b\"{": [1, -2.5e+3, {}], "a":"\u00e9é"}, [], true, false,null, "" ]"""
    assert decode_without_recursion(text.encode()) == json.loads(text)
