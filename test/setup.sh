#!/usr/bin/env bash
# Installs the npm and Python packages of the end-to-end tests in the repository, unless they are current.
set -euo pipefail
cd "$(dirname "$0")"

# The rival is the source of a migration test.
(conformance/setup.sh && ../sdk/python/run.sh true && bench/rival/setup.sh) &
../sdk/js/setup.sh
../examples/setup.sh
ln -sfn ../../examples/node_modules apps/node_modules
wait $!
