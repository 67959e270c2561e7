"""Runs consumers of the Python package for consumers_driver_test.go, which describes the commands and events.

Usage: python consumers.py async|blocking
"""

import asyncio
import itertools
import json
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import Any

import mainstem as package  # Earlier releases lack some of its names and options.
from mainstem import Mainstem, MessageInfo, blocking

is_async = sys.argv[1] == "async"
loop, lock, calls = asyncio.new_event_loop(), threading.Lock(), itertools.count(1)
replies: dict[int, Future[bool]] = {}
stops: dict[str, Callable[[], object]] = {}
clients: list[object] = []  # The garbage collector would warn of their open connections.
routes: dict[str, Callable[..., Any]] = {}


def emit(kind: str, name: str, info: MessageInfo | None = None, **event: object) -> None:
    if info:
        event |= {"stream": info.stream, "index": info.index, "key": info.key, "upToDate": info.up_to_date}
        if appended_at := getattr(info, "appended_at", None):
            event["appendedAt"] = appended_at.isoformat()
    with lock:
        print(json.dumps({"kind": kind, "name": name, **event}), flush=True)


def in_background(work: Callable[[], Any], kind: str, name: str, id: int = 0) -> None:
    def run() -> None:
        try:
            result = asyncio.run_coroutine_threadsafe(work(), loop).result() if is_async else work()
            emit(kind, name, id=id, status=result)
        except Exception as error:
            emit(kind, name, id=id, text=str(error))

    threading.Thread(target=run, daemon=True).start()


def start(name: str, command: dict[str, Any]) -> None:
    def begin(message: Any, info: Any) -> tuple[int, Future[bool]]:
        id, reply = next(calls), Future[bool]()
        replies[id] = reply
        batch = {}
        if command["batchSize"]:
            batch = {
                "messages": message,
                "indexes": [one.index for one in info],
                "streams": [one.stream for one in info],
            }
            message, info = message[0], info[0]
        counts = {count: getattr(info, count, 0) for count in ("attempt", "crashes")}
        emit("call", name, info, id=id, message=message, **counts, **batch)
        return id, reply

    def end(fails: bool) -> None:
        time.sleep(command["blockSeconds"])
        if fails and command["retrySeconds"]:
            raise package.RetryAfterError(command["retrySeconds"]) from ValueError("bad message")
        if fails:
            raise ValueError("bad message")

    def blocking_handler(message: Any, info: Any) -> None:
        end(begin(message, info)[1].result())

    async def async_handler(message: Any, info: Any) -> None:
        id, reply = begin(message, info)
        while not reply.done():
            try:
                await asyncio.shield(asyncio.wrap_future(reply))
            except asyncio.CancelledError:
                emit("cancel", name, info[0] if command["batchSize"] else info, id=id)
                if command["onCancel"] != "ignore":
                    raise
        end(reply.result())

    handler, subscription = async_handler if is_async else blocking_handler, command["subscription"]
    token = (lambda: command["token"]) if command["token"] else None
    mainstem: Any = (Mainstem if is_async else blocking.Mainstem)(command["urls"], token=token, retry_seconds=60)
    clients.append(mainstem)
    options = {
        "concurrency": command["concurrency"],
        "on_error": lambda error, info: emit("error", name, info, text=str(error)),
    }
    options |= {"timeout_seconds": command["timeoutSeconds"]} if "timeoutSeconds" in command else {}
    if command["seconds"]:
        routes[name] = mainstem.webhook(subscription, handler, seconds=command["seconds"], **options)
        return
    stop = asyncio.Event() if is_async else threading.Event()
    stops[name] = partial(loop.call_soon_threadsafe, stop.set)
    options |= {"start": "now"} if command["fromNow"] else {}
    options |= {"wake_on": "close"} if command["onClose"] else {}
    options |= {"shared": True} if command["shared"] else {}
    options |= {"exclude": command["exclude"]} if "exclude" in command else {}
    options |= {"streams_per_call": command["streamsPerCall"]} if "streamsPerCall" in command else {}
    options |= {"lease_seconds": command["leaseSeconds"], "stop": stop}
    pattern = [command["pattern"], *command["include"]] if "include" in command else command["pattern"]
    consume = partial(mainstem.consume_batches, batch_size=size) if (size := command["batchSize"]) else mainstem.consume
    in_background(partial(consume, subscription, pattern, handler, **options), "end", name)


threading.Thread(target=loop.run_forever, daemon=True).start()
for command in map(json.loads, sys.stdin):
    match command:
        case {"kind": "start", "name": name}:
            start(name, command)
        case {"kind": "stop", "name": name}:
            stops[name]()
        case {"kind": "reply", "id": id, "fails": fails}:
            replies.pop(id).set_result(fails)
        case {"kind": "request", "name": name, "id": id}:
            in_background(partial(routes[name], command["body"], command["signature"]), "response", name, id)
