// Package fsyncs traces the system calls of real nodes, and checks that a quorum has synced each append before its
// response.
package fsyncs
