#!/usr/bin/env bash
# Prints the arguments of go test for the tests in Go that read pages or the chart, for make basic-pages. These files can
# then change without a run of all packages. The folders with end-to-end tests have suites of their own.
set -euo pipefail
cd "$(dirname "$0")/.."

files=$(grep -rlE '"(\.\./)*docs[/"]|/docs"$' --include='*_test.go' \
  auth client cluster cmd embed fsm httpapi internal node storage stream test/{mutants,openapi,source} test/previous/differences_test.go)
files+=" $(ls docs/*_test.go deploy/helm/gen/*_test.go httpapi/{console,manual}/*_test.go test/{manual,openapi}/*_test.go)"
echo "-run=^($(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(t .*/\1/p' $files | sort -u | paste -sd '|' -))\$"
for file in $files; do echo "./${file%/*}"; done | sort -u
