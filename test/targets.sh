# Functions for the scripts that run several make targets: lane runs some, and report ends the script.
. test/passed.sh
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
mkdir "$logs/open"
touch "$logs/times"

# A pass counts only for this commit, because bin/mainstem is not built again after a later one.
tested_commit=$(clean_commit)
# With make -i, a target that fails has the status 0.
[[ ! ${MAKEFLAGS:-} =~ ^[A-Za-z]*i ]] || tested_commit=
# These variables can select tests, and are no part of the key.
[[ -z ${PYTEST_ADDOPTS:-} && ! ${GOFLAGS:-} =~ -(run|skip|short) ]] || tested_commit=

# Names targets that must pass. A target leaves this directory when it has passed, so one that never ends or starts has
# failed too.
expect() { # TARGET…
  local target
  for target; do touch "$logs/open/$target"; done
}

# Runs a target with the command in the variable `make`, and records its times.
measure() { # TARGET
  local TIMEFORMAT='%0R %0U %0S'
  { time $make "$1" 2>&1 && rm "$logs/open/$1"; } 2>"$logs/$1.time"
}

# Runs a target, and prints and keeps its output. A script with several lanes replaces this function.
run() { measure "$1" | tee "$logs/$1"; }

# Runs targets one after another, and continues after a failure. It skips a suite whose inputs have passed.
lane() { # TARGET…
  local target key commit elapsed user system
  expect "$@"
  for target; do
    if key=$(key_of "$target") && commit=$(passed_commit "$key"); then
      echo "make $target is skipped: its inputs have passed in $commit"
      echo "$target" >>"$logs/skipped"
      rm "$logs/open/$target"
      continue
    fi
    commit=$(clean_commit)
    echo "make $target starts after $SECONDS s"
    run "$target"
    if [ -n "$key" ] && [ -e "$logs/open/$target" ]; then forget_pass "$key"
    elif [ -n "$key" ] && [ -n "$commit" ] && [ "$commit" = "$tested_commit" ] &&
      [ "$commit $key" = "$(clean_commit) $(key_of "$target")" ]; then
      record_pass "$key" "$commit"
    fi
    read -r elapsed user system <"$logs/$target.time"
    echo "make $target took $elapsed s, with $user + $system s of CPU time"
    echo "$target $elapsed $((user + system))" >>"$logs/times"
  done
}

wait_for_lanes() {
  trap 'trap - INT; kill 0' INT # Background jobs ignore Ctrl-C.
  wait
}

# Prints the times of all targets and the causes of failures, and exits.
report() {
  local failed target
  failed=$(ls "$logs/open")
  for target in $failed; do
    echo "The end of the output of make $target:"
    tail -n 25 "$logs/$target"
  done
  sort -k 3,3nr "$logs/times" | awk -v elapsed=$SECONDS '
    function row(name, elapsed, cpu) { printf "%-26s %10s %10s\n", name, elapsed, cpu }
    BEGIN { row("target", "elapsed, s", "CPU, s") }
    { row($1, $2, $3); cpu += $3 }
    END { row("all", elapsed, cpu) }'
  [ ! -e "$logs/skipped" ] || echo "These suites were skipped, and RERUN=1 runs them:" $(sort "$logs/skipped")
  [ -n "$failed" ] || exit 0
  echo "These targets have failed:" $failed
  exit 1
}
