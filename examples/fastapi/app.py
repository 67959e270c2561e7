import asyncio
import os
import re
import secrets
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException, Request, Response
from fastapi.responses import FileResponse
from starlette.convertors import PathConvertor, register_url_convertor

from mainstem import Chats, Mainstem, ModelRun, parts, path

mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ.get("DS_TOKEN"))
chats = Chats(mainstem)
app = FastAPI()


def current_user(request: Request) -> str:
    # Check your login here. This example gives each browser a random ID.
    if not request.cookies.get("user"):
        raise HTTPException(401, "Reload the page to sign in.")
    return request.cookies["user"]


User = Annotated[str, Depends(current_user)]


class AnyText(PathConvertor):
    # The ID of a chat can have any characters, also slashes and line breaks.
    regex = "(?s:.+)"


register_url_convertor("text", AnyText())


async def model(run: ModelRun) -> AsyncIterator[str]:
    # Call your model with run.messages. This one counts to the number that it gets.
    number = re.search(r"\d{1,4}", parts.text_of(run.messages[-1]))
    for i in range(int(number[0]) if number else 50):
        await asyncio.sleep(0.1)
        yield f"{i + 1} "


@app.post("/api/chat")
async def ask(request: Request, user: User) -> Response:
    return await chats.answer(path("users/{}/chats/", user), request, model)


@app.get("/api/chat/{id:text}/stream")
@app.head("/api/chat/{id:text}/stream", include_in_schema=False)
@app.post("/api/chat/{id:text}/stream")
@app.put("/api/chat/{id:text}/stream")
@app.patch("/api/chat/{id:text}/stream")
@app.delete("/api/chat/{id:text}/stream")
async def chat(id: str, request: Request, user: User) -> Response:
    return await chats.serve(path("users/{}/chats/", user), request)


@app.get("/api/chat")
@app.patch("/api/chat")
@app.delete("/api/chat")
async def chat_list(request: Request, user: User) -> Response:
    return await chats.serve_list(path("users/{}/chats/", user), request)


@app.get("/")
async def page(request: Request) -> Response:
    response = FileResponse(Path(__file__).with_name("index.html"))
    user = request.cookies.get("user") or secrets.token_hex(16)
    response.set_cookie("user", user, httponly=True)
    return response
