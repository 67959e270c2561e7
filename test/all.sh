#!/usr/bin/env bash
# Runs the suites of make test-all, several at a time. Prints the output of each suite when it ends, and continues
# after a failure.
set -u
cd "$(dirname "$0")/.."
. test/targets.sh

# make help indents the suites.
expect check $(sed -n 's/^\(test-[a-z0-9]*\):.*##   .*/\1/p' Makefile)

# macOS has no timeout. Each suite also has limits of its own. A suite with the lowest priority can end only after
# all others, so its limit covers the whole run.
limit=$(command -v timeout >/dev/null && echo timeout --foreground --verbose 85m)

nice_lane() { # NICENESS TARGET…
  local make="nice -n $1 $limit make --no-print-directory -o build -o npm-packages"
  lane "${@:2}"
}
run() { measure "$1" >"$logs/$1"; cat "$logs/$1"; }

# In parentheses, wait waits only for the lanes of one stage.
(
  # One process runs all tests of the npm package, so it needs a larger share than the many of the race detector.
  # It and the release both write sdk/js/dist, which the later suites read.
  (nice_lane 0 test-sdk test-release & nice_lane 3 test-race & wait)
  # These suites share the slots of harness.Parallel. The npm package of the previous release needs a larger share too.
  (nice_lane 0 test-previous & for suite in e2e apps s3 chaos attack; do nice_lane 3 test-$suite & done; wait)
) &
nice_lane 0 test-chart test-monitor test-python &
# These suites only compute, so they use the time in which the others wait.
nice_lane 19 test-sim &
nice_lane 19 check &
# Background jobs ignore Ctrl-C.
trap 'trap - INT; kill 0' INT
wait
report
