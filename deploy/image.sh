#!/usr/bin/env bash
# Builds the container image with docker, podman or buildah. Environment variables:
#   IMAGE    name of the image; the default is mainstem:dev
#   VERSION  version that `mainstem version` prints; the default comes from git
#   PARTS    with the value host, the script compiles the program on this machine and copies the CA
#            certificates and time zones of this machine, so that no base image is downloaded
#   ENGINE   command with options, for example 'podman --storage-driver vfs'
#   FILES    for PARTS=host: a directory from deploy/release.sh with the program and its licences
# The arguments are further options for the build.
set -euo pipefail
cd "$(dirname "$0")/.."

: "${IMAGE:=mainstem:dev}" "${PARTS:=build}"
: "${VERSION:=$(git describe --tags --always --dirty 2>/dev/null || echo dev)}"
revision=$(git rev-parse HEAD 2>/dev/null || echo unknown)

if [ -z "${ENGINE:-}" ]; then
  if docker info >/dev/null 2>&1; then ENGINE=docker
  elif command -v podman >/dev/null; then ENGINE=podman
  elif command -v buildah >/dev/null; then ENGINE=buildah
  else echo "found no working docker, podman or buildah: install one of them" >&2; exit 1; fi
fi

context=.
if [ "$PARTS" = host ]; then
  # Each build has its own context, so several can run in one checkout.
  mkdir -p bin && context=$(mktemp -d bin/image.XXXXXX)
  trap 'rm -rf "$context"' EXIT
  cp Dockerfile "$context/"
  out=$context/parts
  mkdir -p "$out/data" "$out/root/tmp" && chmod 1777 "$out/root/tmp"
  mkdir "$out/licenses" && cp LICENSE NOTICE "$out/licenses/"
  if [ -n "${FILES:-}" ]; then
    cp "$FILES/mainstem" "$out/"
    cp "$FILES/THIRD_PARTY_LICENSES" "$out/licenses/"
  else
    CGO_ENABLED=0 GOOS=linux go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o "$out/" ./cmd/mainstem
  fi
  cp "$(go env GOROOT)/lib/time/zoneinfo.zip" "$out/"
  for f in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/cert.pem; do
    if [ -e "$f" ]; then cp -L "$f" "$out/ca-certificates.crt"; break; fi
  done
  if [ ! -e "$out/ca-certificates.crt" ]; then
    echo "found no CA certificates on this machine: install the package ca-certificates" >&2
    exit 1
  fi
fi

format=()
case $ENGINE in *podman*|*buildah*) format=(--format docker) ;; esac # the default format, OCI, does not support health checks
$ENGINE build ${format[@]+"${format[@]}"} --build-arg "PARTS=$PARTS" --build-arg "VERSION=$VERSION" \
  --build-arg "REVISION=$revision" -t "$IMAGE" "$@" "$context"
