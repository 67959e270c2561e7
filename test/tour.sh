#!/usr/bin/env bash
# Installs a release with its install.sh in an empty home directory, runs the curl commands of README.md, compares the
# output, and reports the time from the start of the installation to the first message.
#
#   test/tour.sh BASE_URL [SHELL [ADDRESS]]      for example: make release && test/tour.sh dist zsh
#
# The script finds the code blocks of the README by the word after their language.
set -euo pipefail
base=${1:?usage: test/tour.sh BASE_URL [SHELL [ADDRESS]]} shell=${2:-bash} address=${3:-127.0.0.1:4437}
root=$(cd "$(dirname "$0")/.." && pwd)
if [ -d "$base" ]; then base=file://$(cd "$base" && pwd); fi

work=$(mktemp -d)
groups=()
trap 'kill -KILL -- "${groups[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/home" "$work/tmp"
cd "$work/home"
user=(env -i "HOME=$PWD" "PATH=$PWD/.local/bin:$PATH" "TMPDIR=$work/tmp")

fail() { echo "tour: $*" >&2; exit 1; }
milliseconds() { node -p 'String(Date.now())'; }

block() {
  awk -v name="$1" '/^```/ { found = $2 == name; next } found' "$root/README.md" |
    sed "s/127.0.0.1:4437/$address/g" | grep . || fail "README.md has no block $1"
}

# Runs commands in a new shell and does not wait. The first argument names their output.
launch() {
  printf '\n$ %s\n' "${2//$'\n'/$'\n$ '}"
  : >"$work/$1"
  set -m
  "${user[@]}" "$shell" -c "$2" </dev/null >>"$work/$1" 2>&1 &
  groups+=("-$!")
  disown
  set +m
}

# Runs a whole block.
run() {
  local commands
  commands=$(block "$1")
  [[ $commands != *[#!]* ]] || fail "block $1 contains # or !, which an interactive zsh treats differently"
  launch "$1" "$commands"
}

# Waits until the output of the first block equals the second block, in which … stands for any text.
expect() {
  local output=$work/$1 pattern end=$((SECONDS + 60))
  pattern=$(block "$2" | sed 's/[][*?\\]/\\&/g; s/…/*/g')
  # shellcheck disable=SC2053
  until [[ $(grep . "$output") == $pattern ]]; do
    ((SECONDS < end)) || fail "got:"$'\n'"$(cat "$output")"$'\nwant:\n'"$pattern"
    sleep 0.05
  done
  grep . "$output"
}

start=$(milliseconds)
echo "\$ curl -fsSL $base/install.sh | sh -s $base"
curl -fsSL "$base/install.sh" | "${user[@]}" sh -s "$base"
launch dev "mainstem dev --addr $address" # make dev runs this command, with the program that it has built
end=$((SECONDS + 60))
until grep -q 'is running' "$work/dev"; do
  ((SECONDS < end)) || fail "the node has not started:"$'\n'"$(cat "$work/dev")"
  sleep 0.05
done
run start
expect start start-output
took=$(($(milliseconds) - start))

printf '\nTime to the first message, including the installation: %d ms\n' "$took"
