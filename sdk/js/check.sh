#!/usr/bin/env bash
# Checks the format of the package, and runs tsc and ESLint on the TypeScript projects of the repository, for make check.
# Further arguments, such as --fix, go to ESLint.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Each project is a directory with a tsconfig.json. That of sdk/js omits the tests, which load the types of all frameworks.
projects=(sdk/js deploy/npm examples/chat examples/database examples/nextjs)

# With the default size of the young generation, these tools spend much of their time in the garbage collector.
export NODE_OPTIONS="--max-semi-space-size=128 ${NODE_OPTIONS:-}"

sdk/js/setup.sh
(cd sdk/js && npm run --silent format:check) || { echo "Run: npm --prefix sdk/js run format" >&2; exit 1; }
sdk/js/node_modules/.bin/prettier --config sdk/js/.prettierrc.json --check --log-level warn 'test/applications/**/*.mjs'
examples/setup.sh
# Of the console, tsc checks the files that begin with @ts-check.
for project in "${projects[@]}" sdk/js/test httpapi/console; do sdk/js/node_modules/.bin/tsc --project "$project"; done
sdk/js/node_modules/.bin/eslint --config sdk/js/eslint.config.js --max-warnings 0 "$@" "${projects[@]}" test/applications
