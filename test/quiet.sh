#!/usr/bin/env bash
# Runs a command line of go test, and omits the line PASS. After a failure, it repeats the last messages of each
# failed test, so that the end of a long output shows the cause.
set -u
output=$(mktemp)
trap 'rm -f "$output"' EXIT

"$@" 2>&1 | tee "$output" | grep --text --line-buffered -vx PASS
status=${PIPESTATUS[0]}
[ "$status" = 0 ] || awk '
  function show(line) { if (shown++ < 80) print "> " substr(line, 1, 300) }
  function end_test() { for (i = (count > 5 ? count - 5 : 0); i < count; i++) show(messages[i]); count = failed = 0 }
  /^ *--- |^=== |^ok|^FAIL|^panic: /   { end_test() }
  /^ *--- FAIL/                        { show($0); failed = 1 }
  /^panic: |^fatal error: |^# /        { following = 6 }
  following-- > 0 || /^FAIL\t/         { show($0); next }
  failed && /^ +[^ ]+\.go:[0-9]+: /    { messages[count++] = $0 }
' "$output"
exit "$status"
