// Package guide runs the manual's Kubernetes commands as printed, on a real cluster and beside writers and live readers.
// run.sh starts the tests; without its flags, they are skipped.
package guide
