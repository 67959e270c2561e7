"""Selects tests by the variable TIER, or all up to the release tier without it. Each tier includes those below it.

A test is in the tier ci unless it has a mark such as `pytest.mark.tier("release")`. The mark of a parameter or
a function overrides that of its module.
"""

import os

import pytest

TIERS = ["quick", "ci", "release", "soak"]


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "tier(name): the lowest tier that runs this test")


def rank(tier: str) -> int:
    if tier not in TIERS:
        raise pytest.UsageError(f"There is no tier {tier}. Use quick, ci, release or soak.")
    return TIERS.index(tier)


def tier_of(item: pytest.Item) -> str:
    mark = item.get_closest_marker("tier")
    return mark.args[0] if mark else "ci"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    tier = os.environ.get("TIER") or "release"
    config.hook.pytest_deselected(items=[item for item in items if rank(tier_of(item)) > rank(tier)])
    items[:] = [item for item in items if rank(tier_of(item)) <= rank(tier)]
    if tier == "soak":
        for item in items:
            item.add_marker(pytest.mark.timeout(0))
