"""The plugin that divides the tests into parts. Each part checks its own entries when it runs."""

import os
import subprocess
import sys
from pathlib import Path

import parts
import pytest

FILES = {
    "public/test_new.py": "def test_new(): pass",
    "public/test_writer.py": "def test_new(): pass",
    "public/test_sessions.py": "def test_new(): pass\n"
    "def test_the_sample_of_the_format(): open('../../VERSION').close()",
    "public/asgi/test_servers.py": "import pytest\n@pytest.mark.parametrize('name', ['uvicorn', 'new'])\n"
    "def test_middleware_changes_nothing_else(name): pass",
}


@pytest.fixture
def package(tmp_path: Path) -> Path:
    """A checkout with the plugin and a few tests."""
    package = tmp_path / "sdk" / "python"
    (package / "tests/public/asgi").mkdir(parents=True)
    (package / "pytest.ini").write_text("[pytest]\ntestpaths = tests\npythonpath = tests")
    (tmp_path / "VERSION").touch()
    for name, code in {**FILES, "parts.py": Path(parts.__file__).read_text()}.items():
        (package / "tests" / name).write_text(code)
    return package


def run(package: Path, *arguments: str) -> tuple[int, str]:
    command = [sys.executable, "-m", "pytest", "-p", "parts", "-rp", *arguments]
    variables = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    result = subprocess.run(command, cwd=package, env=variables, capture_output=True, text=True)
    return result.returncode, result.stdout + result.stderr


def test_each_entry_has_one_part_and_a_file() -> None:
    assert sorted(entry for entries in parts.PARTS.values() for entry in entries) == sorted(parts.PART_OF)
    assert [entry for entry in parts.PART_OF if not (parts.TESTS / entry.partition("::")[0]).is_file()] == []


def test_parts_run_each_test_once(package: Path) -> None:
    def passed(*arguments: str) -> list[str]:
        return [line for line in run(package, "tests", *arguments)[1].splitlines() if line.startswith("PASSED")]

    by_part = {part: passed(f"--part={part}") for part in parts.PARTS}
    assert sorted(test for tests in by_part.values() for test in tests) == sorted(passed())
    counts = {part: len(tests) for part, tests in by_part.items() if tests}
    assert counts == {"main": 3, "frameworks": 1, "manual": 1, "server": 1}


def test_entry_without_a_test_is_an_error(package: Path) -> None:
    status, output = run(package, "--part=server")
    assert status == pytest.ExitCode.USAGE_ERROR
    assert "public/test_reader.py" in output and "public/test_writer.py" not in output


@pytest.mark.parametrize("code", ["open(page)", "def test_new(): subprocess.run(['cat', page])"])
def test_part_cannot_use_a_file_that_is_not_its_input(package: Path, tmp_path: Path, code: str) -> None:
    (package / "tests/public/test_new.py").write_text(f"import subprocess\npage = '{tmp_path}/VERSION'\n{code}")
    status, output = run(package, "--part=main", "tests")
    assert status != 0 and "VERSION is no input of the part main" in output
