// Package deploy tests the files of a release and the Helm chart. It renders the chart with many combinations of values,
// and checks the result with helm lint, kube-score, and the API servers of two versions of Kubernetes. Package guide
// runs the chart on a real cluster.
//
// The tests need the programs that setup.sh installs for `make test-tools`. `make test SUITE=chart` sets
// the flag -tools to their directory. Without this flag, all tests are skipped.
package deploy
