"""The answers that releases have stored can be resumed. RECORD=COMMIT writes the sample of this version."""

import json
import os
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from workers import User, eventually

from mainstem import Mainstem

SAMPLES = Path(__file__).with_name("released")
EVENTS = [b"data: <0>\n\n", "event: note\ndata: <1> ä\n\n".encode(), b"data: <2>\n\n"]
# The content type, the parts of the body, and how the route ends.
ANSWERS = {
    "complete": ("text/event-stream", EVENTS, "return"),
    "stopped": ("text/event-stream", EVENTS[:2], "wait"),
    "failed": ("text/event-stream", EVENTS[:2], "raise"),
    "long": ("text/event-stream", [b"data: " + b"x" * 33_000 + b"\n\n"], "return"),
    "ai-sdk": ("text/event-stream", [b'data: {"type":"start"}\n\n', b'data: {"type":"start-step"}\n\n'], "wait"),
    "lines": ("application/x-ndjson", [b'{"a":1}\n', b'{"b":2}\n'], "return"),
    "binary": ("application/octet-stream", [b"\xff\x00", b"\xc3"], "return"),
}


async def app(scope: Any, receive: Any, send: Any) -> None:
    content_type, parts, end = ANSWERS[dict(scope["headers"])[b"answer-id"].decode()]
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-type", content_type.encode())]})
    for part in parts:
        await send({"type": "http.response.body", "body": part, "more_body": True})
    if end == "raise":
        raise ValueError("the model has failed")
    while end == "wait" and (await receive())["type"] != "http.disconnect":
        pass
    await send({"type": "http.response.body"})


async def resumed(user: User, url: str, answer: str, last: str = "") -> dict[str, object]:
    response = (await user.resume(url, answer, last)).response
    body = (await response.read()).decode("latin-1")
    return {"status": response.status, "type": response.headers.get("Content-Type"), "body": body}


if os.environ.get("RECORD"):

    async def test_record(start: Callable[..., str], user: User, client: Mainstem, errors: list[object]) -> None:
        url, streams, requests = start(app, prefix="sample/"), {}, []
        user.headers = {"Authorization": "Bearer sample"}

        async def read_streams() -> dict[str, Any]:
            async for entry in client.list("sample/"):
                messages = [message async for message in client.messages(entry.name, live=False)]
                streams[entry.name.removeprefix("sample/")] = {
                    "closed": entry.closed,
                    "close_reason": entry.close_reason,
                    "labels": entry.labels,
                    "messages": messages,
                }
            return {name.split("/")[2]: stream for name, stream in streams.items() if "/answers/" in name}

        for answer, (_, parts, end) in ANSWERS.items():
            await user.ask(url, answer)

            async def has(closed: bool, answer: str = answer, count: int = len(parts)) -> bool:
                stream = (await read_streams()).get(answer)
                return bool(stream and len(stream["messages"]) > count and stream["closed"] == closed)

            if end == "wait":
                await eventually(lambda: has(False))
                await user.stop(url, answer)
            await eventually(lambda: has(True))
            whole = await resumed(user, url, answer)
            requests.append({"answer": answer, "last": "", "response": whole})
            for last in [line[4:] for line in str(whole["body"]).splitlines() if line.startswith("id: ")][:1]:
                requests.append({"answer": answer, "last": last, "response": await resumed(user, url, answer, last)})
        errors.clear()
        sample = {"headers": user.headers, "streams": streams, "requests": requests}
        (SAMPLES / f"{os.environ['RECORD']}.json").write_text(json.dumps(sample, indent=1) + "\n")


async def test_stops_and_replaces_the_answer_of_a_released_worker(
    start: Callable[..., str], user: User, client: Mainstem
) -> None:
    owner = uuid.uuid4().hex
    url, name = start(app, owner=lambda _: owner), f"answers/{owner}/%2Fchat/complete"
    head = {"run": "0123abcd", "at": 1.5, "headers": {"content-type": "text/event-stream"}, "format": "sse"}

    async def has_new_answer() -> bool:
        return "<2>" in str((await resumed(user, url, "complete"))["body"])

    for _ in "without", "after an answer of this version":
        await client.append_all(name, [head, "data: <7>\nid: complete.0123abcd.1\n\n"], create=True)
        tab = await (await user.resume(url, "complete")).until(7)
        assert await user.stop(url, "complete") == 204
        assert (await tab.to_end()).events[-1].text == "event: stopped\ndata: {}"
        assert (await client.page(name)).messages[-1]["end"] == "stopped"
        await (await user.ask(url, "complete")).to_end()
        await eventually(has_new_answer)


@pytest.mark.parametrize("release", sorted(path.stem for path in SAMPLES.glob("*.json")))
async def test_resumes_the_answers_of(release: str, start: Callable[..., str], user: User, client: Mainstem) -> None:
    sample, prefix = json.loads((SAMPLES / f"{release}.json").read_text()), f"released/{uuid.uuid4().hex}/"
    for name, stream in sample["streams"].items():
        await client.create(prefix + name, labels=stream.get("labels"))
        closes = {"Stream-Closed": "true", "Stream-Close-Reason": stream.get("close_reason") or "request"}
        await client.append_all(prefix + name, stream["messages"], headers=closes if stream["closed"] else None)
    url, user.headers = start(app, prefix=prefix), sample["headers"]
    for request in sample["requests"]:
        assert await resumed(user, url, request["answer"], request["last"]) == request["response"]
