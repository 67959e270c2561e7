#!/usr/bin/env bash
# Runs the suites of make test-all, several at a time. Prints the output of each suite when it ends, and continues
# after a failure.
set -u
cd "$(dirname "$0")/.."
. test/targets.sh

expect $(sed -n '/^basic-/d; s/^\([a-z][a-z0-9-]*\):.*/\1/p' test/suites.txt)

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
  # The release writes sdk/js/dist, which the later suites read.
  (
    nice_lane 0 test-sdk-{main,server,manual,frameworks} &
    nice_lane 3 test-release test-sdk-package test-race-{cluster,other,fsm,storage} &
    wait
  )
  # These suites share the slots of harness.Parallel.
  for suite in promises-{data,names,javascript,python,controls} previous-{server,samples,examples} \
    e2e manual s3 chaos attack apps-{main,manual,console,clients,examples,hosts}; do
    nice_lane 3 test-$suite &
  done
  wait
) &
nice_lane 0 test-python-{main,versions,frameworks} &
nice_lane 0 test-chart test-monitor test-python-{manual,javascript,server} &
# These suites only compute, so they use the time in which the others wait.
nice_lane 19 test-sim &
nice_lane 19 check-{js,python,go} &
wait_for_lanes
report
