"""Runs sdk/client-scenarios.json, which JavaScript and Go run too. sdk/client-scenarios.md describes its fields."""

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from mainstem import Mainstem, MainstemError

from support import Connect, Proxy, collect

SCENARIOS = json.loads((Path(__file__).resolve().parents[3] / "client-scenarios.json").read_text(encoding="utf-8"))

Step = dict[str, Any]


def check_error(error: BaseException, expected: str) -> None:
    kind, _, reason = expected.partition(" ")
    assert isinstance(error, MainstemError), error
    assert type(error).__name__.removesuffix("Error").removesuffix("Request") == kind, error
    assert not reason or error.reason == reason


class Scene:
    def __init__(self, name: str, proxy: Proxy, direct: Mainstem) -> None:
        self.name, self.proxy, self.direct = name, proxy, direct
        self.end = ""
        self.faults: list[Any] = []
        self.tenants: list[str | None] = []
        proxy.handle = self.handle

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if (body := await request.read()) and request.content_type == "application/json":
            self.tenants += [request.headers.get("Tenant")] * len(json.loads(body))
        fault = self.faults.pop(0) if self.faults and request.method not in ("GET", "OPTIONS") else []
        if fault == "moved":
            return web.Response(status=301, headers={"Location": self.proxy.target + request.raw_path})
        if fault == "lost":
            (await self.proxy.send(request)).close()
        if fault == "delayed":
            self.delayed = request
        if isinstance(fault, str):
            return web.Response(status=502)
        for step in fault:
            await self.check(self.direct, step)
        return await self.proxy.forward(request)

    async def run(self, client: Mainstem, steps: list[Step]) -> None:
        for step in steps:
            self.faults, self.tenants = list(step.get("faults", [])), []
            await self.check(client, json.loads(json.dumps(step).replace("$end", self.end)))
            assert not self.faults
            if "tenants" in step:
                assert self.tenants == step["tenants"]

    async def check(self, client: Mainstem, step: Step) -> None:
        if "error" not in step:
            return await self.act(client, step)
        with pytest.raises(MainstemError) as raised:
            await self.act(client, step)
        return check_error(raised.value, step["error"])

    async def act(self, client: Mainstem, step: Step) -> None:
        name = self.name
        match step:
            case {"append": messages}:
                options = {key: step.get(key) for key in ("headers", "labels", "checkpoint", "id")}
                options["content_type"] = step.get("contentType")
                messages = [bytes.fromhex(step["hex"])] if "hex" in step else messages
                index = await client.append_all(name, messages, create=step.get("creates"), **options)
                assert index == step.get("index", index)
                assert "id" not in step or (index is None) == step.get("isDuplicate", False)
            case {"together": calls}:
                await asyncio.gather(*(self.check(client, call) for call in calls))
            case {"race": calls}:
                results = await asyncio.gather(*(self.act(client, call) for call in calls), return_exceptions=True)
                for error in filter(None, results):
                    check_error(error, step["others"])
                assert results.count(None) == step["stored"]
            case {"read": options, "text": text}:
                assert "".join(await collect(client.text(name, **{"live": False, **options}))) == text
            case {"read": options, "hex": digits}:
                assert b"".join(await collect(client.read_bytes(name, **{"live": False, **options}))).hex() == digits
            case {"read": options}:
                assert await collect(client.messages(name, **{"live": False, **options})) == step["messages"]
            case {"info": expected}:
                info = await client.info(name)
                assert expected == (
                    info and {"nextIndex": info.next_index, "closed": info.closed, "labels": info.labels}
                )
            case {"stop": last}:
                assert await client.stop(name, *last) == step.get("wasOpen", True)
            case {"claims": messages}:
                writer = await client.writer(name, lease_seconds=0)
                assert await asyncio.gather(*map(writer.claim, messages)) == step["won"]
            case {"create": options}:
                options["content_type"] = options.pop("contentType", None)
                await client.create(name, ttl_seconds=options.pop("ttlSeconds", None), **options)
            case {"delete": _}:
                await client.delete(name)
            case {"mark": _}:
                self.end = (await client.info(name)).offset
            case {"deliver": _}:
                (await self.proxy.send(self.delayed)).close()
            case _:
                pytest.fail(f"unknown step {step}")


@pytest.mark.parametrize("title", SCENARIOS)
async def test_scenario(title: str, name: str, proxy: Proxy, connect: Connect) -> None:
    scenario = SCENARIOS[title]
    client = connect(proxy.url, retry_seconds=120 if scenario.get("retries", True) else 0)
    await Scene(name, proxy, connect()).run(client, scenario["steps"])
