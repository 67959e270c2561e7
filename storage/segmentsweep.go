package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

const (
	// sweepBodiesMax limits the bodies that one write of a sweep removes from the tables.
	sweepBodiesMax = 1024
	// framingBytesMax is the longest gap between two entries of the log. No append is that short.
	framingBytesMax = 15
)

// pins counts the reads that can follow references, by an index that their state has reached.
type pins struct {
	mu     sync.Mutex // guards counts
	counts map[uint64]int
}

// pin protects the bodies of the present state of an instance, and those of all later ones, until unpin.
func (e *Engine) pin(in *instance) (applied uint64) {
	applied = in.globals.Load().Applied
	e.pins.mu.Lock()
	defer e.pins.mu.Unlock()
	if e.pins.counts == nil {
		e.pins.counts = map[uint64]int{}
	}
	e.pins.counts[applied]++
	return applied
}

func (p *pins) unpin(applied uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts[applied]--; p.counts[applied] == 0 {
		delete(p.counts, applied)
	}
}

// oldest returns the lowest pinned index, at most limit.
func (p *pins) oldest(limit uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	for applied := range p.counts {
		limit = min(limit, applied)
	}
	return limit
}

// SweepSegments clears the parts of the kept segments that nothing needs, and frees their space. snapshot is
// Snapshots.OldestIndex. Segments that the Raft log still uses do not change.
//
// Afterwards, no kept segment has data that the commits up to the returned index have removed, or small
// appends of the entries up to it. The work is proportional to the removed bodies and the released segments.
func (e *Engine) SweepSegments(ctx context.Context, snapshot uint64) (sweptTo uint64, err error) {
	in, err := e.acquire()
	if err != nil {
		return 0, err
	}
	defer in.release()
	if !in.segments.exist.Load() {
		return in.globals.Load().Applied, nil
	}
	in.segments.sweeping.Lock()
	defer in.segments.sweeping.Unlock()
	// No state before this index can be read, sent, or found after a power cut.
	sweptTo = e.pins.oldest(min(snapshot, in.persisted.Load().Applied))
	if sweptTo != in.segments.dequeuedTo {
		if err := in.dequeue(ctx, sweptTo); err != nil {
			return 0, wrapError("release the bodies of removed records", in.dir, err)
		}
		in.segments.dequeuedTo = sweptTo
	}
	for _, id := range in.segments.withGarbage() {
		if e.isInLog(id) {
			sweptTo = min(sweptTo, max(id.FirstIndex(), 1)-1)
			continue
		}
		// Other segments are still swept after an error, because that can free the missing space.
		if err = errors.Join(err, in.clearSegment(e.cfg.FS, id)); ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	if err != nil {
		return 0, wrapError("clear removed data", in.dir, err)
	}
	return sweptTo, nil
}

// dequeue turns the bodies into garbage whose records the commits up to an index have removed. Its writes
// need not be durable: an earlier state has the same spans in its queue.
func (in *instance) dequeue(ctx context.Context, upTo uint64) error {
	return eachQueued(in.db, func(applied uint64, s stream.Span) (more bool, err error) {
		if applied > upTo {
			return false, nil
		}
		from, to := numbersKey(tableRecords, s.Incarnation, s.From), numbersKey(tableRecords, s.Incarnation, s.To)
		for from != nil {
			if err := ctx.Err(); err != nil {
				return false, err
			}
			if from, err = in.forgetBodies(from, to); err != nil {
				return false, err
			}
		}
		in.committing.Lock()
		defer in.committing.Unlock()
		return true, in.db.Delete(numbersKey(tableQueue, applied, s.Incarnation, s.From, s.To), pebble.NoSync)
	})
}

// forgetBodies turns the first bodies in a range of tableRecords into garbage. It returns the key of the next
// one, or nil.
func (in *instance) forgetBodies(from, to []byte) (next []byte, err error) {
	batch := in.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	err = iterate(in.db, from, to, func(it *pebble.Iterator) error {
		for n, ok := 0, it.First(); ok; n, ok = n+1, it.Next() {
			key := it.Key()
			if n == sweepBodiesMax {
				next = slices.Clone(key)
				break
			}
			value, err := it.ValueAndErr()
			if err != nil {
				return err
			}
			if len(key) != 2+3*8 || len(value) != segmentIDLen {
				return errSegmentKey(key)
			}
			id, offset := raftlog.SegmentID(value), binary.BigEndian.Uint32(key[len(key)-4:])
			must(batch.Delete(key, nil))
			must(batch.Delete(segmentKey(tableBodies, id, offset), nil))
			must(batch.Set(segmentKey(tableGarbage, id, offset), nil, nil))
			in.segments.setGarbage(id, true)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return next, in.commitLocal(batch)
}

// clearSegment clears the garbage of a segment that the log has released, and removes a segment without bodies.
// It forgets the garbage last, so that a restart repeats the work.
func (in *instance) clearSegment(disk vfs.FS, id raftlog.SegmentID) (err error) {
	bodies, err := keptBodies(in.db, id)
	if err != nil {
		return err
	}
	batch := in.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	var garbage []int64
	err = eachWithPrefix(in.db, segmentPrefix(tableGarbage, id), func(key, _ []byte) (bool, error) {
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
	path := disk.PathJoin(in.dir, segmentName(id))
	if err = clearGaps(disk, path, bodies, garbage); err == nil && len(bodies) == 0 {
		err = disk.Remove(path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	in.segments.setGarbage(id, false)
	return in.commitLocal(batch)
}

// commitLocal commits a batch of a sweep. The lock prevents that a purge writes an old value again.
func (in *instance) commitLocal(batch *pebble.Batch) error {
	in.committing.Lock()
	defer in.committing.Unlock()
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
			to, next = min(to, int64(bodies[i].offset-bodies[i].lead)), bodies[i].end()
		}
		j, _ := slices.BinarySearch(garbage, from)
		if j < len(garbage) && garbage[j] < to || all && to-from > framingBytesMax {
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
