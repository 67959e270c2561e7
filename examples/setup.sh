#!/usr/bin/env bash
# Installs the npm packages of the examples. Each installation contains a copy of sdk/js/dist, so the script replaces this
# copy after a change of the package. A release has sdk/js/dist without its source, and npm install is sufficient there.
# Arguments select directories.
set -euo pipefail
cd "$(dirname "$0")"

changed() { [ ! -e "$installed" ] || [ -n "$(find "$@" -newer "$installed")" ]; }

built=
[ $# != 0 ] || set -- . chat nextjs
for dir in "$@"; do
  # npm writes this file last, so an interrupted installation is repeated.
  installed=$dir/node_modules/.package-lock.json
  manifests=("$dir"/package*.json ../sdk/js/package.json)
  changed "${manifests[@]}" ../sdk/js/src || continue
  [ -n "$built" ] || (cd ../sdk/js && ./setup.sh && npm run --silent build)
  built=1
  if changed "${manifests[@]}"; then
    (cd "$dir" && npm ci --include=dev --ignore-scripts --no-dry-run --loglevel=error)
  else
    rm -rf "$dir/node_modules/@mainstem/sdk/dist"
    cp -R ../sdk/js/dist "$dir/node_modules/@mainstem/sdk/"
  fi
  touch "$installed"
done
