// Package monitor tests the parts that operators use with Mainstem: the alerts and the dashboard,
// with a Prometheus that reads the metrics of three nodes; docs/metrics.md; the compose file; and
// the container image, with podman or docker.
//
// The tests need the programs that ../setup.sh installs for `make test-tools`. `make test SUITE=monitor` sets
// the flag -tools to their directory. Without this flag, most tests are skipped.
package monitor
