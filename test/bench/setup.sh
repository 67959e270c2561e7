#!/usr/bin/env bash
# Installs the servers with which the benchmarks compare Mainstem: the reference server of the protocol
# from npm, NATS from its Go module, and the Rust server with cargo.
# With the argument turns, it prepares only the rival of make bench-turns: Postgres, Redis and resumable-stream.
# It skips what is installed already.
set -euo pipefail
cd "$(dirname "$0")/rival"

if [ "${1:-}" = turns ]; then
  if ! command -v redis-server >/dev/null || ! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; then
    echo "Postgres or Redis is missing; install Debian's packages postgresql and redis-server" >&2
    exit 1
  fi
  exec ./setup.sh recipe
fi

./setup.sh

(
  cd raftstores
  go build -o bin/ .
  go build -o bin/nats-server github.com/nats-io/nats-server/v2
)

rust=../../../bin/rust
if [ ! -x $rust/bin/durable-streams-server ]; then
  cargo install durable-streams --version 0.1.5 --locked --root $rust ||
    echo "could not install the Rust server with cargo; the benchmarks skip it" >&2
fi

command -v etcd >/dev/null || echo "etcd is missing, so the benchmarks skip it; install the package etcd-server" >&2
