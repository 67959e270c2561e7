# Runs the test tier ci for each pull request and each push to main. See docs/design/testing.md.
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
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - uses: actions/setup-go@v7
        with: {go-version: "1.26", check-latest: true, cache: false}
      - uses: actions/setup-node@v7
        with: {node-version: "24"}
      - uses: mamba-org/setup-micromamba@v3 # for make test-tools
        with: {init-shell: none}
      - name: Run the tests as root, because they mount disks and create networks
        run: sudo env "PATH=$PATH" .ci/run

  macos:
    strategy:
      fail-fast: false
      matrix:
        arguments: [check TIER=ci, test, test TIER=ci SUITE=js, test TIER=ci SUITE=python]
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with: {go-version: "1.26", check-latest: true}
      - uses: actions/setup-node@v7
        with: {node-version: "24"}
      - uses: actions/setup-python@v7
        with: {python-version: "3.10"}
      - if: contains(matrix.arguments, 'python')
        run: brew install postgresql@17 && echo "$(brew --prefix postgresql@17)/bin" >>"$GITHUB_PATH"
      - run: make ${{ matrix.arguments }}
