# Checks each pull request, and each push to main, on Linux and macOS. See CONTRIBUTING.md.
name: test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
        target: [check, test, test-sdk, test-python]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true}
      - uses: actions/setup-node@v5
        with: {node-version: "24"}
      - uses: actions/setup-python@v6
        with: {python-version: "3.10"}
      - if: matrix.target == 'test-python'
        uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - if: matrix.target == 'test-python'
        run: sdk/python/versions.sh install
      - if: matrix.target == 'test-sdk'
        run: sdk/js/setup.sh runtimes
      - run: make ${{ matrix.target }}
