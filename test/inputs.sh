#!/usr/bin/env bash
# Prints the files that test/suites.txt lists for a suite or a set, each with its Git hash: test/inputs.sh NAME
# A file with an uncommitted change has a further line. The script fails for a name without a row.
set -euf -o pipefail
cd "$(dirname "$0")/.."

files() { # PATH…
  [ $# != 0 ] || return 0
  git ls-files --stage -- "$@"
  git --no-optional-locks status --porcelain --no-renames --untracked-files=all -- "$@"
}

list() { # NAME
  local rows row word paths omitted found
  rows=$(awk -v name="$1:" '$1 == name { $1 = ""; print }' test/suites.txt)
  [ -n "$rows" ] || { echo "test/suites.txt has no row for $1" >&2; return 1; }
  while read -r row; do
    paths= omitted=
    for word in $row; do
      case $word in
        @*) list "$word" ;;
        !*) omitted+=" ${word#!}" ;;
        *) paths+=" $word" ;;
      esac
    done
    # With :(exclude), git ls-files can omit all files if the other paths begin with the same folder.
    found=$(files $paths)
    LC_ALL=C comm -23 <(LC_ALL=C sort <<<"$found") <(files $omitted | LC_ALL=C sort) | sed '/^$/d'
  done <<<"$rows"
}

list "$1" | LC_ALL=C sort -u
