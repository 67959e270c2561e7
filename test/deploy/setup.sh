#!/usr/bin/env bash
# Builds the programs that test the chart, unless they exist. Their directory is outside of the repository. With the
# argument path, the script only prints this directory.
set -uo pipefail
cd "$(dirname "$0")/tools"

key=$(cat go.mod ../setup.sh | cksum | tr ' ' -)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/mainstem/deploy-tools/$key
[ "${1:-}" != path ] || exec echo "$dir"
mkdir -p "$dir"

# Runs COMMAND, which writes a program to the directory $OUT, and moves the program to $dir/NAME.
build() { # NAME COMMAND…
  local name=$1 work
  shift
  if [ -x "$dir/$name" ]; then return; fi
  work=$(mktemp -d "$dir/.build.XXXXXX")
  if OUT=$work "$@" >&2; then mv "$work"/* "$dir/$name"; else echo "could not build $name: tests that need it are skipped" >&2; fi
  rm -rf "$work"
}
# The API server reports this version, and charts check it.
version=$(go list -m -f '{{.Version}}' k8s.io/kubernetes)
stamp="-X k8s.io/component-base/version.gitVersion=$version -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=${version:3:2}"
# The compiler is faster with fewer garbage collections, and without the debug information that the linker omits.
export GOGC=400 CGO_ENABLED=0 GOFLAGS='-trimpath -gcflags=all=-dwarf=false'
from_module() { go build -ldflags "-s -w $stamp" -o "$OUT/" "$1"; }
# These programs need other versions of the Kubernetes packages than the module.
alone() { GOBIN=$OUT go install -ldflags '-s -w' "$1"; }

build helm from_module helm.sh/helm/v3/cmd/helm
build kube-score alone github.com/zegl/kube-score/cmd/kube-score@v1.20.0
build kubectl-validate alone sigs.k8s.io/kubectl-validate@v0.0.4
build kube-apiserver from_module k8s.io/kubernetes/cmd/kube-apiserver
build kube-controller-manager from_module k8s.io/kubernetes/cmd/kube-controller-manager
build kubectl from_module k8s.io/kubernetes/cmd/kubectl
build etcd from_module go.etcd.io/etcd/server/v3
