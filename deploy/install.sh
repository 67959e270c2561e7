#!/bin/sh
# Installs the program mainstem from a release, after it has verified the checksum.
#
#   sh install.sh BASE_URL [DIRECTORY]
#
# BASE_URL is the URL or the local directory that contains checksums.txt and the archives.
# The default DIRECTORY is ~/.local/bin.
set -eu

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

fetch() {
  case $base in
    *://*) curl -fsSL --proto-redir =https --max-filesize 268435456 -o "$work/$1" --url "$base/$1" ;;
    *) cp -- "$base/$1" "$work/$1" ;;
  esac || fail "cannot get $base/$1; check that the base URL contains the files of a release"
}

# The last line calls main, so that an incomplete download of this script changes nothing.
main() {
  [ $# = 1 ] || [ $# = 2 ] || fail "usage: sh install.sh BASE_URL [DIRECTORY]"
  base=${1%/}
  directory=${2:-$HOME/.local/bin}
  case $base in
    http://*) echo "Warning: without https, an attacker can replace both the program and its checksum." >&2 ;;
  esac
  os=$(uname -s | tr '[:upper:]' '[:lower:]')
  arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
  if command -v sha256sum >/dev/null; then sha256=sha256sum
  elif command -v shasum >/dev/null; then sha256="shasum -a 256"
  else fail "cannot verify the checksum; install sha256sum or shasum"; fi

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' INT TERM
  fetch checksums.txt
  entry=$(grep -E -m 1 "^[0-9a-f]{64}  mainstem_[0-9A-Za-z.-]+_${os}_$arch\.tar\.gz$" "$work/checksums.txt") ||
    fail "the release has no program for $os/$arch; build it from the source with make build"
  archive=${entry##* }
  fetch "$archive"
  sum=$($sha256 <"$work/$archive")
  [ "${sum%% *}" = "${entry%% *}" ] ||
    fail "the checksum of $archive is wrong, so nothing was installed; try again, or use another base URL"

  tar -xzOf "$work/$archive" mainstem >"$work/mainstem"
  # The rename also replaces a program that is running.
  { mkdir -p "$directory" && install -m 755 "$work/mainstem" "$directory/.mainstem.new" &&
    mv -f "$directory/.mainstem.new" "$directory/mainstem"; } ||
    fail "cannot write to $directory; use sudo, or give another directory as the second argument"
  version=$("$directory/mainstem" --version)
  echo "Installed $version in $directory. The checksum is correct."
  case :$PATH: in
    *:"$directory":*) ;;
    *) echo "Add the directory to your PATH: export PATH=\"$directory:\$PATH\"" ;;
  esac
  echo "Start a node with: mainstem dev"
}

main "$@"
