"""A plugin of pytest that runs one part of the tests: sdk/python/run.sh pytest -p parts --part=manual

A part runs again only after a change of its inputs. A test therefore fails if it uses a file that its part lacks.
"""

import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parents[2]

# An entry is a file, a function, or a function with its parameters. The most exact one decides. The default is "main".
PARTS = {
    # All other tests, and one of the matrix for each framework and host.
    "main": [
        "public/asgi/test_frameworks.py::test_framework",
        "public/asgi/test_servers.py::test_middleware_changes_nothing_else[uvicorn]",
        "public/asgi/test_shutdown.py::test_server_hands_over[async]",
        "public/asgi/test_shutdown.py::test_server_hands_over[django-wsgi]",
        "public/asgi/test_shutdown.py::test_each_end_hands_over[hypercorn-workers]",
        "public/asgi/test_shutdown.py::test_each_end_hands_over[granian-wsgi]",
        "public/asgi/test_celery_runs.py::test_end_of_a_worker[prefork main]",
        "public/asgi/test_pydantic_prompts.py::test_same_prompts_with_all_features",
        "public/asgi/test_same_prompts_langgraph.py::test_agent",
        "public/asgi/test_same_prompts_openai_agents.py::test_approvals_beside_other_calls",
    ],
    # The matrix of agent frameworks, real servers and hosts.
    "frameworks": [
        "public/test_celery.py::test_the_tab_ends_with_the_last_attempt",
        "public/asgi/test_agent_attempts.py",
        "public/asgi/test_agents_as_tools.py",
        "public/asgi/test_celery_runs.py",
        "public/asgi/test_continued_answers.py",
        "public/asgi/test_frameworks.py",
        "public/asgi/test_graph_state.py",
        "public/asgi/test_graph_threads.py",
        "public/asgi/test_graph_tools.py",
        "public/asgi/test_graph_turns.py",
        "public/asgi/test_hidden_notes.py",
        "public/asgi/test_interrupted_calls.py",
        "public/asgi/test_model_start.py::test_async_tools_of_an_agent_finish_after_a_stop",
        "public/asgi/test_pydantic_prompts.py",
        "public/asgi/test_same_prompts_langgraph.py",
        "public/asgi/test_same_prompts_openai_agents.py",
        "public/asgi/test_servers.py",
        "public/asgi/test_shutdown.py",
        "public/asgi/test_stopped_tools.py",
        "private/test_agent_steps.py",
    ],
    # The code of the pages and of the examples.
    "manual": [
        "public/test_celery.py",
        "public/test_manual.py",
        "public/test_sessions.py::test_the_guide_continues_an_openai_session",
        "public/test_sessions.py::test_the_guide_resumes_a_claude_session_on_an_empty_disk",
        "public/test_sessions.py::test_the_sample_of_the_format",
        "public/asgi/test_agents.py",
        "public/asgi/test_converters.py::test_loop_of_the_manual_keeps_all_calls_of_a_response",
        "public/asgi/test_files.py::test_guide_for_attachments",
        "public/asgi/test_guides.py",
        "public/asgi/test_older_interfaces.py",
        "public/asgi/test_runs.py::test_loop_of_the_manual_repeats_a_call_only_with_its_approval",
        "private/test_database.py",
        "private/test_package.py::test_installs_outside_the_checkout",
        "private/test_package.py::test_manual_and_extras_name_the_tested_versions",
        "private/test_reference.py",
        # These checks of data and of a deploy follow each change of the package. Their agents are those of a guide.
        "public/asgi/test_agent_attempts.py::test_hand_over_lets_a_tool_finish_and_starts_no_other",
        "public/asgi/test_graph_threads.py::test_failure_deletes_the_thread",
        "public/asgi/test_graph_threads.py::test_later_attempt_deletes_the_thread_of_an_approval",
        "public/asgi/test_graph_threads.py::test_new_message_deletes_the_thread_of_an_approval",
        "public/asgi/test_graph_threads.py::test_stop_deletes_the_thread",
    ],
    # The plain client and the shared scenarios, which a change of the server can break.
    "server": [
        "public/test_access.py",
        "public/test_client_scenarios.py",
        "public/test_failures.py",
        "public/test_feeds.py",
        "public/test_jobs.py",
        "public/test_labels.py",
        "public/test_reader.py",
        "public/test_restore.py",
        "public/test_writer.py",
        "public/asgi/test_chats.py::test_scenario",
        "public/asgi/test_routes.py::test_cases",
        "private/test_connection.py",
        "private/test_sharing.py",
    ],
    # Both packages together.
    "javascript": [
        "public/test_sessions.py::test_each_key_has_its_own_stream_in_both_languages",
        "public/asgi/test_browser_input.py",
        "public/asgi/test_javascript.py",
        "public/asgi/test_spare_files.py",
        "public/asgi/test_text_files.py",
    ],
}
PART_OF = {entry: part for part, entries in PARTS.items() for entry in entries}

# What a part uses besides the program, the shared cases sdk/*.json and the code in sdk/python.
USES = {
    "main": ["sdk/js/test/released"],
    "frameworks": ["docs/guides/frameworks.md", "examples/django"],
    "manual": [
        "VERSION",
        "docs",
        "examples/database",
        "examples/django",
        "sdk/python/README.md",
        "sdk/js/test/public/claude-program.mjs",
    ],
    "server": [],
    "javascript": ["docs/guides/fastapi.md", "sdk/js"],
}


def entries_for(test: str) -> list[str]:
    """Returns the entries that can name a test, with the most exact one first."""
    return [test, test.partition("[")[0], test.partition("::")[0]]


def part_of(test: str) -> str:
    return next((PART_OF[entry] for entry in entries_for(test) if entry in PART_OF), "main")


def entries_in(file: str) -> set[str]:
    return {entry for entry in PART_OF if entry.partition("::")[0] == file}


def may_use(part: str, path: Path) -> bool:
    if path == ROOT or not path.is_relative_to(ROOT):
        return True
    is_code = path.is_relative_to(TESTS.parent) and path != TESTS.parent / "README.md"
    is_shared = path.parent == ROOT / "sdk" and path.suffix == ".json"
    return is_code or is_shared or any(path.is_relative_to(ROOT / one) for one in ["bin", *USES[part]])


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=list(PARTS), help="run only this part of the tests")


def pytest_configure(config: pytest.Config) -> None:
    if part := config.getoption("part"):
        config.pluginmanager.register(selection := Selection(part))
        sys.addaudithook(selection.audit)


class Selection:
    def __init__(self, part: str) -> None:
        self.part = part

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Leaves out each file without a test of the part, because the imports of frameworks take seconds."""
        if not collection_path.match("test_*.py"):
            return None
        file = collection_path.resolve().relative_to(TESTS).as_posix()
        return self.part not in map(part_of, [file, *entries_in(file)]) or None

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> Iterator[None]:
        """Precedes the other selections, such as -k."""
        tests = {item: item.nodeid.removeprefix("tests/") for item in items}
        if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
            known = {entry for test in tests.values() for entry in entries_for(test)}
            if unknown := [entry for entry in PARTS[self.part] if entry not in known]:
                raise pytest.UsageError(f"These tests do not exist. Correct them in tests/parts.py: {unknown}")
        config.hook.pytest_deselected(items=[item for item in items if part_of(tests[item]) != self.part])
        items[:] = [item for item in items if part_of(tests[item]) == self.part]
        return (yield)

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Sees the files that this process opens, and the paths in the commands that it starts."""
        if event == "open":
            names = arguments[:1]
        elif event == "subprocess.Popen":
            names = arguments[1]
        else:
            return
        for name in names:
            if isinstance(name, str | os.PathLike) and not may_use(self.part, path := Path(os.path.realpath(name))):
                pytest.fail(f"{path} is no input of the part {self.part}. Assign the test in tests/parts.py.")
