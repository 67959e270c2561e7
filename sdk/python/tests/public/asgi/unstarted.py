"""Applications that never call `Runs.start`."""

from collections.abc import AsyncIterator
from typing import Any

import moving
from flask import Flask, request
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route

import mainstem
from mainstem import blocking


async def model(run: mainstem.ModelRun) -> AsyncIterator[Any]:
    yield "continued"


def starlette() -> Starlette:
    chats, runs = moving.runs_of(mainstem, model)

    async def respond(request: Any) -> Any:
        return await chats.answer(f"{moving.NAME}-new", "q", runs) if request.method == "POST" else Response()

    return Starlette(routes=[Route("/", respond, methods=["GET", "POST"])])


def flask() -> Flask:
    app, (chats, app_runs) = Flask(__name__), moving.runs_of(blocking, model)
    app.extensions["runs"] = app_runs
    app.get("/")(lambda: chats.serve(moving.NAME, request))
    return app
