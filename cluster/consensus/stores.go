package consensus

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// The keys of Raft in the stable store. Raft does not export them.
const (
	currentTermKey   = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// The interfaces of the stores, so that other packages need not import raft.
type (
	LogStore      = raft.LogStore
	StableStore   = raft.StableStore
	SnapshotStore = raft.SnapshotStore
	SnapshotMeta  = raft.SnapshotMeta
)

// MeasuredLog is a LogStore that finds the sizes of its entries without reading them. raftlog.Log documents the methods.
type MeasuredLog interface {
	Peek(index uint64) (entry raft.Log, dataBytes int, err error)
	FirstWithin(bytes uint64) (uint64, error)
}

// measured returns the sizes of a log.
func measured(log LogStore) MeasuredLog {
	if m, ok := log.(MeasuredLog); ok {
		return m
	}
	return memoryLog{log}
}

// memoryLog is the MeasuredLog of a log in memory, where a read costs nothing.
type memoryLog struct{ LogStore }

func (l memoryLog) Peek(index uint64) (entry raft.Log, dataBytes int, err error) {
	err = l.GetLog(index, &entry)
	return raft.Log{Index: index, Term: entry.Term, Type: entry.Type}, len(entry.Data), err
}

func (l memoryLog) FirstWithin(bytes uint64) (uint64, error) {
	index, err := l.LastIndex()
	for ; err == nil; index-- {
		_, n, missing := l.Peek(index)
		if missing != nil || uint64(n) > bytes {
			break
		}
		bytes -= uint64(n)
	}
	return index + 1, err
}

// NewMemoryStores returns stores that lose their content when the process ends.
func NewMemoryStores() (LogStore, StableStore) {
	s := raft.NewInmemStore()
	return s, s
}

// Stores contain the durable state of a Group.
type Stores struct {
	Log       LogStore // durable when StoreLogs returns
	Stable    StableStore
	Snapshots SnapshotStore
}

// CheckState reports whether this node was part of a group before. It returns an error if a part of
// that state was lost: the vote of the node, or log entries after the newest snapshot. A term
// without a log entry does not count as state: it remains after a crash during Bootstrap.
func (s Stores) CheckState() (bool, error) {
	last, err := s.Log.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read the end of the raft log: %w", err)
	}
	snapshots, err := s.Snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	var entry raft.Log
	switch {
	case last > 0:
		if err := s.Log.GetLog(last, &entry); err != nil {
			return false, fmt.Errorf("read raft log entry %d: %w", last, err)
		}
	case len(snapshots) > 0: // the snapshot covers the whole log
		entry.Term = snapshots[0].Term
	default:
		return false, nil
	}
	if err := s.checkContinuous(snapshots); err != nil {
		return false, err
	}
	// Raft stores a term before any entry of it. Without the term, this node could vote twice in
	// one term.
	if term := s.currentTerm(); term < entry.Term {
		return false, fmt.Errorf("the raft stable store contains term %d but the log ends in term %d: "+
			"the stable store was lost, and the vote of this node with it; "+
			"run mainstem recover resync on its data directory and start it with --join", term, entry.Term)
	}
	return true, nil
}

// checkContinuous returns an error if entries are missing between the newest snapshot and the log.
// They could contain the configuration, without which Raft would continue.
func (s Stores) checkContinuous(snapshots []*raft.SnapshotMeta) error {
	first, err := s.Log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read the start of the raft log: %w", err)
	}
	var covered uint64
	if len(snapshots) > 0 {
		covered = snapshots[0].Index
	}
	if first > covered+1 {
		return fmt.Errorf("the raft log begins at entry %d and the newest snapshot ends at %d: a snapshot was lost; "+
			"run mainstem recover resync on the data directory of this node and start it with --join", first, covered)
	}
	return nil
}

// newestSnapshotIndex returns 0 if there is no snapshot.
func newestSnapshotIndex(s SnapshotStore) (uint64, error) {
	snapshots, err := s.List()
	if err != nil || len(snapshots) == 0 {
		return 0, err
	}
	return snapshots[0].Index, nil
}

// currentTerm returns 0 if the store contains no term. The stores return different errors for a
// missing key.
func (s Stores) currentTerm() uint64 {
	term, err := s.Stable.GetUint64([]byte(currentTermKey))
	if err != nil {
		return 0
	}
	return term
}
