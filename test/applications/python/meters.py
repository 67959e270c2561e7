"""A utility with Flask. Meters append their readings, and a webhook adds them up.

Customers read their own meter with a token. A graph of LangGraph pays refunds, on whichever worker gets the approval.
"""

import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from flask import Flask, request
from langchain_core.messages import AIMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from scenario import check
from werkzeug.serving import make_server

from mainstem import MainstemError, create_token, parts, path
from mainstem.blocking import Chats, Mainstem
from mainstem.frameworks import langgraph

URLS = os.environ["DS_URL"].split(",")
mainstem = Mainstem(URLS, token=os.environ["DS_TOKEN"])
chats = Chats(mainstem, file_urls=[])
app = Flask(__name__)
billed: dict[tuple[str, int], int] = {}  # A wake can arrive twice.
bill_has_changed = threading.Condition()
quotes: list[int] = []


def record(user: str) -> None:
    for hour in range(24):
        mainstem.append(path("users/{}/meter", user), {"hour": hour, "kwh": 2}, create=True)


@app.post("/hook")
def bill() -> dict:
    wake = mainstem.verify_webhook(body=request.get_data(), signature=request.headers.get("Webhook-Signature"))
    with bill_has_changed:
        for stream in (one for one in wake.streams if one.has_pending):
            for reading in mainstem.messages(stream.path, offset=stream.acked_offset, live=False):
                billed[stream.path, reading["hour"]] = reading["kwh"]
        bill_has_changed.notify_all()
    return {"done": True}


class Refund(MessagesState):
    euros: int


def quote(_: Refund) -> dict:
    quotes.append(90 + len(quotes))  # The price changes, so a refund must pay the approved one.
    return {"euros": quotes[-1]}


def pay(state: Refund) -> dict:
    return {"messages": [AIMessage(f"Paid {state['euros'] if interrupt(state['euros']) else 0} euros.")]}


@app.post("/api/chat")
def ask() -> Any:
    # Each request has a new checkpointer, as if it had reached another worker.
    graph = StateGraph(Refund).add_sequence([quote, pay]).add_edge(START, "quote").compile(InMemorySaver())
    folder = path("users/{}/chats/", request.headers["User"])
    return chats.answer(folder, request, lambda run: langgraph.stream(graph, run), format="parts")


# The scenario

server = make_server("127.0.0.1", 0, app, threaded=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
options = ["--pattern", "users/*/meter", "--webhook", f"http://127.0.0.1:{server.port}/hook"]
subprocess.check_output(["mainstem", "subscription", "create", "billing", *options])

with ThreadPoolExecutor(8) as meters:
    list(meters.map(record, ["ada", *(f"flat {number}" for number in range(19))]))
with bill_has_changed:
    bill_has_changed.wait_for(lambda: len(billed) >= 20 * 24)
check("each reading is billed", sum(billed.values()), 20 * 24 * 2)

token = create_token(private_key=Path("private.pem").read_text(), streams=path("users/{}/**", "ada"), subject="ada")
customer = Mainstem(URLS, token=token)
check("a customer lists only the own meter", [stream.name for stream in customer.list("users/")], ["users/ada/meter"])
with mainstem.writer("users/ada/report", will="incomplete") as writer:
    writer.pipe(reading["hour"] for reading in customer.messages("users/ada/meter", live=False))
check("a report has the readings in order", list(customer.messages("users/ada/report")), list(range(24)))
try:
    result = customer.append("users/ada/meter", {"hour": 24, "kwh": -48})
except MainstemError as error:
    result = error.status
check("a customer cannot write", result, 403)


def send(message: Any) -> Any:
    body = {"id": "refund", "messages": [message]}
    app.test_client().post("/api/chat", json=body, headers={"User": "ada"}).get_data()
    return chats.history("users/ada/chats/refund").messages[-1]


answer = send({"id": "q", "role": "user", "parts": [{"type": "text", "text": "Refund me."}]})
call = answer["parts"][-1]
call.update(state="approval-responded", approval={**call["approval"], "approved": True})
check("another worker continues the graph", [parts.text_of(send(answer)), quotes], ["Paid 90 euros.", [90]])
