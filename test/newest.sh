#!/usr/bin/env bash
# Runs the tests of a package with the newest versions of the frameworks, in a copy of the checkout:
#   test/newest.sh python [ARGUMENTS OF PYTEST]
#   test/newest.sh javascript [FLAGS OF NODE.JS]
# It prints the versions that differ from the tested ones. The tests need bin/mainstem.
set -euo pipefail
cd "$(dirname "$0")/.."

language=${1:-}
[[ $language =~ ^(python|javascript)$ ]] || { echo "usage: test/newest.sh python|javascript [ARGUMENT…]" >&2; exit 2; }
[ -x bin/mainstem ] || { echo "bin/mainstem is missing; run make build" >&2; exit 2; }
shift

root=$PWD copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
# Some tests take earlier releases, or the list of files, from git.
git clone --quiet --shared --no-checkout . "$copy"
{ git ls-files -z --cached --others --exclude-standard; printf 'bin/mainstem\0'; } |
  tar -c --null --ignore-failed-read -T - | tar -x -C "$copy"
cd "$copy"
git add --all

changes() { echo "Newer than the tested versions:"; diff "$root/$1" "$1" | sed -n 's/^> */  /p' || true; }

if [ "$language" = python ]; then
  rm sdk/python/requirements.txt
  sdk/python/setup.sh lock
  changes sdk/python/requirements.txt
  # Some tests run the JavaScript package, whose installation must not count towards their time.
  sdk/js/setup.sh
  # This test fails for each new version, also for one that works.
  sdk/python/run.sh pytest -q --deselect tests/private/test_package.py::test_manual_and_extras_name_the_tested_versions "$@"
else
  newest=$(node -p '
    const { peerDependencies, devDependencies } = require("./sdk/js/package.json")
    const isFramework = (name) => name in peerDependencies || /^(@(ai-sdk|ag-ui|tanstack|workflow)\/|resumable-stream$)/.test(name)
    Object.keys(devDependencies).filter(isFramework).map((name) => `${name}@latest`).join(" ")')
  # shellcheck disable=SC2086
  (cd sdk/js && npm install --package-lock-only --save-dev --save-exact --ignore-scripts --loglevel=error $newest >&2)
  changes sdk/js/package.json
  # As in Python, this test fails for each new version.
  sdk/js/test.sh --test-skip-pattern='^the reference names the tested versions' "$@"
fi
