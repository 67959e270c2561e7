#!/usr/bin/env bash
# Runs a group of suites, several at a time: test/run.sh quick|ci|release. Each suite is a make target, and the Makefile
# builds their prerequisites first. The script continues after a failure, and ends with the time of each suite and the failures.
set -u
cd "$(dirname "$0")/.."

quick() {
  lane 0 quick-go
  lane 0 quick-nodes quick-manual
}

# Suites that only compute get the lowest priority, and use the time in which the others wait for timers.
# The end-to-end suites can all start at once, because they share the slots of harness.Parallel.
ci() {
  lane 19 check-go
  lane 0 test-conformance
  wait $! # It renews TTLs with only half a second to spare, so it must not compete with the other suites.
  lane 0 test-sdk test-chart
  lane 0 test-python
  for suite in e2e apps promises manual attack chaos; do lane 3 test-$suite; done
  lane 0 test-go test-race
  lane 3 check-js check-python # These use one core, so they must not finish last.
}

release() {
  lane 0 test-conformance
  wait
  # These two write sdk/js/dist, which the others read.
  lane 0 test-release test-sdk
  lane 0 test-chart test-monitor
  lane 3 test-race
  wait
  lane 0 test-python test-python-versions
  for suite in e2e apps promises s3 attack chaos; do lane 3 test-$suite; done
  lane 0 test-go check-js
  lane 19 test-sim test-source check-go
}

# Starts targets in the background, one after another. A target leaves the directory `open` only when it has passed.
lane() { # NICENESS TARGET…
  local target elapsed user system TIMEFORMAT='%0R %0U %0S'
  for target in "${@:2}"; do touch "$logs/open/$target" "$logs/$target"; done
  for target in "${@:2}"; do
    echo "make $target starts after $SECONDS s"
    {
      time nice -n "$1" $limit make --no-print-directory -o build -o npm-packages "$target" TIER="$tier" >"$logs/$target" 2>&1 &&
        rm "$logs/open/$target"
    } 2>"$logs/$target.time"
    cat "$logs/$target"
    read -r elapsed user system < <(tail -n 1 "$logs/$target.time")
    echo "make $target took $elapsed s, with $((user + system)) s of CPU time"
    echo "$target $elapsed $((user + system))" >>"$logs/times"
  done &
}

case ${1:-} in
  quick) tier=ci ;;
  ci | release) tier=$1 ;;
  *) echo "usage: test/run.sh quick|ci|release" >&2; exit 2 ;;
esac
# macOS has no timeout. A low-priority suite may finish last, so the limit covers a whole run.
limit=$(command -v timeout >/dev/null && echo timeout --foreground --verbose 75m)
logs=$(mktemp -d) && mkdir "$logs/open" || exit
trap 'rm -rf "$logs"' EXIT
trap 'trap - INT; kill 0' INT # Background jobs ignore Ctrl-C.
"$1"
wait

sort -k 3,3nr "$logs/times" | awk -v elapsed=$SECONDS '
  function row(name, elapsed, cpu) { printf "%-26s %10s %10s\n", name, elapsed, cpu }
  BEGIN { row("target", "elapsed, s", "CPU, s") }
  { row($1, $2, $3); cpu += $3 }
  END { row("all", elapsed, cpu) }'
# Failures come last, because CI systems keep the end of a long output. test/quiet.sh and pytest mark their causes, and
# node:test lists them under a heading.
failed=$(ls "$logs/open")
for target in $failed; do
  echo "make $target failed with:"
  log=$logs/$target
  { grep --text -A 24 -m 1 '^✖ failing tests:' "$log" || grep --text -E '^(> |E  )' "$log" || cat "$log"; } | tail -n 25
done
[ -z "$failed" ] || { echo "These targets failed:" $failed; exit 1; }
