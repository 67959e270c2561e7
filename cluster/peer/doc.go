// Package peer connects nodes with each other. An Endpoint accepts connections on the peer port of
// its node and opens connections to other nodes. Each connection begins with a handshake, in which
// the nodes authenticate each other. After it, the connection carries requests, or it is handed over
// to the Handler as it is.
//
//	Endpoint ──▶ connection pool ──▶ handshake, join proof ──▶ frames ──▶ checksums ──▶ Network
//
// # Attackers in the network
//
// Without a join token, anyone who reaches the peer port can act as a node, so the port is on loopback.
//
// With a token, the Network adds TLS, and the join proofs cover the TLS connection. An attacker without the token can
// then only delay or interrupt connections: a relay that ends TLS itself has two different connections, and the proofs
// of one are invalid on the other. Anyone who reaches the port gets a proof, and can test guesses of the token offline,
// so the token must be random. Certificates add a second, independent check.
//
// The package has no knowledge of Raft, of members, or of the meaning of a request.
package peer
