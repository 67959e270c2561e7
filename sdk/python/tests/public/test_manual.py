"""Runs the programs of the manual."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import ROOT, Cluster

pytestmark = pytest.mark.tier("release")

# The blocks of a page. A program can be followed by its output.
PROGRAM = re.compile(r"^```python\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)


def run(*command: object, cwd: Path, **variables: str) -> str:
    environment = {**os.environ, **variables}
    result = subprocess.run(list(map(str, command)), cwd=cwd, env=environment, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


def localized(program: str, cluster: Cluster, name: str) -> str:
    """Gives the clients of a program the nodes, the key and a folder of their own."""
    program = program.replace('"http://127.0.0.1:4437"', f'{cluster.urls}, token="{cluster.api_key}"')
    return re.sub('"(answers|chats|users/ada)/', rf'"{name}/\1/', program)


def test_the_programs_of_the_manual_print_their_output(cluster: Cluster, name: str, tmp_path: Path) -> None:
    (tmp_path / "private.pem").write_text(cluster.private_key)
    pages = [(ROOT / "docs" / page).read_text() for page in ("python.md", "python-chats.md")]
    programs = [pair for page in pages for pair in PROGRAM.findall(page) if pair[1]]
    assert len(programs) >= 5
    for program, output in programs:
        assert run(sys.executable, "-c", localized(program, cluster, name), cwd=tmp_path) == output
