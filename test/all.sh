#!/usr/bin/env bash
# Runs the suites of make test-all, several at a time. Prints the output of each suite when it ends, and continues
# after a failure.
set -u
cd "$(dirname "$0")/.."
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

# A target is removed from this directory when it has passed, so one that never ends or starts has failed too.
mkdir "$logs/open"
# make help indents the suites.
for target in check $(sed -n 's/^\(test-[a-z0-9]*\):.*##   .*/\1/p' Makefile); do touch "$logs/open/$target"; done

# macOS has no timeout. Each suite also has limits of its own. A suite with the lowest priority can end only after
# all others, so its limit covers the whole run.
limit=$(command -v timeout >/dev/null && echo timeout --foreground --verbose 75m)

# Runs targets one after another. The last line of each has its elapsed time and its CPU time.
lane() { # NICENESS TARGET…
  local niceness=$1 target TIMEFORMAT
  shift
  for target; do
    echo "make $target starts after $SECONDS s"
    TIMEFORMAT="make $target took %0R s, with %0U + %0S s of CPU time"
    { time nice -n "$niceness" $limit make --no-print-directory -o build -o npm-packages "$target"; } >"$logs/$target" 2>&1 &&
      rm "$logs/open/$target"
    cat "$logs/$target"
  done
}

# In parentheses, wait waits only for the lanes of one stage.
(
  # One process runs all tests of the npm package, so it needs a larger share than the many of the race detector.
  # It and the release both write sdk/js/dist, which the later suites read.
  (lane 0 test-sdk test-release & lane 3 test-race & wait)
  # These suites share the slots of harness.Parallel. The npm package of the previous release needs a larger share too.
  (lane 0 test-previous & for suite in e2e apps s3 chaos attack; do lane 3 test-$suite & done; wait)
) &
lane 0 test-chart test-monitor test-python &
# These suites only compute, so they use the time in which the others wait.
lane 19 test-sim &
lane 19 check &
# Background jobs ignore Ctrl-C.
trap 'trap - INT; kill 0' INT
wait

failed=$(ls "$logs/open")
[ -n "$failed" ] || exit 0
for target in $failed; do
  echo "The end of the output of make $target:"
  tail -n 25 "$logs/$target"
done
echo "These targets have failed:" $failed
exit 1
