// Package peertls adds TLS to the connections between nodes. The certificates come from files, or the
// node makes a throwaway one. A connection without TLS is refused.
//
//	peer ── Dial, Listen ──▶ Layer.Wrap ────── TLS ───────▶ Network
//	  └──── Proves(node ID, hosts) ◀── connection
//
// The caller calls Proves after the other end has sent its node ID. Before this call, nothing that the
// other end has sent is authenticated.
//
// The package has no knowledge of the messages on a connection or of the members of a cluster.
package peertls
