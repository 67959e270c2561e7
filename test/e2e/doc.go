// Package e2e contains the end-to-end tests. They run bin/mainstem as processes, and use it only
// through its HTTP API, its commands and its files.
package e2e
