package storage

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// sweepBodiesMax limits the bodies that one write of a sweep removes from the tables.
const sweepBodiesMax = 1024

// Sweep clears the parts of the kept segments that nothing needs, and frees their space. snapshot is
// Snapshots.OldestIndex. Segments that the Raft log still uses do not change.
//
// Afterwards, no kept segment has data that the commits up to the returned index have removed, or small
// appends of the entries up to it. The work is proportional to the removed bodies and the released segments.
func (r Reclaimer) Sweep(ctx context.Context, snapshot uint64) (sweptTo uint64, err error) {
	in, err := r.engine.acquire()
	if err != nil {
		return 0, err
	}
	defer in.release()
	if !in.segments.exist.Load() {
		return in.globals.Load().Applied, nil
	}
	// No state before this index can be sent, or found after a power cut.
	return in.segments.sweep(ctx, min(snapshot, in.persisted.Load().Applied), &r.engine.pins)
}

// MarkSpared makes the next Sweep clear the bytes that version 0.2.0 has left between the bodies. The first call after
// Open or Replace reads the keys of all bodies, because a snapshot of a member with that version can bring such segments.
func (r *Round) MarkSpared(ctx context.Context) error {
	in, err := r.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	s := &in.segments
	for id := (raftlog.SegmentID{}); !s.sparesNothing.Load(); {
		var found bool
		if id, found, err = nextSegment(s.db, id); found {
			err = s.markSpared(id)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return wrapError("search the kept segments", s.dir, err)
		}
		s.sparesNothing.Store(!found)
	}
	return nil
}

// markSpared marks all gaps of a segment as garbage if it has spared bytes. One batch replaces these numbers by the mark,
// so the work is neither lost in a crash nor repeated after it is done.
func (s *keptSegments) markSpared(id raftlog.SegmentID) (err error) {
	s.sweeping.Lock()
	defer s.sweeping.Unlock()
	bodies, err := keptBodies(s.db, id)
	bodies = slices.DeleteFunc(bodies, func(b keptBody) bool { return b.spared == 0 })
	if err != nil || len(bodies) == 0 {
		return err
	}
	batch := s.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	for _, b := range bodies {
		b.spared = 0
		must(batch.Set(segmentKey(tableBodies, id, b.offset), b.encode(), nil))
	}
	must(batch.Set(segmentKey(tableGarbage, id, 0), nil, nil))
	s.setGarbage(id, true)
	return s.commitLocal(batch)
}

func (s *keptSegments) sweep(ctx context.Context, limit uint64, readers *pins) (_ uint64, err error) {
	s.sweeping.Lock()
	defer s.sweeping.Unlock()
	limit, sweptTo := readers.oldest(limit)
	if sweptTo != s.dequeuedTo || limit != s.checkedTo {
		if err := s.dequeue(ctx, limit, sweptTo, readers); err != nil {
			return 0, wrapError("release the bodies of removed records", s.dir, err)
		}
		s.dequeuedTo, s.checkedTo = sweptTo, limit
	}
	for _, id := range s.withGarbage() {
		if s.isInLog(id) {
			sweptTo = min(sweptTo, max(id.FirstIndex(), 1)-1)
			continue
		}
		// Other segments are still swept after an error, because that can free the missing space.
		if err = errors.Join(err, s.clearSegment(id)); ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	if err != nil {
		return 0, wrapError("clear removed data", s.dir, err)
	}
	return sweptTo, nil
}

// dequeue turns the bodies into garbage whose records the commits up to an index have removed. Its writes
// need not be durable: an earlier state has the same spans in its queue.
//
// The commits after oldestView have removed bodies that a view can have. Those stay, and so does their span. The others go,
// so that a long backup keeps only the data that it sends.
func (s *keptSegments) dequeue(ctx context.Context, upTo, oldestView uint64, readers *pins) error {
	return eachQueued(s.db, func(applied uint64, span stream.Span) (more bool, err error) {
		switch {
		case applied > upTo:
			return false, nil
		case applied > oldestView && applied <= s.checkedTo:
			return true, nil
		}
		hasKept := false
		keeps := func(key []byte) bool {
			isNeeded := applied > oldestView && readers.isInAView(key)
			hasKept = hasKept || isNeeded
			return isNeeded
		}
		from, to := numbersKey(tableRecords, span.Incarnation, span.From), numbersKey(tableRecords, span.Incarnation, span.To)
		for from != nil {
			if err := ctx.Err(); err != nil {
				return false, err
			}
			if from, err = s.forgetBodies(from, to, keeps); err != nil {
				return false, err
			}
		}
		if hasKept {
			return true, nil
		}
		s.committing.Lock()
		defer s.committing.Unlock()
		return true, s.db.Delete(numbersKey(tableQueue, applied, span.Incarnation, span.From, span.To), pebble.NoSync)
	})
}

// forgetBodies turns the first bodies in a range of tableRecords into garbage, except those whose key keeps
// selects. It returns the key of the next one, or nil.
func (s *keptSegments) forgetBodies(from, to []byte, keeps func(key []byte) bool) (next []byte, err error) {
	batch := s.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	err = iterate(s.db, from, to, func(it *pebble.Iterator) error {
		count := 0
		return eachPair(it, func(key, value []byte) (bool, error) {
			if count++; count > sweepBodiesMax {
				next = slices.Clone(key)
				return false, nil
			}
			if len(key) != 2+3*8 || len(value) != segmentIDLen {
				return false, errSegmentKey(key)
			}
			if keeps(key) {
				return true, nil
			}
			id, offset := raftlog.SegmentID(value), binary.BigEndian.Uint32(key[len(key)-4:])
			must(batch.Delete(key, nil))
			must(batch.Delete(segmentKey(tableBodies, id, offset), nil))
			must(batch.Set(segmentKey(tableGarbage, id, offset), nil, nil))
			s.setGarbage(id, true)
			return true, nil
		})
	})
	if err != nil {
		return nil, err
	}
	return next, s.commitLocal(batch)
}

// clearSegment clears the garbage of a segment that the log has released, and removes a segment without bodies.
// It forgets the garbage last, so that a restart repeats the work.
func (s *keptSegments) clearSegment(id raftlog.SegmentID) (err error) {
	bodies, err := keptBodies(s.db, id)
	if err != nil {
		return err
	}
	batch := s.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	var garbage []int64
	err = eachWithPrefix(s.db, segmentPrefix(tableGarbage, id), func(key, _ []byte) (bool, error) {
		if len(key) != 4 {
			return false, errSegmentKey(key)
		}
		offset := binary.BigEndian.Uint32(key)
		garbage = append(garbage, int64(offset))
		return true, batch.Delete(segmentKey(tableGarbage, id, offset), nil)
	})
	if err != nil {
		return err
	}
	// A file is cleared before it is removed, because a snapshot can have another link to it.
	disk := s.cfg.FS
	path := disk.PathJoin(s.dir, segmentName(id))
	if err = clearGaps(disk, path, bodies, garbage); err == nil && len(bodies) == 0 {
		err = disk.Remove(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(bodies) == 0 {
		s.forgetFile(id)
	}
	s.setGarbage(id, false)
	return s.commitLocal(batch)
}

// commitLocal commits a batch of a sweep. The lock prevents that a Round writes an old value again.
func (s *keptSegments) commitLocal(batch *pebble.Batch) error {
	s.committing.Lock()
	defer s.committing.Unlock()
	return batch.Commit(pebble.NoSync)
}

// clearGaps clears the gaps between bodies that contain one of the ascending offsets in garbage. It clears
// all gaps if the first offset is 0, or if there is no body.
func clearGaps(disk vfs.FS, path string, bodies []keptBody, garbage []int64) (err error) {
	info, err := disk.Stat(path)
	if err != nil {
		return err
	}
	f, err := disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	all, from := len(bodies) == 0 || len(garbage) > 0 && garbage[0] == 0, int64(0)
	for i := 0; i <= len(bodies); i++ {
		to, next := info.Size(), info.Size()
		if i < len(bodies) {
			to, next = min(to, int64(bodies[i].offset)), bodies[i].end()
		}
		j, _ := slices.BinarySearch(garbage, from)
		if j < len(garbage) && garbage[j] < to || all && from < to {
			if err := durable.Clear(f, from, to); err != nil {
				return err
			}
		}
		from = next
	}
	return f.Sync()
}

func (s *keptSegments) withGarbage() []raftlog.SegmentID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.garbage))
}

func (s *keptSegments) setGarbage(id raftlog.SegmentID, has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.garbage[id] = has; !has {
		delete(s.garbage, id)
	}
}
