package raftlog

import "github.com/hashicorp/raft"

// raft-wal copies all entries of a write into one buffer, whose size is a power of two. The writer of a segment keeps this
// buffer. With appends of megabytes, these buffers would need more memory than the rest of the node.
const (
	// writeBytesMax limits the entries that share a write and its fsync.
	writeBytesMax = 7 << 20
	// keptBufferMax is the largest buffer that the newest segment reuses. A larger write ends the segment.
	keptBufferMax = 16 << 20
)

// nextWrite returns the number of entries for the next write, which is at least one.
func nextWrite(entries []*raft.Log) int {
	bytes := 0
	for i, entry := range entries {
		if bytes += recordLen(entry); bytes > writeBytesMax && i > 0 {
			return i
		}
	}
	return len(entries)
}
