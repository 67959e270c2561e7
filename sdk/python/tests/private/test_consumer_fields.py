"""The patterns that a consumer sends, and the append times that it receives."""

import dataclasses
from datetime import datetime, timezone
from typing import Any
from unittest.mock import Mock

import pytest

from mainstem import InvalidRequestError, MessageInfo
from mainstem._consumer.batch import LeasedBatch
from mainstem._consumer.subscription import selection_of


@pytest.mark.parametrize(
    ("pattern", "exclude", "sent"),
    [
        (["a b/*", "a b/*"], (), {"pattern": "a%20b/*"}),
        (("b/*", "a/*"), [], {"patterns": ["a/*", "b/*"]}),
        ("a/*", "a/é", {"patterns": ["a/*"], "exclude": ["a/%C3%A9"]}),
    ],
)
def test_only_a_single_pattern_uses_the_old_field(pattern: Any, exclude: Any, sent: dict[str, Any]) -> None:
    assert selection_of(pattern, exclude) == sent


@pytest.mark.parametrize("pattern", [[], None, b"a/*", [1]])
def test_refuses_what_is_no_pattern(pattern: Any) -> None:
    with pytest.raises(InvalidRequestError):
        selection_of(pattern, ())


def test_each_message_gets_its_append_time() -> None:
    grant = {"stream": "a", "index": 3, "next_index": 8, "attempt": 1, "key_prefix": ""}
    batch = LeasedBatch(Mock(), {**grant, "times": [[3, 10_000], [5, 20_001], [6, 30_000]]})
    assert [batch._info_at(index).appended_at.timestamp() for index in range(3, 8)] == [10, 10, 20.001, 30, 30]
    assert batch._info_at(3).appended_at.tzinfo == timezone.utc
    assert LeasedBatch(Mock(), grant)._info_at(3).appended_at is None


def test_a_unit_test_can_assign_the_append_time() -> None:
    info, now = MessageInfo("a", 1, "key", True), datetime.now(timezone.utc)
    info.appended_at = now
    assert (info.appended_at, dataclasses.astuple(info)) == (now, ("a", 1, "key", True))
