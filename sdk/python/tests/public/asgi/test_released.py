"""The answers that the middleware of earlier releases has stored open whole."""

import json
import re
import uuid
from pathlib import Path
from typing import Any

import pytest
from calls import Call
from starlette.requests import Request

from mainstem import Chats, Mainstem

from support import broken_response

SAMPLES = Path(__file__).with_name("released")


@pytest.mark.parametrize("release", sorted(path.stem for path in SAMPLES.glob("*.json")))
async def test_opens_the_answers_of(release: str, client: Mainstem) -> None:
    sample, prefix = json.loads((SAMPLES / f"{release}.json").read_text()), f"released/{uuid.uuid4().hex}/"
    for name, stream in sample["streams"].items():
        await client.create(prefix + name, labels=stream.get("labels"))
        closes = {"Stream-Closed": "true", "Stream-Close-Reason": stream.get("close_reason") or "request"}
        await client.append_all(prefix + name, stream["messages"], headers=closes if stream["closed"] else None)
        batches = [batch async for batch in client.read(prefix + name, live=False)]
        assert [message for batch in batches for message in batch.messages] == stream["messages"]
    folder = prefix + "/".join(name.split("/")[:2])

    async def serve(scope: Any, receive: Any, send: Any) -> None:
        response = await Chats(client).serve(folder + scope["path"], Request(scope, receive))
        await response(scope, receive, send)

    # The first release has stored an answer as one plain stream, without a chat.
    for request in sample["requests"] if release != "0ad1fcd" else ():
        call = Call(serve, f"GET /{request['answer']}", {"last-event-id": request["last"]} if request["last"] else {})
        with broken_response():
            await call
        body = re.sub("id: .*\n: keep-alive\n", "", call.body.decode("latin-1"))
        got = {"status": call.status, "type": call.headers.get("content-type"), "body": body}
        assert got == request["response"]
