package consensus

import (
	"context"
	"errors"
)

var errLogKept = errors.New("the log is kept for a member that receives a snapshot")

// DropLog takes a snapshot and deletes the entries up to index, however short the log is. This node must
// have applied a later entry since its start. A member that lacks one of the entries then needs the snapshot.
func (g *Group) DropLog(ctx context.Context, index uint64) error {
	t := &g.truncater
	r := t.node.current.Load()
	t.droppedTo.Store(max(t.droppedTo.Load(), index))
	if err := r.snapshot(ctx); err != nil {
		return err
	}
	first, err := r.log.FirstIndex()
	if err == nil && first != 0 && first <= index {
		return errLogKept
	}
	return err
}

// prepareAwaited reports whether this node needs a new snapshot for a member that has no room for entries or has
// discarded its database. That member accepts no older snapshot than the one that it awaits. Raft sends it one only if the log lacks the first entry.
//
// Followers prepare too. After a restart, a leader takes no snapshot before its first commit, which can need that member.
func (t *logTruncater) prepareAwaited(r *instance) (needsSnapshot bool) {
	awaited := t.reports.awaited()
	if awaited == 0 || r.AppliedIndex() < awaited {
		return false
	}
	t.droppedTo.CompareAndSwap(0, 1)
	first, logErr := r.log.FirstIndex()
	newest, err := newestSnapshotIndex(t.snapshots)
	return logErr == nil && err == nil && (first == 1 || newest < awaited)
}
