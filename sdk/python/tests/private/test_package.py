"""Installs the package outside the checkout."""

import importlib
import importlib.metadata
import os
import pkgutil
import re
import shutil
import site
import sys
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from test_manual import PROGRAM, localized, run

import mainstem
from mainstem.frameworks._versions import TESTED

from cluster import ROOT, Cluster

PACKAGE = ROOT / "sdk" / "python"
FOR_USERS = re.compile(r"(?!ARCHITECTURE|design/).*\.(md|svg|yaml)$")


def files_in(directory: Path) -> set[str]:
    return {path.relative_to(directory).as_posix() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.tier("release")
@pytest.mark.parametrize("source", ["wheel", "git"])
def test_installs_outside_the_checkout(cluster: Cluster, name: str, tmp_path: Path, source: str) -> None:
    # The build and the dependencies use the pinned packages of this environment, so the test needs no registry.
    uv = [Path(sys.executable).with_name("uv"), "--quiet", "--no-cache"]
    options = ["--python", sys.executable, "--no-build-isolation", "--no-index"]
    copy, target = tmp_path / "repository", tmp_path / "installed"
    shutil.copytree(PACKAGE, copy / "sdk" / "python", symlinks=True, ignore=shutil.ignore_patterns(".*", "__pycache__"))
    shutil.copytree(ROOT / "docs", copy / "docs")
    if source == "wheel":
        run(*uv, "build", *options, "--out-dir", tmp_path, "sdk/python", cwd=copy)
        (requirement,) = tmp_path.glob("*.whl")
    else:
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org"]
        for arguments in ["init"], ["add", "."], ["commit", "-m", "test"]:
            run(*git, *arguments, cwd=copy, GIT_CONFIG_GLOBAL=os.devnull)
        requirement = f"git+{copy.as_uri()}#subdirectory=sdk/python"
    run(*uv, "pip", "install", *options, "--no-deps", "--target", target, requirement, cwd=tmp_path)

    version = (ROOT / "VERSION").read_text().strip()
    assert (target / f"mainstem-{version}.dist-info" / "licenses" / "LICENSE").exists()
    assert (target / "mainstem" / "py.typed").exists()
    sources = {path for path in files_in(PACKAGE / "src" / "mainstem") if path.endswith(".py")}
    assert "_chats/format/stored/guessed_text.py" in sources and sources <= files_in(target / "mainstem")
    for_users = set(filter(FOR_USERS.match, files_in(ROOT / "docs")))
    assert "python.md" in for_users
    assert files_in(target / "mainstem" / "docs") == for_users
    ((program, _),) = PROGRAM.findall((PACKAGE / "README.md").read_text())[:1]
    # Without the module site, Python does not find the checkout.
    paths = os.pathsep.join([str(target), *site.getsitepackages()])
    output = run(sys.executable, "-S", "-c", localized(program, cluster, name), cwd=tmp_path, PYTHONPATH=paths)
    assert output == "{'text': 'Hello'}\n"


def test_needs_no_framework(tmp_path: Path) -> None:
    """An application can have any version of a framework, or none."""
    frameworks = ["agents", "anyio", "fastapi", "google", "langgraph", "pydantic", "starlette", "uvicorn"]
    frameworks += ["anthropic", "claude_agent_sdk", "openai"]
    # With None in sys.modules, an import fails.
    program = f"import sys; sys.modules.update(dict.fromkeys({frameworks})); import mainstem.asgi, mainstem.blocking"
    converters = "mainstem.frameworks.anthropic, mainstem.frameworks.openai"
    run(sys.executable, "-c", f"{program}, mainstem.sessions, {converters}", cwd=tmp_path)
    (line,) = re.findall(r"^dependencies = .*", (PACKAGE / "pyproject.toml").read_text(), re.MULTILINE)
    assert re.findall(r'"([\w-]+)', line) == ["aiohttp", "cryptography", "yarl"]


@pytest.mark.tier("release")
@pytest.mark.skipif(sys.version_info < (3, 11), reason="the frameworks have older versions for Python 3.10")
def test_manual_and_extras_name_the_tested_versions() -> None:
    table = (ROOT / "docs" / "python.md").read_text().partition("| framework | tested version | extra |")[2]
    rows = re.findall(r"^\| `(.+)` \| ([\d.]+) \| ?`?([\w-]*)`? \|$", table.partition("\n\n")[0], re.MULTILINE)
    assert {extra for *_, extra in rows} - {""} == {*importlib.metadata.metadata("mainstem").get_all("Provides-Extra")}
    requirements = [*map(Requirement, importlib.metadata.requires("mainstem"))]
    for name, version, extra in rows:
        installed = importlib.metadata.version(name)
        assert installed.startswith(f"{version}."), name
        own = [one for one in requirements if one.name == name and one.marker.evaluate({"extra": extra})]
        assert all(installed in one.specifier for one in own), name
        if extra:
            *first, last = TESTED[name]
            assert [*first, last] == [*map(int, version.split("."))][: 2 if version.startswith("0.") else 1], name
            assert any(f"<{'.'.join(map(str, [*first, last + 1]))}," in str(one.specifier) for one in own), name


def test_each_module_can_be_imported() -> None:
    names = [module.name for module in pkgutil.walk_packages(mainstem.__path__, "mainstem.")]
    assert "mainstem.frameworks.langgraph" in names
    for name in names:
        try:
            importlib.import_module(name)
        except ModuleNotFoundError as error:
            # versions.sh installs no agent framework. Python has still compiled the module.
            assert name.startswith("mainstem.frameworks.") and not str(error.name).startswith("mainstem")
