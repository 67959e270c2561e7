// Package e2e contains the end-to-end tests. They run bin/mainstem as processes, and use it only
// through its HTTP API, its commands and its files. They run with the flag -e2e; `make test` and
// `make test-e2e` set it.
package e2e
