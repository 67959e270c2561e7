#!/usr/bin/env bash
# Installs the Rust server with cargo, and the server of NATS from Debian with its packages from npm.
# With the argument recipe or dbos, it instead prepares this rival of make bench-turns or make bench-runs.
# It skips what is installed already.
set -euo pipefail
cd "$(dirname "$0")/rival"

if [ $# -gt 0 ]; then
  if ! command -v redis-server >/dev/null || ! compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; then
    echo "Postgres or Redis is missing; install Debian's packages postgresql and redis-server" >&2
    exit 1
  fi
  exec ./setup.sh "$1"
fi

rust=../../../bin/rust
if [ ! -x $rust/bin/durable-streams-server ]; then
  cargo install durable-streams --version 0.1.5 --locked --root $rust ||
    echo "could not install the Rust server with cargo; the benchmarks skip it" >&2
fi

# The package is only unpacked, because its installation needs root and starts a service.
nats=../../../bin/nats
if [ ! -x $nats/usr/sbin/nats-server ]; then
  mkdir -p $nats
  (cd $nats && apt-get download nats-server && dpkg-deb --extract nats-server_*.deb . && rm nats-server_*.deb) ||
    echo "could not download Debian's package nats-server; run apt-get update, or the benchmarks skip NATS" >&2
fi
[ ! -x $nats/usr/sbin/nats-server ] || ./setup.sh nats
