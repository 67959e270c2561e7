"""Runs the tests of a release with today's package, for test/previous: python previous.py RESULTS [ARGUMENTS OF PYTEST]

The working directory is a copy of the package of the release, with today's src. RESULTS gets a line of JSON for each
test. The first run removes each test that depends on a private name of the package, directly or through the
definitions and fixtures of the tests. It also removes the tests that start further programs, which take minutes.

A fixture can set a private constant, because fixtures only shorten waits or allow for a slow machine. This does nothing
if today's package lacks the constant.
"""

import ast
import json
import pkgutil
import re
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

PRIVATE = re.compile(r"mainstem(\.\w+)*\._")
CONSTANT = re.compile(r"[\w.]+\.[A-Z_]+")
# The constants of the release that have another place today.
MOVED = {
    "asgi._replay.KNOWN_RUN_SECONDS": ["_chats.replay.KNOWN_RUN_SECONDS"],
    "asgi._body.END_SECONDS": ["_chats.delivery.END_SECONDS", "_chats.serving.LOCAL_RUN_SECONDS"],
}
EXCLUDED = Path("excluded.json")


class Module:
    """A file of the tests."""

    def __init__(self, path: Path) -> None:
        self.path, self.tree = path, ast.parse(path.read_text())
        # The whole name of each imported one, and the names that depend on a private one.
        self.origins: dict[str, str] = {}
        self.private: set[str] = set()
        for node in self.tree.body:
            if isinstance(node, ast.Import | ast.ImportFrom):
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                self.origins |= {one.asname or one.name: prefix + one.name for one in node.names}
            elif is_fixture(node):
                self._tolerate_missing_constants(node)

    def find_private_names(self, modules: dict[str, "Module"], fixtures: set[str], own: set[str]) -> None:
        """Extends `private` by one step. `own` has the attributes that the tests define themselves."""
        for name, origin in self.origins.items():
            module, _, member = origin.rpartition(".")
            starts_programs = origin == "subprocess" and self.path.name.startswith("test_")
            if PRIVATE.match(origin) or starts_programs or (module in modules and member in modules[module].private):
                self.private.add(name)
        for node in self.tree.body:
            if any(self._is_private(one, fixtures, own) for one in ast.walk(node)):
                self.private.update(names_of(node))
                if is_fixture(node) and "autouse=True" in ast.unparse(node):
                    self.private.update(self.tests())

    def tests(self) -> list[str]:
        return [name for node in self.tree.body for name in names_of(node) if name.startswith("test_")]

    def write(self) -> None:
        """Writes the file without its private names."""
        body = [*ast.parse("from previous import set_constant").body]
        for node in self.tree.body:
            if isinstance(node, ast.Import | ast.ImportFrom):
                node.names = [one for one in node.names if (one.asname or one.name) not in self.private]
                body += [node] if node.names else []
            elif self.private.isdisjoint(names_of(node)):
                body.append(node)
        self.path.write_text(ast.unparse(ast.Module(body, [])))

    def _is_private(self, node: ast.AST, fixtures: set[str], own: set[str]) -> bool:
        match node:
            case ast.Name(id=name):
                return name in self.private
            case ast.arg(arg=name):
                return name in self.private or name in fixtures
            case ast.Attribute(value=ast.Name(id="self")):
                return False
            case ast.Attribute(attr="create_subprocess_exec"):
                return True
            case ast.Attribute(attr=name):
                return bool(re.fullmatch(r"_[^_]\w*", name)) and name not in own
            case ast.Constant(value=str(text)):
                return bool(PRIVATE.match(text))
        return False

    def _tolerate_missing_constants(self, fixture: ast.stmt) -> None:
        for call in ast.walk(fixture):
            match call:
                case ast.Call(func=ast.Attribute(attr="setattr"), args=[ast.Constant(value=str(target)), value]):
                    pass
                case ast.Call(
                    func=ast.Attribute(attr="setattr"), args=[ast.Name(id=module), ast.Constant(value=name), value]
                ):
                    target = f"{self.origins.get(module)}.{name!s}"
                case _:
                    continue
            if PRIVATE.match(target) and CONSTANT.fullmatch(target):
                call.args = [call.func.value, ast.Constant(target.removeprefix("mainstem.")), value]
                call.func = ast.Name("set_constant")


def is_fixture(node: ast.stmt) -> bool:
    return any(ast.unparse(one).startswith("pytest.fixture") for one in getattr(node, "decorator_list", []))


def names_of(node: ast.stmt) -> list[str]:
    if isinstance(node, ast.Assign | ast.AnnAssign):
        return [one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)]
    return [node.name] if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) else []


def set_constant(monkeypatch: pytest.MonkeyPatch, target: str, value: object) -> None:
    for moved in MOVED.get(target, [target]):
        owner, _, name = f"mainstem.{moved}".rpartition(".")
        with suppress(ImportError, AttributeError):
            monkeypatch.setattr(pkgutil.resolve_name(owner), name, value)


def remove_private_tests(directory: Path) -> list[str]:
    """Rewrites the files of the tests, and returns the names of the removed tests."""
    modules = [Module(path) for path in sorted(directory.rglob("*.py"))]
    by_name = {module.path.stem: module for module in modules}
    nodes = [node for module in modules for node in ast.walk(module.tree)]
    own = {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
    count = -1
    while count < (count := sum(len(module.private) for module in modules)):
        fixtures = {name for module in modules if module.path.stem == "conftest" for name in module.private}
        for module in modules:
            module.find_private_names(by_name, fixtures, own)
    for module in modules:
        module.write()
    return [f"{module.path}::{name}" for module in modules for name in module.tests() if name in module.private]


class Reporter:
    """A plugin of pytest."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def add(self, name: str, outcome: str, text: str = "") -> None:
        with self._path.open("a") as file:
            file.write(json.dumps({"name": name, "outcome": outcome, "text": text}) + "\n")

    def pytest_runtest_logreport(self, report: Any) -> None:
        if report.when == "call" or not report.passed:
            self.add(report.nodeid, "excluded" if report.skipped else report.outcome, report.longreprtext)


def main() -> None:
    import mainstem

    assert Path(mainstem.__file__).is_relative_to(Path.cwd()), f"{mainstem.__file__} is not the package under test"
    sys.modules["previous"] = sys.modules[__name__]
    # Otherwise a test could import today's file in place of one that the release lacks.
    sys.path.remove(str(Path(__file__).parent))
    if not EXCLUDED.exists():
        EXCLUDED.write_text(json.dumps(remove_private_tests(Path("tests"))))
    reporter = Reporter(Path(sys.argv[1]))
    for name in json.loads(EXCLUDED.read_text()):
        reporter.add(name, "excluded")
    sys.exit(pytest.main(sys.argv[2:], [reporter]))


if __name__ == "__main__":
    main()
