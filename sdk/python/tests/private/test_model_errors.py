"""The errors that the packages of providers and frameworks raise, and whether a run waits after them."""

import asyncio
import errno
import json
import socket
import ssl
import time
from collections.abc import Callable
from email.utils import formatdate
from typing import Any

import anyio
import httpx
import pytest
from aiohttp import web

from mainstem import UnavailableError
from mainstem._chats.attempts.model_errors import Pace, wait_after

from support import Proxy

REQUEST = httpx.Request("POST", "http://127.0.0.1/")
QUOTA = {"error": {"type": "insufficient_quota", "code": "insufficient_quota", "message": "Check your plan."}}
OVERLOADED = {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}
INVALID = {"type": "error", "error": {"type": "invalid_request_error", "message": "Too long."}}


def status_error(status: int, **headers: str) -> Exception:
    response = httpx.Response(status, headers={name.replace("_", "-"): one for name, one in headers.items()})
    return httpx.HTTPStatusError("failed", request=REQUEST, response=response)


def caused(error: Exception, cause: Exception) -> Exception:
    error.__cause__ = cause
    return error


async def call_openai(url: str) -> None:
    import openai

    async with openai.AsyncOpenAI(base_url=url, api_key="none", max_retries=0) as client:
        async for _ in await client.chat.completions.create(model="m", messages=[], stream=True):
            pass


async def call_anthropic(url: str) -> None:
    import anthropic

    async with anthropic.AsyncAnthropic(base_url=url, api_key="none", max_retries=0) as client:
        async for _ in await client.messages.create(model="m", messages=[], max_tokens=1, stream=True):
            pass


@pytest.mark.parametrize("call", [call_openai, call_anthropic])
async def test_responses_of_a_provider(call: Callable[[str], Any]) -> None:
    async def wait() -> float | None:
        with pytest.raises(Exception) as raised:
            await call(provider.url)
        return wait_after(raised.value)

    async def cut(request: web.BaseRequest) -> web.StreamResponse:
        await web.StreamResponse(headers={"Content-Type": "text/event-stream"}).prepare(request)
        return await provider.drop(request)

    async with Proxy("") as provider:
        for status, body, want in (529, OVERLOADED, 7), (429, {}, 7), (429, QUOTA, None), (400, INVALID, None):
            provider.respond(status, json.dumps(body), **{"Retry-After": "7"})
            assert await wait() == want, status
        for body, want in (OVERLOADED, 0), ({"error": {"code": 502}}, 0), (INVALID, None):
            provider.respond(200, f"event: error\ndata: {json.dumps(body)}\n\n")
            assert await wait() == want, body
        for handle in provider.drop, cut:
            provider.handle = handle
            assert await wait() == 0


def test_errors_of_httpx_and_of_python() -> None:
    cases = [
        (status_error(408), 0),
        (status_error(401), None),
        (status_error(503, retry_after_ms="1500", retry_after="9"), 1.5),
        (status_error(503, retry_after="nan"), 0),
        (status_error(503, retry_after=formatdate(0)), 0),
        (caused(RuntimeError(), httpx.ReadTimeout("")), 0),
        (caused(httpx.ConnectError(""), ssl.SSLCertVerificationError()), None),
        (httpx.UnsupportedProtocol(""), None),
        (ConnectionResetError(), 0),
        (UnavailableError("", status=503), None),
        (KeyError("status"), None),
        (caused(circle := ValueError(), circle), None),
    ]
    assert [wait_after(error) for error, _ in cases] == [want for _, want in cases]
    assert 7200 < wait_after(status_error(429, retry_after=formatdate(time.time() + 10_000))) <= 10_000


async def test_only_the_timeout_of_a_silent_provider_is_retried() -> None:
    import agents.exceptions
    from langchain_openai import StreamChunkTimeoutError
    from pydantic_ai.exceptions import ModelRequestTimeout, ModelTimeoutError

    with pytest.raises(asyncio.TimeoutError) as of_asyncio:
        await asyncio.wait_for(asyncio.Event().wait(), 0.001)
    with pytest.raises(TimeoutError) as of_anyio, anyio.fail_after(0):
        await asyncio.Event().wait()
    near, far = socket.socketpair()
    with near, far, pytest.raises(TimeoutError) as of_socket:
        near.settimeout(0.001)
        near.recv(1)
    budgets = [of_asyncio.value, of_anyio.value, ModelRequestTimeout("m", 30), agents.exceptions.ModelTimeoutError(30)]
    silences = [
        of_socket.value,
        OSError(errno.ETIMEDOUT, "Connection timed out"),
        caused(httpx.ReadTimeout(""), of_anyio.value),
        ModelRequestTimeout("m", 30, setting="first_event_timeout"),
        ModelTimeoutError("m", "silent"),
        StreamChunkTimeoutError(30),
    ]
    for errors, want in (budgets, None), (silences, 0):
        for error in errors:
            for raised in error, caused(RuntimeError(), error):
                assert (wait_after(raised, is_silent=False), wait_after(raised)) == (want, 0), repr(error)


@pytest.mark.parametrize(
    ("tokens", "now", "is_silent"),
    [([], 1, True), ([1, 1.1], 1.2, False), ([1, 1.1], 1.6, True), ([1, 60], 61, False), ([1, 60], 63, True)],
)
def test_silence_is_relative_to_the_pace_of_the_model(tokens: list[float], now: float, is_silent: bool) -> None:
    pace = Pace()
    for at in tokens:
        pace.add_token(at)
    assert pace.is_silent(now) == is_silent


def test_errors_of_pydantic_ai_and_groups() -> None:
    from pydantic_ai import exceptions

    def http(status: int, **options: Any) -> Exception:
        return exceptions.ModelHTTPError(status, "m", **options)

    group, fallback = exceptions.FallbackExceptionGroup.__base__, exceptions.FallbackExceptionGroup
    cases = [
        (http(529), 0),
        (http(429, body=QUOTA), None),
        (caused(exceptions.ModelAPIError("m", "failed"), httpx.ConnectError("")), 0),
        (exceptions.UsageLimitExceeded("limit"), None),
        (fallback("", [http(400), status_error(429, retry_after="5"), status_error(429, retry_after="9")]), 5),
        (fallback("", [http(400), http(401)]), None),
        (caused(RuntimeError(), group("", [group("", [http(500)]), status_error(429, retry_after="9")])), 9),
        (group("", [http(500), KeyError()]), None),
    ]
    assert [wait_after(error) for error, _ in cases] == [want for _, want in cases]


def test_errors_of_langchain_and_of_the_agents_sdk() -> None:
    import agents
    from langchain_core import exceptions

    failed = "Responses stream ended with terminal event `error`. code={}; message=Sorry."
    cases = [
        (exceptions.ModelRateLimitError(), 0),
        (exceptions.ContextOverflowError(), None),
        (ValueError("rate_limit_exceeded: Slow down."), 0),
        (agents.ModelBehaviorError(failed.format("server_error")), 0),
        (agents.ModelBehaviorError(failed.format("invalid_prompt")), None),
        (caused(agents.UserError("Error running tool pay"), status_error(503)), None),
    ]
    assert [wait_after(error) for error, _ in cases] == [want for _, want in cases]


def test_errors_of_google_genai() -> None:
    from google.genai import errors

    def limited(quota: str) -> Exception:
        details = [{"violations": [{"quotaId": f"GenerateRequests{quota}PerProject"}]}, {"retryDelay": "37s"}]
        return errors.ClientError(429, {"error": {"code": 429, "status": "RESOURCE_EXHAUSTED", "details": details}})

    found = errors.ServerError(503, {}), limited("PerMinute"), limited("PerDay"), errors.ClientError(400, {})
    assert [*map(wait_after, found)] == [0, 37, None, None]
