"""A pytest plugin that runs one test tier: sdk/python/run.sh pytest -p tiers --tier=ci"""

import pytest

# An entry is a file, a function, or a function with its parameters. CI runs every test that is not listed here.
RELEASE = {
    # The matrix of agent frameworks, servers and hosts
    "public/asgi/test_agent_attempts.py",
    "public/asgi/test_agents_as_tools.py",
    "public/asgi/test_celery_runs.py",
    "public/asgi/test_continued_answers.py",
    "public/asgi/test_endings.py",
    "public/asgi/test_graph_state.py",
    "public/asgi/test_graph_threads.py",
    "public/asgi/test_graph_tools.py",
    "public/asgi/test_graph_turns.py",
    "public/asgi/test_interrupted_calls.py",
    "public/asgi/test_joined_answers.py",
    "public/asgi/test_model_start.py",
    "public/asgi/test_postgres.py",
    "public/asgi/test_providers.py",
    "public/asgi/test_pydantic_prompts.py",
    "public/asgi/test_same_prompts_langgraph.py",
    "public/asgi/test_same_prompts_openai_agents.py",
    "public/asgi/test_servers.py",
    "public/asgi/test_shutdown.py",
    "public/asgi/test_stopped_tools.py",
    "private/test_agent_steps.py",
    # The manual's samples and the examples
    "public/test_celery.py",
    "public/test_manual.py",
    "public/test_sessions.py::test_the_guide_continues_an_openai_session",
    "public/test_sessions.py::test_the_guide_resumes_a_claude_session_on_an_empty_disk",
    "public/test_sessions.py::test_the_sample_of_the_format",
    "public/asgi/test_agents.py",
    "public/asgi/test_converters.py::test_loop_of_the_manual_keeps_all_calls_of_a_response",
    "public/asgi/test_files.py::test_guide_for_attachments",
    "public/asgi/test_guides.py",
    "public/asgi/test_runs.py::test_loop_of_the_manual_repeats_a_call_only_with_its_approval",
    "private/test_database.py",
    "private/test_package.py::test_installs_outside_the_checkout",
    "private/test_package.py::test_manual_and_extras_name_the_tested_versions",
    "private/test_reference.py",
    # Deploys that mix releases
    "private/test_mixed_releases.py",
    # Long fault scenarios and large data
    "public/test_restore.py",
    "public/test_sessions.py::test_a_large_item_survives_a_killed_leader",
    "public/asgi/test_run_faults.py",
    "private/test_backlog.py",
    "private/test_kept_events.py",
    "private/test_long_answers.py",
    # Both packages together
    "public/test_sessions.py::test_each_key_has_its_own_stream_in_both_languages",
    "public/asgi/test_browser_input.py",
    "public/asgi/test_javascript.py",
    "public/asgi/test_spare_files.py",
    "public/asgi/test_text_files.py",
}

# Tests in those files that CI runs anyway.
CI = {
    # One real server
    "public/asgi/test_shutdown.py::test_server_hands_over[async]",
    # One for each kind of fault and ending
    "public/asgi/test_endings.py::test_failure_has_only_a_text_that_the_model_has_yielded",
    "public/asgi/test_run_faults.py::test_pause_holds_no_process_and_counts_for_no_limit",
    "public/asgi/test_run_faults.py::test_longer_outage_leaves_the_run_to_the_next_attempt",
    # The safe defaults
    "public/asgi/test_stopped_tools.py::test_message_during_a_payment[pydantic-ai-True]",
    "public/asgi/test_graph_state.py::test_each_branch_has_its_own_state[True]",
    # Access control and untrusted input
    "public/asgi/test_browser_input.py::test_route_follows_the_cases",
    "public/asgi/test_browser_input.py::test_one_message_gets_the_checks_for_a_browser",
    "public/asgi/test_browser_input.py::test_results_of_a_browser_name_no_file_and_those_of_the_server_stay",
    "public/asgi/test_browser_input.py::test_attachment_follows_the_cases",
    "public/asgi/test_browser_input.py::test_steering_message_names_no_file",
    "public/asgi/test_browser_input.py::test_file_urls_takes_only_prefixes_that_end_their_host",
    "public/asgi/test_graph_state.py::test_only_streams_of_backends_have_the_state_and_hidden_messages",
    "public/asgi/test_graph_state.py::test_server_with_the_token_of_a_user_stores_no_readable_thread",
}


def names_of(item: pytest.Item) -> set[str]:
    test = item.nodeid.removeprefix("tests/")
    return {test, test.partition("[")[0], test.partition("::")[0]}


def tier_of(item: pytest.Item) -> str:
    names = names_of(item)
    return "release" if names & RELEASE and not names & CI else "ci"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=["ci", "release"], default="ci", help="run only the tests of this tier")


@pytest.hookimpl(tryfirst=True)  # before -k
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    unknown = (RELEASE | CI).difference(*map(names_of, items))
    if unknown and config.args_source is pytest.Config.ArgsSource.TESTPATHS:
        raise pytest.UsageError(f"These tests do not exist. Correct them in tests/tiers.py: {sorted(unknown)}")
    tier = config.getoption("tier")
    config.hook.pytest_deselected(items=[item for item in items if tier_of(item) != tier])
    items[:] = [item for item in items if tier_of(item) == tier]
