"""An application with a chat, and the steps of sdk/chat-scenarios.json."""

import asyncio
import json
import re
import uuid
from collections.abc import AsyncIterator
from datetime import datetime, timezone
from typing import Any

from calls import Call
from followers import Followers, poll
from starlette.requests import Request
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun

import times
from cluster import ROOT

_ALL = json.loads((ROOT / "sdk" / "chat-scenarios.json").read_text())
SCENARIOS = {title: one for title, one in _ALL.items() if "read" not in one["steps"][0]}
TOKEN_SCENARIOS = {title: one for title, one in _ALL.items() if title not in SCENARIOS}
AI_SDK = {"x-vercel-ai-ui-message-stream": "v1"}


def message(short: Any) -> dict[str, Any]:
    if not isinstance(short, str):
        return short
    id, _, text = short.partition("=")
    return {"id": id, "role": "user" if id[0] == "q" else "assistant", "parts": [{"type": "text", "text": text or id}]}


def say(text: str) -> list[dict[str, Any]]:
    return [
        {"type": f"text-{step}", "id": "t", **more}
        for step, more in [("start", {}), ("delta", {"delta": text}), ("end", {})]
    ]


def summary(messages: list[dict[str, Any]]) -> list[str]:
    def text_of(part: dict[str, Any]) -> str | None:
        return f"({summary([part])[0]})" if part["type"] == "steering-message" else part.get("text", part.get("state"))

    return [" ".join(filter(None, map(text_of, one["parts"]))) for one in messages]


def is_recent(time: str | None) -> bool:
    age = time and datetime.now(timezone.utc) - datetime.fromisoformat(time.replace("Z", "+00:00"))
    return time is not None and abs(age.total_seconds()) < 600


def chunks_in(body: bytes) -> list[Any]:
    return [json.loads(line[6:]) for line in body.decode().split("\n") if line.startswith("data: {")]


class Worker:
    """A server with the routes of a chat at /chat."""

    def __init__(
        self, folder: str, model: Any, overlap: Any = "replace", format: Any = "ai-sdk", **options: Any
    ) -> None:
        self.chats = times.VerbatimChats(**options)
        self._folder, self._model, self._options = folder, model, {"overlap": overlap, "format": format}

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        id = scope["path"].removeprefix("/chat").removesuffix("/stream")[1:]
        request = Request({**scope, "path_params": {"id": id}}, receive)
        if id:
            response = await self.chats.serve(self._folder, request)
        elif request.method == "POST":
            response = await self.chats.answer(self._folder, request, self._model, **self._options)
        else:
            response = await self.chats.serve_list(self._folder, request)
        await response(scope, receive, send)


class Application:
    """Its model yields the next script. A script has events, gates, exceptions, and "steer" for new user messages."""

    def __init__(self, client: Mainstem, **options: Any) -> None:
        self.client, self.chats, self.owner = client, Chats(client), uuid.uuid4().hex
        self.folder = f"users/{self.owner}/chats/"
        self.name = f"{self.folder}c"
        self.scripts: list[list[Any]] = []
        self.answers: list[ModelRun] = []
        self.named: dict[str, Asked] = {}
        self.followers = Followers(summary)
        # The scenarios have the names of JavaScript.
        options = {re.sub("[A-Z]", r"_\g<0>", name).lower(): value for name, value in options.items()}
        self.options = {"lease_seconds": 3600, **options}

    def worker(self, **options: Any) -> "Worker":
        return Worker(self.folder, **{"mainstem": self.client, "model": self.model, **self.options, **options})

    async def model(self, run: ModelRun) -> AsyncIterator[Any]:
        self.answers.append(run)
        for step in self.scripts.pop(0):
            if isinstance(step, asyncio.Event):
                await step.wait()
            elif isinstance(step, Exception):
                raise step
            elif step == "steer":
                await eventually(run.steering)
            else:
                yield step

    def ask(self, messages: list[Any], script: Any = None, worker: Any = None, **fields: Any) -> Call:
        self.scripts += [] if script is None else [script]
        body = {"id": "c", **fields, "messages": [message(one) for one in messages]}
        return Call(worker or self.worker(), "POST /chat", body=body)

    async def texts(self, **options: Any) -> list[str]:
        return summary((await self.chats.history(self.name, **options)).messages)

    async def until_stored(self, text: str) -> None:
        async def is_stored() -> bool:
            id = (await self.chats.history(self.name)).answer_id
            return bool(id) and text in str((await self.client.page(f"{self.name}/answers/{id}")).messages)

        await eventually(is_stored)

    async def load(self, scenario: dict[str, Any]) -> None:
        if "log" in scenario:
            await self.client.append_all(f"{self.name}/log", scenario["log"], create=True)
        for run, records in scenario.get("runs", {}).items():
            headers = {"Stream-Closed": "true", **scenario.get("closes", {}).get(run, {})}
            await self.client.append_all(f"{self.name}/answers/{run}", records, create=True, headers=headers)

    async def run_step(self, step: dict[str, Any]) -> None:
        if "as" in step:
            self.named[step["as"]] = Asked(self, step)
            await eventually(self.named[step["as"]].has_paused)
        elif "request" in step:
            asked = await self.ask(script=events_of(step), worker=self.worker(**options_of(step)), **step["request"])
            refusal = "unpermitted" if b"page_tools" in asked.body else b"has changed" in asked.body
            assert refusal == step.get("refused", False)
            assert "model" not in step or summary(self.answers[-1].messages) == step["model"]
            for messages in [self.answers[-1].messages] if "calls" in step else ():
                calls = [[part["type"], part["input"]] for one in messages for part in one["parts"] if "input" in part]
                assert calls == step["calls"]
            self.scripts.clear()
        if "add" in step:
            await self.chats.add_messages(self.name, map(message, step["add"]))
        if "delete" in step:
            await self.chats.delete_messages(self.name, step["delete"])
        if "openBranch" in step:
            await self.chats.open_branch(self.name, (await self.chats.branches(self.name))[step["openBranch"]].id)
        if "rename" in step:
            await self.chats.rename(self.name, step["rename"])
        await self.followers.act(self.worker(), step)
        if "stop" in step:
            query = "" if step["stop"] is True else f"?answer={self.named[step['stop']].id}"
            assert (await Call(self.worker(), f"DELETE /chat/c/stream{query}")).status == 204
        if "continue" in step:
            self.named[step["continue"]].gate.set()

    async def check_step(self, step: dict[str, Any]) -> None:
        for name, text in step.get("ends", {}).items():
            assert "".join(chunk.get("delta", "") for chunk in chunks_in((await self.named[name].call).body)) == text
        assert {name: self.named[name].prompt for name in step.get("prompts", ())} == step.get("prompts", {})
        if "aborted" in step:
            assert [name for name, one in self.named.items() if one.is_aborted] == step["aborted"]
        if "listed" in step:
            (row,) = (await poll(self.worker(), path="/chat"))["chats"]
            assert row == {"id": "c", "time": row["time"], **step["listed"]}
        history = await self.chats.history(self.name)
        assert (summary(history.messages), history.outcomes) == (
            step["history"],
            step.get("outcomes", history.outcomes),
        )
        if "waiting" in step:
            assert summary(history.waiting) == step["waiting"]
        if "answering" in step:
            assert history.answer_id == self.named[step["answering"]].id
        for id, want in step.get("times", {}).items():
            assert ("now" if is_recent(history.times.get(id)) else history.times.get(id)) == want
        if "branches" in step:
            assert [await self.texts(branch=one.id) for one in await self.chats.branches(self.name)] == step["branches"]
        await self.followers.check(self.worker(), step)


class Asked:
    """A request of a scenario that outlasts its step, at a worker of its own, and its model."""

    def __init__(self, app: Application, step: dict[str, Any]) -> None:
        self.gate = asyncio.Event()
        self.prompt: list[str] | None = None
        self.is_aborted = False
        self._app, self._script, self._question = app, events_of(step), message(step["request"]["messages"][-1])
        self._paused_after: int | None = None
        self._worker = app.worker(model=self._model, **options_of(step))
        self.call = app.ask(worker=self._worker, **step["request"])
        self.id = ""

    async def has_paused(self) -> bool:
        # A tab gets the ID of a waiting user message only with its response.
        self.id = next(iter(times.runs_of(self._worker.chats)), self.id)
        waiting = (await self._app.chats.history(self._app.name)).waiting
        info = await self._app.client.info(f"{self._app.name}/answers/{self.id}") if self.id else None
        return (
            self.call.task.done()
            or self._question in waiting
            or bool(info and self._paused_after is not None and info.next_index >= self._paused_after)
        )

    async def _model(self, answer: ModelRun) -> AsyncIterator[Any]:
        self.prompt, self.is_aborted = summary(answer.messages), True
        for i, step in enumerate(self._script):
            if isinstance(step, str):
                events = [one["type"] for one in self._script[:i] if isinstance(one, dict)]
                self._paused_after = i + (bool(events) and "start" not in events)
                await eventually(
                    answer.steering if step == "steer" else lambda: self.gate.is_set() or answer.is_stopped
                )
                # A stop does not cancel a model whose tool is running.
                if answer.is_stopped:
                    return
            else:
                yield step
        self.is_aborted = False


def options_of(step: dict[str, Any]) -> dict[str, Any]:
    return {"overlap": step["overlap"]} if "overlap" in step else {}


def events_of(step: dict[str, Any]) -> list[Any]:
    answer = step["answer"]
    return [{"type": "start", "messageId": answer}, *say(answer)] if isinstance(answer, str) else answer
