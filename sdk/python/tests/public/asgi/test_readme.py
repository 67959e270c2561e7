"""Runs the lines of Python in the README of the project."""

import uuid
from typing import Any

from calls import Call
from chats import summary
from fastapi import Depends, FastAPI
from workers import eventually

from mainstem import Chats, Mainstem, path

from manual import blocks_of


async def test_the_route_of_the_readme_answers_and_stores_the_chat(client: Mainstem) -> None:
    (lines,) = blocks_of("README.md")
    app, user = FastAPI(), uuid.uuid4().hex
    names: dict[str, Any] = {"app": app, "client": client, "Depends": Depends, "current_user": lambda: user}
    # A long lease survives a stall of the machine.
    exec(lines.replace('Mainstem("http://127.0.0.1:4437")', "client, lease_seconds=3600"), names)

    asked = await Call(app, "POST /api/chat", body={"id": "c", "messages": [{"role": "user", "content": "Hi"}]})
    assert b'"a token"' in asked.body

    async def is_stored() -> bool:
        return summary((await Chats(client).history(path("users/{}/chats/c", user))).messages) == ["Hi", "a token"]

    await eventually(is_stored)
