#!/usr/bin/env bash
# Runs the tests of one suite up to the tier in the variable TIER: test/suite.sh NAME [FLAG…]
# The flags go to go test, Node.js or pytest. Without arguments, it lists the suites. make test runs it through run.sh.
set -euo pipefail
cd "$(dirname "$0")/.."

# These folders in test are suites. The suite go has all other packages.
folders="sim e2e clients fsyncs subscriptions manual promises applications apps attack chaos s3 bench"
[ $# != 0 ] || exec echo go race conformance "$folders" chart monitor dist js python python-versions
suite=$1
shift

GO=${GO:-go}
case $TIER in
  soak) flags=(-timeout 4h -count=1 -v) ;;
  release) flags=(-timeout 2h) ;;
  *) flags=(-timeout 70m) ;; # Suites wait for each other's slots, so the limit covers a whole run.
esac

# The tests of packages have small heaps. With the default of Go, some spend a third of their time in the garbage collector.
packages() { GOGC=300 test/quiet.sh $GO test "${flags[@]}" "$@"; }

# Without a list of packages, go test shows what a passing package prints, such as the lines of harness.Skip.
# harness.Parallel limits how many tests run at once.
folder() { test/quiet.sh $GO test -C "test/$1" "${flags[@]}" -parallel 1000 "${@:2}"; }

# Prints a command prefix that creates new namespaces, or nothing if this user cannot create them.
namespaces() { if unshare "$@" --propagation private true 2>/dev/null; then echo unshare "$@" --propagation private; fi; }

from_release() { [[ $TIER = release || $TIER = soak ]]; }

# Runs the tests of one tier under the race detector, which needs cgo. The tag keeps Pebble from compiling zstd in C.
# Go 1.26's detector crashes in synctest bubbles (docs/design/testing.md). Drop the toolchain when go.mod requires 1.27.
race() { TIER=$1 CGO_ENABLED=1 GOTOOLCHAIN=${RACE_TOOLCHAIN:-go1.27.5} packages -race -tags pebblegozstd "${@:2}"; }

case $suite in
  go)
    if [ "$TIER" = quick ]; then # The other packages in test take long to compile, and have few quick tests.
      list="./test/public ./test/source $($GO list ./... | grep -v /test/)"
    else
      list=$($GO list ./... | grep -vE "/test/(deploy|deploy/monitor|${folders// /|})$")
    fi
    # Many tests wait for timers, so more packages run at once than there are cores.
    packages -p $(($(getconf _NPROCESSORS_ONLN) + 2)) $list "$@"
    ;;
  sim) packages ./test/sim "$@" ;;
  race)
    if [ "$TIER" = soak ]; then # all that a plain go test runs
      race "" ./... "$@"
    elif [ "$TIER" = release ]; then # the packages that start goroutines or synchronise them
      race quick ./test/public $(grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir={test,testdata,node_modules} \
        '^[[:space:]]+go |\.Go\b|"sync(/atomic)?"' . | xargs -n 1 dirname | sort -u) "$@"
    else # The detector slows Raft tenfold, and Pebble more. So this sample has concurrent readers, and no long scenarios.
      race quick ./fsm ./httpapi -run 'SSE|Live|Poll|FanOut|Consume|Watch|During|Applied|Stale|CacheNever' \
        -skip 'MissesNoChange|TrimDuring' "$@"
      race quick ./cluster/consensus \
        -skip 'Slow|Disk|Load|ReplacedLeader|WritesFail|Idle|Large|Damaged|MemberReturns|CannotCommit' "$@"
      race quick ./httpapi/live ./client ./test/public "$@"
    fi
    ;;
  conformance) folder clients -run ^TestConformance "$@" ;;
  clients) folder clients -skip ^TestConformance "$@" ;;
  # In a new mount namespace, the disks of the tests disappear even if the run is killed.
  chaos) folder chaos -exec "$(namespaces --mount)" "$@" ;;
  s3)
    if from_release; then test/s3/setup.sh; fi
    folder s3 "$@"
    if [ "$TIER" = soak ]; then
      for server in Garage MinIO SeaweedFS; do TIER=release folder s3 -server $server -skip EachServer "$@"; done
    fi
    ;;
  bench) # the tests of the benchmarks' code, and long loads that use it
    if [ "$TIER" = soak ]; then test/bench/setup.sh; fi
    packages ./test/bench "$@"
    ;;
  chart) # The tests with an API server need fixed ports.
    isolate=$(namespaces --mount --net --pid --fork --mount-proc --kill-child)
    folder deploy -exec "$isolate" -skip TestMakeRelease ${isolate:+-isolated} -tools "$(test/deploy/setup.sh path)" "$@"
    if from_release; then test/deploy/guide/run.sh "$@"; fi
    ;;
  monitor)
    folder deploy/monitor -exec "$(namespaces --mount --net) sh -c 'ip link set lo up 2>/dev/null; exec \"\$@\"' sh" \
      -tools "$(test/deploy/setup.sh path)" "$@"
    ;;
  # The release downloads its tools, so it needs the real network.
  dist) folder deploy -run TestMakeRelease -tools "$(test/deploy/setup.sh path)" "$@" ;;
  js) sdk/js/test.sh "$@" ;;
  python) sdk/python/run.sh pytest -q "$@" ;;
  python-versions) sdk/python/run.sh ./versions.sh "$@" ;;
  check-*) make --no-print-directory "$suite" ;;
  *) folder "$suite" "$@" ;;
esac
