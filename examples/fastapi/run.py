"""Starts the chat with two workers, and a temporary node unless DS_URL names one."""

import os
from contextlib import ExitStack
from pathlib import Path

import uvicorn

if __name__ == "__main__":
    with ExitStack() as stack:
        if "DS_URL" not in os.environ:
            from mainstem_server import start_node

            os.environ["DS_URL"] = stack.enter_context(start_node()).url
        port = int(os.environ.get("PORT", "8000"))
        uvicorn.run("app:app", app_dir=str(Path(__file__).parent), port=port, workers=2, timeout_graceful_shutdown=3)
