#!/usr/bin/env bash
# Installs the programs that the test suites need, unless they exist. With the argument ci, it omits those that only the
# release tier needs. This is the only script that changes the system: it installs Debian packages, through sudo unless
# root runs it. The other programs go to ~/.cache/mainstem.
set -euo pipefail
cd "$(dirname "$0")"
PATH=$PATH:/usr/sbin:/sbin

tier=${1:-}
[[ $tier =~ ^(|ci|release|soak)$ ]] || { echo "TIER is $tier; use ci or release. The quick tier needs no tools" >&2; exit 2; }
missing=()
need() { command -v "$1" >/dev/null || missing+=("${2:-$1}"); } # PROGRAM [PACKAGE]
for program in curl gcc haproxy nginx openssl python3 redis-server ruby strace zsh; do need $program; done
if grep -qx ID=debian /etc/os-release 2>/dev/null; then need chromium-headless-shell; else need chromium; fi
python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
need ip iproute2
need mkfs.ext4 e2fsprogs
need nft nftables
need nsenter util-linux
[ -e /usr/include/stdlib.h ] || [ "$(uname)" != Linux ] || missing+=(libc6-dev) # for the race detector
compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || need initdb postgresql
if [ "$tier" != ci ]; then
  need buildah
  need javac default-jdk-headless
  need jq
  need mvn maven
  need rpm
  docker info >/dev/null 2>&1 || { need podman; need runc; }
fi

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }
if [ ${#missing[@]} != 0 ] && ! command -v apt-get >/dev/null; then
  echo "install these packages with the package manager of this system: ${missing[*]}" >&2
elif [ ${#missing[@]} != 0 ]; then
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"
  for package in "${missing[@]}"; do
    case $package in # These packages start a service, which the tests do not need.
      haproxy | nginx | postgresql | redis-server) as_root systemctl disable --now "$package" 2>/dev/null || true ;;
    esac
  done
fi

./setup.sh
../sdk/js/setup.sh node >/dev/null
./golangci-lint.sh install
deploy/setup.sh "$tier"
[ "$tier" != ci ] || exit 0
../sdk/js/setup.sh runtimes
../sdk/python/versions.sh install
apps/traefik.sh install >/dev/null || echo "could not install Traefik with micromamba: its test is skipped" >&2
[ ! -e /sys/fs/cgroup/cpuacct/tasks ] || [ "$(id -u)" != 0 ] || deploy/kubernetes.sh tools ||
  echo "could not install Kubernetes: the suite chart fails without it" >&2
s3/setup.sh || echo "could not install all S3 servers: the suite s3 fails without them" >&2
