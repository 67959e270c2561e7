"""A PostgreSQL server in a temporary directory. It listens only on a Unix socket there."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

# Debian keeps the server's programs off the PATH.
PG_CTL = shutil.which("pg_ctl") or max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
# PostgreSQL refuses to run as root.
_USER = "nobody" if os.geteuid() == 0 else None


def control(directory: str, *args: str) -> None:
    command = [PG_CTL, "--silent", "--pgdata", f"{directory}/data", "--log", f"{directory}/log", *args]
    subprocess.run(command, user=_USER, cwd=directory, env={"PATH": os.defpath}, check=True)


@contextmanager
def server(max_connections: int) -> Iterator[str]:
    """Yields the directory, which is the host for clients. The user and the database are named postgres."""
    # TMPDIR can be private to root, or too long for the path of a socket.
    with TemporaryDirectory(dir="/tmp") as directory:
        if _USER:
            shutil.chown(directory, _USER)
        control(directory, "init", "-o", "--username=postgres --auth=trust --encoding=UTF8 --no-sync")
        control(directory, "start", "-o", f"-F -h '' -k {directory} -N {max_connections}")
        try:
            yield directory
        finally:
            control(directory, "stop", "--mode=immediate")
