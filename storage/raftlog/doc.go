// Package raftlog stores what one node keeps for Raft: the log, and the stable store with the term
// and the vote.
//
// It uses raft-wal for the log and raft-boltdb for the stable store. Both libraries can lose data
// without an error when a file is damaged. This package detects the loss:
//
//	log/*.wal         segments; each entry has a checksum        record.go, segment.go
//	log/log.json      the segments and the bounds of the log     meta.go
//	stable/raft.db    term, vote and a sequence number           stable.go
//	stable/sequence   the sequence number of the last write      sequence.go
//
// keep.go lets the database keep segments as the data of large appends. opensegment.go reads entries, and
// sizes.go their sizes.
//
// The package does not depend on the Raft node, the content of log entries, or the database.
package raftlog
