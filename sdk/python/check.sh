#!/usr/bin/env bash
# Runs ruff on the package and the example, and mypy on the source, for make check: sdk/python/run.sh ./check.sh
set -euo pipefail
cd "$(dirname "$0")"

shopt -s nullglob
projects=(. ../../examples/fastapi*/)
ruff check --quiet --config pyproject.toml "${projects[@]}"
ruff format --quiet --diff --config pyproject.toml "${projects[@]}"
mypy --no-error-summary
