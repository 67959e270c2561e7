#!/usr/bin/env bash
# Runs golangci-lint with the arguments. Its build takes minutes, so the script prefers the program from conda-forge.
# With the argument install, it only installs this program, outside of the repository.
set -euo pipefail

version=2.12.2
dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/golangci-lint-$version
# Each checkout has its own cache. A shared one returns findings with the paths of another checkout, whose //nolint
# comments then apply, or none if it was deleted.
checkout=$(cd "$(dirname "$0")" && pwd -P | cksum | cut -d' ' -f1)
export GOLANGCI_LINT_CACHE=${dir%/*}/lint-results/$checkout

if [ "${1:-}" = install ]; then
  [ ! -e "$dir/complete" ] && command -v micromamba >/dev/null || exit 0
  rm -rf "$dir"
  micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "golangci-lint=$version" >&2
  touch "$dir/complete"
elif [ -e "$dir/complete" ]; then
  GOGC=300 exec "$dir/bin/golangci-lint" "$@"
else
  GOGC=300 exec "${GO:-go}" run "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version" "$@"
fi
