#!/usr/bin/env bash
# Installs the programs that the end-to-end tests need, in addition to Go, Node.js and make: the npm packages of
# test/conformance and examples, strace, python3, haproxy, nginx, ruby, chromium, zsh and rpm. Does not change installed
# programs. Without ruby, zsh or rpm, some tests are skipped.
set -euo pipefail
cd "$(dirname "$0")"

# npm writes this file last, so an interrupted installation is repeated.
installed=conformance/node_modules/.package-lock.json
if [ ! -e $installed ] || [ conformance/package-lock.json -nt $installed ] || [ conformance/package.json -nt $installed ]; then
  (cd conformance && npm ci --no-audit --no-fund)
  touch $installed
fi
../examples/setup.sh
ln -sfn ../../examples/node_modules apps/node_modules
bench/rival/setup.sh # the source of a migration test
apps/traefik.sh install >/dev/null || echo "could not install Traefik with micromamba: its test is skipped" >&2

as_root=()
if [ "$(id -u)" != 0 ]; then as_root=(sudo -n); fi
install() {
  "${as_root[@]}" apt-get update -qq &&
    DEBIAN_FRONTEND=noninteractive "${as_root[@]}" apt-get install -y -qq --no-install-recommends "$@"
}
command -v strace >/dev/null || install strace
command -v python3 >/dev/null || install python3
for program in haproxy nginx; do
  if PATH=$PATH:/usr/sbin command -v "$program" >/dev/null; then continue; fi
  install "$program"
  # The package starts a service, which the tests do not need.
  "${as_root[@]}" systemctl disable --now "$program" 2>/dev/null || true
done
for program in ruby chromium zsh rpm; do
  command -v "$program" >/dev/null || install "$program" ||
    echo "could not install $program: the tests that need it cannot run" >&2
done
