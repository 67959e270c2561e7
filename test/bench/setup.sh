#!/usr/bin/env bash
# Builds NATS, etcd and their load generator in bin/bench, and installs the npm packages of NATS.
# With the argument rust, it instead installs the Rust server with cargo. The first load that needs this server does so.
# With the argument recipe or dbos, it prepares this rival of make bench-turns or make bench-runs.
# It skips what is installed already.
set -euo pipefail
cd "$(dirname "$0")"
bin=$(cd ../.. && pwd)/bin

case ${1:-} in
"")
  nats=v2.15.3 # load/go.mod pins etcd and the clients. page_test.go names the versions.
  if [ "$("$bin/bench/nats-server" --version 2>/dev/null)" != "nats-server: $nats" ]; then
    GOBIN=$bin/bench go install "github.com/nats-io/nats-server/v2@$nats"
  fi
  go build -C load -buildvcs=false -o "$bin/bench/etcd" go.etcd.io/etcd/server/v3
  go build -C load -buildvcs=false -o "$bin/bench/load" .
  go test -C load . # The tests of the main module do not reach this one.
  rival/setup.sh nats
  ;;
rust)
  [ -x "$bin/rust/bin/durable-streams-server" ] || cargo install durable-streams --version 0.1.5 --locked --root "$bin/rust"
  ;;
*)
  if ! command -v redis-server >/dev/null || ! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; then
    echo "Postgres or Redis is missing; install Debian's packages postgresql and redis-server" >&2
    exit 1
  fi
  rival/setup.sh "$1"
  ;;
esac
