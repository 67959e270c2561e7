// Package harness runs Mainstem nodes as processes for tests. It can start, stop, kill and freeze
// them, and it has a simple client for the protocol.
//
// It must not import packages of the product, so that tests see what a user sees.
package harness
