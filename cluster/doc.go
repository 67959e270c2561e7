// Package cluster manages the members of a cluster. A Node joins or creates a cluster, exchanges
// status reports with the other members, and as the leader adds, promotes and removes members.
//
//	Node ─▶ admission ────────▶ bootstrapVote
//	     ─▶ memberChanges ────▶ featureLevels, diskSpace ─▶ reportTable
//	     ─▶ drainer ─▶ reporter ─▶ featureLevels, diskSpace, departure, reportTable
//	     ─▶ catchUp ──────────▶ reportTable
//	     ─▶ addressBook
//	          │
//	          ▼
//	     consensus.Group, gossip.Discovery (through Discovery), peer.Endpoint
//
// The main files:
//
//	node.go            Node: opens the parts and submits commands; start here
//	admission.go       joins a cluster; bootstrap.go creates one
//	memberchanges.go   adds, promotes and removes members
//	reporter.go        exchanges reports; reporttable.go keeps them
//	featurelevel.go    the level that all members support
//	heldlevel.go       the setting that keeps this level from rising
//	oldmembers.go      refuses members that are older than the previous release
//	diskspace.go       stops new data while a disk is full
//	drain.go           prepares the stop of this node
//	status.go          the state of the cluster, as this node sees it
//	ready.go           the health checks
//
// The package has no knowledge of Raft, HTTP, or the meaning of a command. Its caller opens the
// state machine, the stores and the network, so that a whole cluster can run in one process and in
// virtual time.
package cluster
