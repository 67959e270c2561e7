#!/usr/bin/env bash
# Runs ruff on all Python code, and mypy on the source, for make check: sdk/python/run.sh ./check.sh
set -euo pipefail
cd "$(dirname "$0")"

shopt -s nullglob
projects=(. ../../deploy/pypi ../../examples/{*.py,database/,dead-letters/,django/,fastapi*/} ../../test/apps/{,deploys/}*.py
  ../../test/applications)
ruff check --quiet --config pyproject.toml "${projects[@]}"
ruff format --quiet --diff --config pyproject.toml "${projects[@]}"
mypy --no-error-summary
mypy --no-error-summary ../../deploy/pypi ../../examples/database
