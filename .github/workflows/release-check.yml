# Runs the release tier each night, and before a release. See docs/design/testing.md.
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
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v7
        with: {go-version: "1.26", check-latest: true, cache: false}
      - uses: actions/setup-node@v7
        with: {node-version: "24"}
      - uses: mamba-org/setup-micromamba@v3 # for make test-tools
        with: {init-shell: none}
      # The runners have cgroups v2, on which test/deploy/kubernetes.sh does not run.
      - name: Start Kubernetes with kind, and add routes to its pods and Services
        run: |
          go install sigs.k8s.io/kind@v0.30.0
          kind=$(go env GOPATH)/bin/kind
          "$kind" create cluster --kubeconfig "$RUNNER_TEMP/kubeconfig" --wait 5m
          node=$(docker inspect --format '{{.NetworkSettings.Networks.kind.IPAddress}}' kind-control-plane)
          for network in 10.244.0.0/16 10.96.0.0/16; do sudo ip route add "$network" via "$node"; done
          echo "TEST_KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
          echo "TEST_LOAD_IMAGE=$kind load image-archive" >>"$GITHUB_ENV"
      - name: Run the tests as root, because they mount disks and create networks
        run: sudo --preserve-env=TEST_KUBECONFIG,TEST_LOAD_IMAGE env "PATH=$PATH" CI=true make test-tools test TIER=release
