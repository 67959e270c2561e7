"""A stored thread can lack the notes on the finished calls of an interrupted task."""

from typing import Any

import pytest
from test_graph_tools import Shop

from mainstem import Mainstem


async def test_task_without_notes_repeats_no_payment(client: Mainstem, monkeypatch: pytest.MonkeyPatch) -> None:
    from mainstem.frameworks._langgraph_tools import Tools

    async def no_outputs(*_: Any) -> list[Any]:
        return []

    monkeypatch.setattr(Tools, "at_interrupt", no_outputs)
    shop = Shop(client, [("inner", 90), ("inner", 40)])
    await shop.play(denied=(40,))
    assert (shop.asked, shop.ledger, shop.results[1]) == ([90, 40], [90], "denied 40")
    assert shop.results[0] == "paid 90"
