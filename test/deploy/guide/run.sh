#!/usr/bin/env bash
# Runs the manual's Kubernetes commands on a cluster from ../kubernetes.sh. The arguments are flags for go test.
#
#   TEST_KUBECONFIG  absolute path of the kubeconfig of another cluster. It must be disposable: the tests delete
#                    namespaces and cordon nodes. This machine needs routes to its pods and Services.
#   TEST_LOAD_IMAGE  command that loads an image archive into that cluster; the default is kind's
#   WORK             absolute path of a directory that keeps the images and the test's state between runs
#
# To run single steps, leave `test/deploy/kubernetes.sh run sleep infinity` running, and begin with the step install:
#   WORK=/tmp/guide test/deploy/guide/run.sh -v -run 'TestGuide/(install|backup|restore)'
set -euo pipefail
cd "$(dirname "$0")"

export STATE=${STATE:-${TMPDIR:-/tmp}/mainstem-kubernetes}
if [ -n "${TEST_KUBECONFIG:-}" ]; then
  cluster=(-kubeconfig "$TEST_KUBECONFIG" -load-image "${TEST_LOAD_IMAGE:-kind load image-archive}")
elif [ "$(id -u)" = 0 ] && [ -e /sys/fs/cgroup/cpuacct/tasks ]; then
  mode=run
  [ -z "${WORK:-}" ] || [ ! -e "$STATE/pid" ] || mode=enter
  cluster=(-exec "../kubernetes.sh $mode" -kubeconfig "$STATE/kubeconfig" -load-image "ctr images import")
else
  printf 'skip\tTestGuide: it needs root and cgroups v1, or a cluster in TEST_KUBECONFIG\n'
  [ -z "${CI:-}" ]
  exit
fi
if [ -z "${WORK:-}" ]; then
  WORK=$(mktemp -d)
  trap 'rm -rf "$WORK"' EXIT
fi

go_test=(../../quiet.sh go test -timeout 60m)
# Building the previous release can download modules, so it happens outside the cluster's network.
[ -e "$WORK/current.tar" ] || "${go_test[@]}" -run TestPrepare -dir "$WORK"
[ ! -e "$WORK/current.tar" ] || "${go_test[@]}" -skip TestPrepare "$@" "${cluster[@]}" -dir "$WORK"
