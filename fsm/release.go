package fsm

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
)

// clearedBytesMax limits the records that one entry writes again. The others become leftovers. A change of this value
// requires a new feature level.
const clearedBytesMax = 64 << 20

// clearRecords writes each record with removed appends again, once for each entry.
func (t *transaction) clearRecords() {
	if t.cleared == nil {
		return
	}
	ranges, size := map[stream.Offset][]stream.Range{}, 0
	for _, c := range t.cleared {
		ranges[c.Record] = append(ranges[c.Record], c.Range)
	}
	for _, c := range t.cleared {
		if all := ranges[c.Record]; all != nil && size >= clearedBytesMax {
			t.hasLeftovers = true
		} else if all != nil {
			n, err := t.batch.ClearRecord(c.Record.Incarnation, c.Record.Pos, all...)
			must(err)
			size, ranges[c.Record] = size+n, nil
		}
	}
	t.cleared = nil
}

// leftovers tells whether the database can have unreadable data that no command has removed yet. The causes are entries
// below stream.ClearingFeatureLevel, clearedBytesMax, the rows of a deleted stream, and extents that return from the tier.
// It is not stored, so the first search after a start or a snapshot is never skipped.
type leftovers struct {
	lastCause atomic.Uint64 // index of an entry; set before its commit

	searching  tasks.Mutex // guards searchedTo
	searchedTo uint64      // no leftover of the entries up to this index remains
}

// ClearLeftovers removes the unreadable data that the applied entries have left in the records and rows. submit must
// return after this replica has applied the command. The cluster must have stream.ClearingFeatureLevel.
func (m *Machine) ClearLeftovers(ctx context.Context, submit func(context.Context, stream.Command) error) error {
	l := &m.leftovers
	if err := l.searching.LockContext(ctx); err != nil {
		return err
	}
	defer l.searching.Unlock()
	applied := m.engine.Globals().Applied
	if l.lastCause.Load() <= l.searchedTo {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(sweepBatch)
	err := m.engine.EachStreamInPages(ctx, func(name stream.Name, s *stream.State) error {
		if !s.SoftDeleted && s.Earliest <= s.OwnStart {
			return nil
		}
		g.Go(func() error { return m.clearStream(ctx, name, submit) })
		return nil
	})
	if err = cmp.Or(g.Wait(), err); err == nil {
		l.searchedTo = applied
	}
	return err
}

// clearStream removes the leftovers of one stream. A command has no effect if others have used up clearedBytesMax.
func (m *Machine) clearStream(ctx context.Context, name stream.Name, submit func(context.Context, stream.Command) error) error {
	const attemptsMax = 16 // for the same records
	for attempts := map[stream.Range]int{}; ; {
		r, found, err := m.nextLeftover(name)
		if err != nil || !found {
			return err
		}
		if attempts[r]++; r != (stream.Range{}) && attempts[r] > attemptsMax {
			return fmt.Errorf("the removed appends of %q before %d were not overwritten", name, r.To)
		}
		if err := submit(ctx, stream.ClearUnreadable{Name: name, Range: r}); err != nil {
			return err
		}
	}
}

// nextLeftover returns the range for the next stream.ClearUnreadable of a stream.
func (m *Machine) nextLeftover(name stream.Name) (_ stream.Range, found bool, _ error) {
	m.cache.slots.acquire()
	defer m.cache.slots.release()
	s, err := m.engine.Stream(name)
	if err != nil || s == nil || s.HasUninherited() {
		return stream.Range{}, s != nil, err
	}
	if unfreed := s.Unfreed(); unfreed.From < unfreed.To {
		err := m.engine.ReadHeaders(func(h storage.Headers) error {
			return h.Each(s.Incarnation, unfreed.From, func(r *stream.Record) bool {
				found = r.End() <= unfreed.To
				return false
			})
		})
		if err != nil || found {
			return unfreed, found, err
		}
	}
	for edge, gap := range s.UnreadableEdges(stream.Range{To: s.End}) {
		err := m.engine.Records(s.Incarnation, edge, func(start uint64, value []byte) bool {
			r, err := stream.ParseRecord(start, value) // The scrub reports a damaged record.
			found = err == nil && start < edge && edge < r.End() && stream.Clear(bytes.Clone(r.Data), start, gap)
			return false
		})
		if err != nil || found {
			return gap, found, err
		}
	}
	return stream.Range{}, false, nil
}

// countRemoved counts the data and the state that a change of a stream removes. after is nil if the stream is gone.
func (t *transaction) countRemoved(name stream.Name, before, after *stream.State) {
	if after == nil {
		t.removedBytes += before.Usage(name).Bytes
	}
	t.hasLeftovers = t.hasLeftovers || after != nil && after.HasUninherited()
	if was, is := before.StoredBytes(), after.StoredBytes(); was > is {
		t.removedBytes += was - is
	}
}

// RemovedBytes returns the size of the data and the states that deletes, expiries and trims have removed since New.
func (m *Machine) RemovedBytes() uint64 { return m.removedBytes.Load() }

// ReleaseCaches is like DropCaches, but also releases the states of the writer, which include the names of
// removed streams, and the memory of the maps.
func (m *Machine) ReleaseCaches() {
	m.DropCaches()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged.writing.Wait()
	streams := m.txn.streams
	*streams = *newWriterCache(streams.engine, m.cache, streams.max)
}
