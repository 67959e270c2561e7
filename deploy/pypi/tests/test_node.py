"""TestMakeRelease runs these tests against the installed wheel."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import pytest
from mainstem_server import Node, StartError, start_node


def status(url: str, method: str = "GET", token: str = "") -> int:
    request = Request(url, method=method, headers={"Authorization": f"Bearer {token}"} if token else {})
    try:
        with urlopen(request, timeout=60) as response:
            return int(response.status)
    except HTTPError as error:
        with error:
            return error.code


@pytest.fixture
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The empty directory for the temporary files of this process and its children."""
    directory = tmp_path / "temporary files"
    directory.mkdir()
    monkeypatch.setenv("TMPDIR", str(directory))
    monkeypatch.setattr(tempfile, "tempdir", None)
    return directory


def test_nodes_are_separate_and_leave_nothing(mainstem_node: Node, temporary: Path) -> None:
    with start_node() as other:
        assert status(f"{other.url}/v1/stream/a", "PUT") == 201
        assert status(f"{mainstem_node.url}/v1/stream/a") == 404
        assert status(f"{other.url}/v1/cluster/config", token=other.admin_token) == 200
        assert status(f"{other.url}/v1/cluster/config", token=mainstem_node.admin_token) == 401
    other.stop()
    assert not list(temporary.iterdir())
    with pytest.raises(URLError):
        status(other.url)


def test_only_the_arguments_configure_a_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config").mkdir()
    (tmp_path / "config/default.toml").write_text("of_another_program = true")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DS_OF_ANOTHER_PROGRAM", "1")
    with start_node("--data-dir", tmp_path / "data", env={"DS_HTTP__STREAM_BASE_PATH": "/s"}) as node:
        assert status(f"{node.url}/s/a", "PUT") == 201
    with start_node("--data-dir", tmp_path / "data") as node:
        assert status(f"{node.url}/v1/stream/a") == 200


def test_a_failed_start_names_the_cause(temporary: Path) -> None:
    with pytest.raises(StartError, match="--no-such-flag"):
        start_node("--no-such-flag")
    with pytest.raises(TypeError):
        start_node(env={"DS_LIMITS__MAX_STREAMS": 1})  # type: ignore[dict-item]
    assert not list(temporary.iterdir())


def test_a_start_that_hangs_is_ended(tmp_path: Path, temporary: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(StartError, match="raise timeout"):
        start_node("--config", tmp_path / "pipe", timeout=0.05)
    assert not list(temporary.iterdir())


def test_the_exit_stops_a_forgotten_node(temporary: Path) -> None:
    script = "import mainstem_server; print(mainstem_server.start_node().url)"
    url = subprocess.check_output([sys.executable, "-c", script], text=True).strip()
    assert not list(temporary.iterdir())
    with pytest.raises(URLError, match="refused"):
        status(url)
