"""Runs the five lines of Python in the README of the project."""

import re
from collections.abc import AsyncIterator, Callable
from typing import Any

from fastapi import FastAPI
from fastapi.responses import StreamingResponse
from workers import Model, User, eventually

from cluster import ROOT, Cluster


async def test_the_route_of_the_readme_resumes_and_stops(
    start: Callable[..., str], cluster: Cluster, model: Model, user: User
) -> None:
    def events() -> AsyncIterator[str]:
        return (f"data: {token}\n\n" async for token in model.tokens())

    (lines,) = re.findall(r"^```python\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)
    # A long lease survives a stall of the machine.
    client = f'{cluster.urls}, token="{cluster.api_key}", retry_seconds=90), lease_seconds=3600'
    lines = lines.replace('"http://127.0.0.1:4437")', client)
    apps: list[Any] = [FastAPI(), FastAPI()]
    for app in apps:
        exec(lines, {"app": app, "model": events, "StreamingResponse": StreamingResponse})
    # The fixture closes the client that the lines have created.
    first, second = (start(app, is_wrapped=False, mainstem=app.user_middleware[0].kwargs["mainstem"]) for app in apps)

    model.allowed = 2
    asked = await (await user.ask(first)).until(1)
    asked.leave()
    model.allowed = 4
    resumed = await (await user.follow(second, asked.answer)).until(3)
    assert await user.stop(second, asked.answer) == 204
    assert (await resumed.to_end()).tokens == [0, 1, 2, 3]
    await eventually(lambda: model.runs == ["interrupted"])
