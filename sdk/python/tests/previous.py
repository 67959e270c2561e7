"""Delete this file when 0.3.0 is no longer the previous release. The tests/public of later ones runs unchanged.

Runs the tests of 0.3.0 with today's package, for test/previous: python previous.py RESULTS [ARGUMENTS OF PYTEST]

The working directory is a copy of the package of the release, with today's src. RESULTS gets a line of JSON for each
test. The first run rewrites the tests. A setting of a time gets today's name, and a few helpers lose their private
names. It then removes and prints each test that still depends on one, directly or through definitions and fixtures.
"""

import ast
import json
import os
import re
import sys
from pathlib import Path
from typing import Any

import pytest

import times

PRIVATE = re.compile(r"mainstem(\.\w+)*\._|_with_errors")
EXCLUDED = Path("excluded.json")
# The files and tests that do not run for another reason.
LEFT_OUT = {
    "test_deploy.py": "it needs Git, and today's tests have the same",
    "test_installs_outside_the_checkout": "it checks the packaging of the release",
    "test_reference.py": "it checks that the manual of the release has all names",
    "test_the_page_ends_with_the_last_attempt": "it starts eight processes with Django and kills a node",
}
# The times that the tests set, by the end of their module's name, and their names in times.py.
TIMES = {
    "_answer": {"BURST_SECONDS": "burst", "QUESTION_SECONDS": "question", "STOP_SECONDS": "stop"},
    "_connection": {
        "_FIRST_CONTACT_SECONDS": "first_contact",
        "_RETRY_SECONDS": "retry",
        "IMPATIENT_SECONDS": "impatient",
        "LIVE_SILENCE_SECONDS": "live_silence",
        "REQUEST_SILENCE_SECONDS": "request_silence",
    },
    "_credentials": {"_CALL_SECONDS_MAX": "token_call", "_FORBIDDEN_PAUSE_SECONDS": "forbidden_pause"},
    "_http": {"KEEP_ALIVE_SECONDS": "middleware_keep_alive"},
    "_middleware": {"SHUTDOWN_SECONDS": "shutdown"},
    "_responses": {"KEEP_ALIVE_SECONDS": "keep_alive"},
    "_sharing": {"_COLLECT_SECONDS": "collect", "_TICK_SECONDS": "tick", "_TICKET_SECONDS": "ticket"},
    "_sources": {"CLEANUP_SECONDS": "cleanup"},
    "_threads": {"_DEFER_SECONDS": "defer"},
    "_writer": {"_EXPLAIN_SECONDS": "explain", "_HEARTBEAT_SECONDS": "heartbeat", "_PAUSE_SECONDS": "writer_pause"},
    "chat": {"_RESCUE_SECONDS": "rescue"},
    "claims": {"_CLAIM_SECONDS": "claim"},
    "delivery": {"END_SECONDS": "end"},
    "events": {"_RETRY_SECONDS": "response_retry"},
    "model": {"CLEANUP_SECONDS": "cleanup"},
    "replay": {"KNOWN_RUN_SECONDS": "known_run"},
    "run": {
        "_FLUSH_SECONDS": "flush",
        "_SETTLE_SECONDS": "settle",
        "STALL_SECONDS": "stall",
        "UNLOGGED_SECONDS": "unlogged",
        "WATCH_SECONDS": "watch",
    },
    "serving": {"LOCAL_RUN_SECONDS": "local_run"},
    "shutdown": {"CHECK_SECONDS": "poll_signal"},
    "steps": {"CALL_SECONDS": "tool_call"},
    "taker": {"SPREAD_SECONDS": "spread"},
    "turn": {"PRECEDENCE_SECONDS": "precedence"},
}
SETTING = re.compile(r"""\.setattr\((?:"mainstem[\w.]*\.(\w+)\.|(\w+), ")(\w+_SECONDS\w*)",""")
# Patterns in the tests, mostly in helpers that many share, and their replacements. Each must match.
REPLACED = {
    r'for name in ("\w+"), ("\w+"):\n +(.*)f"mainstem\.(\w+)\.\{name\}"(.*)': r"\3\4, \1\5; \3\4, \2\5",
    r'monkeypatch.setattr\("mainstem._chats.shutdown._.*': "today.forget_shutdown()",
    r'any\(file.match\("mainstem/_chats/run.py.*': "today.has_runs()",
    r"\(run.turn.id for runs in self._worker._runs.*? in runs\)": "iter(today.runs_of(self._worker))",
    r"from mainstem._chats.wire import BrokenResponseError": "BrokenResponseError = Exception",
    r"from mainstem._jobs.steps import INTERRUPTED_TEXT": "INTERRUPTED_TEXT = 'The server stopped while this tool was "
    "running. It is unknown whether the call took effect.'",
    r"(self\.chats = Chats\(client, .*)": r"\1; self.chats.client = client",
    r"\.chats\._mainstem": ".chats.client",
    r"return self.servers\[-1\]": r"self.servers[-1].chats = chats; \g<0>",
    r"runs\._chats\.answer": "runs.chats.answer",
    r"connection = self.client._connection": "key = {'Authorization': f'Bearer {self.client.key}'}",
    r"clients.append\(Mainstem.*": r"\g<0>; clients[-1].key = cluster.api_key",
    r'await connection.request\(StoreRequest\("POST".*': "async with aiohttp.request('POST', self.client.url(name), "
    "headers=headers | key) as response: assert response.status in (204, 404)",
    r'monkeypatch.setattr\(_reader.random, "random", lambda: 0\)': "monkeypatch.setattr('random.random', lambda: 0)",
    r"scope: _http.Scope(.*\n +return) wire.header.*": r"scope\1 dict(scope['headers']).get(b'x-user', b'').decode()",
    # These tests pause a model for ever, and have a grace of an hour. A hand-over now waits for the step.
    # An approval that waits for another run has no step.
    r"(?<!approved\.status\)\n    await )old\.hand_over\(\)": "old.hand_over(grace_seconds=0)",
    # The programs that servers run.
    r"serving._wait_of = .*\nmodels.*\n.*\ndelivery.*": "today.change(cleanup=0.01, end=90, poll_max=3600)",
    r"kind\(mainstem, lease_seconds=3600": r"\g<0>, poll_seconds=3600",
    r"chats = chats_of\(\*kinds\)": r"\g<0>; (getattr(request, 'GET', None) or getattr(request, 'query_params', {}))"
    ".get('after') and (NOTES / 'poll').touch()",
    r"_responses.KEEP_ALIVE_SECONDS = 0.1": "today.change(keep_alive=0.1)",
}
# The release passes this test, which it lacks. It shows a difference that test/releases/differences.txt lists.
ADDED = """
async def test_steering_message_to_a_route_of_another_format_gets_204(client):
    app = Application(client, overlap="steer")
    app.headers = {}
    first = app.ask(["q1"], [*say("a1"), "steer"])
    await app.until_stored("a1")
    second, _ = await asyncio.gather(app.ask(["q2"], say("unused")), first)
    assert second.status == 204
"""


class Module:
    """A file of the tests."""

    def __init__(self, path: Path, source: str) -> None:
        self.path, self.tree = path, ast.parse(source)
        # The whole name of each imported one.
        self.origins: dict[str, str] = {}
        # The names to remove, each with its reason.
        self.removed = {name: why for name in self.tests() if (why := LEFT_OUT.get(name) or LEFT_OUT.get(path.name))}
        for node in self.tree.body:
            if isinstance(node, ast.Import | ast.ImportFrom):
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                self.origins |= {one.asname or one.name: prefix + one.name for one in node.names}

    def find_private_names(self, modules: dict[str, "Module"], fixtures: dict[str, str], own: set[str]) -> None:
        """Extends `removed` by one step. `own` has the attributes that the tests define themselves."""
        for name, origin in self.origins.items():
            module, _, member = origin.rpartition(".")
            if PRIVATE.match(origin):
                self.removed.setdefault(name, f"it needs {origin}")
            elif module in modules and member in modules[module].removed:
                self.removed.setdefault(name, modules[module].removed[member])
        for node in self.tree.body:
            if reason := next(filter(None, (self._reason(one, fixtures, own) for one in ast.walk(node))), None):
                names = self.tests() if "autouse=True" in ast.unparse(node) else []
                self.removed = dict.fromkeys(names + names_of(node), reason) | self.removed

    def tests(self) -> list[str]:
        return [name for node in self.tree.body for name in names_of(node) if name.startswith("test_")]

    def write(self) -> None:
        """Writes the file without the removed names."""
        body = []
        for node in self.tree.body:
            if isinstance(node, ast.Import | ast.ImportFrom):
                node.names = [one for one in node.names if (one.asname or one.name) not in self.removed]
                body += [node] if node.names else []
            elif self.removed.keys().isdisjoint(names_of(node)):
                body.append(node)
        source = ast.unparse(ast.Module(body, []))
        self.path.write_text("import today\n" * bool(re.search(r"\btoday\.", source)) + source)

    def _reason(self, node: ast.AST, fixtures: dict[str, str], own: set[str]) -> str | None:
        match node:
            case ast.Name(id=name):
                return self.removed.get(name)
            case ast.arg(arg=name):
                return self.removed.get(name) or fixtures.get(name)
            case ast.Attribute(value=ast.Name(id="self" | "today")):
                return None
            case ast.Attribute(attr=name) if re.fullmatch(r"_[^_]\w*", name) and name not in own:
                return f"it needs the attribute {name}"
            case ast.Constant(value=str(text)) if PRIVATE.match(text):
                return f"it needs {text}"
        return None


def names_of(node: ast.stmt) -> list[str]:
    if isinstance(node, ast.Assign | ast.AnnAssign):
        return [one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)]
    return [node.name] if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) else []


def setting_of_today(setting: re.Match[str]) -> str:
    """Raises `KeyError` for a time that the release or today's package lacks."""
    return f'.setattr(today._times, "{times.CONSTANTS[TIMES[setting[1] or setting[2]][setting[3]]]}",'


def rewrite(directory: Path) -> dict[str, str]:
    """Rewrites the files of the tests, and returns the reason for each removed test."""
    sources = {path: path.read_text() for path in sorted(directory.rglob("*.py"))}
    for pattern, replacement in REPLACED.items():
        before, sources = sources, {path: re.sub(pattern, replacement, text) for path, text in sources.items()}
        assert sources != before, f"The tests are not those of 0.3.0: they lack {pattern}"
    del sources[directory / "previous.py"]
    sources[directory / "asgi" / "test_chats.py"] += ADDED
    modules = [Module(path, SETTING.sub(setting_of_today, source)) for path, source in sources.items()]
    by_name = {module.path.stem: module for module in modules}
    nodes = [node for module in modules for node in ast.walk(module.tree)]
    own = {"_request", *(node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))}
    count = -1
    while count < (count := sum(len(module.removed) for module in modules)):
        fixtures = {name: why for one in modules if one.path.stem == "conftest" for name, why in one.removed.items()}
        for module in modules:
            module.find_private_names(by_name, fixtures, own)
    for module in modules:
        module.write()
    # The tests and their programs import times.py under this name, in both folders.
    (directory / "today.py").write_text(Path(times.__file__).read_text())
    (directory / "asgi" / "today.py").symlink_to("../today.py")
    return {f"{one.path}::{name}": one.removed[name] for one in modules for name in one.tests() if name in one.removed}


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
    # Otherwise a test could import today's file in place of one that the release lacks.
    sys.path.remove(str(Path(__file__).parent))
    # Without cached bytecode, each process of the tests compiles the frameworks again.
    sys.dont_write_bytecode = False
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    if not EXCLUDED.exists():
        EXCLUDED.write_text(json.dumps(rewrite(Path("tests"))))
    reporter = Reporter(Path(sys.argv[1]))
    for name, reason in json.loads(EXCLUDED.read_text()).items():
        print(f"left out: {name}: {reason}")
        reporter.add(name, "excluded", reason)
    sys.exit(pytest.main(sys.argv[2:], [reporter]))


if __name__ == "__main__":
    main()
