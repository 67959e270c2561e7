// Package deploy tests the Helm chart:
//
//   - with many combinations of values, it renders the chart and checks the result with helm lint,
//     kube-score, and the API servers of two versions of Kubernetes;
//   - it installs and upgrades a release with the controllers of Kubernetes. Its own small kubelet runs
//     the pods as processes of the binary.
//
// The tests need the programs that setup.sh installs for `make test-tools`. `make test-chart` sets
// the flag -tools to their directory. Without this flag, all tests are skipped.
package deploy
