# Functions that remember which inputs a suite has passed with. docs/design/testing.md explains the rules.
passed=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/passed

# Prints the hash of all that decides the result of a suite: its files, its commands with their flags, and the languages.
# It fails for a target that is no suite, and outside of a Git repository.
key_of() { # TARGET
  local files commands
  files=$(test/inputs.sh "$1" 2>/dev/null) && [ -n "$files" ] || return
  commands=$(make --no-print-directory --dry-run -o build -o npm-packages "$1" 2>/dev/null) || return
  { echo "$1 $files $commands"; uname -sm; id -u; go version; node --version; python3 --version; } 2>/dev/null |
    git hash-object --stdin
}

# Prints the commit if no file differs from it.
clean_commit() {
  [ -z "$(git --no-optional-locks status --porcelain --untracked-files=all 2>&1)" ] && git rev-parse --short HEAD
}

# Without the variable CI, a suite can pass although the machine cannot run some of its tests. CI accepts no such pass.
passed_commit() { # KEY: prints the commit with which the suite has passed
  [ -z "${RERUN:-}" ] || return
  cat "$passed/$1.ci" 2>/dev/null || { [ -z "${CI:-}" ] && cat "$passed/$1" 2>/dev/null; }
}

record_pass() { # KEY COMMIT
  mkdir -p "$passed" && echo "$2" >"$passed/$1${CI:+.ci}"
}

forget_pass() { # KEY
  rm -f "$passed/$1" "$passed/$1.ci"
}
