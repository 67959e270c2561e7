package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// largeEntryBytes is the size above which a leader reads an entry only when it sends or applies the entry. The 1,024 entries
// that Raft queues for the machine then have at most backlogBytesMax.
const largeEntryBytes = backlogBytesMax / 1024

// outlineLog gives the Raft of a leader the outline of a large entry: its index, its term and its size. Raft reads nine
// entries for each request and eight for each batch of the machine, whatever their size. The feeder and outlineMachine
// read the data when they need it.
//
// No checksum covers an outline. A follower therefore reads whole entries, because a wrong term would make it delete some.
type outlineLog struct {
	raft.LogStore
	sizes    MeasuredLog
	isLeader func() bool
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l outlineLog) IsMonotonic() bool { return isMonotonic(l.LogStore) }

// GetLog implements raft.LogStore.
func (l outlineLog) GetLog(index uint64, entry *raft.Log) error {
	if l.isLeader() {
		header, bytes, err := l.sizes.Peek(index)
		if err == nil && header.Type == raft.LogCommand && bytes > largeEntryBytes {
			*entry = raft.Log{Index: index, Term: header.Term, Extensions: binary.BigEndian.AppendUint32(nil, uint32(bytes))}
			return nil
		}
	}
	return l.LogStore.GetLog(index, entry)
}

// whole returns the entry for an outline, and any other entry unchanged.
func (l outlineLog) whole(entry *raft.Log) (*raft.Log, error) {
	if !isOutline(entry) {
		return entry, nil
	}
	whole := new(raft.Log)
	if err := l.LogStore.GetLog(entry.Index, whole); err != nil {
		return nil, fmt.Errorf("read raft log entry %d: %w", entry.Index, err)
	}
	if whole.Term != entry.Term {
		return nil, fmt.Errorf("raft log entry %d of term %d was replaced", entry.Index, entry.Term)
	}
	return whole, nil
}

// isOutline reports whether an entry comes from outlineLog. No stored entry has extensions.
func isOutline(entry *raft.Log) bool { return entry.Data == nil && len(entry.Extensions) == 4 }

// dataBytes returns the size of the data of an entry or an outline.
func dataBytes(entry *raft.Log) int {
	if isOutline(entry) {
		return int(binary.BigEndian.Uint32(entry.Extensions))
	}
	return len(entry.Data)
}

// outlineMachine reads the entry of each outline just before the machine applies it.
type outlineMachine struct {
	raft.BatchingFSM
	log     outlineLog
	replica Replica
}

// ApplyBatch implements raft.BatchingFSM. Like Raft, it panics if a committed entry cannot be read.
func (m outlineMachine) ApplyBatch(entries []*raft.Log) []any {
	if !slices.ContainsFunc(entries, isOutline) {
		return m.BatchingFSM.ApplyBatch(entries)
	}
	results := make([]any, len(entries))
	for i, entry := range entries {
		whole, err := m.log.whole(entry)
		if errors.Is(err, raft.ErrLogNotFound) && m.replica.Awaited() > 0 {
			break // This node has discarded its log and its database since, and the machine ignores entries.
		}
		if err != nil {
			panic(err)
		}
		results[i] = m.BatchingFSM.ApplyBatch([]*raft.Log{whole})[0]
	}
	return results
}
