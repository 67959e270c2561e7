"""The events and the buffers of an answer, which these tests make small."""

import pytest
from test_answer import Site, saying, text_in
from workers import eventually

from mainstem._chats.run import recording

from support import Connect

pytestmark = pytest.mark.usefixtures("errors")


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
