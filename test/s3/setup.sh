#!/usr/bin/env bash
# Installs the S3 servers for the tests outside of the repository, unless they exist. It fails if it cannot install one of
# them. All but versitygw need micromamba. With the name of a server, it installs nothing and prints the path of its program.
set -euo pipefail

tools=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/s3-tools
only=${1:-}

# With the flags of make build, both share the standard library and other compiled packages.
from_source() { GOBIN=$1/bin CGO_ENABLED=0 go install -trimpath -ldflags '-s -w' "$2@$3"; }

from_conda() {
  command -v micromamba >/dev/null || { echo "the tests with S3 servers need $2 $3; install micromamba" >&2; return 1; }
  micromamba create --quiet --yes --prefix "$1" --override-channels --channel conda-forge "$2==$3"
}

server() { # NAME PROGRAM INSTALLER PACKAGE VERSION
  local dir=$tools/$1/$5
  if [ "$only" = "$1" ]; then
    echo "$dir/bin/$2"
    exit
  elif [ -z "$only" ] && [ ! -e "$dir/complete" ]; then
    rm -rf "$dir"
    "$3" "$dir" "$4" "$5" >&2
    touch "$dir/complete"
  fi
}

# docs/guides/object-stores.md names these versions.
server versitygw versitygw from_source github.com/versity/versitygw/cmd/versitygw v1.8.0
server Garage garage from_conda garage 2.2.0
server MinIO minio from_conda minio-server 2025.01.20.14.49.07
server SeaweedFS weed from_conda seaweedfs 4.18

[ -z "$only" ] || { echo "usage: $0 [versitygw|Garage|MinIO|SeaweedFS]" >&2; exit 2; }
