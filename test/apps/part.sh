#!/usr/bin/env bash
# Prints the flag of go test that selects a part of parts.txt.
set -euo pipefail

flag=-run part=${1:?usage: part.sh PART}
[ "$part" != main ] || flag=-skip part='[a-z]*'
tests=$(sed -n "s/^$part Test/Test/p" "$(dirname "$0")/parts.txt" | paste -sd '|' -)
[ -n "$tests" ] || { echo "test/apps/parts.txt has no part $1" >&2; exit 1; }
echo "$flag=^($tests)\$"
