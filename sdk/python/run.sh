#!/usr/bin/env bash
# Runs a command in sdk/python with the environment of setup.sh: sdk/python/run.sh pytest -k writer
# Without Python, it skips the command, or fails if the variable CI is set.
set -euo pipefail
cd "$(dirname "$0")"

if ! "${PYTHON:-python3}" -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 10))' 2>/dev/null; then
  echo "skip  sdk/python: install Python 3.10 or later with its module venv, or run make test-tools"
  [ -z "${CI:-}" ]
  exit
fi
./setup.sh
# Without cached bytecode, each process of the tests compiles the frameworks again, which takes seconds.
unset PYTHONDONTWRITEBYTECODE
PATH=$PWD/.venv/bin:$PATH exec "$@"
