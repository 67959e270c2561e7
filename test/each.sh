#!/usr/bin/env bash
# Runs the make targets of the arguments one after another, or after --together at the same time. Each runs even if
# another one has failed.
set -u
cd "$(dirname "$0")/.."
. test/targets.sh

make="make --no-print-directory"
if [ "$1" = --together ]; then
  shift
  expect "$@"
  for target; do lane "$target" & done
  wait_for_lanes
else
  lane "$@"
fi
report
