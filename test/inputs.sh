#!/usr/bin/env bash
# Prints the files that test/suites.txt lists for a suite or a set, each with its Git hash: test/inputs.sh NAME
# A file with an uncommitted change has a further line. The script fails for a name without a row.
set -euf -o pipefail
cd "$(dirname "$0")/.."

list() { # NAME
  local rows row word paths
  rows=$(awk -v name="$1:" '$1 == name { $1 = ""; print }' test/suites.txt)
  [ -n "$rows" ] || { echo "test/suites.txt has no row for $1" >&2; return 1; }
  while read -r row; do
    paths=()
    for word in $row; do
      case $word in
        @*) list "$word" ;;
        !*) paths+=(":(exclude)${word#!}") ;;
        *) paths+=("$word") ;;
      esac
    done
    [ ${#paths[@]} != 0 ] || continue
    git ls-files --stage -- "${paths[@]}"
    git --no-optional-locks status --porcelain --untracked-files=all -- "${paths[@]}"
  done <<<"$rows"
}

list "$1" | LC_ALL=C sort -u
