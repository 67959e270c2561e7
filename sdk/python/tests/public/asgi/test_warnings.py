"""The package says once when an approval or a loop is unsafe."""

import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

import pytest
from chats import message
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, Runs, parts

import times

pytestmark = pytest.mark.usefixtures("errors")


async def ask(chats: Chats, name: str, model: Any, *messages: Any, format: Any) -> None:
    await chats.answer(name, json.dumps({"id": "c", "messages": messages}).encode(), model, format=format)
    await eventually(lambda: not times.has_runs())


@pytest.mark.parametrize(("is_stored", "warnings"), [(True, 0), (False, 1)])
async def test_approval_of_the_browser(
    client: Mainstem, caplog: pytest.LogCaptureFixture, is_stored: bool, warnings: int
) -> None:
    chats, paid = Chats(client, context="page", lease_seconds=50), []

    async def model(run: ModelRun) -> AsyncIterator[Any]:
        if run.messages[-1]["role"] == "user":
            yield parts.ToolCall("c1", "pay", {})
            yield parts.ApprovalRequest("c1")
        else:
            paid.append(1)
            yield parts.ToolResult("c1", "paid")

    first, *others = (f"chats/{uuid.uuid4().hex}" for _ in range(3))
    await ask(chats, first, model, message("q"), format="parts")
    question, answer = (await chats.history(first)).messages
    call: Any = answer["parts"][-1]
    call |= {"state": "approval-responded", "approval": {**call["approval"], "approved": True}}
    names = [first] if is_stored else others
    for name in names:
        await ask(chats, name, model, question, answer, format="parts")
    assert (len(paid), caplog.text.count("approval that only the browser has")) == (len(names), warnings)


@pytest.mark.parametrize(("is_protected", "warnings"), [(True, 0), (False, 1)])
async def test_loop_of_pydantic_ai(
    client: Mainstem, caplog: pytest.LogCaptureFixture, is_protected: bool, warnings: int
) -> None:
    from pydantic_ai import Agent
    from pydantic_ai.models.test import TestModel
    from pydantic_ai.ui.vercel_ai import VercelAIAdapter

    from mainstem.frameworks import pydantic_ai

    calls = []

    async def look() -> str:
        calls.append(1)
        return "ok"

    agent = Agent(TestModel(), tools=[look])

    def model(run: ModelRun) -> Any:
        if is_protected:
            return pydantic_ai.stream(agent, run)
        body = json.dumps({"id": "c", "trigger": "submit-message", "messages": [message("q")]}).encode()
        return VercelAIAdapter(agent, VercelAIAdapter.build_run_input(body)).run_stream()

    chats = Chats(client, lease_seconds=500)
    async with Runs(chats, model, folder=f"runs/{uuid.uuid4().hex}/") as runs:
        for _ in range(2):
            await ask(chats, f"chats/{uuid.uuid4().hex}", runs, message("q"), format="ai-sdk")
            await runs.idle()
    assert (len(calls), caplog.text.count("does not wait for the store")) == (2, warnings)
