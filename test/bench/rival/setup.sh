#!/usr/bin/env bash
# Installs the reference server of the protocol from npm, unless it is installed already.
# With the name of a folder as its argument, it installs the npm packages of this folder instead.
set -euo pipefail
cd "$(dirname "$0")/${1:-.}"

installed=node_modules/.package-lock.json
if [ ! -e "$installed" ] || [ package.json -nt "$installed" ]; then
  npm install --no-package-lock --no-audit --no-fund
  touch "$installed"
fi
