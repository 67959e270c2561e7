package raftlog

import (
	"context"
	"fmt"
	"os"

	"github.com/hashicorp/raft"
)

// Verify reads all entries that are in the log when it is called, and verifies their checksums. It
// calls pace after each entry with the number of bytes. pace limits the speed, and its error ends
// the verification.
func (l *Log) Verify(ctx context.Context, pace func(ctx context.Context, bytes int) error) error {
	last, err := l.LastIndex()
	if err != nil {
		return fmt.Errorf("verify the raft log: %w", err)
	}
	first, err := l.FirstIndex()
	if err != nil {
		return fmt.Errorf("verify the raft log: %w", err)
	}
	var entry raft.Log
	for index := max(first, 1); index <= last; index++ {
		err := l.GetLog(index, &entry)
		switch {
		case err == raft.ErrLogNotFound: // deleted since Verify was called
			if first, err = l.FirstIndex(); err != nil || first <= index {
				return err
			}
			index = first - 1
			continue
		case err != nil:
			return err
		}
		if err := pace(ctx, recordLen(&entry)); err != nil {
			return err
		}
	}
	return nil
}

// Covers reports whether Verify reads all entries of a kept segment: path is a hard link to the log's own file, and
// the log still has the segment's first entry.
func (l *Log) Covers(id SegmentID, path string) bool {
	if first, err := l.FirstIndex(); err != nil || first == 0 || first > id.FirstIndex() {
		return false
	}
	own, ownErr := os.Stat(l.segmentPath(id))
	other, otherErr := os.Stat(path)
	return ownErr == nil && otherErr == nil && os.SameFile(own, other)
}
