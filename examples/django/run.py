"""Starts the chat with gunicorn and a Celery worker, and a temporary node unless DS_URL names one."""

import os
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ExitStack() as stack, suppress(KeyboardInterrupt):
        if "DS_URL" not in os.environ:
            from mainstem_server import start_node

            os.environ["DS_URL"] = stack.enter_context(start_node()).url
        if "CELERY_BROKER_URL" not in os.environ:
            os.environ["CELERY_CONFIG_MODULE"] = "directory_config"
            os.environ.setdefault("BROKER_DIR", stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ.setdefault("SECRET_KEY", secrets.token_hex(32))
        address = f"127.0.0.1:{os.environ.get('PORT', '8000')}"
        processes = []
        # Ctrl-C also ends the temporary node, so the worker could not hand its runs over.
        for stop, command in (
            (signal.SIGQUIT, f"gunicorn wsgi:application -b {address} --workers 2 --threads 32 --graceful-timeout 10"),
            (signal.SIGKILL, "celery --app tasks worker --pool threads --concurrency 32"),
        ):
            process = subprocess.Popen([sys.executable, "-m", *command.split()], cwd=Path(__file__).parent)
            processes.append(stack.enter_context(process))
            stack.callback(process.send_signal, stop)
        while all(process.poll() is None for process in processes):
            time.sleep(0.5)
        sys.exit("gunicorn or Celery has ended.")
