package storage

import (
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// singleDeletesMax is the number of keys up to which each key is deleted separately. Range
// tombstones slow down every read: pebble sorts those in memory again for the first read after each
// change. Without this limit, the deletion of some thousand streams would slow down all others
// until the next flush.
const singleDeletesMax = 64

// singleDeleteBytesMax is the size of the values up to which each key is deleted separately. Pebble can
// remove the tables below a range tombstone without a compaction, which needs free disk space.
const singleDeleteBytesMax = 4 << 20

type recordKey struct{ incarnation, pos uint64 }

// DropIncarnation removes all records, rows and producers of an incarnation. This includes the records
// and producers in this batch.
func (b *Batch) DropIncarnation(incarnation uint64) error {
	var ranges []keyRange
	for _, prefix := range [...]byte{prefixNumbers, prefixData, prefixRowIndex, prefixRow, prefixProducer} {
		ranges = append(ranges, incarnationKeys(prefix, incarnation))
	}
	if err := b.deleteRecords(stream.Span{Incarnation: incarnation, To: math.MaxUint64}, ranges...); err != nil {
		return fmt.Errorf("drop incarnation %d: %w", incarnation, err)
	}
	b.dropNewNumbers(incarnation, math.MaxUint64)
	if b.target.erased.end(incarnation) > 0 { // no fork needs the marker any more
		b.delete(appendIncarnation(b.key[:0], prefixErased, incarnation))
		if b.unmarked == nil {
			b.unmarked = map[uint64]bool{}
		}
		b.unmarked[incarnation] = true
	}
	if slices.Contains(b.producers, incarnation) {
		b.deleteRange(incarnationKeys(prefixProducer, incarnation))
	}
	return nil
}

// FreeRecords removes the records of an incarnation that start at or after from and before to,
// including those in this batch.
func (b *Batch) FreeRecords(incarnation, from, to uint64) error {
	s := stream.Span{Incarnation: incarnation, From: from, To: to}
	if err := b.deleteRecords(s, recordKeys(s)); err != nil {
		return fmt.Errorf("free incarnation %d from %d to %d: %w", incarnation, from, to, err)
	}
	b.engine.cfg.Metrics.freed.Add(float64(to - from))
	return nil
}

// RecordRun lists all records of a span.
type RecordRun struct {
	stream.Span
	Starts        []uint64
	mayHaveBodies bool
}

// Add extends the run by the record from Headers that begins at its end.
func (run *RecordRun) Add(r *stream.Record) {
	run.Starts, run.To = append(run.Starts, r.Start), r.End()
	run.mayHaveBodies = run.mayHaveBodies || r.IsArchived() // See withoutBodies.
}

// FreeKnownRecords is FreeRecords, but reads nothing if s is small and within known.
func (b *Batch) FreeKnownRecords(s stream.Span, known *RecordRun) error {
	if s.Incarnation != known.Incarnation || s.From < known.From || s.To > known.To || s.Len() >= singleDeleteBytesMax {
		return b.FreeRecords(s.Incarnation, s.From, s.To)
	}
	b.open()
	if known.mayHaveBodies && b.target.segments.exist.Load() {
		b.references.removed = append(b.references.removed, s)
	}
	for _, start := range known.Starts {
		if s.From <= start && start < s.To {
			b.delete(appendDataKey(b.key[:0], s.Incarnation, start))
		}
	}
	b.engine.cfg.Metrics.freed.Add(float64(s.Len()))
	return nil
}

// deleteRecords deletes the stored keys in the ranges, and the bodies and the uncommitted records of s.
func (b *Batch) deleteRecords(s stream.Span, ranges ...keyRange) error {
	b.releaseBodies(s)
	for _, r := range b.records {
		if r.isIn(s) {
			b.delete(appendDataKey(b.key[:0], r.incarnation, r.pos))
		}
	}
	return b.deleteStored(ranges...)
}

// deleteStored deletes the keys in the ranges that are in the database. It uses a range tombstone if they are
// many or large.
func (b *Batch) deleteStored(ranges ...keyRange) error {
	return b.engine.lookUp(ranges[0].from, ranges[len(ranges)-1].to, func(it *pebble.Iterator) error {
		for _, r := range ranges {
			it.SetBounds(r.from, r.to)
			n, size := 0, 0
			for ok := it.First(); ok && n < singleDeletesMax && size < singleDeleteBytesMax; ok = it.Next() {
				value := it.LazyValue()
				n, size = n+1, size+value.Len()
			}
			if n == singleDeletesMax || size >= singleDeleteBytesMax {
				b.deleteRange(r)
			} else if it.Error() == nil {
				for ok := it.First(); ok; ok = it.Next() {
					b.delete(it.Key())
				}
			}
			if err := it.Error(); err != nil {
				return err
			}
		}
		return nil
	})
}
