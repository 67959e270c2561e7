"""What tokens and writers conclude from the clock, which these tests replace."""

import time
from types import SimpleNamespace

import pytest
from aiohttp import web
from chats import TOKEN_SCENARIOS
from test_access import Sign, sign

import mainstem
from mainstem import (
    AuthenticationError,
    ClosedError,
    LeaseExpiredError,
    MainstemError,
    _credentials,
    _producer,
    _writer,
)

from support import WILL, Connect, Proxy

__all__ = ["sign"]


async def test_a_slow_function_gets_no_longer_time(
    connect: Connect, sign: Sign, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    now, tokens = 1000.0, [sign(name), sign("other")]
    monkeypatch.setattr(_credentials, "time", SimpleNamespace(monotonic=lambda: now))

    async def token() -> str:
        nonlocal now
        now += 3
        return tokens.pop(0) if len(tokens) > 1 else tokens[0]

    client = connect(token=token)
    assert [await client.info(name), await client.info(name)] == [None, None]
    now += 1.1
    with pytest.raises(mainstem.PermissionError):
        await client.info(name)


@pytest.mark.parametrize("title", TOKEN_SCENARIOS)
async def test_scenario_of_tokens(proxy: Proxy, connect: Connect, monkeypatch: pytest.MonkeyPatch, title: str) -> None:
    now, left = time.monotonic(), {}
    monkeypatch.setattr("mainstem._credentials.time", SimpleNamespace(monotonic=lambda: now))

    async def token() -> str:
        if isinstance(result := left["returns"].pop(0) if left["returns"] else "unexpected", str):
            return result
        raise AuthenticationError("signed out") if result["throws"] == "AuthenticationError" else RuntimeError("down")

    async def node(request: web.BaseRequest) -> web.StreamResponse:
        left["sent"].append(request.headers["Authorization"].removeprefix("Bearer "))
        return web.json_response([], status=left["statuses"].pop(0), headers={"Stream-Next-Offset": "0"})

    proxy.handle, client = node, connect(proxy.url, token=token)
    for read in (step["read"] for step in TOKEN_SCENARIOS[title]["steps"]):
        now += read.get("afterSeconds", 0)
        left, failure = {"returns": [*read["returns"]], "statuses": [*read["statuses"]], "sent": []}, None
        try:
            await client.info("s")
        except MainstemError as error:
            failure = type(error).__name__
        assert (left, failure) == ({"returns": [], "statuses": [], "sent": read["sent"]}, read.get("error"))


@pytest.mark.parametrize("will", [None, WILL])
@pytest.mark.parametrize(("pauses", "kind"), [([150, 150], ClosedError), ([0, 200], LeaseExpiredError)])
async def test_the_clock_tells_an_expiry_from_a_stop_if_no_will_can_be_read(
    connect: Connect,
    proxy: Proxy,
    name: str,
    monkeypatch: pytest.MonkeyPatch,
    will: object,
    pauses: list[int],
    kind: type[Exception],
) -> None:
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=403) if request.method == "GET" else await proxy.forward(request)

    now, proxy.handle = 1000, handle
    for module in _writer, _producer:
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: now))
    writer = await connect(proxy.url).writer(name, will=will, lease_seconds=200)
    writer._end_heartbeats()
    now += pauses[0]
    await writer.write("a")
    await connect().stop(name)
    now += pauses[1]
    with pytest.raises(ClosedError) as raised:
        await writer.write("b")
    assert raised.type is kind
