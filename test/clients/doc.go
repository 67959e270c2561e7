// Package clients runs the conformance suite of the protocol, and the clients of others in TypeScript and Ruby, against
// real nodes. It needs the flag -e2e.
package clients
