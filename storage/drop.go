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
	b.open() // sets target
	b.releaseBodies(stream.Span{Incarnation: incarnation, To: math.MaxUint64})
	err := b.engine.scan([]byte{prefixData}, []byte{prefixProducer + 1}, func(it *pebble.Iterator) error {
		for _, prefix := range [...]byte{prefixNumbers, prefixData, prefixRowIndex, prefixRow, prefixProducer} {
			b.key = appendIncarnation(b.key[:0], prefix, incarnation)
			b.end = appendIncarnationEnd(b.end[:0], prefix, incarnation)
			if err := b.deleteStored(it); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("drop incarnation %d: %w", incarnation, err)
	}
	for _, r := range b.records {
		if r.incarnation == incarnation {
			b.key = appendDataKey(b.key[:0], r.incarnation, r.pos)
			b.delete()
		}
	}
	b.dropNewNumbers(incarnation, math.MaxUint64)
	if b.target.erased.end(incarnation) > 0 { // no fork needs the marker any more
		b.key = appendIncarnation(b.key[:0], prefixErased, incarnation)
		b.delete()
	}
	if slices.Contains(b.producers, incarnation) {
		b.key = appendIncarnation(b.key[:0], prefixProducer, incarnation)
		b.end = appendIncarnationEnd(b.end[:0], prefixProducer, incarnation)
		must(b.open().DeleteRange(b.key, b.end, nil))
	}
	return nil
}

// FreeRecords removes the records of an incarnation that start at or after from and before to,
// including those in this batch.
func (b *Batch) FreeRecords(incarnation, from, to uint64) error {
	b.open() // sets target
	b.releaseBodies(stream.Span{Incarnation: incarnation, From: from, To: to})
	b.key = appendDataKey(b.key[:0], incarnation, from)
	b.end = appendDataKey(b.end[:0], incarnation, to)
	if err := b.engine.scan(b.key, b.end, b.deleteStored); err != nil {
		return fmt.Errorf("free incarnation %d from %d to %d: %w", incarnation, from, to, err)
	}
	for _, r := range b.records {
		if r.incarnation == incarnation && from <= r.pos && r.pos < to {
			b.key = appendDataKey(b.key[:0], r.incarnation, r.pos)
			b.delete()
		}
	}
	b.engine.cfg.Metrics.freed.Add(float64(to - from))
	return nil
}

// deleteStored deletes the keys from b.key to b.end that are in the database. It uses a range
// tombstone if they are many or large.
func (b *Batch) deleteStored(it *pebble.Iterator) error {
	it.SetBounds(b.key, b.end)
	n, size := 0, 0
	for ok := it.First(); ok && n < singleDeletesMax && size < singleDeleteBytesMax; ok = it.Next() {
		value := it.LazyValue()
		n, size = n+1, size+value.Len()
	}
	if err := it.Error(); err != nil {
		return err
	}
	if n == singleDeletesMax || size >= singleDeleteBytesMax {
		must(b.inner.DeleteRange(b.key, b.end, nil))
		return nil
	}
	for ok := it.First(); ok; ok = it.Next() {
		must(b.inner.Delete(it.Key(), nil))
	}
	return it.Error()
}
