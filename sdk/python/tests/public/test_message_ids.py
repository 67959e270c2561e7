"""What client-scenarios.json cannot express about message IDs and text."""

import asyncio

import pytest
from aiohttp import web

from mainstem import InvalidRequestError

from support import Connect, Proxy, collect


@pytest.mark.parametrize("has_indexes", [True, False])
async def test_concurrent_calls_share_requests(proxy: Proxy, connect: Connect, has_indexes: bool) -> None:
    known: set[str] = set()
    batches: list[int] = []

    # A busy real node can cause a retry, which adds a request and is a duplicate of its first attempt.
    async def handle(request: web.BaseRequest) -> web.StreamResponse:
        headers = {"Stream-Extensions": "message-ids", "Stream-Next-Offset": "1"}
        if request.method == "POST":
            duplicates = []
            for entry in request.headers["Stream-Message-Ids"].split(","):
                duplicates.append("true" if entry in known else "false")
                known.add(entry)
            batches.append(len(duplicates))
            headers["Stream-Duplicate"] = ",".join(duplicates)
        if has_indexes:
            headers["Stream-Next-Index"] = str(len(known))
        return web.Response(status=204, headers=headers)

    proxy.handle, client = handle, connect(proxy.url)
    indexes = await asyncio.gather(*(client.append("a", n, id=str(n // 2)) for n in range(300)))
    assert indexes == [None if n % 2 else n // 2 if has_indexes else -1 for n in range(300)]
    assert batches == [256, 44]


async def test_concurrent_calls_are_stored_once_and_in_order(name: str, connect: Connect) -> None:
    client = connect()
    await client.create(name)
    indexes = await asyncio.gather(*(client.append(name, n, id=str(n // 2)) for n in range(300)))
    assert all(index in (None, n / 2) for n, index in enumerate(indexes))  # A retry is a duplicate too.
    assert await collect(client.messages(name, live=False)) == list(range(0, 300, 2))


async def test_a_compacted_stream_reports_only_duplicates_as_such(name: str, connect: Connect) -> None:
    client, row = connect(), {"type": "t", "key": "k", "value": 1, "headers": {"operation": "insert"}}
    await client.create(name, headers={"Stream-Compact": "state"})
    assert [await client.append(name, row, id=id) for id in ("a", "a", None)] == [-1, None, None]


@pytest.mark.parametrize(
    ("kind", "want"),
    [("application/ld+json", '["a"]'), ("application/LD+JSON; charset=utf-8", '["a"]'), ("text/plain", "a")],
)
async def test_a_content_type_header_keeps_arrays_for_json(name: str, connect: Connect, kind: str, want: str) -> None:
    client = connect()
    for message in "a", {"b": 1}:
        await client.append(name, message, headers={"Content-Type": kind}, create=True)
    assert "".join(await collect(client.text(name, live=False))) == want + '[{"b":1}]'


async def test_a_proxy_never_drops_an_id_silently(proxy: Proxy, connect: Connect) -> None:
    async def handle(_: web.BaseRequest) -> web.StreamResponse:
        return web.Response(status=204, headers={"Stream-Next-Offset": "1"})

    proxy.handle = handle
    with pytest.raises(InvalidRequestError, match="not confirmed"):
        await connect(proxy.url, retry_seconds=0).append("a", 1, id="a")


async def test_a_writer_stores_text_bytes_and_its_will_unchanged(name: str, connect: Connect) -> None:
    client = connect()
    with pytest.raises(InvalidRequestError, match="printable ASCII"):
        client.writer(name, content_type="text/plain", will="a\n")
    writer = await client.writer(name, content_type="text/plain", will="failed")
    for piece in "", "é\n", bytearray(b"b"):
        await writer.write(piece)
    await writer.fail()
    assert "".join(await collect(client.text(name))) == "é\nbfailed"
