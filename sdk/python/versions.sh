#!/usr/bin/env bash
# Runs a few tests with the oldest and the newest supported Python: sdk/python/run.sh ./versions.sh [ARGUMENTS OF PYTEST]
# With the argument install, it only installs both from conda-forge, outside of the repository.
set -euo pipefail
cd "$(dirname "$0")"

oldest=$(sed -n 's/^requires-python = ">=\(.*\)"/\1/p' pyproject.toml)
newest=3.15
cache=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem

install() { # VERSION
  local dir=$cache/python-$1
  if [ ! -e "$dir/complete" ]; then
    rm -rf "$dir"
    micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "python=$1" >&2
    touch "$dir/complete"
  fi
}

# These tests cover what differs between versions. All tests run with the Python of setup.sh.
tests=(
  # Syntax and imports
  private/test_package.py::test_each_module_can_be_imported
  # Cancellations, timeouts and tasks
  public/test_access.py::test_a_{cancellation_that_arrives_with_the_token_is_not_lost,token_function_that_hangs_is_an_outage}
  public/test_reader.py::test_a_read_that_ends_early_closes_its_connection
  public/test_writer.py::test_a_stop_{cancels_a_silent_model,does_not_interrupt_the_cleanup_of_a_model}
  public/test_writer.py::test_{appends_the_will_if_the_block_fails_or_is_cancelled,closing_the_client_ends_its_writers_and_readers}
  public/asgi/test_changes.py::test_poll_seconds_limits_each_wait
  public/asgi/test_resumable.py
  private/test_connection.py::test_a_cancelled_aclose_leaves_no_socket
  # Threads, forks and gevent
  public/test_blocking.py private/test_tasks.py
  # A chat
  public/asgi/test_answer.py::test_{model_gets_the_history_and_the_fields_of_the_tab,stop_cancels_the_model_once}
  public/asgi/test_answer.py::test_{blocking_model_sees_a_stop_between_two_values,silent_model_fails}
  # A continued run
  public/asgi/test_runs.py::test_{hand_over_interrupts_a_tool_after_the_grace,blocking_server_continues_a_run}
)

run() { # VERSION ARGUMENT…
  local dir=$cache/python-$1
  shift
  .venv/bin/uv --quiet pip install --python "$dir" --constraint requirements.txt --requirement pyproject.toml \
    fastapi gevent pytest pytest-asyncio pytest-timeout uvicorn
  # Status 5 means that the arguments select none of these tests.
  PYTHONPATH=$PWD/src "$dir/bin/python" -m pytest -q -p no:cacheprovider "${tests[@]/#/tests/}" "$@" || [ $? = 5 ]
}

if [ "${1:-}" = install ]; then
  command -v micromamba >/dev/null || { echo "Python $oldest and $newest need micromamba: their tests are skipped" >&2; exit; }
  install "$oldest"
  install $newest
  exit
fi

for version in "$oldest" $newest; do
  if [ -e "$cache/python-$version/complete" ]; then
    echo "Python $version:"
    run "$version" "$@"
  else
    echo "skip  sdk/python with Python $version: install micromamba, and run make test-tools"
    [ -z "${CI:-}" ] || ! command -v micromamba >/dev/null
  fi
done
