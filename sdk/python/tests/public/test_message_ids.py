"""What client-scenarios.json cannot express about message IDs and text."""

import asyncio

import pytest
from aiohttp import web

from mainstem import InvalidRequestError, UnavailableError

from support import Connect, Proxy, collect


async def test_concurrent_calls_share_requests(name: str, proxy: Proxy, connect: Connect) -> None:
    methods = []

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        methods.append(request.method)
        return await proxy.forward(request)

    proxy.handle, client = handle, connect(proxy.url, retry_seconds=120)
    await client.create(name)
    indexes = await asyncio.gather(*(client.append(name, n, id=str(n // 2)) for n in range(300)))
    assert all(index in (None, n / 2) for n, index in enumerate(indexes))  # A retry is a duplicate too.
    assert await collect(client.messages(name, live=False)) == list(range(0, 300, 2))
    assert methods.count("POST") < 10


@pytest.mark.parametrize(
    ("status", "error", "text", "posts"),
    [
        (503, UnavailableError, "503", 0),
        (204, InvalidRequestError, "does not support", 0),
        (405, InvalidRequestError, "not confirmed", 1),
    ],
)
async def test_an_old_node_never_ignores_an_id_silently(
    proxy: Proxy, connect: Connect, status: int, error: type[Exception], text: str, posts: int
) -> None:
    methods = []

    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        methods.append(request.method)
        headers = {"Stream-Extensions": "labels", "Stream-Next-Offset": "1"}
        return web.Response(status=status if request.method == "OPTIONS" else 204, headers=headers)

    proxy.handle = handle
    with pytest.raises(error, match=text):
        await connect(proxy.url, retry_seconds=0).append("a", 1, id="a")
    assert methods.count("POST") == posts


async def test_a_writer_stores_text_bytes_and_its_will_unchanged(name: str, connect: Connect) -> None:
    client = connect()
    with pytest.raises(InvalidRequestError, match="printable ASCII"):
        client.writer(name, content_type="text/plain", will="a\n")
    writer = await client.writer(name, content_type="text/plain", will="failed")
    for piece in "", "é\n", bytearray(b"b"):
        await writer.write(piece)
    await writer.fail()
    assert "".join(await collect(client.text(name))) == "é\nbfailed"
