#!/usr/bin/env bash
# Installs all programs that make test-all, make chaos, make mutants and make soak need, unless they exist. This is the
# only script that changes the system: it installs Debian packages, through sudo unless root runs it. The other
# programs go to ~/.cache/mainstem.
set -euo pipefail
cd "$(dirname "$0")"
PATH=$PATH:/usr/sbin:/sbin

missing=()
need() { command -v "$1" >/dev/null || missing+=("${2:-$1}"); } # PROGRAM [PACKAGE]
for program in buildah curl gcc haproxy nginx openssl python3 redis-server rpm ruby strace zsh; do need $program; done
if grep -qx ID=debian /etc/os-release 2>/dev/null; then need chromium-headless-shell; else need chromium; fi
python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
need ip iproute2
need mkfs.ext4 e2fsprogs
need nft nftables
need nsenter util-linux
[ -e /usr/include/stdlib.h ] || [ "$(uname)" != Linux ] || missing+=(libc6-dev) # for the race detector
docker info >/dev/null 2>&1 || { need podman; need runc; }

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }
if [ ${#missing[@]} != 0 ] && ! command -v apt-get >/dev/null; then
  echo "install these packages with the package manager of this system: ${missing[*]}" >&2
elif [ ${#missing[@]} != 0 ]; then
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"
  for package in "${missing[@]}"; do
    case $package in # These packages start a service, which the tests do not need.
      haproxy | nginx | redis-server) as_root systemctl disable --now "$package" 2>/dev/null || true ;;
    esac
  done
fi

./setup.sh
../sdk/js/setup.sh node >/dev/null
../sdk/js/setup.sh runtimes
../sdk/python/versions.sh install
apps/traefik.sh install >/dev/null || echo "could not install Traefik with micromamba: its test is skipped" >&2
./golangci-lint.sh install
s3/setup.sh || echo "could not install all S3 servers: make test-s3 fails without them" >&2
deploy/setup.sh
