#!/usr/bin/env bash
# Builds NATS, etcd and their load generator in bin/bench, and installs the npm packages of NATS.
# With the argument rust, it instead installs the Rust server with cargo. The first load that needs this server does so.
# With the argument recipe, it prepares the rival of a chat's turn.
# With the argument clients, it installs only NATS and its clients for JavaScript and Python.
# It skips what is installed already.
set -euo pipefail
cd "$(dirname "$0")"
bin=$(cd ../.. && pwd)/bin

install_nats() {
  nats=v2.15.3 # load/go.mod pins etcd and the clients. page_test.go names the versions.
  if [ "$("$bin/bench/nats-server" --version 2>/dev/null)" != "nats-server: $nats" ]; then
    GOBIN=$bin/bench go install "github.com/nats-io/nats-server/v2@$nats"
  fi
  rival/setup.sh nats
}

case ${1:-} in
"")
  install_nats
  GOWORK=off go build -C load -buildvcs=false -o "$bin/bench/etcd" go.etcd.io/etcd/server/v3
  go build -C load -buildvcs=false -o "$bin/bench/load" .
  go test -C load . # The tests of the main module do not reach this one.
  ;;
clients)
  install_nats
  # sdk/js/test/appends.bench.ts names the versions of the clients.
  ../../sdk/python/run.sh uv --quiet pip install --python .venv --target "$bin/bench/python" nats-py==2.17.0
  ;;
rust)
  [ -x "$bin/rust/bin/durable-streams-server" ] || cargo install durable-streams --version 0.1.5 --locked --root "$bin/rust"
  ;;
recipe)
  if ! command -v redis-server >/dev/null || ! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; then
    echo "Postgres or Redis is missing; install Debian's packages postgresql and redis-server" >&2
    exit 1
  fi
  rival/setup.sh "$1"
  ;;
esac
