#!/usr/bin/env bash
# Creates sdk/python/.venv with the packages of requirements.txt, which check and test the package. The environment
# imports the package from src. PYTHON selects the interpreter of a new environment.
#
# With the argument lock, it first writes requirements.txt from pyproject.toml and requirements.in.
set -euo pipefail
cd "$(dirname "$0")"

# uv installs in a small part of the time of pip. It has its own environment, which all checkouts share.
uv_version=0.13.15
tools=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/uv-$uv_version
python=${PYTHON:-python3}
if [ ! -e "$tools/complete" ] || [ ! -x "$tools/bin/uv" ]; then
  "$python" -m venv --clear "$tools" >&2
  "$tools/bin/pip" install --quiet --disable-pip-version-check "uv==$uv_version" >&2
  touch "$tools/complete"
fi
uv() { "$tools/bin/uv" --quiet "$@" >&2; }

if [ "${1:-}" = lock ]; then
  uv pip compile --universal --python-version 3.10 --no-header --no-annotate \
    pyproject.toml requirements.in --output-file requirements.txt
fi

# The record is written last, so an interrupted installation is repeated. An environment cannot move.
record() { pwd; cat pyproject.toml requirements.txt; }
if ! record | cmp -s - .venv/installed || [ ! -x .venv/bin/python ]; then
  uv venv --allow-existing --no-project --python "$(command -v "$python")" .venv
  # The wheel of the Claude Agent SDK contains a program of 300 MB, which no test needs.
  uv pip sync --python .venv --no-binary claude-agent-sdk requirements.txt
  uv pip install --python .venv --no-deps --no-build-isolation --editable .
  ln -sf "$tools/bin/uv" .venv/bin/uv
  record >.venv/installed
fi
