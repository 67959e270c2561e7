package storage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/internal/tasks"
)

const (
	// sliceBytesMax limits the tables that one compaction of a Round replaces, unless a single range needs more.
	sliceBytesMax = 32 << 20
	// stepBytesMax limits the tables that one Round.Step replaces, and stepSlicesMax the slices that share a flush.
	stepBytesMax  = 256 << 20
	stepSlicesMax = 64
	// surveysMax limits the searches of a Round. After each one, a removal is gone or at least one level lower.
	surveysMax = 16
	// viewPause is the time between two checks whether a view has ended.
	viewPause = 100 * time.Millisecond
)

// ErrNoRoom means that no remaining slice of a Round fits into the free disk space.
var ErrNoRoom = errors.New("the disk has no room above its hard watermark to rewrite the tables with removed data")

var errReplaced = errors.New("a snapshot has replaced the database")

// Reclaimer removes the data that commits have deleted from the files of a database. It changes no visible key.
// node/reclaim.go decides when, and handles the snapshots and the log.
type Reclaimer struct{ engine *Engine }

// Reclaimer returns the Reclaimer of the database.
func (e *Engine) Reclaimer() Reclaimer { return Reclaimer{e} }

// Backlog describes the work of a Reclaimer.
type Backlog struct {
	HasErase        bool   // No Round has finished since the last erase of a stream.
	Purged          uint64 // ID of the last stream.Purge that is complete on this node
	ReplacedBytes   uint64 // of the records that Batch.ReplaceRecords has received since Open
	SupersededBytes int64  // of the tables that compactions have replaced since the last checkpoint, which can keep them
	LateIndex       uint64 // of the first Batch.NoteLateWrite that no finished Round covers, or 0
}

// Backlog returns the zero value after Close.
func (r Reclaimer) Backlog() (b Backlog) {
	if in := r.engine.current.Load(); in != nil {
		hasErase, lateIndex := in.erases.backlog()
		b = Backlog{hasErase, in.erases.purged.Load(), r.engine.replaced.Load(), r.engine.superseded.Load(), lateIndex}
	}
	return b
}

// EstimateRemoved returns the estimate of Pebble for the data below the tombstones. It includes what an earlier
// process has left, from some seconds after Open on.
func (r Reclaimer) EstimateRemoved() uint64 {
	garbage := r.engine.metrics().Table.Garbage
	return garbage.PointDeletionsBytesEstimate + garbage.RangeDeletionsBytesEstimate
}

// Owed is the work that the rounds of a node have not done yet. It is only an estimate, which decides when a round is due.
type Owed struct {
	SinceFull uint64 // bytes that were removed since the last round for all removals
	SinceLast uint64 // the same since the last round of any kind
	HasLog    bool   // The last round has not dropped the Raft log.
}

// SaveOwed keeps o for the next process. A snapshot does not contain it.
func (r Reclaimer) SaveOwed(o Owed) error {
	in, err := r.engine.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return wrapError("record the remaining work", in.dir, in.erases.saveOwed(o))
}

// InheritedOwed returns what the previous process has saved, or the zero value.
func (r Reclaimer) InheritedOwed() (o Owed) {
	if in := r.engine.current.Load(); in != nil {
		o = in.erases.inherited
	}
	return o
}

// Round removes the data from the tables that the commits up to Index have removed. One Round can run at a time. It
// has no durable state: after an error or a crash, the next one finds the remaining work.
type Round struct {
	Index uint64
	Cost  int64 // size of the tables that its steps have replaced

	engine  *Engine
	survey  survey     // without results
	erases  []uint64   // incarnations whose erase the round completes
	dropped int        // length of erasures.dropped at the start
	surveys int        // so far
	todo    []keyRange // of the last survey
}

// Begin starts a Round. With onlyLarge, it ignores the removals that would free little of the tables that they are in.
func (r Reclaimer) Begin(onlyLarge bool) (*Round, error) {
	in, err := r.engine.acquire()
	if err != nil {
		return nil, err
	}
	defer in.release()
	round := &Round{engine: r.engine, survey: survey{in: in, onlyLarge: onlyLarge, repeated: map[string]bool{}}}
	in.committing.Lock()
	round.erases, round.dropped = in.erases.take(), len(in.erased.dropped)
	in.committing.Unlock()
	if err := in.flush(); err != nil {
		return nil, err
	}
	levels, err := in.db.SSTables()
	for _, t := range slices.Concat(levels...) {
		round.survey.upTo = max(round.survey.upTo, t.LargestSeqNum)
	}
	in.committing.Lock()
	defer in.committing.Unlock()
	round.Index = in.globals.Load().Applied
	return round, wrapError("list tables", in.dir, err)
}

// IsPinned reports whether a view or a read can still see the removed data. No compaction drops it until then.
func (r *Round) IsPinned() bool {
	_, oldest := r.engine.pins.oldest(r.Index)
	return oldest < r.Index
}

// Step compacts slices whose tables have at most room bytes together. The newest snapshot keeps the replaced tables,
// so the caller takes another one before the next Step. If none fits, mustTry begins one that can be too large:
// most of its data may be removed, and Config.Room stops it otherwise. Each error ends the Round.
func (r *Round) Step(ctx context.Context, room int64, mustTry bool) (done bool, err error) {
	in, err := r.acquire()
	if err != nil {
		return false, err
	}
	defer in.release()
	r.engine.compactionDelay.reset()
	for spent := int64(0); ; {
		if len(r.todo) == 0 {
			if err := r.search(ctx); err != nil {
				return false, wrapError("search for removed data", in.dir, err)
			}
		}
		if len(r.todo) == 0 {
			err := r.join(ctx, in, room-spent)
			return err == nil, wrapError("join small tables", in.dir, err)
		}
		levels, err := in.db.SSTables()
		if err != nil {
			return false, wrapError("list tables", in.dir, err)
		}
		taken, cost := r.take(newLayout(levels), room-spent, stepBytesMax-spent, mustTry && spent == 0)
		switch {
		case len(taken) == 0 && spent == 0:
			return false, ErrNoRoom
		case len(taken) == 0:
			return false, nil
		}
		if err := r.compact(ctx, in, taken); errors.Is(err, errNoSpace) {
			return false, ErrNoRoom
		} else if err != nil {
			return false, wrapError("compact removed data", in.dir, err)
		}
		spent, r.Cost = spent+cost, r.Cost+cost
	}
}

// compact returns errNoSpace also if the slices wait for a compaction of Pebble that has no space.
func (r *Round) compact(ctx context.Context, in *instance, taken []slice) error {
	return r.engine.compactionDelay.unlessStuck(ctx, func(ctx context.Context) error { return in.compact(ctx, taken, r.survey.repeated) })
}

// search sets todo. The first search takes all removals, because a later write to the same key can have raised the
// sequence number. The further ones prove that none of the round remains, whatever Pebble has compacted meanwhile.
func (r *Round) search(ctx context.Context) (err error) {
	s := r.survey
	var known []keyRange
	switch r.surveys++; {
	case r.surveys == 1:
		s.upTo = ^pebble.SeqNum(0)
		known = s.in.erased.copies(r.erases) // Earlier versions have overwritten them without a tombstone.
	case s.onlyLarge:
		return nil
	case r.surveys > surveysMax:
		return errors.New("compactions do not drop it")
	}
	r.todo, err = s.run(ctx, known)
	return err
}

// slice is a range for one manual compaction.
type slice struct {
	keyRange
	bytes int64      // of the tables that it replaces
	parts []keyRange // The tables with their first keys are rewritten.
}

// take removes the next slices from todo. They cost at most room, except for mustTry. Only the last can exceed limit.
func (r *Round) take(l layout, room, limit int64, mustTry bool) (taken []slice, cost int64) {
	var all []slice
	for _, part := range r.todo {
		keys := l.aligned(part)
		if l.cost(keys) > room {
			keys = part
		}
		next := slice{keys, l.cost(keys), []keyRange{part}}
		if len(all) > 0 {
			last := &all[len(all)-1]
			both := last.union(keys)
			if n := l.cost(both); n <= last.bytes+next.bytes && n <= max(min(sliceBytesMax, room), last.bytes, next.bytes) {
				last.keyRange, last.bytes, last.parts = both, n, append(last.parts, part)
				continue
			}
		}
		all = append(all, next)
	}
	r.todo = nil
	tried := -1
	if mustTry && !slices.ContainsFunc(all, func(s slice) bool { return s.bytes <= room }) {
		tried = rand.IntN(len(all)) // A slice that fails in each round must not block the others.
	}
	for i, s := range all {
		fits := cost+s.bytes <= room || i == tried
		if fits && cost < limit && len(taken) < stepSlicesMax {
			taken, cost = append(taken, s), cost+s.bytes
		} else {
			r.todo = append(r.todo, s.parts...)
		}
	}
	return taken, cost
}

// compact moves the removals in slices through all levels. New tables end at the bounds of the slices, so that the
// other keys of a table stay in their level.
//
// A tombstone that it writes for a producer has the ID in its key, and Pebble keeps it for each older view. compact
// therefore waits for these views, and adds the key to repeated.
func (in *instance) compact(ctx context.Context, taken []slice, repeated map[string]bool) error {
	var bounds [][]byte
	for _, s := range taken {
		bounds = append(bounds, s.from, keyAfter(s.to)) // Compact includes its end.
	}
	in.cuts.setSlices(bounds)
	defer in.cuts.setSlices(nil)
	var last pebble.SeqNum
	for _, s := range taken {
		for _, part := range s.parts {
			tombstone, err := in.writeAgain(part.from)
			if err != nil {
				return err
			}
			if tombstone != 0 && hasProducerID(part.from) {
				last, repeated[string(part.from)] = tombstone, true
			}
		}
	}
	for last != 0 && in.hasViewBefore(last) {
		if err := tasks.Sleep(ctx, viewPause); err != nil {
			return err
		}
	}
	for _, s := range taken {
		if err := in.db.Compact(ctx, s.from, s.to, false); err != nil {
			return err
		}
	}
	return nil
}

func (in *instance) hasViewBefore(write pebble.SeqNum) bool {
	views := in.db.Metrics().Snapshots
	return views.Count > 0 && views.EarliestSeqNum <= write
}

// writeAgain repeats the value or the absence of a key. Pebble rewrites a table only if a newer one overlaps it.
// tombstone is 0 for a key that exists.
func (in *instance) writeAgain(key []byte) (tombstone pebble.SeqNum, _ error) {
	in.committing.Lock()
	defer in.committing.Unlock()
	value, closer, err := in.db.Get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		b := in.db.NewBatch()
		must(b.Delete(key, nil))
		err := b.Commit(pebble.NoSync)
		tombstone = b.SeqNum()
		return tombstone, errors.Join(err, b.Close())
	case err != nil:
		return 0, err
	}
	return 0, errors.Join(in.db.Set(key, value, pebble.NoSync), closer.Close())
}

// UnusedFiles returns the names of the replaced tables and databases. They are deleted in the background after their
// last reader. The result includes tables that are being written, which end up in use or deleted.
func (r *Round) UnusedFiles() ([]string, error) {
	in, err := r.acquire()
	if err != nil {
		return nil, err
	}
	defer in.release()
	instances, instancesErr := in.fs.List(r.engine.cfg.Dir)
	files, filesErr := in.fs.List(in.dir)
	used, _, err := tableFiles(in.db, in.dir)
	slices.Sort(used)
	return slices.DeleteFunc(slices.Concat(instances, files), func(name string) bool {
		_, isInstance := parseInstanceName(name)
		_, isUsed := slices.BinarySearch(used, name)
		isOld := isInstance && name < in.name
		return !isOld && (isUsed || !isTableName(name))
	}), errors.Join(instancesErr, filesErr, err)
}

// Finish records that no file of the node has the data any more. purge is the ID of a stream.Purge that the database
// had before Begin, or 0.
func (r *Round) Finish(purge uint64) error {
	in, err := r.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	in.forgetDropped(r.dropped)
	r.dropped = 0
	return wrapError("record a complete erase", in.dir, in.erases.finish(len(r.erases), purge))
}

func (r *Round) acquire() (*instance, error) {
	in, err := r.engine.acquire()
	if err == nil && in != r.survey.in {
		in.release()
		return nil, errReplaced
	}
	return in, err
}
