// Package inventory detects that a part of a data directory is missing, or was replaced by an older copy.
//
// No store can detect this by itself: an absent one looks new, and an old one is valid. The file "inventory" therefore
// says how far the Raft log, the vote and the snapshots have come. The database needs no entry, because a node rebuilds
// it from them.
//
// A store reports each write after its fsync, and before it is acknowledged. The file is overwritten in place and
// synced only by Close, so it is exact after a stop or a kill, and can be some seconds old after a power cut. It is never
// ahead of a store. Its own loss or damage is thus harmless, and a version that does not know it can run in between,
// unless that version gets an empty directory with the old inventory.
//
//	file.go     writes the file
//	compare.go  compares the stores with it
package inventory
