#!/usr/bin/env bash
# Packs a compiled program as the wheel mainstem-server: deploy/pypi/build.sh PLATFORM FILES TARGET
#
# The directory FILES contains the program mainstem, and in a release THIRD_PARTY_LICENSES. After make build:
#   deploy/pypi/build.sh "$(go env GOOS)/$(go env GOARCH)" bin dist
set -euo pipefail
usage="usage: deploy/pypi/build.sh PLATFORM FILES TARGET"
platform=${1:?$usage} files=${2:?$usage} target=${3:?$usage}
root=$(cd "$(dirname "$0")/../.." && pwd)

# The program for Linux is static, so it runs with any C library. Go needs macOS 12.
case $platform in
  linux/amd64) tag=manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64 ;;
  linux/arm64) tag=manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64 ;;
  darwin/amd64) tag=macosx_12_0_x86_64 ;;
  darwin/arm64) tag=macosx_12_0_arm64 ;;
  *) echo "there is no wheel for $platform; use linux or darwin, and amd64 or arm64" >&2; exit 1 ;;
esac

mkdir -p "$target"
target=$(cd "$target" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$root"/deploy/pypi/{pyproject.toml,hatch_build.py,README.md,mainstem_server} "$root"/{VERSION,LICENSE,NOTICE} "$work"
cp "$files/mainstem" "$work/mainstem_server"
[ ! -e "$files/THIRD_PARTY_LICENSES" ] || cp "$files/THIRD_PARTY_LICENSES" "$work"

"$root/sdk/python/setup.sh"
cd "$work"
WHEEL_PLATFORM=$tag "$root/sdk/python/.venv/bin/hatchling" build --target wheel --directory "$target"
