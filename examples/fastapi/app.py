import asyncio
import os
import re
from collections.abc import AsyncIterator
from pathlib import Path

from fastapi import FastAPI
from fastapi.responses import FileResponse
from fastapi.sse import EventSourceResponse

from mainstem import Mainstem
from mainstem.asgi import Resumable

mainstem = Mainstem(os.environ["STREAMS_URL"], token=os.environ.get("STREAMS_KEY"))
app = FastAPI()
app.add_middleware(Resumable, mainstem=mainstem, paths=["/chat"])


@app.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.post("/chat", response_class=EventSourceResponse)
async def chat(messages: list[dict[str, str]]) -> AsyncIterator[str]:
    # Call your model here. This one counts to the number in the last message, or to 50.
    number = re.search(r"\d{1,4}", messages[-1].get("content", "") if messages else "")
    for i in range(int(number[0]) if number else 50):
        await asyncio.sleep(0.1)
        yield f"{i + 1} "
