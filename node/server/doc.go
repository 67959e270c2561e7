// Package server runs a node as a process: it opens the ports, reads certificates and tokens from their
// files, serves clients and operators over HTTP, and stops the node without interrupting clients.
//
//	client port ──▶ connlimit ──▶ forwarded ──▶ startup ──▶ httpapi
//	                                               │
//	admin port  ──▶ connlimit ─────────────────▶ startup ──▶ adminapi
//	peer port, gossip port ──────────────────────────────▶ cluster
//
// The ports are open before the node is. Until the node can serve requests, startup answers with 503.
//
//	run.go, stop.go     the start and the stop
//	config.go           adds listeners and credentials to the Config structs of the packages
//	ports.go, peers.go  the listeners, their HTTP servers, and the network between nodes
//	routes.go           the stack of handlers of each port; startup.go and gate.go refuse requests for a while
//	credentials.go      keys and tokens; jointokens.go and certificates.go load changed files again
//	reload.go           what SIGHUP reloads in addition
//	log.go              the logger, and what it reports about the settings
package server
