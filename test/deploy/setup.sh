#!/usr/bin/env bash
# Installs the programs that test the chart, monitoring and the compose file, unless they exist. Their directory is
# outside of the repository. With the argument path, the script only prints this directory. With ci, it installs only Helm.
set -uo pipefail

dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/deploy-tools/$(cksum <"$0" | tr ' ' -)
[ "${1:-}" != path ] || exec echo "$dir"
mkdir -p "$dir"

# Runs COMMAND in an empty directory unless all PROGRAMS exist, and keeps the PROGRAMS that it has written there.
provide() { # "PROGRAMS" COMMAND…
  local programs=$1 program work missing=
  shift
  for program in $programs; do [ -x "$dir/$program" ] || missing=1; done
  [ -n "$missing" ] || return 0
  work=$(mktemp -d "$dir/.work.XXXXXX")
  if (cd "$work" && "$@" >&2); then
    for program in $programs; do cp "$(find "$work" -type f -name "$program" -path '*/bin/*' | head -1)" "$dir/"; done
  else
    echo "could not install $programs: the tests that need them are skipped" >&2
  fi
  rm -rf "$work"
}
from_conda() { micromamba create --quiet --yes --prefix "$PWD/env" --override-channels --channel conda-forge "$@"; }
older_server() { from_conda kubernetes-server=1.29.4 && mv env/bin/{,older-}kube-apiserver; }
# With the flags of make build, both share the compiled standard library.
from_source() { GOBIN=$PWD/bin CGO_ENABLED=0 go install -trimpath -ldflags '-s -w' "$1"; }
# The installation of the package would start a service. apt reads the directory as another user.
from_debian() { chmod 755 . && apt-get download -qq "$1" && dpkg-deb -x "$1"_*.deb .; }

provide helm from_conda kubernetes-helm=3.19.0
[ "${1:-}" != ci ] || exit 0
provide "kube-apiserver kube-controller-manager kubectl" from_conda kubernetes-server=1.34.3 kubernetes-client=1.34.3
provide older-kube-apiserver older_server
provide etcd from_conda etcd=3.4.16
provide docker-compose from_conda docker-compose=2.40.1
provide "prometheus promtool" from_debian prometheus
provide kube-score from_source github.com/zegl/kube-score/cmd/kube-score@v1.20.0
provide helm-diff from_source github.com/databus23/helm-diff/v3@v3.9.10
