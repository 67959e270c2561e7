#!/usr/bin/env bash
# Installs the S3 servers for the tests, unless they exist, and prints their paths. The programs are outside of the
# repository. With the argument versitygw or seaweedfs, it installs nothing and prints the path of this server.
#
# SeaweedFS needs micromamba. If the script cannot install it, it prints the reason to the standard error and no path.
set -euo pipefail

tools=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/s3-tools
work= only=${1:-}
trap 'rm -rf "$work"' EXIT

versitygw() {
  local version=v1.8.0
  local dir=$tools/versitygw-$version
  if [ -z "$only" ] && [ ! -x "$dir/versitygw" ]; then
    mkdir -p "$dir"
    work=$(mktemp -d "$dir/.build.XXXXXX")
    # With the flags of make build, both share the standard library and other compiled packages.
    GOBIN=$work CGO_ENABLED=0 go install -trimpath -ldflags '-s -w' "github.com/versity/versitygw/cmd/versitygw@$version" >&2
    mv "$work/versitygw" "$dir/"
    rm -rf "$work"
  fi
  echo "$dir/versitygw"
}

seaweedfs() {
  local version=4.18
  local dir=$tools/seaweedfs-$version
  if [ -z "$only" ] && [ ! -x "$dir/weed" ]; then
    if ! command -v micromamba >/dev/null; then
      echo "SeaweedFS is not installed: install micromamba, or copy the program weed $version to $dir" >&2
      return
    fi
    mkdir -p "$dir"
    work=$(mktemp -d "$dir/.build.XXXXXX")
    if ! micromamba create --quiet --yes --prefix "$work/env" --channel conda-forge "seaweedfs=$version" >&2; then
      echo "SeaweedFS is not installed: micromamba has failed" >&2
      return
    fi
    mv "$work/env/bin/weed" "$dir/" # The program needs no other file.
  fi
  echo "$dir/weed"
}

case ${1:-all} in
  versitygw) versitygw ;;
  seaweedfs) seaweedfs ;;
  all) versitygw; seaweedfs ;;
  *) echo "usage: $0 [versitygw|seaweedfs]" >&2; exit 2 ;;
esac
