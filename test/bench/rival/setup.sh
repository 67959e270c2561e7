#!/usr/bin/env bash
# Installs the reference server of the protocol from npm, unless it is installed already.
set -euo pipefail
cd "$(dirname "$0")"

installed=node_modules/.package-lock.json
if [ ! -e "$installed" ] || [ package.json -nt "$installed" ]; then
  npm install --no-package-lock --no-audit --no-fund
  touch "$installed"
fi
