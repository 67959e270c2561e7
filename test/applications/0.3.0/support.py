"""A support desk with FastAPI, written for 0.3.0. The members of a team share its chats, and keep many of them open.

The documents are in the application's own storage, so a file part has only a key.
"""

import asyncio
import os
import uuid
from collections.abc import AsyncIterator
from typing import Any

import httpx
from fastapi import FastAPI, Header, Request
from scenario import check, node_comes_to_rest, until

from mainstem import Chats, Mainstem, ModelRun, parts, path

# By default, a question gets status 503 after five seconds. A busy machine needs longer for 48 questions at once.
mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"], retry_seconds=300)
chats = Chats(mainstem)
app = FastAPI()
TEAMS = {"ada": "red", "bob": "blue"}
SOURCES = {
    "red": {"uploads/ada/plan.pdf": "the plan", "9f1c2e70": "the invoice", "/terms.pdf": "the terms", 42: "the ticket"},
    "blue": {},
}


async def model(run: ModelRun) -> AsyncIterator[str]:
    """Stands in for an LLM. The application loads each source itself, and only those of the user's team."""
    own = SOURCES[run.data["team"]]
    keys = [part.get("url", part.get("id")) for message in run.messages for part in message["parts"]]
    yield f"I have read {', '.join(own[key] for key in keys if key in own) or 'nothing'}."


@app.post("/api/chat")
async def ask(body: dict, user: str = Header()) -> Any:
    team = TEAMS[user]
    return await chats.answer(path("teams/{}/chats/{}", team, body["id"]), body, model, data={"team": team})


@app.api_route("/api/chat/{id}/stream", methods=["GET", "POST", "PUT", "PATCH", "DELETE"])
async def serve(id: str, request: Request, user: str = Header()) -> Any:
    return await chats.serve(path("teams/{}/chats/{}", TEAMS[user], id), request)


# The scenario

browser = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
shown: dict[tuple[str, str], list[str]] = {}


async def send(user: str, *more: dict, id: str = "") -> str | int:
    """Returns the text of the answer, or the status of a refusal."""
    id = id or uuid.uuid4().hex
    message = {"id": uuid.uuid4().hex, "role": "user", "parts": [{"type": "text", "text": "Sum this up."}, *more]}
    response = await browser.post("/api/chat", json={"id": id, "messages": [message]}, headers={"User": user})
    if response.is_error:
        return response.status_code
    return parts.text_of((await chats.history(path("teams/{}/chats/{}", TEAMS[user], id))).messages[-1])


async def tab(user: str, id: str) -> None:
    position = ""
    while True:
        response = await browser.get(f"/api/chat/{id}/stream", params={"after": position}, headers={"User": user})
        if response.raise_for_status().status_code == 200:
            position = response.json()["position"]
            shown[user, id] = [parts.text_of(message) for message in response.json()["messages"]]


def file(url: str) -> dict:
    return {"type": "file", "mediaType": "application/pdf", "url": url}


async def scenario() -> None:
    check("the model gets a key", await send("ada", file("uploads/ada/plan.pdf")), "I have read the plan.")
    check("the model gets a bare ID", await send("ada", file("9f1c2e70")), "I have read the invoice.")
    check("the model gets a path", await send("ada", file("/terms.pdf")), "I have read the terms.")
    ticket = {"type": "data-ticket", "id": 42, "data": {}}
    check("the model gets a numeric ID", await send("ada", ticket), "I have read the ticket.")
    check("another team cannot use a document", await send("bob", file("/terms.pdf")), "I have read nothing.")

    ids = [f"case-{number}" for number in range(48)]
    # The server already follows a chat of one team when the other team begins its day.
    tabs = [asyncio.create_task(tab("bob", ids[0]))]
    await until(lambda: shown)
    await chats.add_messages(f"teams/blue/chats/{ids[0]}", ["Hello"])
    await until(lambda: shown["bob", ids[0]])
    for id in ids:
        await chats.add_messages(f"teams/red/chats/{id}", [id])
    tabs += [asyncio.create_task(tab("ada", id)) for id in ids]
    await until(lambda: len(shown) == len(tabs))
    check("48 idle tabs of a team do not poll", await node_comes_to_rest(), True)

    answers = await asyncio.gather(*(send("ada", id=id) for id in ids))
    check("each question gets an answer", answers, ["I have read nothing."] * len(ids))
    await until(lambda: all(len(shown["ada", id]) > 2 for id in ids))
    want = [[id, "Sum this up.", "I have read nothing."] for id in ids]
    check("each tab gets the answer in its chat", [shown["ada", id] for id in ids], want)
    check("another team sees only its own message", shown["bob", ids[0]], ["Hello"])
    for task in tabs:
        task.cancel()
    await mainstem.aclose()


asyncio.run(scenario())
