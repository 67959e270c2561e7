#!/usr/bin/env bash
# Runs the tests with the oldest and the newest supported Python: sdk/python/run.sh ./versions.sh [ARGUMENTS OF PYTEST]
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

# Tests that start further programs or import agent frameworks take most of the time, and run with one version only.
# So do the repetitions with rules and latency, and the rules for attempts. A few runs show that their tasks and threads work.
run() { # VERSION ARGUMENT…
  local dir=$cache/python-$1
  local runs='not test_runs.py or without_a_failure or three_servers or hand_over or blocking_server or job_continues'
  shift
  .venv/bin/uv --quiet pip install --python "$dir" --constraint requirements.txt --requirement pyproject.toml \
    fastapi gevent openai pytest pytest-asyncio pytest-timeout uvicorn
  PYTHONPATH=$PWD/src "$dir/bin/python" -m pytest -q -p no:cacheprovider \
    --ignore=tests/public/asgi/test_{agent_attempts,agents,answer_frameworks,frameworks,guides,javascript,servers,shutdown}.py \
    --ignore=tests/public/test_{celery,failures,sessions}.py --ignore=tests/private/test_{package,progress,reference}.py \
    -k "not (rules or latency or killed or import or all_pages) and ($runs)" "$@"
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
