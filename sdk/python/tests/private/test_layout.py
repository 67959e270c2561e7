"""The rules for tests/public and for the times of the package.

The next release runs tests/public unchanged, with its own times.py. These tests therefore use no other private name,
and import no other file from outside. They read the manual, the examples and the shared cases of their own checkout.
"""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import mainstem

import times

TESTS, SOURCE = Path(times.__file__).parent, Path(mainstem.__file__).parent
PUBLIC = sorted((TESTS / "public").rglob("*.py"))
OUTSIDE = {"private", *(path.stem for path in TESTS.rglob("*.py"))} - {"times", *(path.stem for path in PUBLIC)}
PRIVATE_PATH = re.compile(r"\bmainstem(\.\w+)*[./]_[^_]|from mainstem[\w.]* import .*\b_")
WAITS = {"sleep", "wait", "wait_for", "call_later", "join", "is_set_within", "_until"}


def private_names_in(source: str) -> Iterator[str]:
    """Yields the private names that a test uses, also in a string such as a program, and its imports from outside."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(names=names) | ast.ImportFrom(names=names):
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                for name in (prefix + one.name for one in names):
                    if PRIVATE_PATH.match(name) or name.partition(".")[0] in OUTSIDE or name.startswith("times."):
                        yield name
            # The OpenAI Agents SDK calls this method, so its name cannot change.
            case ast.Attribute(value=ast.Name(id="self")) | ast.Attribute(attr="_atomic_replace_items"):
                pass
            case ast.Attribute(attr=name) if re.match("_[^_]", name):
                yield name
            case ast.Call(func=function, args=[_, ast.Constant(value=str(name)), *_]) if re.match("_[^_]", name):
                if ast.unparse(function).endswith("attr"):
                    yield name
            case ast.Constant(value=str(text)) if PRIVATE_PATH.search(text):
                yield text


def misplaced_times_in(source: str) -> Iterator[str]:
    """Yields each time of a module that a test could not change."""
    tree = ast.parse(source)
    bodies = [node.body for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    bodies += [[node.body] for node in ast.walk(tree) if isinstance(node, ast.Lambda)]
    in_functions = {node for body in bodies for statement in body for node in ast.walk(statement)}
    for node in ast.walk(tree):
        match node:
            case ast.Name(id=name) | ast.alias(name=name) if "SECONDS" in name:
                yield name
            case ast.Attribute(attr=name) if "SECONDS" in name and node not in in_functions:
                yield name
            case ast.Call(func=ast.Attribute(attr=name) | ast.Name(id=name)) if name in WAITS:
                if any(map(is_literal_time, [*node.args, *(one.value for one in node.keywords)])):
                    yield ast.unparse(node)


def is_literal_time(node: ast.expr) -> bool:
    match node:
        case ast.Constant(value=int(seconds) | float(seconds)):
            return seconds > 0
        case ast.BinOp(op=ast.Mult() | ast.Add(), left=left, right=right):
            return is_literal_time(left) or is_literal_time(right)
    return False


def test_public_tests_use_only_public_names() -> None:
    assert len(PUBLIC) > 30
    assert [(path.name, name) for path in PUBLIC for name in private_names_in(path.read_text())] == []


def test_each_time_is_in_one_file_and_is_read_when_it_is_used() -> None:
    files = [path for path in SOURCE.rglob("*.py") if path.name != "_times.py"]
    assert [(path.name, name) for path in files for name in misplaced_times_in(path.read_text())] == []
    used = {name for path in files for name in re.findall(r"\b_times\.(\w+)", path.read_text())}
    assert used == set(times.CONSTANTS.values())


@pytest.mark.parametrize(
    "source",
    [
        "from mainstem._chats import run",
        "from mainstem.asgi import Resumable, _answer",
        "import mainstem._times",
        "from times import _times",
        "from test_layout import TESTS",
        "client._connection",
        "patch.setattr(client, '_connection', 1)",
        "patch.setattr('mainstem.asgi._http.NAME', 1)",
        "program = 'from mainstem import Mainstem, _times'",
    ],
)
def test_rule_finds_a_private_name(source: str) -> None:
    assert list(private_names_in(source))


@pytest.mark.parametrize(
    "source",
    [
        "_PAUSE_SECONDS = 1",
        "from ._times import END_SECONDS",
        "def wait(seconds=_times.END_SECONDS): pass",
        "asyncio.sleep(0.5 * random.random())",
        "asyncio.wait(tasks, timeout=2)",
    ],
)
def test_rule_finds_a_misplaced_time(source: str) -> None:
    assert list(misplaced_times_in(source))


def test_each_time_has_one_kind() -> None:
    assert sorted([*times.LIMITS, *times.PAUSES, *times.OTHERS, *times.FIXED]) == sorted(times.CONSTANTS)


def test_limits_are_as_long_as_in_the_releases() -> None:
    """All other tests lengthen them, and would not notice a shorter one, which can fail a program of a release."""
    released = {
        1: "settle local_run end release",
        2: "first_contact rescue precedence",
        3: "explain stall keep_alive start",
        5: "impatient will cleanup known_run flush",
        10: "blocked",
        15: "request_silence token_call middleware_keep_alive",
        25: "entry",
        45: "live_silence",
        60: "retry tool_call backlog",
    }
    want = {name: seconds for seconds, names in released.items() for name in names.split()}
    assert {name: times.DEFAULTS[name] for name in times.LIMITS} == want


def test_all_times_can_be_scaled_and_one_can_be_set() -> None:
    times.scale(2)
    times.change(tick=7)
    package = mainstem._times
    assert (package.HEARTBEAT_SECONDS, package.END_SECONDS, package.TICK_SECONDS, package.CLAIM_SECONDS) == (
        2,
        2,
        7,
        15,
    )
    with pytest.raises(KeyError):
        times.change(unknown=1)
