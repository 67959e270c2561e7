#!/usr/bin/env bash
# Runs the tier in the variable TIER, for make test. The variable SUITE limits it to some of the suites in suite.sh, which
# gets the arguments. The script continues after a failure, and ends with the time of each suite and the failures.
set -u
cd "$(dirname "$0")/.."

quick() {
  lane 0 go
  lane 0 sim
  lane 0 conformance
  lane 0 e2e manual
}

# The first steps of ci and release. The linter has the lowest priority, and uses the time in which tests wait for timers.
begin() {
  lane 0 conformance
  wait $! # It renews TTLs with only half a second to spare, so it must not compete with the other suites.
  lane 3 sim
  lane 0 go
  wait $! # Unit tests have shorter time limits than end-to-end tests.
  lane 19 check-go # Any earlier, it would compile the same packages beside the suite go.
}

# The end-to-end suites can all start at once, because they share the slots of harness.Parallel.
end_to_end() { # NICENESS
  for suite in e2e clients fsyncs subscriptions manual promises applications apps attack chaos; do lane "$1" $suite; done
}

# More suites at once would not end sooner. Waiting nodes and polling tests use CPU time as long as they run, and starved
# nodes miss their timeouts.
ci() {
  lane 19 check-js check-python # These use one core, so they must not finish last.
  begin
  lane 0 race bench
  lane 0 js chart monitor
  local js=$!
  lane 0 python
  wait $js $!
  end_to_end 0
}

release() {
  begin
  lane 0 chart monitor
  lane 3 race bench
  lane 0 dist js # These two write sdk/js/dist, which the others read.
  wait
  lane 0 python python-versions
  end_to_end 3
  lane 3 s3
  lane 3 check-js check-python
}

# Starts suites in the background, one after another. A suite leaves the directory `open` only when it has passed.
lane() { # NICENESS SUITE…
  local suite elapsed user system TIMEFORMAT='%0R %0U %0S'
  for suite in "${@:2}"; do touch "$logs/open/$suite" "$logs/$suite"; done
  for suite in "${@:2}"; do
    echo "$suite starts after $SECONDS s"
    {
      time nice -n "$1" $limit test/suite.sh "$suite" ${flags[@]+"${flags[@]}"} >"$logs/$suite" 2>&1 && rm "$logs/open/$suite"
    } 2>"$logs/$suite.time"
    cat "$logs/$suite"
    read -r elapsed user system < <(tail -n 1 "$logs/$suite.time")
    echo "$suite took $elapsed s, with $((user + system)) s of CPU time"
    echo "$suite $elapsed $((user + system))" >>"$logs/times"
  done &
}

flags=("$@") suites=${SUITE:-}
if [ -z "$suites" ]; then export TIER=${TIER:-quick}; else export TIER=${TIER:-release}; fi
case $TIER in # A low-priority suite may finish last, so the limit covers a whole run.
  quick | ci) minutes=75 ;;
  release) minutes=150 ;;
  soak) suites=${suites:-$(test/suite.sh)} ;;
  *) echo "TIER is $TIER; use quick, ci, release or soak" >&2; exit 2 ;;
esac

known=" $(test/suite.sh) check-go check-js check-python "
for suite in $suites; do
  [[ $known = *" $suite "* ]] || { echo "there is no suite $suite; use one of:$known" >&2; exit 2; }
done

# The suites that start clients in other languages need their packages.
if [ "$TIER" = quick ]; then
  test/conformance/setup.sh || exit
elif [[ -z $suites || $suites =~ e2e|conformance|clients|manual|promises|app ]]; then
  test/setup.sh || exit
fi

# Selected suites and soak tests run one after another, and show their output at once.
if [ -n "$suites" ]; then
  failed=
  for suite in $suites; do test/suite.sh "$suite" "$@" || failed+=" $suite"; done
  [ -z "$failed" ] || { echo "These suites failed:$failed"; exit 1; }
  exit
fi

limit=$(command -v timeout >/dev/null && echo timeout --foreground --verbose ${minutes}m) # macOS has none.
logs=$(mktemp -d) && mkdir "$logs/open" || exit
trap 'rm -rf "$logs"' EXIT
trap 'trap - INT; kill 0' INT # Background jobs ignore Ctrl-C.
"$TIER"
wait

sort -k 3,3nr "$logs/times" | awk -v elapsed=$SECONDS '
  function row(name, elapsed, cpu) { printf "%-26s %10s %10s\n", name, elapsed, cpu }
  BEGIN { row("suite", "elapsed, s", "CPU, s") }
  { row($1, $2, $3); cpu += $3 }
  END { row("all", elapsed, cpu) }'
# Failures come last, because CI systems keep the end of a long output. test/quiet.sh and pytest mark their causes, and
# node:test lists them under a heading.
failed=$(ls "$logs/open")
for suite in $failed; do
  echo "$suite failed with:"
  log=$logs/$suite
  { grep --text -A 24 -m 1 '^✖ failing tests:' "$log" || grep --text -E '^(> |E  )' "$log" || cat "$log"; } | tail -n 25
done
[ -z "$failed" ] || { echo "These suites failed:" $failed; exit 1; }
