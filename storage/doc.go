// Package storage stores the data of one node: the database with all streams, and its snapshots.
// Package datadir describes the directory that contains them.
//
// The database (pebble) has no write-ahead log. The Raft log has the same purpose: after a crash,
// Raft applies the entries again that the database has lost. Each commit also stores the index of
// the last applied entry (Globals). An error about damaged data wraps ErrCorrupt and names the
// file. This package never deletes data because it is damaged or unexpected.
//
// The main files:
//
//	engine.go      Engine: opens the database and commits to it; start here
//	keys.go        the prefix and the form of each key
//	batch.go       Batch: the changes of one commit
//	streams.go     the states of streams
//	read.go        reads of records and producers
//	globals.go     the values that exist once
//	segments.go    the bodies of large appends, which stay in the files of the Raft log
//	snapshots.go   snapshots; replace.go installs one
//	reclaim.go     frees the space of removed data
//	export.go      the data of a backup; importer.go restores it
//	verify.go      finds damage
//
// The package does not depend on what a command changes, which node is the leader, or HTTP.
package storage
