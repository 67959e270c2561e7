"""The rules for the imports, the folders and the options of the package, and for the private members of a writer."""

import ast
import graphlib
import inspect
import json
import re
from collections import Counter
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

import pytest

import mainstem
from mainstem import Chats, Runs, blocking

SOURCE = Path(mainstem.__file__).parent
# From the top. The client lies below them, and the entry points above.
FLOORS = ["attempts", "routes", "run", "store", "log", "format"]
ENTRY_POINTS = re.compile(r"mainstem(\.(_chat_client|blocking|asgi|frameworks|sessions)(\..*)?)?")
# With the types of the standard library, these are all that the floor format may use of the client.
WITHOUT_REQUESTS = {"mainstem._messages", "mainstem._times", "mainstem.errors", "mainstem.parts"}
FILES_MAX = 20


def module_of(path: Path) -> str:
    return ".".join(path.relative_to(SOURCE.parent).with_suffix("").parts).removesuffix(".__init__")


PATHS = {module_of(path): path for path in SOURCE.rglob("*.py")}


def imports_in(source: str, package: str) -> set[str]:
    """Returns the modules of ours that a source imports anywhere, also for types and within functions."""
    names = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(names=aliases):
                names |= {one.name for one in aliases}
            case ast.ImportFrom(module=module, names=aliases, level=level):
                base = resolve_name("." * level + (module or ""), package)
                names |= {f"{base}.{one.name}" if f"{base}.{one.name}" in PATHS else base for one in aliases}
            case ast.Call(func=function, args=[ast.Constant(value=str(name)), *_]):
                if ast.unparse(function).endswith(("import_module", "__import__")):
                    names.add(resolve_name(name, package))
    return names & PATHS.keys()


IMPORTS = {name: imports_in(path.read_text(), module_of(path.with_name("__init__.py"))) for name, path in PATHS.items()}


def depth_of(module: str) -> int:
    """A folder of the chats that is no floor is an error."""
    if module.startswith("mainstem._chats."):
        return FLOORS.index(module.split(".")[2])
    return -1 if ENTRY_POINTS.fullmatch(module) else len(FLOORS)


def private_members_of(kind: ast.ClassDef) -> set[str]:
    names = {node.name for node in kind.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
    names |= {one.attr for one in ast.walk(kind) if isinstance(one, ast.Attribute) and isinstance(one.ctx, ast.Store)}
    return {name for name in names if re.match("_[^_]", name)}


def uses_of_writers_in(source: str) -> Iterator[str]:
    """Yields each use of a private member of a writer. A name that the client has too counts by its object."""
    classes = [
        node for name in ("_writer", "_client") for node in ast.parse(PATHS[f"mainstem.{name}"].read_text()).body
    ]
    members = {node.name: private_members_of(node) for node in classes if isinstance(node, ast.ClassDef)}
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.ClassDef(bases=bases) if any(ast.unparse(base).endswith("Writer") for base in bases):
                yield node.name
            case ast.Attribute(value=value, attr=name) if name in members["Writer"] | members["InnerWriter"]:
                owner = ast.unparse(value)
                is_client = name in members["Mainstem"] and re.search("mainstem$|client$", owner)
                if owner not in ("self", "super()") and not is_client:
                    yield ast.unparse(node)


def test_each_floor_imports_only_those_below_it() -> None:
    assert {depth_of(module) for module in PATHS} == set(range(-1, len(FLOORS) + 1))
    assert [(one, other) for one in IMPORTS for other in IMPORTS[one] if depth_of(other) < depth_of(one)] == []


def test_middleware_imports_nothing_of_the_chats() -> None:
    assert [one for one in IMPORTS["mainstem.asgi"] if "chat" in one] == []


def test_format_sends_no_request() -> None:
    used = {other for one in IMPORTS if one.startswith("mainstem._chats.format") for other in IMPORTS[one]}
    assert {one for one in used if not one.startswith("mainstem._chats.format")} <= WITHOUT_REQUESTS


def test_no_files_import_each_other_in_a_circle() -> None:
    assert len([*graphlib.TopologicalSorter(IMPORTS).static_order()]) == len(PATHS)


@pytest.mark.parametrize(
    "source",
    [
        "from ..run.turn import Turn",
        "from ..run import turn",
        "import mainstem._chats.run.turn",
        "if TYPE_CHECKING: from ..run.turn import Turn",
        "def late(): from mainstem._chats.run import turn",
        "import_module('..run.turn', __package__)",
    ],
)
def test_rule_finds_an_import(source: str) -> None:
    assert imports_in(source, "mainstem._chats.store") == {"mainstem._chats.run.turn"}


def test_no_folder_has_too_many_files() -> None:
    counts = Counter(path.parent for path in PATHS.values() if path.name != "__init__.py")
    assert {folder.name: count for folder, count in counts.items() if count > FILES_MAX} == {}


def test_both_kinds_of_classes_have_the_shared_defaults() -> None:
    for own, other in (Chats, blocking.Chats), (Runs, blocking.Runs):
        assert _defaults_of(own) == _defaults_of(other)
    shared = json.loads((SOURCE.parents[2] / "chat-defaults.json").read_text())
    defaults = _defaults_of(Chats) | _defaults_of(Runs)
    got = {name: defaults[re.sub("[A-Z]", r"_\g<0>", name).lower()] for name in shared}
    assert json.loads(json.dumps(got)) == shared


def _defaults_of(kind: type) -> dict[str, object]:
    return {name: one.default for name, one in inspect.signature(kind).parameters.items()}


def test_only_its_own_file_uses_the_private_members_of_a_writer() -> None:
    others = [path for name, path in PATHS.items() if name != "mainstem._writer"]
    assert [(path.name, use) for path in others for use in uses_of_writers_in(path.read_text())] == []


@pytest.mark.parametrize(
    "source",
    ["lease._on_abort = None", "self._writer._producer.put(b'')", "one._connection", "class Own(Writer): pass"],
)
def test_rule_finds_a_private_member_of_a_writer(source: str) -> None:
    assert list(uses_of_writers_in(source))
