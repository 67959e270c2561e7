"""Three nodes with access control, from bin/mainstem or the program in the variable MAINSTEM_PROGRAM."""

import atexit
import functools
import json
import os
import random
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.request
from dataclasses import dataclass
from itertools import count
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

ROOT = Path(__file__).resolve().parents[4]
PROGRAM = os.environ.get("MAINSTEM_PROGRAM", str(ROOT / "bin" / "mainstem"))
RULES = '[{pattern = "ruled/**", ttl = "1h", wait_for_creation = true, create_on_append = true}]'
# With one thread and fewer collections, the nodes need less CPU time.
VARIABLES = {"DS_STREAMS__RULES": RULES, "GOMAXPROCS": "1", "GOGC": "400"}

# The ports are below those of sdk/js/test, of the tests in Go and of outgoing connections.
_ports = count(random.SystemRandom().randrange(6700, 9700))


def free_address() -> str:
    """Returns a loopback address with a port that is free for TCP and UDP."""
    while True:
        port = next(_ports)
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            try:
                tcp.bind(("127.0.0.1", port))
                udp.bind(("127.0.0.1", port))
            except OSError:
                continue
        return f"127.0.0.1:{port}"


@dataclass
class Node:
    id: str
    url: str
    command: list[str]
    log: Path
    process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the node with its data, unless it runs."""
        if not self.process:
            with self.log.open("ab") as log:
                self.process = subprocess.Popen(self.command, env=VARIABLES, stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None


class Cluster:
    def __init__(self, directory: Path) -> None:
        keys = {
            "ES256": ec.generate_private_key(ec.SECP256R1()),
            "EdDSA": ed25519.Ed25519PrivateKey.generate(),
            "RS256": rsa.generate_private_key(65537, 2048),
        }
        pem, plain = serialization.Encoding.PEM, serialization.NoEncryption()
        self.private_keys = {
            name: key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain).decode()
            for name, key in keys.items()
        }
        self.private_key = self.private_keys["ES256"]
        public = serialization.PublicFormat.SubjectPublicKeyInfo
        public_keys = [key.public_key().public_bytes(pem, public) for key in keys.values()]
        (directory / "public.pem").write_bytes(b"".join(public_keys))

        new_key = [PROGRAM, "auth", "new-key", "--name", "test", "--scopes", "admin", "--streams", "**"]
        output = subprocess.run(new_key, capture_output=True, text=True, check=True)
        (directory / "keys.toml").write_text(output.stdout)
        self.api_key: str = re.findall(r"ms_\S+", output.stderr)[0]

        (directory / "join-token").write_text(secrets.token_hex(32))
        gossip = [free_address() for _ in range(3)]
        self.nodes = [_node(f"n{i + 1}", directory, gossip[i], gossip) for i in range(3)]
        self.urls = [node.url for node in self.nodes]

    def start(self) -> None:
        """Starts the nodes that do not run, and waits until the cluster tolerates the loss of one."""
        for node in self.nodes:
            node.start()
        self.leader()

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def leader(self) -> Node:
        """Returns the leader, when the cluster tolerates its loss. It blocks."""
        deadline = time.monotonic() + 120
        while time.monotonic() < deadline:
            states = [self._status(url) for url in self.urls]
            for node in self.nodes:
                if all(state.get("failure_tolerance") == 1 and state.get("leader") == node.id for state in states):
                    return node
            time.sleep(0.1)
        logs = "\n".join(line for node in self.nodes for line in node.log.read_text().splitlines()[-8:])
        raise TimeoutError(f"The cluster has no leader with three voters:\n{logs}")

    def _status(self, url: str) -> dict[str, object]:
        request = urllib.request.Request(f"{url}/v1/cluster/status")
        request.add_header("Authorization", f"Bearer {self.api_key}")
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as response:
                return dict(json.load(response))
        except OSError:
            return {}


@functools.cache
def shared_cluster() -> Cluster:
    """Returns the cluster of all tests. It ends with the process."""
    directory = tempfile.mkdtemp(prefix="mainstem-python-")
    atexit.register(shutil.rmtree, directory)
    cluster = Cluster(Path(directory))
    atexit.register(cluster.kill)
    cluster.start()
    return cluster


def single_node(directory: Path, settings: str) -> Node:
    """Starts a node without access control, with these settings in TOML. The caller kills it."""
    (directory / "node.toml").write_text(settings)
    address, peer, gossip = (free_address() for _ in range(3))
    flags = [f"--addr={address}", f"--peer-addr={peer}", f"--gossip-addr={gossip}"]
    flags += [f"--config={directory / 'node.toml'}", f"--data-dir={directory / 'data'}"]
    node = Node("single", f"http://{address}", [PROGRAM, "serve", *flags], directory / "node.log")
    node.start()
    return node


def _node(name: str, directory: Path, gossip: str, join: list[str]) -> Node:
    address = free_address()
    flags = {
        "node-id": name,
        "data-dir": directory / name,
        "addr": address,
        "peer-addr": free_address(),
        "gossip-addr": gossip,
        "bootstrap-expect": 3,
        "join": ",".join(join),
        "join-token-file": directory / "join-token",
        # A busy machine must not cause an election.
        "raft-heartbeat-timeout": "3s",
        "raft-election-timeout": "3s",
        "raft-leader-lease-timeout": "3s",
        "auth-keys": directory / "keys.toml",
        "auth-jwt-key": directory / "public.pem",
        "auth-jwt-leeway": "1s",
        "webhooks-allow-insecure": "true",
    }
    command = [PROGRAM, "serve", *(f"--{flag}={value}" for flag, value in flags.items())]
    return Node(name, f"http://{address}", command, directory / f"{name}.log")
