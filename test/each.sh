#!/usr/bin/env bash
# Runs the make targets of the arguments one after another. Each runs even if an earlier one has failed.
set -u
cd "$(dirname "$0")/.."
. test/targets.sh

make="make --no-print-directory"
expect "$@"
lane "$@"
report
