"""Two network namespaces with a link between them. Loopback's large buffers hide a peer that has gone silent."""

import ctypes
import os
import shutil
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

SERVER = "192.0.2.1"
_CLONE_NEWNET = 0x40000000


class Namespace(ThreadPoolExecutor):
    """A thread in a namespace of its own. Its sockets stay there, and the namespace ends with the last of them."""

    def __init__(self) -> None:
        super().__init__(1)
        self.thread_id = self.submit(threading.get_native_id).result()

    def unshare(self) -> bool:
        return self.submit(ctypes.CDLL(None).unshare, _CLONE_NEWNET).result() == 0

    def ip(self, command: str) -> None:
        self.submit(subprocess.run, ["ip", *command.split()], check=True).result()

    def socket(self) -> socket.socket:
        return self.submit(socket.socket).result()


@contextmanager
def linked() -> Iterator[tuple[Namespace, Namespace]]:
    """Yields the namespaces of a server and a client. The interface is named `link0` in both."""
    with Namespace() as server, Namespace() as client:
        if not (shutil.which("ip") and os.path.exists("/proc/self/ns/net") and server.unshare() and client.unshare()):
            pytest.skip("Network namespaces need Linux, root and the package iproute2.")
        server.ip(f"link add name link0 type veth peer name link0 netns {client.thread_id}")
        for side, address in (server, SERVER), (client, "192.0.2.2"):
            side.ip(f"address add {address}/24 dev link0")
            side.ip("link set dev link0 up")
        yield server, client
