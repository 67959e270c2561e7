// Package fsyncs traces the system calls of real nodes, and checks that a quorum has synced each append before its
// response. The tests that start the program need the flag -e2e.
package fsyncs
