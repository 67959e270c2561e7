#!/usr/bin/env bash
# Installs the npm packages of the examples. Each installation contains a copy of sdk/dist, so the script repeats it
# after a change of the package. A release has sdk/dist without its source, and npm install is sufficient there.
set -euo pipefail
cd "$(dirname "$0")"

built=
for dir in . chat; do
  # npm writes this file last, so an interrupted installation is repeated.
  installed=$dir/node_modules/.package-lock.json
  if [ -e $installed ] && [ -z "$(find $dir/package*.json ../sdk/package.json ../sdk/src -newer $installed)" ]; then
    continue
  fi
  [ -n "$built" ] || (cd ../sdk && ./setup.sh && npm run --silent build)
  built=1
  (cd $dir && npm ci --include=dev --ignore-scripts --no-dry-run --loglevel=error)
  touch $installed
done
