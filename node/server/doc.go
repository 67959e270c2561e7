// Package server runs a node as a process: it opens the ports, reads certificates and tokens from their
// files, serves clients and operators over HTTP, and stops the node without interrupting clients.
//
//	client port ──▶ connlimit ──▶ forwarded ──▶ startup ──▶ httpapi
//	                                               │
//	admin port  ──▶ connlimit ─────────────────▶ startup ──▶ adminapi
//	peer port, gossip port ──────────────────────────────▶ cluster
//
// The ports are open before the node is. Until the node can serve requests, startup answers with 503.
// run.go has the start, and stop.go the stop. config.go adds listeners and credentials to the Config
// structs of the packages.
package server
