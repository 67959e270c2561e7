"""The program of Mainstem, and a node for tests."""

from __future__ import annotations

import atexit
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

__all__ = ["PROGRAM", "Node", "StartError", "start_node"]

PROGRAM = Path(__file__).absolute().with_name("mainstem")
"""The path of the program."""

# mainstem dev prints this text when the node is ready.
_GREETING = re.compile(r"^  (https?://[^/\s]+).*^Admin token[^:]*: (\S+)\n", re.MULTILINE | re.DOTALL)
_POLL_SECONDS = 0.01


class StartError(RuntimeError):
    """The node has not started. The message contains its output."""


class Node:
    """A running node from `start_node`. The end of a `with` block or of the interpreter stops it."""

    url: str
    """The address for clients, such as `http://127.0.0.1:40123`."""
    admin_token: str
    """The bearer token for administrative requests."""

    def __init__(self, process: subprocess.Popen[bytes], directory: Path) -> None:
        self._process = process
        self._directory = directory
        self._owner = os.getpid()
        atexit.register(self.stop)

    def log(self) -> str:
        """Returns the output of the node so far. `stop` deletes it."""
        return (self._directory / "log").read_text(encoding="utf-8", errors="replace")

    def stop(self) -> None:
        """Ends the node at once, and deletes its temporary data. Further calls do nothing."""
        if os.getpid() != self._owner:  # The exit of a forked process does not stop the node of its parent.
            return
        self._process.kill()
        self._process.wait()
        shutil.rmtree(self._directory, ignore_errors=True)
        atexit.unregister(self.stop)

    def __enter__(self) -> Node:
        return self

    def __exit__(self, *error: object) -> None:
        self.stop()

    def _wait_until_ready(self, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        while not (greeting := _GREETING.search(self.log())):
            if self._process.poll() is not None:
                raise StartError(f"the node ended with the code {self._process.returncode}:\n{self.log()}")
            if time.monotonic() >= deadline:
                raise StartError(f"the node was not ready after {timeout} s; raise timeout:\n{self.log()}")
            time.sleep(_POLL_SECONDS)
        self.url, self.admin_token = greeting.groups()


def start_node(*flags: str | os.PathLike[str], env: Mapping[str, str] | None = None, timeout: float = 60) -> Node:
    """Starts an empty node on a free port, and waits until it is ready. Raises `StartError` otherwise.

    `flags` are flags of `mainstem dev`, and `env` has further variables. Paths in both must be absolute: the node runs
    in a temporary directory, so that it does not read `./config`. It ignores the `DS_` variables of this process.
    """
    directory = Path(tempfile.mkdtemp(prefix="mainstem-test-")).absolute()
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("DS_")}
    try:
        with (directory / "log").open("wb") as log:
            process = subprocess.Popen(
                [PROGRAM, "dev", *flags],
                cwd=directory,
                env={**inherited, "TMPDIR": str(directory), "DS_SERVER__BIND_ADDRESS": "127.0.0.1:0", **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
    except BaseException:
        shutil.rmtree(directory)
        raise
    node = Node(process, directory)
    try:
        node._wait_until_ready(timeout)
    except BaseException:
        node.stop()
        raise
    return node
