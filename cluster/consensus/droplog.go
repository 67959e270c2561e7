package consensus

import "errors"

var errLogKept = errors.New("the log is kept for a member that receives a snapshot")

// DropLog takes a snapshot and deletes the entries up to index, however short the log is. This node must
// have applied a later entry since its start. A member that lacks one of the entries then needs the snapshot.
func (g *Group) DropLog(index uint64) error {
	t := &g.truncater
	r := t.node.current.Load()
	t.droppedTo.Store(max(t.droppedTo.Load(), index))
	if err := t.limitTrailing(r, divisorOf(t.diskLevel())); err != nil {
		return err
	}
	r.log.mark()
	if err := r.Snapshot().Error(); err != nil {
		return err
	}
	first, err := r.log.FirstIndex()
	if err == nil && first != 0 && first <= index {
		return errLogKept
	}
	return err
}

// entriesAfterDrop returns the number of entries that DropLog permits the log to keep, at most limit.
func (t *logTruncater) entriesAfterDrop(r *instance, limit uint64) uint64 {
	if dropped, last := t.droppedTo.Load(), r.LastIndex(); dropped > 0 && last > dropped {
		return min(limit, last-dropped)
	}
	return limit
}
