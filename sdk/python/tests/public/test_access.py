"""Tokens, webhooks and the errors of mistakes."""

import asyncio
import math
import re
import ssl
import time
import traceback
import uuid
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import Any
from unittest.mock import AsyncMock

import aiohttp
import pytest
from aiohttp import web

import mainstem
from mainstem import (
    AuthenticationError,
    InvalidRequestError,
    Mainstem,
    NotFoundError,
    TokenExpiredError,
    UnavailableError,
    WebhookError,
    WrongUrlError,
    create_token,
    path,
)

import times
from cluster import Cluster, free_address
from support import LEASE, Connect, Proxy, collect

Sign = Callable[..., str]


@pytest.fixture
def sign(cluster: Cluster) -> Sign:
    return lambda streams="**", **options: create_token(private_key=cluster.private_key, streams=streams, **options)


def script(*results: object) -> Callable[[], Any]:
    """Returns a token function that returns or raises the results, and repeats the last one. It counts its calls."""

    async def function() -> object:
        result = results[min(function.calls, len(results) - 1)]
        function.calls += 1
        if isinstance(result, Exception):
            raise result
        return result

    function.calls = 0
    return function


async def test_signs_with_each_kind_of_key(connect: Connect, cluster: Cluster, name: str) -> None:
    for key in cluster.private_keys.values():
        token = create_token(private_key=key.replace("\n", "\\n"), streams=name, scopes=["create"], subject="u")
        await connect(token=token).create(name)
        with pytest.raises(mainstem.PermissionError):
            await connect(token=token).append(name, 1)


async def test_keeps_users_apart_whatever_their_ids_contain(connect: Connect, sign: Sign, name: str) -> None:
    users = ["a", "a/b", "*", "**", "a%2Fb", "ä ?#", "{}", 7, uuid.uuid4()]
    for user in users:
        await connect().append(path(name + "/{}/chat", user), str(user), create=True)
    for user in users:
        client = connect(token=sign(path(name + "/{user}/**", user=user)))
        assert [(await client.page(entry.name)).messages async for entry in client.list(name)] == [[str(user)]]


async def test_a_live_read_outlasts_its_token_and_a_failing_function(connect: Connect, sign: Sign, name: str) -> None:
    other, calls = connect(), 0
    await other.append(name, "first", create=True)

    async def token() -> str:
        nonlocal calls
        calls += 1
        if calls == 2:
            raise ConnectionError
        if calls == 3:
            await other.stop(name, "second")
        return sign(expires_in_seconds=1 if calls == 1 else 600)

    assert await collect(connect(token=token, retry_seconds=math.inf).messages(name)) == ["first", "second"]


@pytest.mark.parametrize("failure", [ConnectionError(), "<html>", "Bad Gateway"])
async def test_repeats_a_failing_token_function(connect: Connect, sign: Sign, name: str, failure: object) -> None:
    for results in [failure, sign()], [sign(expires_in_seconds=-100), failure, failure, sign()]:
        assert await connect(token=script(*results)).info(name) is None


@pytest.mark.parametrize("failure", [ConnectionError(), "Bad Gateway", "Error", None])
async def test_keeps_a_valid_token_while_the_function_fails(
    connect: Connect, sign: Sign, name: str, failure: object
) -> None:
    token = script(sign(), failure)
    client = connect(token_seconds=0, token=token)
    assert [await client.info(name) for _ in range(3)] == [None] * 3
    assert token.calls == 3


async def test_concurrent_requests_share_a_call(connect: Connect, sign: Sign) -> None:
    calls = []
    client = connect(token_seconds=1000, token=lambda: calls.append(1) or sign())
    await asyncio.gather(*(client.info(f"missing/{i}") for i in range(10)))
    assert len(calls) == 1


async def test_the_cancellation_of_the_request_that_calls_the_function_spares_the_others(
    connect: Connect, cluster: Cluster, name: str
) -> None:
    is_called, gate = asyncio.Event(), asyncio.Event()

    async def token() -> str:
        is_called.set()
        await gate.wait()
        return cluster.api_key

    client = connect(token=token, retry_seconds=120)
    first = asyncio.create_task(client.info(name))
    await is_called.wait()
    others = asyncio.gather(*(client.append(name, i, create=True) for i in range(24)))
    await asyncio.sleep(0.01)
    first.cancel()
    await asyncio.wait([first])
    gate.set()
    await others
    assert await collect(client.messages(name, live=False)) == list(range(24))


async def test_a_writer_keeps_its_token(connect: Connect, cluster: Cluster, name: str) -> None:
    token = script(cluster.api_key)
    async with connect(token_seconds=0, token=token).writer(name, **LEASE) as writer:
        await writer.write(1)
    assert token.calls == 1


async def test_uses_the_token_of_a_new_user_and_ends_with_the_session(connect: Connect, sign: Sign, name: str) -> None:
    for user in "ab":
        await connect().create(f"{name}/{user}")
    ended = AuthenticationError("Sign in again.")
    client = connect(
        token_seconds=0, token=script(sign(f"{name}/a"), sign(f"{name}/b"), ended, ConnectionError()), retry_seconds=0
    )
    for user in "ab":
        assert [entry.name async for entry in client.list(name)] == [f"{name}/{user}"]
    with pytest.raises(AuthenticationError, match="Sign in"):
        await client.info(f"{name}/b")
    with pytest.raises(UnavailableError, match="token function has failed with ConnectionError"):
        await client.info(f"{name}/b")


async def test_a_cancellation_that_arrives_with_the_token_is_not_lost(connect: Connect, cluster: Cluster) -> None:
    async def token() -> str:
        asyncio.get_running_loop().call_soon(asking.cancel)
        return cluster.api_key

    asking = asyncio.create_task(connect(token=token).info("a"))
    await asyncio.wait([asking])
    assert asking.cancelled()


async def test_a_token_function_that_hangs_is_an_outage(connect: Connect) -> None:
    times.change(token_call=0)
    with pytest.raises(UnavailableError, match="failed with TimeoutError"):
        await connect(token=asyncio.Event().wait, retry_seconds=0).info("a")


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (aiohttp.ClientConnectorCertificateError(None, ssl.SSLCertVerificationError("unknown")), "unknown.*private CA"),
        (ssl.SSLError("wrong version"), "wrong version.*node uses TLS"),
    ],
    ids=["certificate", "handshake"],
)
async def test_a_failure_of_tls_names_its_remedy(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, error: Exception, text: str
) -> None:
    monkeypatch.setattr(aiohttp.ClientSession, "request", AsyncMock(side_effect=error))
    with pytest.raises(WrongUrlError, match=text):
        await connect(retry_seconds=0).info("a")


async def test_each_mistake_has_a_type_and_a_remedy_but_no_token(
    connect: Connect, cluster: Cluster, proxy: Proxy, sign: Sign
) -> None:
    dead, key, expired, narrow = free_address(), cluster.api_key, sign(expires_in_seconds=-100), sign("other")
    busy = '{"reason": "NO_LEADER", "detail": "no leader"}'
    for options, response, kind, text in [
        ({"url": "localhost:4437"}, None, WrongUrlError, "not an HTTP URL"),
        ({"url": "http://127.0.0..1"}, None, WrongUrlError, "not an HTTP URL"),
        ({"ssl": "ca.pem"}, None, InvalidRequestError, "create_default_context"),
        ({"url": proxy.url}, (400, ""), InvalidRequestError, "begin url with https"),
        ({"url": proxy.url}, (413, "<html>"), InvalidRequestError, "limit of the proxy"),
        ({"url": [None]}, None, WrongUrlError, "not an HTTP URL"),
        ({"url": f"http://user:{key}@{dead}"}, None, WrongUrlError, "password"),
        ({"url": f"http://{dead}", "retry_seconds": 0}, None, WrongUrlError, "No node responds .* start the node"),
        ({"url": f"{cluster.urls[0]}/api"}, None, WrongUrlError, "404.*Set url to the address of a node"),
        ({"token": None}, None, AuthenticationError, "requires authentication.*Set token"),
        ({"token": f"Bearer\n{key}"}, None, AuthenticationError, 'without "Bearer"'),
        ({"token": lambda: f"Bearer {key}"}, None, AuthenticationError, 'without "Bearer"'),
        ({"token": expired}, None, TokenExpiredError, "expired.*function that returns a new token"),
        ({"token": lambda: expired}, None, TokenExpiredError, "expired"),
        ({"token": narrow}, None, mainstem.PermissionError, "permission read.*Use a token with this scope"),
        ({}, None, NotFoundError, "missing got 404.*create the stream"),
        ({"url": proxy.url}, (200, "<html>"), WrongUrlError, "not from Mainstem"),
        ({"url": proxy.url}, (403, "Forbidden"), mainstem.PermissionError, r"403\.$"),
        ({"url": proxy.url}, (507, ""), UnavailableError, "507"),
        ({"url": proxy.url, "retry_seconds": 0}, (503, busy), UnavailableError, "no leader.*doctor"),
    ]:
        if response:
            proxy.respond(*response)
        with pytest.raises(kind, match=text) as raised:
            await collect(connect(**options).messages("missing"))
        report = "".join(traceback.format_exception(raised.value))
        assert raised.type is kind and not any(token in report for token in (key, expired, narrow))


async def test_a_response_of_another_server_is_no_success(connect: Connect, proxy: Proxy) -> None:
    client = connect(proxy.url)
    for status, text in (200, "{}"), (200, "<html>"), (302, ""):
        proxy.respond(status, text, Location="/login")
        for call in (
            lambda: client.append("a", 1),
            lambda: client.delete("a"),
            lambda: client.delete_prefix("a/"),
            lambda: client.is_erased(1),
            lambda: collect(client.list("a/")),
            lambda: collect(client.follow("a/")),
            lambda: client.verify_webhook(body="", signature=f"t={int(time.time())},kid=a,ed25519={'a' * 86}"),
        ):
            with pytest.raises(WrongUrlError):
                await call()


@pytest.mark.parametrize(
    ("call", "text"),
    [
        (lambda c: c.info("a/../b"), "Use another"),
        (lambda c: c.info("a/%2E"), "Use another"),
        (lambda c: c.delete(""), "Use another"),
        (lambda c: c.delete_prefix(""), "Use another"),
        (lambda c: c.info(None), "Pass a str"),
        (lambda c: c.info("\ud83d"), "valid Unicode"),
        (lambda c: c.append_all("a", "text"), "Pass a list"),
        (lambda c: c.append_all("a", bytearray(b"text")), "Pass a list"),
        (lambda c: c.append_all("a", 1), "Pass a list"),
        (lambda c: c.append("a", 1, ttl_seconds=1), "create=True"),
        (lambda c: c.append("a", 1, checkpoint="a b"), "Use 1 to 64"),
        (lambda c: c.append("a", 1, headers={"A": "b\r\n"}), "one line"),
        (lambda c: c.create("a", headers={1: "a"}), "Pass a name"),
        (lambda c: c.page("a", before="\ud83d"), "offset"),
        (lambda c: anext(c.messages("a", offset="\ud83d")), "offset"),
        (lambda c: anext(c.messages("a", time=datetime.min.replace(tzinfo=timezone(timedelta(hours=1))))), "omit it"),
        (lambda c: c.create("a", headers=["A"]), "Pass a dict"),
        (lambda c: c.create("a", ttl_seconds=0.5), "whole number"),
        (lambda c: c.writer("a", lease_seconds=-1), "whole number"),
        (lambda c: c.page("a", limit=-1), "limit"),
        (lambda c: anext(c.messages("a", index=1, tail=1)), "Pass one of"),
        (lambda c: anext(c.messages("a", start=1)), "Pass one of"),
        (lambda c: anext(c.messages("a", index="1")), "Pass int"),
        (lambda c: anext(c.messages("a", time=datetime(2030, 1, 1))), "no zone"),
        (lambda c: c.verify_webhook(body={}, signature=""), "before parsing"),
        (lambda _: Mainstem("http://127.0.0.1", retry_seconds=math.nan), "Pass 0 or more"),
        (lambda _: Mainstem("http://127.0.0.1", token_seconds=-1), "Pass 0 or more"),
        (lambda _: path("users/{}", None), "Pass a str"),
        (lambda _: path("users/{}", ".."), "Use another"),
        (lambda _: path("users/{}/{}", "a"), "one ID for each"),
        (lambda _: path("users/%s", "a"), "one ID for each"),
        (lambda _: create_token(private_key="secret", streams="a"), "openssl"),
        (lambda _: create_token(private_key="", streams=[]), "needs streams"),
        (lambda _: create_token(private_key="", streams="a", scopes="read"), "Pass a list"),
        (lambda _: create_token(private_key="", streams="a", expires_in_seconds=math.inf), "must expire"),
    ],
)
async def test_an_invalid_argument_names_its_remedy(connect: Connect, call: Callable[..., Any], text: str) -> None:
    with pytest.raises(InvalidRequestError, match=text):
        await call(connect())


async def test_accepts_a_wake_of_the_cluster_and_no_other(connect: Connect, cluster: Cluster, proxy: Proxy) -> None:
    client, folder, received = connect(), uuid.uuid4().hex, asyncio.Queue()

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        received.put_nowait((request.headers["Webhook-Signature"], await request.read()))
        return web.json_response({"done": True})

    proxy.handle = handle
    subscription = {"type": "webhook", "pattern": f"{folder}/*", "webhook": {"url": proxy.url}}
    url, headers = client.url(f"__ds/subscriptions/{folder}"), {"Authorization": f"Bearer {cluster.api_key}"}
    async with aiohttp.ClientSession(headers=headers, raise_for_status=True) as session:
        (await session.put(url, json=subscription)).close()
        await client.append(f"{folder}/a", 1, create=True)
        signature, body = await received.get()
        (await session.delete(url)).close()

    wake = await client.verify_webhook(body=body, signature=signature)
    assert (wake.subscription_id, wake.streams[0].path) == (folder, f"{folder}/a")
    assert await client.verify_webhook(body=body.decode(), signature=signature) == wake
    for changed, suffix, text in [
        (None, b"", "no valid header"),
        (signature, b" ", "does not match"),
        (re.sub(r"^t=(\d+)", lambda match: f"t={int(match[1]) + 1}", signature), b"", "does not match"),
        (re.sub(r"^t=\d+", "t=1", signature), b"", "five minutes"),
        (signature.replace("kid=", "kid=x"), b"", "does not have the key"),
    ]:
        with pytest.raises(WebhookError, match=text):
            await client.verify_webhook(body=body + suffix, signature=changed)


async def test_asks_for_few_tokens_while_they_stay_forbidden(connect: Connect, sign: Sign, name: str) -> None:
    times.change(forbidden_pause=600)
    token = script(sign("other"))
    client = connect(token_seconds=600, token=token)
    for _ in range(20):
        with pytest.raises(mainstem.PermissionError):
            await client.info(name)
    assert token.calls == 3
