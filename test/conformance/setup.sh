#!/usr/bin/env bash
# Installs the conformance suite and the official client from npm, unless they are current.
set -euo pipefail
cd "$(dirname "$0")"

fail() { echo "$*; install Node.js 20.19 or later" >&2; exit 1; }
for program in node npm; do command -v $program >/dev/null || fail "$program is missing"; done
IFS=v. read -r _ major minor _ <<<"$(node --version)"
((major * 1000 + minor >= 20019)) || fail "Node.js $major.$minor is too old"

# The copy is written last, so an interrupted installation is repeated.
installed=node_modules/.installed-lock.json
if ! cmp -s package-lock.json $installed; then
  npm ci --include=dev --no-audit --no-fund
  cp package-lock.json $installed
fi
