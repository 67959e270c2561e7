"""A program with the routes and the limits of the guides. Its arguments are the kind of server and its address."""

import asyncio
import logging
import os
import sys
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any

import mainstem
import mainstem.blocking

LIMIT = 8 * 2**20
OPTIONS: dict[str, Any] = {"file_urls": [], "max_body_bytes": LIMIT, "max_context_bytes": LIMIT}
# No timeout may depend on the load of the machine.
OPTIONS["lease_seconds"] = 500
CLIENT: dict[str, Any] = {
    "url": os.environ["DS_URL"].split(","),
    "token": os.environ["DS_TOKEN"] or None,
    "retry_seconds": 120,
}


def folder_of(request: Any) -> str:
    return mainstem.path("users/{}/chats/", request.headers["user"])


def serve_fastapi(host: str, port: int, *, has_runs: bool = False) -> None:
    import uvicorn
    from fastapi import FastAPI, Request

    async def model(run: mainstem.ModelRun) -> AsyncIterator[str]:
        await asyncio.sleep(run.body.get("seconds", 0))
        yield "fine"

    app, chats = FastAPI(), mainstem.Chats(mainstem.Mainstem(**CLIENT), **OPTIONS)
    source = mainstem.Runs(chats, model, folder=f"runs/{port}/") if has_runs else model

    @app.post("/api/chat")
    async def ask(request: Request) -> Any:
        return await chats.answer(folder_of(request), request, source)

    @app.api_route("/api/chat/{id}/stream", methods=["GET", "PUT"])
    async def chat(request: Request) -> Any:
        return await chats.serve(folder_of(request), request)

    uvicorn.run(app, host=host, port=port, log_level="error")


def serve_wsgi(kind: str, host: str, port: int) -> None:
    from werkzeug.serving import make_server

    chats = mainstem.blocking.Chats(mainstem.blocking.Mainstem(**CLIENT), **OPTIONS)

    def model(run: mainstem.blocking.ModelRun) -> Iterator[str]:
        time.sleep(run.body.get("seconds", 0))
        yield "fine"

    def view(request: Any, id: str | None = None) -> Any:
        return chats.serve(folder_of(request), request) if id else chats.answer(folder_of(request), request, model)

    app: Any
    if kind == "flask":
        import flask

        app = flask.Flask(__name__)
        app.add_url_rule("/api/chat", "ask", lambda: view(flask.request), methods=["POST"])
        app.add_url_rule("/api/chat/<id>/stream", "chat", lambda id: view(flask.request, id), methods=["GET", "PUT"])
    else:
        from django import urls
        from django.conf import settings
        from django.core.wsgi import get_wsgi_application

        routes = urls.path("api/chat", view), urls.path("api/chat/<id>/stream", view)
        settings.configure(ROOT_URLCONF=routes, ALLOWED_HOSTS=[host])
        app = get_wsgi_application()
    for name in "werkzeug", "django":
        logging.getLogger(name).setLevel(logging.ERROR)
    make_server(host, port, app, threaded=True).serve_forever()


if __name__ == "__main__":
    kind, (host, port) = sys.argv[1], sys.argv[2].split(":")
    if kind in ("fastapi", "runs"):
        serve_fastapi(host, int(port), has_runs=kind == "runs")
    else:
        serve_wsgi(kind, host, int(port))
