from collections.abc import AsyncIterator

from mainstem import Mainstem


async def test_pipe_stores_all_values_and_closes(client: Mainstem, name: str) -> None:
    async def model() -> AsyncIterator[int]:
        for i in range(100):
            yield i

    assert await client.append(name, "question", create=True) == 0
    reading = client.messages(name)
    assert await anext(reading) == "question"
    async with client.writer(name, will="failed") as writer:
        assert await writer.pipe(model()) == "complete"
    assert [message async for message in reading] == list(range(100))
