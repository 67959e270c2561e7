#!/usr/bin/env bash
# Installs the programs that test monitoring and the compose file, unless they exist. Their directory is outside of
# the repository. With the argument path, the script only prints this directory.
set -uo pipefail
cd "$(dirname "$0")"

key=$(cat setup.sh compose/go.mod | cksum | tr ' ' -)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/monitor-tools/$key
[ "${1:-}" != path ] || exec echo "$dir"
mkdir -p "$dir"
work=$(mktemp -d "$dir/.fetch.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Unpacks the Debian package instead of installing it, because the installation would start a service.
if [ ! -x "$dir/promtool" ] || [ ! -x "$dir/prometheus" ]; then
  (
    cd "$work" && chmod 755 . && # apt reads the directory as another user
      apt-get download -qq prometheus && dpkg-deb -x prometheus_*.deb unpacked &&
      mv unpacked/usr/bin/promtool unpacked/usr/bin/prometheus "$dir/"
  ) >&2 || echo "could not download the Debian package prometheus: tests that need it are skipped" >&2
fi

if [ ! -x "$dir/docker-compose" ]; then
  if (cd compose && GOGC=400 CGO_ENABLED=0 go build -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' -o "$work/docker-compose" github.com/docker/compose/v2/cmd) >&2; then
    mv "$work/docker-compose" "$dir/"
  else
    echo "could not build docker-compose: tests that need it are skipped" >&2
  fi
fi
