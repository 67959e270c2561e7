#!/usr/bin/env bash
# Installs the npm packages that build, check and test the package.
#
# With the argument node, it also prints the path of Node.js 22.18 or later, which the frameworks and the tests
# need. If the Node.js on the PATH is older, it installs one from conda-forge, outside of the repository.
#
# With the argument runtimes, it installs only workerd, Bun and Deno, for make test-tools.
set -euo pipefail
cd "$(dirname "$0")"

fail() { echo "sdk/js/setup.sh: $*" >&2; exit 1; }
command -v npm >/dev/null || fail "npm is missing; install Node.js 20.19 or later"

[ "${1:-}" != runtimes ] || cd test/runtimes

# The Claude Agent SDK installs a program of 300 MB, which no test needs. `overrides` in package.json replaces it.
# The copy is written last, so an interrupted installation is repeated. The times of files change with each checkout.
installed=node_modules/.installed-lock.json
if ! cmp -s package-lock.json $installed; then
  npm ci --include=dev --ignore-scripts --no-dry-run --loglevel=error >&2
  cp package-lock.json $installed
fi
[ "${1:-}" = node ] || exit 0

if node -e 'process.exit(process.features.typescript ? 0 : 1)'; then
  command -v node
  exit
fi
dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/nodejs-24
if [ ! -e "$dir/complete" ]; then
  command -v micromamba >/dev/null || fail "the tests need Node.js 22.18 or later; install it or micromamba"
  rm -rf "$dir"
  micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge nodejs=24 >&2
  touch "$dir/complete"
fi
echo "$dir/bin/node"
