"""The warning about a framework that is newer than its tests."""

from importlib import metadata

import pytest

from mainstem.frameworks import _versions


@pytest.mark.parametrize(
    ("name", "version", "warnings"),
    [
        ("openai-agents", "0.9.0", 0),
        ("openai-agents", "0.30.7", 0),
        ("openai-agents", "0.31.0rc1", 1),
        ("openai-agents", "1.0.0", 1),
        ("langgraph", "1.99.0", 0),
        ("langgraph", "2.0.0", 1),
        ("langgraph", None, 0),
        ("other", "9.0", 0),
    ],
)
def test_warns_once_above_the_tested_version(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, name: str, version: str | None, warnings: int
) -> None:
    monkeypatch.setattr(metadata, "version", lambda _: version)
    _versions.warn_if_untested.cache_clear()
    for _ in range(2):
        _versions.warn_if_untested(name)
    assert [f"{name} {version} is newer" in text for text in caplog.messages] == [True] * warnings
