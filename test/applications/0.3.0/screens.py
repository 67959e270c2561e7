"""An agent with Pydantic AI that operates a web browser, written for 0.3.0. A worker writes its answers.

A tool shows the LLM a screenshot, which the user never sees. Users attach photos, and each user has a quota.
"""

import asyncio
import os
import random
import uuid
from collections.abc import AsyncIterator

from pydantic_ai import Agent, BinaryContent, ToolReturn
from pydantic_ai.messages import ModelMessage
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, FunctionModel
from scenario import check

from mainstem import Chats, Mainstem, MainstemError, parts, path
from mainstem.frameworks import pydantic_ai

mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"])
chats = Chats(mainstem)
noise = random.Random(1)


def png(size: int) -> bytes:
    return b"\x89PNG\r\n\x1a\n" + noise.randbytes(size - 8)


async def llm(messages: list[ModelMessage], _: AgentInfo) -> AsyncIterator[str | dict[int, DeltaToolCall]]:
    """Stands in for an LLM. It describes the images of the last request, or asks for a screenshot."""
    contents = [part.content for part in messages[-1].parts if isinstance(part.content, list)]
    sizes = [len(item.data) for content in contents for item in content if isinstance(item, BinaryContent)]
    yield f"I see {sum(sizes)} bytes." if sizes else {0: DeltaToolCall("look", "{}", tool_call_id=uuid.uuid4().hex)}


agent = Agent(FunctionModel(stream_function=llm))


@agent.tool_plain
def look() -> ToolReturn:
    return ToolReturn("Done.", content=[BinaryContent(png(600_000), media_type="image/png")])


async def ask(user: str, photo: bytes = b"") -> str | int | None:
    """Returns the text of the answer, or the status of a refusal."""
    name = path("users/{}/chats/work", user)
    try:
        files = [await chats.add_file(name, photo, "image/png")] if photo else []
        message = {"id": uuid.uuid4().hex, "role": "user", "parts": [{"type": "text", "text": "Look."}, *files]}
        answer_id = await chats.reserve(name, message, format="ai-sdk")
    except MainstemError as error:
        return error.status
    await chats.write(name, answer_id, lambda run: pydantic_ai.stream(agent, run), is_last=True)
    return parts.text_of((await chats.history(name)).messages[-1])


async def scenario() -> None:
    async with mainstem:
        check("the LLM sees each screenshot", [await ask("ada") for _ in range(7)], ["I see 600000 bytes."] * 7)
        check("screenshots leave room for a photo", await ask("ada", png(2_000_000)), "I see 2000000 bytes.")
        check("another user has a quota of their own", await ask("bob", png(3_000_000)), "I see 3000000 bytes.")
        check("the quota refuses a second photo", await ask("bob", png(3_000_000)), 413)
        await chats.delete("users/ada/chats/work")
        check("a deleted chat makes room", await ask("ada", png(4_000_000)), "I see 4000000 bytes.")


asyncio.run(scenario())
