#!/usr/bin/env bash
# Copies the manual into a directory, for the archives and packages of a release: deploy/manual.sh DIRECTORY
#
# The manual consists of the pages for users and all files to which they link. Each file keeps its path, so the
# links work as in the repository. TestLinksInThePackagedManual fails if a page links to any other file.
set -euo pipefail
target=${1:?usage: deploy/manual.sh DIRECTORY}

mkdir -p "$target"
root=$(dirname "$0")/..
# The examples install the npm package from ../sdk/js. release.sh builds it first.
package=sdk/js/package.json
[ ! -d "$root/sdk/js/dist" ] || package+=" sdk/js/dist"
tar -C "$root" -cf - --exclude node_modules --exclude 'docs/*.go' --exclude __pycache__ \
  --exclude docs/ARCHITECTURE.md --exclude docs/design \
  --exclude examples/setup.sh --exclude examples/chat/dist --exclude .data --exclude .next --exclude next-env.d.ts \
  CHANGELOG.md docs examples $package deploy/compose/compose.yaml \
  deploy/grafana deploy/prometheus/mainstem.rules.yml deploy/helm/mainstem/README.md |
  tar -C "$target" -xf -
