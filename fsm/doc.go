// Package fsm is the replicated state machine: it applies committed log entries to the local
// database, and it reads streams for clients.
//
//	Raft log --> Machine.ApplyBatch
//	               |  transaction: decode commands, stream.Decide, subs.Decide, collect changes
//	               |  storage.Engine.Commit: write the changes of one or more entries
//	               '> streamCache: publish states and new data, notify watchers
//
//	readers  --> Info, Read, Watch --> streamCache, chunkCache, or the database
//
// Only the goroutine of Raft writes. Readers use any goroutine and see committed data only.
//
// The main files:
//
//	machine.go              Machine: applies entries; start here
//	transaction.go          executes commands, and collects their changes
//	view.go                 what the rules of package stream see
//	commit.go               stores the changes, and publishes them
//	sessions.go             recognises a batch that was applied before
//	read.go                 Info, Read and Watch
//	search.go               finds the offset of a position
//	stream_cache.go         what readers see; watch.go wakes them
//	subscription_state.go   the subscriptions
//	snapshot.go             creates and restores snapshots
//
// The package does not depend on who the leader is, how entries are committed, or HTTP.
package fsm
