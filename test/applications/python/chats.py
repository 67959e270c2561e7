"""An assistant with LangGraph that pays after an approval.

The server passes the key of its bank in the state of the graph. Users read their own folders with their login tokens.
"""

import asyncio
import os
import subprocess
from typing import Any

import httpx
from fastapi import FastAPI, Header, Request
from langchain_core.messages import AIMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from scenario import check

from mainstem import Chats, Mainstem, ModelRun, parts, path
from mainstem.frameworks import langgraph

mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"])
chats = Chats(mainstem, file_urls=[])
app = FastAPI()
BANK_KEY = "key-of-the-bank"
payments: list[str] = []


class State(MessagesState):
    bank_key: str


def pay(state: State) -> dict:
    if not interrupt("May I pay?"):
        return {"messages": [AIMessage("Not paid.")]}
    payments.append(state["bank_key"])
    return {"messages": [AIMessage("Paid.")]}


graph = StateGraph(State).add_node(pay).add_edge(START, "pay").compile(InMemorySaver())


def model(run: ModelRun) -> Any:
    return langgraph.stream(graph, run, state={"bank_key": BANK_KEY})


@app.post("/api/chat")
async def ask(request: Request, user: str = Header()) -> Any:
    return await chats.answer(path("users/{}/chats/", user), request, model, format="parts")


# The scenario

browser = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost", headers={"User": "eve"})
EVE, BOB = (
    subprocess.check_output(["mainstem", "auth", "token", "--key", "private.pem", "--sub", user], text=True).strip()
    for user in ("eve", "bob")
)


async def send(id: str, message: Any) -> Any:
    """Posts a message, and returns the last one of the chat."""
    (await browser.post("/api/chat", json={"id": id, "messages": [message]})).raise_for_status()
    return (await chats.history(f"users/eve/chats/{id}")).messages[-1]


async def decide(id: str, answer: Any, is_approved: bool) -> str:
    call = answer["parts"][-1]
    call.update(state="approval-responded", approval={**call["approval"], "approved": is_approved})
    return parts.text_of(await send(id, answer))


async def can_read(token: str, text: str) -> bool:
    """Searches all streams that the backend can list, with the rights of a token."""
    headers = {"Authorization": f"Bearer {token}"}
    async with httpx.AsyncClient(headers=headers, timeout=None, trust_env=False) as node:
        responses = [await node.get(mainstem.url(stream.name)) async for stream in mainstem.list("")]
    return any(text.encode() in response.content for response in responses)


async def scenario() -> None:
    question = {"id": "q", "role": "user", "parts": [{"type": "text", "text": "Pay my bill."}]}
    rent, boat, _ = [await send(id, question) for id in ("rent", "boat", "undecided")]
    check("a payment waits for its approval", [rent["parts"][-1]["state"], payments], ["approval-requested", []])
    check("only the owner reads a chat", [await can_read(token, "Pay my bill.") for token in (EVE, BOB)], [True, False])
    check("a user cannot read the state of the graph", not await can_read(EVE, BANK_KEY), True)

    check("an approval pays", await decide("rent", rent, True), "Paid.")
    check("a denial does not", await decide("boat", boat, False), "Not paid.")
    repeated = await browser.post("/api/chat", json={"id": "rent", "messages": [rent]})
    check("the bank gets its key once", [repeated.status_code, payments], [409, [BANK_KEY]])

    await mainstem.delete_prefix("users/eve/", erase=True, block_seconds=3600)
    check("an erase leaves no state", await can_read(os.environ["DS_TOKEN"], BANK_KEY), False)
    await mainstem.aclose()


asyncio.run(scenario())
