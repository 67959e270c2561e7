#!/usr/bin/env bash
# Runs a command line of go test, and omits the line PASS. After a failure, it repeats the first and the last messages
# of each failed test, so that the end of a long output shows the cause.
set -u
output=$(mktemp)
trap 'rm -f "$output"' EXIT

"$@" 2>&1 | tee "$output" | grep --text --line-buffered -vx PASS
status=${PIPESTATUS[0]}
# The messages of a test follow its result. With -v, they precede it, after a line with === and its name.
[ "$status" = 0 ] || awk '
  function show(line) { if (shown++ < 80) print "> " substr(line, 1, 300) }
  function end_test(  i) {
    for (i = 0; failed && i < count[test]; i++) if (i < 2 || i >= count[test] - 6) show(messages[test, i])
    if (failed) count[test] = 0
    test = ""; failed = continued = 0
  }
  /^ *--- |^=== |^ok|^FAIL|^panic: /   { end_test() }
  /^=== /                              { test = $3 }
  /^ *--- FAIL/                        { show($0); test = $3; failed = 1; next }
  /^panic: |^fatal error: |^# /        { following = 6 }
  /^SIG[A-Z]+: |^ThreadSanitizer: |^WARNING: DATA RACE/ { following = 6 }
  following-- > 0 || /^FAIL\t|^flag provided but|^invalid value/ { show($0); next }
  /^ +[^ ]+\.go:[0-9]+: /              { continued = 3 }
  test != "" && /^ / && continued-- > 0 { messages[test, count[test]++] = $0 }
' "$output"
exit "$status"
