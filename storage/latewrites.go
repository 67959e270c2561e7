package storage

import (
	"cmp"
	"errors"
	"maps"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// lateBit marks a number in pendingFile that has a key of LateWrites in its other bits. Release 0.3.0 takes it for an
// incarnation without data, and also runs a round.
const lateBit = 1 << 63

// LateWrites describes the late writes that have reached the log, and can still be on the disk of any member. The key is
// the start of a block, or 0 for the erased streams without one. The value is an index of the log that no such write follows.
//
// Only the keys are durable, so further writes to a folder need no sync. After a restart, each value is the applied index.
type LateWrites map[stream.Time]uint64

// lateNotes is the part of eraseFiles for late writes.
type lateNotes struct {
	writes LateWrites
	// These are the indexes of the first write that no finished Round covers, and that no begun one covers. 0 means none.
	unfinished, unbegun uint64
}

func (n *lateNotes) note(since stream.Time, index uint64) {
	n.merge(lateNotes{LateWrites{since: index}, index, index})
}

// merge adds later notes, and returns the numbers that pendingFile lacks.
func (n *lateNotes) merge(later lateNotes) (numbers []uint64) {
	for since, index := range later.writes {
		if n.writes == nil {
			n.writes = LateWrites{}
		}
		if _, ok := n.writes[since]; !ok {
			numbers = append(numbers, lateBit|uint64(since))
		}
		n.writes[since] = index
	}
	n.unfinished, n.unbegun = cmp.Or(n.unfinished, later.unfinished), cmp.Or(n.unbegun, later.unbegun)
	return numbers
}

// NoteLateWrite records that the log has erased data again at an index; see LateWrites. It changes no key.
func (b *Batch) NoteLateWrite(since stream.Time, index uint64) { b.late.note(since, index) }

// LateWrites returns a copy of the notes that ForgetLateWrites has not removed. A checkpoint has them too.
func (r Reclaimer) LateWrites() LateWrites {
	in := r.engine.current.Load()
	if in == nil {
		return nil
	}
	in.erases.mu.Lock()
	defer in.erases.mu.Unlock()
	return maps.Clone(in.erases.late.writes)
}

// RepeatPurge sets Backlog.Purged to 0, also for the next process. It needs no free space.
func (r Reclaimer) RepeatPurge() error {
	in, err := r.engine.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	f := &in.erases
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.purged.Swap(0) == 0 {
		return nil
	}
	err = errors.Join(f.fs.Remove(f.fs.PathJoin(f.dir, purgedFile)), durable.SyncDir(f.fs, f.dir))
	return wrapError("repeat the last purge", in.dir, err)
}

// ForgetLateWrites removes the notes up to an index, after these writes have left all members.
func (r Reclaimer) ForgetLateWrites(upTo uint64) error {
	in, err := r.engine.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	f := &in.erases
	f.mu.Lock()
	defer f.mu.Unlock()
	before := len(f.late.writes)
	maps.DeleteFunc(f.late.writes, func(_ stream.Time, index uint64) bool { return index <= upTo })
	if len(f.late.writes) == before {
		return nil
	}
	return wrapError("forget late writes", in.dir, f.save())
}
