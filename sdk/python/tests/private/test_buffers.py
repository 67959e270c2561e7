"""The events and the buffers of an answer, which these tests make small."""

import asyncio
import logging
import random

import pytest
from calls import Call, ask, numbers, streaming, wrap
from test_answer import Site, saying, text_in
from workers import Model, chat_app, eventually

from mainstem import Mainstem
from mainstem._chats.run import recording
from mainstem.asgi._events import EventSplitter

import times
from cluster import Cluster
from support import Connect

pytestmark = pytest.mark.usefixtures("errors")


def test_events_do_not_depend_on_chunks() -> None:
    body = b"data: a\r\nid: 7\r\n\r\n\n: hi\n\nevent: x\rdata: \xe2\x80\xa8\x0c\r\rid\nidentity: 1\n\ndata: rest\nda"
    want = [[b"data: a"], [b": hi"], [b"event: x", b"data: \xe2\x80\xa8\x0c"], [b"identity: 1"]]
    generator = random.Random(1)
    for _ in range(300):
        cuts = sorted(generator.choices(range(len(body)), k=generator.randrange(40)))
        splitter = EventSplitter()
        chunks = [body[start:end] for start, end in zip([0, *cuts], [*cuts, None], strict=True)]
        assert [event for chunk in chunks for event in splitter.feed(chunk)] == want
        assert splitter.rest() == b"data: rest\nda"


async def test_client_that_does_not_read_blocks_nobody(client: Mainstem, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recording, "BUFFER_BYTES_MAX", 2000)
    app = wrap(chat_app(Model(allowed=300, length=300)), client)
    asked = ask(app)
    asked.reads.clear()
    await eventually(lambda: asked.status)
    assert numbers((tab := await Call(app, "GET /chat/a/stream")).body) == list(range(300))
    asked.reads.set()
    assert ((await asked).body, asked.is_complete) == (tab.body, True)


@pytest.mark.usefixtures("unlogged")
async def test_stalled_store_and_client_bound_the_buffers(
    cluster: Cluster, errors: list[logging.LogRecord], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recording, "BUFFER_BYTES_MAX", 2000)
    times.change(stall=0.05)
    produced = []
    chunks = (produced.append(i) or b"data: <%d>\n\n" % i for i in range(300))
    async with Mainstem(cluster.urls, token=asyncio.Event().wait) as stalled:
        asked = ask(wrap(streaming(chunks), stalled))
        await eventually(lambda: errors)
        asked.reads.clear()
        assert "The store is slower than the answer" in errors.pop().getMessage()
        await asyncio.sleep(0.4)
        assert len(produced) - len(numbers(asked.body)) < 40
        asked.reads.set()
        assert numbers((await asked).body) == list(range(300))


@pytest.mark.parametrize("is_async", [True, False])
async def test_slow_tab_gets_the_rest_from_the_store(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, is_async: bool
) -> None:
    monkeypatch.setattr(recording, "BUFFER_BYTES_MAX", 2000)
    site, words = Site(connect()), [f"{i} " for i in range(100)]
    asked = site.ask("q", saying(*words) if is_async else lambda _: words)
    asked.reads.clear()

    async def has_ended() -> bool:
        return len((await site.history())[0]) == 2

    await eventually(has_ended)
    asked.reads.set()
    assert text_in((await asked).body) == "".join(words) and asked.body.count(b"[DONE]") == 1
