#!/usr/bin/env bash
# Installs the conformance suite and the official client from npm, unless they are current.
set -euo pipefail
cd "$(dirname "$0")"

command -v npm >/dev/null || { echo "npm is missing; install Node.js 20.19 or later" >&2; exit 1; }

# The copy is written last, so an interrupted installation is repeated.
installed=node_modules/.installed-lock.json
if ! cmp -s package-lock.json $installed; then
  npm ci --include=dev --no-audit --no-fund
  cp package-lock.json $installed
fi
