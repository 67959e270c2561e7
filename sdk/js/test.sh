#!/usr/bin/env bash
# Runs the tests of the package, which need make build. The arguments are flags for Node.js, such as --test-name-pattern=writer.
set -euo pipefail
cd "$(dirname "$0")/../.."

node=$(sdk/js/setup.sh node)
# A test that fails can leave its model running, so Node.js must not wait for an empty event loop.
exec "$node" --test-reporter=spec --test-force-exit "$@" sdk/js/test/all.ts
