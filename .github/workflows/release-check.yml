# Runs both test tiers each night, and before a release. See docs/design/testing.md.
name: release-check

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, make test-tools release-check]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - uses: actions/setup-node@v5
        with: {node-version: "24"}
      - uses: mamba-org/setup-micromamba@v2 # for make test-tools
        with: {init-shell: none}
      - name: Run the tests as root, because they mount disks and create networks
        run: sudo env "PATH=$PATH" CI=true ${{ matrix.command }}
