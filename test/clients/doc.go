// Package clients runs the conformance suite of the protocol, and the clients of others in TypeScript, Ruby and Java,
// against real nodes.
package clients
